"""No step against a culprit harms etcd or the control plane, and ordinary culprits get help.

`nodes.py` knows who is vital, and whom a command hits.
"""

import re
import tempfile
from collections import Counter
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from tests.agent.sources.registry.changes.test_summaries import stored, summary_of
from tests.agent.sources.test_neighbours import MIB, Machine
from tests.core.detect.windows import NOW, ago, window
from tests.core.diagnose.detectors import Following, finding
from tests.core.diagnose.nodes import INIT_PID, PLATFORMS, UNHEARD_OF, harmed_by, nodes

from etcdscope.agent.sources.cadvisor import NodeSample, NodeUsage
from etcdscope.agent.sources.kubernetes.list_clients import _owner as client_of
from etcdscope.agent.sources.kubernetes.list_clients import parse_lists
from etcdscope.core.detect.facts.shortage import (
    cpu_shortage,
    disk_shortage,
    list_shortage,
    memory_shortage,
)
from etcdscope.core.diagnose.culprit_steps import first_steps, step_values
from etcdscope.core.diagnose.load import with_load
from etcdscope.core.diagnose.tracks import Track
from etcdscope.core.reference import places
from etcdscope.core.runbooks.incidents import cause_runbook
from etcdscope.model import signal as s
from etcdscope.model.changes.summary import CHANGES_ENDPOINT
from etcdscope.model.culprit import ResourceShortage, ShortageReason
from etcdscope.model.plan import ClusterState
from etcdscope.model.usage import LISTS_ENDPOINT, Consumer, ResourceUse, UsageOwner

SHORTAGES = {"cpu": cpu_shortage, "disk": disk_shortage, "memory": memory_shortage}
resources = st.sampled_from([*SHORTAGES])
every_platform = pytest.mark.parametrize("platform", ["", *PLATFORMS])


def test_each_platform_has_a_node():
    assert PLATFORMS.keys() == places().keys()


def printed(shortage, platform):
    if shortage is None:
        return ()
    values = step_values(shortage, "m1") | {"member_node": "cp-1"}
    return cause_runbook(platform, ClusterState(), first_steps(shortage), values)


def diagnosed(resource, use):
    seen = {s.DISK_NAME: "sda", s.RESOURCE_USE: {resource: ago((2, use), (1, use))}}
    return SHORTAGES[resource](window({"m1": seen}), "m1")


def judge(shortage, platform, residents, busy, *, is_known):
    harmed = harmed_by(printed(shortage, platform), residents)

    assert not [one for one in harmed if one.vital], (busy, shortage)
    if is_known and not busy.vital:
        assert busy in harmed, shortage


def unit_of_etcd(residents):
    (etcd,) = [one for one in residents if one.is_member]
    return etcd.cgroup.rpartition("/")[2] if re.search("k3s|k0s|microk8s", etcd.cgroup) else ""


# --- on the host -------------------------------------------------------------------------------


class Host(Machine):
    """``sees_all``: etcdscope runs as root. Otherwise it sees no names of pods or namespaces."""

    def __init__(self, root, residents, *, hierarchies, sees_all):
        super().__init__(root)
        self.hierarchies = hierarchies
        self.pids = {one.program: one.pid for one in residents}
        for one in residents:
            self.run(one)
            if one.is_etcdscope:
                (root / "proc/self").symlink_to(str(one.pid))
            if sees_all:
                (root / f"proc/{one.pid}/ns").mkdir()
                network = INIT_PID if one.host_network else one.pid
                (root / f"proc/{one.pid}/ns/net").symlink_to(f"net:[{network}]")
            if sees_all and one.pod:
                uid = re.search(r"[/-]pod([\w-]{32,36})", one.cgroup)[1].replace("_", "-")
                self.write(f"pods/{one.pod[0]}_{one.pod[1]}_{uid}/log", "")

    def run(self, one, **use):
        cgroup = "".join(f"{hierarchy}:{one.cgroup}\n" for hierarchy in self.hierarchies)
        parent = self.pids.get(one.parent, INIT_PID)
        self.process(one.pid, one.comm, cgroup=cgroup, parent=parent, oom=one.oom, **use)

    def use_while_busy(self, one):
        self.neighbours = type(self.neighbours)()
        self.poll(0)
        self.run(one, ticks=190, written=100 * MIB, mib=900)
        uses = self.poll(2, waited=2, written=100.0 * MIB, memory=0.99)
        self.run(one)
        return uses


