"""On a series of etcd that we do not know, all that rests on its API is still reported."""

import pytest
from tests.simulation.run import run_scenario
from tests.simulation.scenario import parse

from etcdscope.model.incident import EventKind, Level

pytestmark = pytest.mark.replay


def on_3_8(events, *, options="", seconds=40):
    run = run_scenario(
        parse(f"""cluster m1 m2 m3 leader=m1 writes=50/s {options}
        0s  all runs 3.8.0
        {events}
        {seconds}s  end""")
    )
    assert not run.errors
    return run.events


def causes(events):
    return {event.incident.cause for event in events if event.incident}


@pytest.mark.parametrize(("options", "seconds"), [("", 40), ("scraped=15s", 150)])
def test_a_healthy_cluster_is_healthy_and_has_one_blind_spot_for_its_series(options, seconds):
    events = on_3_8("", options=options, seconds=seconds)

    spots = [event.blind_spot for event in events if event.kind is EventKind.BLIND_SPOT]
    assert not causes(events)
    assert [event.verdict.level for event in events if event.verdict][-1] is Level.OK
    assert [spot.source for spot in spots if "3.8" in spot.why] == ["etcd-internals"]


@pytest.mark.parametrize(
    ("fault", "cause"),
    [
        ("m2 killed", "member-down"),
        ("m2,m3 killed", "quorum-lost"),
        ("m2 isolated", "member-isolated"),
        ("m2 alarm NOSPACE", "quota-exhausted"),
        ("m2 alarm CORRUPT", "alarm-corrupt"),
        ("all db=1.8GiB in_use=1.8GiB", "quota-near"),
    ],
)
def test_the_basic_faults_are_reported(fault, cause):
    assert cause in causes(on_3_8(f"10s  {fault}"))


@pytest.mark.parametrize("newer", ["all runs 3.8.0", "all runs 3.7.5; m2 runs 3.8.0"])
def test_keepalives_of_an_unknown_size_are_no_cut(newer):
    events = on_3_8(f"0s  {newer}", seconds=60)

    assert any(event.blind_spot and "3.8" in event.blind_spot.why for event in events)
    assert causes(events) <= {"version-skew"}


def test_hung_disks_are_an_outage_without_that_cause():
    assert causes(on_3_8("10s  all disk-hangs")) == {"clients-not-served"}
