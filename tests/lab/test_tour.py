"""The demo's tour: what it waits for, and the table at its end."""

from datetime import UTC

from tests.output import states

from etcdscope.model.finding import Severity
from etcdscope.model.incident import EventKind
from etcdscope.model.records import replace
from etcdscope.tools.explain import explain
from etcdscope_lab.faults import FAULTS
from etcdscope_lab.tour import STOPS, IncidentTracker, StopResult
from etcdscope_lab.tour_text import caption, summary

RESULTS = (
    StopResult("kill", "kill", ("m1",), "member-down", 0.243, "member-down", 0.3, 1.64),
    StopResult("slow", "slow-disk", ("m3",), "wal-fsync-slow", 4.6, "cpu-starved", 20.0, None),
    StopResult("quorum", "kill", ("m2", "m3"), "quorum-lost", None),
)
TABLE = """
FAULT      MEMBER  DETECTED IN  CAUSE               CORRECT             CLOSED IN
kill       m1      243 ms       member-down         yes                 1.6 s
slow-disk  m3      4.6 s        cpu-starved (20 s)  no: wal-fsync-slow  –
kill       m2, m3  –            none                no: quorum-lost     –
"""


def test_the_table_compares_reported_and_expected_causes() -> None:
    assert "\n".join(line.plain for line in summary(RESULTS)) == TABLE.strip()


def test_a_caption_is_a_line_between_those_of_the_watch() -> None:
    (line,) = caption(states.AT, "Healing m1 …", "", None, UTC)

    assert line.plain == "06:49:29  ▸ Healing m1 …"


def test_every_stop_has_a_known_fault_and_a_known_cause() -> None:
    for stop in STOPS:
        for planned in filter(None, (stop.fault, stop.fallback)):
            assert planned.fault in FAULTS
            assert explain(planned.expected) is not None


def test_the_whole_tour_runs_without_root() -> None:
    for stop in STOPS:
        assert FAULTS[(stop.fallback or stop.fault).fault].needs == "nothing"


def test_an_incident_that_becomes_planned_work_is_closed() -> None:
    tracker, at = IncidentTracker(), states.AT
    planned = replace(states.SLOW_DISK, cause="membership-changing", severity=Severity.INFO)

    tracker.receive([states.event(EventKind.OPENED, at, incident=states.SLOW_DISK)])
    tracker.receive([states.event(EventKind.CHANGED, at + 3, incident=planned)])

    assert tracker.closed == {"wal-fsync-slow": at + 3}


def test_a_note_that_becomes_serious_is_detected_then() -> None:
    tracker, at = IncidentTracker(), states.AT
    note = replace(states.SLOW_DISK, cause="voters-even", severity=Severity.INFO)

    tracker.receive([states.event(EventKind.OPENED, at, incident=note)])
    tracker.receive([states.event(EventKind.CHANGED, at + 3, incident=states.SLOW_DISK)])

    assert tracker.detected == at + 3


async def test_the_tracker_records_when_a_cause_was_named_and_closed() -> None:
    tracker, kinds = IncidentTracker(), EventKind
    slow, at = states.SLOW_DISK, states.AT
    unsure = replace(slow, cause="cpu-starved")

    tracker.receive([states.event(kinds.OPENED, at, incident=states.LEADER_CHANGED)])
    assert not tracker.open  # a note is no incident
    tracker.receive([states.event(kinds.OPENED, at + 1, incident=unsure)])
    tracker.receive([states.event(kinds.CHANGED, at + 2, incident=slow)])
    assert tracker.incident("wal-fsync-slow") == slow
    tracker.receive([states.event(kinds.CLOSED, at + 9, incident=replace(slow, closed_at=at + 9))])

    assert tracker.detected == at + 1
    assert tracker.closed == {"cpu-starved": at + 2, "wal-fsync-slow": at + 9}
    assert not tracker.open
    assert await tracker.wait(lambda: not tracker.open, 1.0)
    assert not await tracker.wait(lambda: False, 0.01)
