"""The same faults of a real etcd, as each monitoring stack stores them, in a real store."""

import asyncio
import json

import pytest
from tests.system.monitoring_stacks.asking import causes, check, command, firing, panel, watch
from tests.system.monitoring_stacks.recording import END
from tests.system.monitoring_stacks.scraping import T0, stored
from tests.system.monitoring_stacks.stacks import STACKS, labelled
from tests.system.monitoring_stacks.stores import (
    PROMETHEUS,
    VICTORIA_METRICS,
    database,
    write_samples,
)

from etcdscope.model.records import replace
from etcdscope.tools.rules.alerting import RuleSettings

pytestmark = pytest.mark.system

# The second of the recording, and the exit code, causes and alerts that are right at that time.
PHASES = (
    (180, 0, [], []),
    (390, 0, [], []),  # after the rolling restart
    (840, 1, ["member-down"], ["EtcdMemberDown"]),
    (1260, 2, ["quorum-lost"], ["EtcdQuorumLost"]),
    (1620, 2, ["quota-exhausted"], ["EtcdQuotaExhausted"]),
)
FAULTS = ["member-down", "quorum-lost", "quota-exhausted"]
SAMPLE = {"openshift-minimal", "replicas"}
# Stacks differ in their labels, and the stores treat only the external ones differently.
STORES = {
    "kube-prometheus-stack": (PROMETHEUS, VICTORIA_METRICS),
    "victoria-metrics-k8s-stack": (VICTORIA_METRICS,),
    "replicas": (VICTORIA_METRICS,),
    "late-remote-write": (VICTORIA_METRICS,),
}


@pytest.mark.parametrize(
    ("name", "kind"),
    [
        pytest.param(name, kind, marks=() if name in SAMPLE else pytest.mark.live)
        for name in STACKS
        for kind in STORES.get(name, (PROMETHEUS,))
    ],
)
def test_every_fault_is_named_or_else_the_missing_metric(name, kind, tmp_path):
    stack = STACKS[name]
    if kind == VICTORIA_METRICS:  # remote write adds the external labels
        stack = replace(stack, jobs=[labelled(job, **stack.external) for job in stack.jobs])
    with database(kind, tmp_path, external=stack.external) as (url, _):
        written = -1
        for at, code, expected, _ in PHASES:
            write_samples(url, stored(stack.jobs, written, at))
            written = at
            assert_check(stack, check(url, at + stack.delay), code, expected)
        assert_replay(stack, url)
        assert_watch(stack, url)
        assert_rules(stack, url)
        assert_dashboard(stack, url)


def assert_check(stack, ran, code, expected):
    by_name = {one.get("cluster_name", stack.name): one for one in ran.clusters}
    assert by_name.keys() == {stack.name, *stack.others}, ran.err
    cluster = by_name.pop(stack.name)
    assert f"{stack.name}: " in ran.err
    assert len(cluster["members"]) == 3
    assert all(other["summary"].startswith("Healthy") for other in by_name.values())
    if stack.lacks:
        assert ran.code != 0
        assert stack.lacks in str(cluster["blind_spots"])
        return
    assert (ran.code, causes(cluster)) == (code, expected), cluster["summary"]
    assert ("s late" in ran.out) == bool(stack.delay)
    if expected:
        assert cluster is ran.clusters[0]
    else:
        assert "3 of 3 members up" in cluster["summary"]
    if expected == ["member-down"]:
        assert cluster["summary"].startswith(f"{stack.killed} is down")
        assert "member add NAME" in ran.out


def assert_faults(stack, found):
    assert not any(found.get(name) for name in stack.others)
    if stack.lacks:
        assert {*found[stack.name]} == {"cluster-unobserved", "member-down", "quorum-lost"}
    else:
        assert found[stack.name] == FAULTS


def assert_replay(stack, url):
    span = ("--from", f"{T0:.0f}", "--to", f"{T0 + END + stack.delay:.0f}")
    report = json.loads(command("replay", "--prometheus", url, *span, "--json").out)
    assert_faults(stack, {one["cluster"]: causes(one) for one in report["clusters"]})


def assert_watch(stack, url):
    seen = asyncio.run(watch(url, 150, END))
    assert seen.engines.keys() == {stack.name, *stack.others}
    assert_faults(
        stack, {name: [i.cause for i in by_id.values()] for name, by_id in seen.incidents.items()}
    )


def assert_rules(stack, url):
    alerts = asyncio.run(firing(url, RuleSettings()))
    if stack.lacks or stack.selector:
        assert set().union(*alerts.values()) == {"EtcdUnseen"}
    if stack.selector:
        alerts = asyncio.run(firing(url, RuleSettings(stack.selector)))
    if not stack.lacks:
        assert [alerts[at] for at, *_ in PHASES] == [expected for *_, expected in PHASES]
        ever = {alert for at_once in alerts.values() for alert in at_once}
        assert ever == {alert for *_, expected in PHASES for alert in expected}


def assert_dashboard(stack, url):
    for at, down in ((330, 0), (780, 1)):
        shown = [
            asyncio.run(panel(url, title, stack.jobs[0].labels, at))
            for title in ("Leaders", "Members down", "Members that can still fail")
        ]
        assert shown == [[] if stack.lacks else [1], [down], [1 - down]]
