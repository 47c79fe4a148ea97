"""What cAdvisor's series show of a node, and what they leave unknown."""

import pytest
from tests.agent.sources.fakes import values
from tests.agent.sources.kubernetes.cadvisor import BUILD, node_series
from tests.core.detect.windows import window

from etcdscope.agent.sources.cadvisor import (
    CPU_SECONDS,
    CPU_WAITING,
    WRITTEN,
    NodeSample,
    NodeUsage,
)
from etcdscope.core.detect.facts.shortage import neighbours_unseen
from etcdscope.model import signal as s

ETCD = {"container": "etcd", "namespace": "kube-system", "pod": "etcd-cp-1"}


def observed(series):
    """``series``: yields metric, labels and value after so many seconds."""
    usage = NodeUsage("kubelet")
    for at in (100, 110):
        usage.update(NodeSample(metric, labels, at, value) for metric, labels, value in series(at))
    return tuple(usage.observations(usage.uses(None, 110), None))


@pytest.mark.parametrize(
    ("waited", "stalls"),
    [((0, 0), None), ((3, 3), 0.0), ((0, 8), 0.8)],
    ids=["not measured", "no wait", "a wait"],
)
def test_pressure_that_is_still_zero_is_unknown(waited, stalls):
    seen = observed(lambda at: (*node_series(at), (CPU_WAITING, ETCD, waited[at > 100])))

    assert values(seen, s.RESOURCE_USE)["cpu"].stalls == stalls


@pytest.mark.parametrize("volume", ["/dev/dm-0", "/dev/mapper/vg-etcd", "/dev/md0"])
def test_a_writer_on_another_volume_of_the_disk_is_a_neighbour(volume):
    def series(at):
        yield WRITTEN, ETCD | {"device": volume}, 1.1e5 * at
        yield from node_series(at, build_writes=3e7)

    use = values(observed(series), s.RESOURCE_USE)["disk"]

    assert [(one.owner.name, one.amount) for one in use.consumers] == [(BUILD, 3e7)]


@pytest.mark.parametrize(("unit", "is_shown"), [("kubelet", False), ("etcd", True), ("k3s", True)])
def test_a_kubelet_that_does_not_show_etcd_is_a_blind_spot(unit, is_shown):
    def series(at):
        yield CPU_SECONDS, {"id": f"/system.slice/{unit}.service"}, 0.05 * at
        yield from (one for one in node_series(at) if one[1].get("pod") != ETCD["pod"])

    seen = observed(series)

    facts = {one.signal: one.value for one in seen if one.signal is s.UNIT_UNSEEN}
    spots = neighbours_unseen(window({"m1": facts}))
    assert ["systemCgroups" in spot.remedy for spot in spots] == ([] if is_shown else [True])
    assert values(seen, s.RESOURCE_USE)["cpu"].consumers[0].owner.name == BUILD
