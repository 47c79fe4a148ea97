"""A cluster that was forced down to one voter, and one that was shrunk on purpose."""

import pytest
from tests.simulation.run import events_of
from tests.simulation.scenario import parse

pytestmark = pytest.mark.replay

FORCED = "6s m1,m2,m3 killed\n7s m2,m3 removed\n24s m1 started\n"


@pytest.mark.parametrize(
    ("happens", "expected"),
    [
        pytest.param(FORCED, ["changed"], id="it continues the incident of the outage"),
        pytest.param(
            f"{FORCED}31s m4 added\n32s m4 started\n",
            ["changed", "closed"],
            id="it ends with a second voter",
        ),
        pytest.param(
            "6s m2,m3 removed\n7s m2,m3 killed\n12s m1 stopped\n14s m1 started\n",
            [],
            id="a restart after member remove",
        ),
    ],
)
def test_only_voters_that_vanish_during_a_restart_are_reported(happens, expected):
    scenario = parse(f"cluster m1 m2 m3 leader=m1 term=2 writes=50/s\n{happens}55s end\n----\n")

    events = (event for event in events_of(scenario) if event.incident)

    assert [e.kind for e in events if e.incident.cause == "forced-single-voter"] == expected


def summaries(settings, happens):
    scenario = parse(f"cluster m1 m2 m3 leader=m1 writes=50/s {settings}\n{happens}\n----\n")
    incidents = (event.incident for event in events_of(scenario) if event.incident)
    return [one.summary for one in incidents if one.cause == "forced-single-voter"]


def test_an_agent_that_was_not_running_names_both_ways_to_one_member():
    happens = "6s all killed\n7s m2,m3 removed\n10s agent restarts down=20s\n14s m1 started"

    assert summaries("", f"{happens}\n40s end") == [
        (
            "m1 is the only member left: while etcdscope was not running, it was restarted with"
            " --force-new-cluster, or somebody removed m2 and m3"
        )
    ]


def test_without_a_restart_the_missing_members_were_removed():
    happens = "6s agent restarts down=10s\n8s m2,m3 removed\n9s m2,m3 killed"

    assert summaries("", f"{happens}\n30s end") == []


def test_through_a_prometheus_a_new_leader_without_peers_is_the_only_member():
    happens = "36s all killed\n37s m2,m3 removed\n84s m1 started"

    assert summaries("scraped=15s", f"{happens}\n130s end") == [
        (
            "m1 is the only member left: it was restarted with --force-new-cluster, or somebody"
            " removed m2 and m3"
        )
    ]


@pytest.mark.parametrize("happens", ["36s m2,m3 hidden", "36s m2,m3 removed\n37s m2,m3 killed"])
def test_through_a_prometheus_a_leader_that_has_had_peers_was_not_forced(happens):
    assert summaries("scraped=15s", f"{happens}\n130s end") == []