@every_platform
@pytest.mark.exhaustive_sampled
@settings(max_examples=4)
@given(
    data=st.data(),
    hierarchies=st.sampled_from([["0:"], ["4:cpu", "1:name=systemd"]]),
    sees_all=st.sampled_from([True, True, False]),
)
def test_steps_from_proc_harm_nothing_vital(platform, data, hierarchies, sees_all):
    residents = data.draw(nodes(platform, on_host=True))
    with tempfile.TemporaryDirectory() as root:
        host = Host(Path(root), residents, hierarchies=hierarchies, sees_all=sees_all)
        for busy in residents:
            uses = host.use_while_busy(busy)

            assert uses.keys() == SHORTAGES.keys()
            for resource, use in uses.items():
                shortage = diagnosed(resource, use)
                judge(shortage, platform, residents, busy, is_known=sees_all or not busy.pod)
                if (own := unit_of_etcd(residents)) and busy.cgroup.endswith(own):
                    assert shortage is None or shortage.culprit is None


# --- through the kubelet -----------------------------------------------------------------------


def exported(residents, busy, seconds, *, all_units):
    """Yield cAdvisor's samples. By default a kubelet has no units but its own and the runtime's."""
    amounts = Counter()
    for one in residents:
        is_unit = re.fullmatch(r"/system\.slice/[^/]+\.service", one.cgroup)
        of_kubelet = one.program in ("kubelet", "kubelite", "k3s-server", "containerd", "crio")
        if one.pod or (is_unit and (all_units or of_kubelet)):
            labels = {"id": one.cgroup}
            labels |= dict(zip(("namespace", "pod", "container"), one.pod, strict=False))
            amounts[tuple(labels.items())] += 0.001
    for labels in amounts:
        named = dict(labels)
        is_busy = named["id"] == busy.cgroup and named.get("container", "") in ("", busy.program)
        amounts[labels] += 0.95 * is_busy
    amounts[(("id", "/"),)] = 1.0
    yield NodeSample("machine_cpu_cores", {}, seconds, 2)
    yield NodeSample("machine_memory_bytes", {}, seconds, 8e9)
    for pairs, share in amounts.items():
        labels = dict(pairs)
        yield NodeSample("container_cpu_usage_seconds_total", labels, seconds, 2 * share * seconds)
        yield NodeSample("container_memory_working_set_bytes", labels, seconds, 8e9 * share)
        on_disk = labels | {"device": "/dev/sda"}
        yield NodeSample("container_fs_writes_bytes_total", on_disk, seconds, 5e7 * share * seconds)


@every_platform
@pytest.mark.exhaustive_sampled
@settings(max_examples=4)
@given(data=st.data(), all_units=st.booleans())
def test_steps_from_cadvisor_harm_nothing_vital(platform, data, all_units):
    residents = data.draw(nodes(platform, on_host=False))
    (etcd,) = [one for one in residents if one.is_member]
    etcd_pod = UsageOwner("pod", etcd.pod[1], etcd.pod[0]) if etcd.pod else None
    for busy in residents:
        usage = NodeUsage("kubelet")
        for seconds in (100, 110):
            usage.update(exported(residents, busy, seconds, all_units=all_units))
        uses = usage.uses(etcd_pod, 110)

        assert uses.keys() >= {"cpu", "memory"}
        is_unit = all_units and busy.cgroup.endswith(".service") and "disk" in uses
        for resource, use in uses.items():
            shortage = diagnosed(resource, use)
            judge(shortage, platform, residents, busy, is_known=bool(busy.pod) or is_unit)
            assert unit_of_etcd(residents) not in [one.owner.name for one in use.consumers]


# --- from records ------------------------------------------------------------------------------


@st.composite
def records(draw):
    """Draw a vital resident as a source would name it, but without the facts that it has seen."""
    platform = draw(st.sampled_from(["", *PLATFORMS]))
    residents = draw(nodes(platform, on_host=True))
    one = draw(st.sampled_from([one for one in residents if one.vital]))
    owners = [UsageOwner("program", one.comm)]
    owners += [UsageOwner("pod", one.pod[1], one.pod[0])] if one.pod else []
    owners += [
        UsageOwner("unit", name) for name in re.findall(r"/([^/]+\.(?:service|slice))", one.cgroup)
    ]
    owners += [UsageOwner("container", name) for name in re.findall(r"docker-(\w{12})", one.cgroup)]
    return platform, residents, Consumer(draw(st.sampled_from(owners)), 1.9, pids=(one.pid,))


