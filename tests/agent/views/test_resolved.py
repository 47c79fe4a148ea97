"""A resolved incident shows one moment, one duration and what ended it, wherever it is shown."""

import asyncio
import json
from functools import partial
from urllib.parse import quote

import aiohttp
import pytest
from tests.output.states import event, healthy, incident

from etcdscope.agent.store.history import History
from etcdscope.agent.store.persisted import MEMORY
from etcdscope.agent.views import chart_data, ending
from etcdscope.agent.views.course import read_course
from etcdscope.cli import main
from etcdscope.core.diagnose.step import State
from etcdscope.model.finding import Evidence, Severity, Subject
from etcdscope.model.incident import Event, EventKind, Step
from etcdscope.model.persisted import KnownMember, PersistedState
from etcdscope.model.protocols import Evaluation
from etcdscope.model.reading import Observation, Reading
from etcdscope.model.records import replace
from etcdscope.model.signal import COMPACT_REVISION, DB_BYTES, KEYS, PROCESS_START
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.window import Window
from etcdscope.ui.web.handle import ClusterHandle
from etcdscope.ui.web.server import serving

T0 = 1_700_000_000
MEMBERS = PersistedState("c1", "c1", (), (KnownMember("a1", "m1"),))
NEAR = incident(
    *("quota-near", Subject.member("a1"), Severity.WARNING, "m1 nears its quota"),
    cluster="c1",
    since=T0 + 100,
    opened_at=T0 + 100,
    names={"a1": "m1"},
    evidence=(Evidence("db_bytes", 2**24, "B"),),
    runbook=(Step("Find out what grows."),),
)
FULL = replace(
    NEAR,
    cause="quota-exhausted",
    severity=Severity.CRITICAL,
    summary="The cluster refuses writes",
    impact="Writes fail.",
    runbook=(Step("Compact, as `fix` does."),),
)
REPAIRED = replace(NEAR, impact="None yet.", runbook=(Step("Delete what filled the database."),))
# The lifecycle closes it with the worst summary, and with the rest of its last state.
CLOSED = replace(REPAIRED, summary=FULL.summary, closed_at=T0 + 187, note="Over after 82 s.")
EVENTS = [
    Event(EventKind.OPENED, T0 + 100, "c1", NEAR),
    Event(EventKind.CHANGED, T0 + 110, "c1", FULL),
    Event(EventKind.CHANGED, T0 + 170, "c1", REPAIRED),
    Event(EventKind.CLOSED, T0 + 187, "c1", CLOSED),
]
ENDED_BY = [
    "Keys were deleted: their number fell from 900 to 850.",
    "The history was compacted to revision 55.",
    "The database of m1 was defragmented from 16 MiB to 20 KiB.",
]


async def record(directory):
    async with History.open(directory) as history:
        history.persist("c1", MEMORY, MEMBERS)
        for second in range(250):
            seen = (
                Observation(PROCESS_START, T0 - 50 + 0.01 * (second % 2)),
                Observation(KEYS, 850.0 if second > 135 else 900.0 if second > 115 else 902.0),
                Observation(COMPACT_REVISION, 55.0 if second > 150 else -1.0),
                Observation(DB_BYTES, 20_480.0 if second > 165 else 2.0**24),
            )
            reading = Reading(SourceName.STATUS, "e", T0 + second, member="a1", observations=seen)
            now = [one for one in EVENTS if one.at == T0 + second]
            history.append("c1", Evaluation(T0 + second, (reading,)), now)
        await history.flush()


@pytest.fixture(scope="module")
def data_dir(tmp_path_factory):
    asyncio.run(record(directory := tmp_path_factory.mktemp("history")))
    return directory


def assert_at_its_worst(line):
    assert (line["cause"], line["severity"]) == ("quota-exhausted", "critical")
    assert (line["summary"], line["impact"]) == (FULL.summary, FULL.impact)
    assert line["runbook"] == [{"say": "Compact, as `fix` does."}]
    assert (line["seconds"], line["note"]) == (87, "Over after 87 s.")


async def test_in_the_api_after_a_restart(data_dir):
    state = State((), window=Window(now=T0 + 300, persisted=MEMBERS))
    async with History.open(data_dir) as history:
        handle = ClusterHandle(
            "prod", lambda: state, archive=history.archive, stored_as=lambda: ("c1",)
        )
        async with (
            serving("127.0.0.1:0", "", [handle], lambda: T0 + 300) as server,
            aiohttp.ClientSession(server.url, raise_for_status=True) as session,
        ):
            path = "/api/v1/clusters/prod/incidents"
            (listed,) = (await (await session.get(path)).json())["incidents"]
            story = await (await session.get(f"{path}/{quote(NEAR.id, safe='')}")).json()

    assert_at_its_worst(listed)
    assert story["incident"] == listed
    assert story["ended_by"] == ENDED_BY
    assert story["evidence_text"] == ["database size 16 MiB"]
    assert [one["say"] for one in story["story"] if not one["restates"]] == [
        "Reported as a warning. m1 nears its quota.",
        "Now critical. The cluster refuses writes.",
        *ENDED_BY[:2],
        "Now a warning. m1 nears its quota.",
        ENDED_BY[2],
        "Over after 87 s.",
    ]


def test_in_a_report(data_dir, capfd):
    def report(*words):
        assert main(["report", f"--data-dir={data_dir}", "quota-exhausted", *words]) == 0
        return capfd.readouterr().out

    found, text = json.loads(report("--json")), report()

    assert_at_its_worst(found["incident"])
    assert found["ended_by"] == ENDED_BY
    assert f"## What ended it\n\n- {ENDED_BY[0]}" in text
    assert "1. Compact, as “fix” does." in text
    assert "82 s" not in text


async def test_in_the_event_stream_and_without_a_history():
    history = ClusterHandle("prod", lambda: State(())).new_incident_history()

    *reports, closed = history.publish(EVENTS)

    assert reports == EVENTS[:-1]
    assert closed.incident == replace(FULL, closed_at=T0 + 187, note="Over after 87 s.")
    assert await history.incidents(T0, T0 + 300) == [closed.incident]


FIRST, SECOND, THIRD = healthy().members


@pytest.mark.parametrize(
    ("before", "expected"),
    [
        ({}, ending.NOTHING),
        ({"members": (replace(FIRST, reachable=False), SECOND, THIRD)}, "m1 responded again."),
        ({"members": (FIRST, SECOND, replace(THIRD, reachable=False))}, ending.NOTHING),
        ({"members": healthy(5).members[:4]}, "m4 was removed."),
        ({"members": (SECOND, THIRD)}, "m1 was added."),
        ({"leader": FIRST.id}, "Leadership moved from m1 to m2."),
        ({"leader": THIRD.id}, ending.NOTHING),
    ],
)
async def test_changes_of_the_members_end_an_incident(before, expected):
    closed = replace(CLOSED, subject=Subject.member(FIRST.id))
    verdicts = [
        event(EventKind.VERDICT, T0 + 105, verdict=replace(healthy(), **before)),
        event(EventKind.VERDICT, T0 + 180, verdict=healthy()),
    ]
    draw = partial(chart_data.draw, state=State(()), archive=None, stored_as=())

    course = await read_course(closed, [], (), verdicts, T0 + 300, draw)

    assert course.ended_by == (expected,)