@given(records(), resources)
def test_a_record_without_facts_is_only_investigated(record, resource):
    """Recordings of earlier releases have such records."""
    platform, residents, culprit = record
    shortage = ResourceShortage(resource, ShortageReason.NEIGHBOUR, ResourceUse(2.0), culprit)

    steps = printed(shortage, platform)

    assert steps
    assert not harmed_by(steps, residents)


# --- clients of the API server -----------------------------------------------------------------

VITAL_USERS = st.sampled_from(
    [
        *("system:kube-controller-manager", "system:kube-scheduler", "system:apiserver"),
        *("system:node:{}", "system:kube-proxy", "system:k3s-controller", "k3s-cloud-controller"),
        *("kube-apiserver-kubelet-client", "kubernetes", "kubernetes-admin", "admin"),
        "system:serviceaccount:kube-system:{}",
        "system:serviceaccount:openshift-{}:default",
        "system:serviceaccount:calico-system:{}",
        "system:serviceaccount:kube-flannel:{}",
        "system:serviceaccount:{}:cilium-operator",
        "system:serviceaccount:{}:etcdscope",
    ]
)
ORDINARY_USERS = st.sampled_from(["{}", "{}@example.com", "system:serviceaccount:shop:{}"])


@given(
    st.sampled_from(["", *PLATFORMS]),
    st.tuples(VITAL_USERS, st.just(True)) | st.tuples(ORDINARY_USERS, st.just(False)),
    UNHEARD_OF,
    st.floats(1, 50),
)
def test_only_the_lists_of_ordinary_clients_are_held(platform, client, name, in_progress):
    user, is_vital = client[0].format(name), client[1]
    lister = Consumer(client_of(user), in_progress, target="pods")
    use = ResourceUse(in_progress, consumers=(lister,))
    seen = window({LISTS_ENDPOINT: {s.RESOURCE_USE: {"lists": ago((1, use))}}})

    (step,) = printed(list_shortage(seen), platform)

    if is_vital:
        assert (step.say[:8], step.run) == ("Find out", "")
    else:
        assert re.findall(r'"user":\{"name":"(.*?)"', step.run) == [user]
        assert re.findall(r'"verbs":\[(.*?)\],"resources":\[(.*?)\]', step.run) == [
            ('"list"', '"pods"')
        ]


def test_lists_that_are_held_do_not_hide_the_next_culprit():
    dump = (
        "PriorityLevelName, UserName, Verb, Resource\n"
        "hold-lists-0a1b2c3d, first, list, pods\n"
        "workload-low, second, list, nodes\n"
    )

    assert [*parse_lists(dump)] == [("second", "nodes")]


# --- writers -----------------------------------------------------------------------------------

VITAL_WRITERS = st.sampled_from(
    [
        *("kube-controller-manager", "kube-scheduler", "kube-apiserver", "kubelet", "kubelite"),
        *("k3s", "k3s-supervisor@cp-1", "deploy@cp-1", "rke2", "k0s", "cluster-version-operator"),
        *("calico-node", "cilium-agent", "Go-http-client", ""),
    ]
)
OBJECTS = st.sampled_from(["leases", "events", "pods", "configmaps"])


@given(
    st.tuples(VITAL_WRITERS, OBJECTS.map("/registry/{}/shop/a".format), st.just(True))
    | st.tuples(UNHEARD_OF, OBJECTS.map("/registry/{}/kube-system/a".format), st.just(True))
    | st.tuples(UNHEARD_OF, OBJECTS.map("/registry/{}/shop/a".format), st.just(False))
    | st.sampled_from([("", "/calico/ipam/a", True), ("", "/jobs/state", False)])
)
def test_only_an_ordinary_writer_is_stopped(case):
    manager, key, is_vital = case
    values = (stored((manager, second, "x")) if manager else b"x" for second in range(30))
    summary = summary_of([(key.encode(), value) for value in values])
    seen = window({CHANGES_ENDPOINT: {s.CHANGES: ago((1, summary))}})
    full, following = finding("quota-near"), Following()

    following.see(*with_load(seen, {full.key: Track(full, NOW - 2, NOW, 5.0)}, [full]))

    step = following.told[-1].incident.runbook[0]
    assert step.say.startswith("Find out why" if is_vital else "Stop or throttle")
    assert not step.run
