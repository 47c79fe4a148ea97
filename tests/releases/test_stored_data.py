"""Opens the data directories and recordings that each release wrote."""

import hashlib
import json
import re
from contextlib import asynccontextmanager, closing
from math import inf

import aiohttp
import apsw
import msgspec
import pytest
from tests.inputs.packings import PACKINGS
from tests.releases.specimens import specimens

from etcdscope.agent.monitoring.fleet import ClusterWatcher, SharedParts
from etcdscope.agent.sinks.queue_file import QueueFile
from etcdscope.agent.store import database
from etcdscope.agent.store.archive import Archive
from etcdscope.agent.store.facts import made, plain
from etcdscope.agent.store.history import History
from etcdscope.agent.store.keyspace_counts import nearest
from etcdscope.agent.store.persisted import PersistedStates
from etcdscope.agent.store.recording import open_recording
from etcdscope.agent.store.schema import FORMAT
from etcdscope.agent.store.stored_types import STORED_TYPES
from etcdscope.agent.views.charts import CHARTS
from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.diagnose.step import State
from etcdscope.model.finding import Severity
from etcdscope.model.protocols import StoreError
from etcdscope.model.records import replace
from etcdscope.model.timeseries.window import Window
from etcdscope.runtime.clock import SystemClock
from etcdscope.tools.replay.recorded import replay
from etcdscope.ui.web.handle import ClusterHandle
from etcdscope.ui.web.server import serving

# Earlier releases stored these, but no detector or view uses them.
RETIRED_FIELDS = {
    "kubernetes.Apis": {"resources"},
    "kubernetes.Health": {"live"},
    "repair.Rejoin": {"when"},
}


@pytest.fixture(params=["single", "fleet"])
def directory(request, release):
    return release / request.param


def sql(directory, statement, *values, file="history.db"):
    with closing(apsw.Connection(str(directory / file))) as connection:
        return connection.execute(statement, values).get


@pytest.mark.exhaustive_sampled
async def test_every_row_is_read(directory, caplog):
    stored = sql(
        directory,
        "SELECT (SELECT count(*) FROM effect), (SELECT count(*) FROM incident),"
        " (SELECT total(sweeps) FROM flight) + (SELECT total(sweeps) FROM flight_fresh),"
        " (SELECT count(*) FROM memory WHERE data != x'c0')",  # nil: a setting that is not set
    )
    events, incidents, evaluations, values = [], [], [], []

    async with History.open(directory) as history:
        for cluster in await history.archive.clusters():
            events += await history.archive.events(cluster, 0, inf)
            incidents += await history.archive.incidents(cluster, 0, inf)
            evaluations += [one async for one in history.archive.evaluations(cluster, 0, inf)]
        for key in sql(directory, "SELECT DISTINCT key FROM memory"):
            values += (one for one in (await history.recall_all(key)).values() if one is not None)

    assert all(stored)
    assert (len(events), len(incidents), len(evaluations), len(values)) == stored
    assert caplog.text == ""


@asynccontextmanager
async def upgraded_agent(directory):
    """Restore the cluster `prod` as `serve` does, and serve its API without polling it."""

    async def no_endpoints():
        return ()

    now = sql(directory, "SELECT max(at) FROM effect")
    async with History.open(directory) as history:
        watcher = ClusterWatcher(
            name="prod",
            fallback_key="prod",
            shared=SharedParts(SystemClock(), history, reader=history.archive),
            open_engine=None,
            resolve_endpoints=no_endpoints,
            publish=None,
            is_only_cluster=directory.name == "single",
            start=State(DETECTORS),
        )
        await watcher.restore(await history.archive.clusters())
        saved = await PersistedStates(history, "prod").recall((), watcher.stored_as)
        state = replace(watcher.state, window=Window(now=now, persisted=saved))
        handle = ClusterHandle(
            key="prod",
            name="prod",
            state=lambda: state,
            archive=history.archive,
            stored_as=lambda: watcher.stored_as,
        )
        async with (
            serving("127.0.0.1:0", "", [handle], lambda: now) as server,
            aiohttp.ClientSession(server.url, raise_for_status=True) as session,
        ):
            yield watcher, session


def facts_of(answer):
    """Return the incidents, timeline entries and roles in an answer of the API."""
    facts = {(one["incident"], one["cause"]) for one in answer.get("incidents", ())}
    facts |= {(entry["at"], entry["event"]) for entry in answer.get("story", ())}
    for lane in answer.get("lanes", ()):
        facts |= {(lane["member"], run["begin"], run["role"]) for run in lane["runs"]}
    return facts


def points_of(answer):
    return {
        (chart["id"], line["member"], line["key"], at): value
        for chart in answer.get("ranges", ())
        for line in chart["lines"]
        for at, value in zip(chart["at"], line["values"], strict=True)
        if value is not None
    }


def rates_after_gaps(answer):
    """Return the points into which the releases put all the growth of a gap, as a spike."""
    rates = {chart.id for chart in CHARTS if chart.how == "rate"}
    return {
        (chart["id"], line["member"], line["key"], at)
        for chart in answer.get("ranges", ())
        for line in chart["lines"]
        for at, previous in zip(chart["at"], (None, *line["values"]), strict=False)
        if chart["id"] in rates and previous is None
    }


@pytest.mark.exhaustive_sampled
async def test_the_api_shows_the_past_as_the_release_did(directory):
    answers = json.loads((directory / "answers.json").read_text())

    async with upgraded_agent(directory) as (watcher, session):
        for path, released in answers.items():
            async with session.get(f"/api/v1{path}") as response:
                shown = await response.json()
            before, after = points_of(released), points_of(shown)

            assert before or facts_of(released)
            assert facts_of(released) <= facts_of(shown), path
            for key in before.keys() & rates_after_gaps(released):
                spike = before.pop(key)
                assert 0 < after[key] <= 1.001 * spike or after[key] == spike == 0
            # Every start merges the newest samples, which rounds durations to 1/4000.
            assert {key: after.get(key) for key in before} == pytest.approx(before, rel=1e-3)

    assert "member-down" in [incident.cause for incident in watcher.incidents]


async def test_a_stored_incident_is_shown_as_one_of_its_reports(directory):
    def moment(one):
        # The end of an incident gives the whole length of its disruption.
        impact = re.sub(r"(has )?(served no request for) \d+ s", r"\2", one.impact)
        return one.cause, one.severity, one.summary, one.evidence, impact, one.runbook

    closed = []
    async with History.open(directory) as history:
        archive = history.archive
        for cluster in await archive.clusters():
            for one in await archive.incidents(cluster, 0, inf):
                if not one.open and one.severity > Severity.INFO:
                    reports = [event.incident for event in await archive.events_of(cluster, one)]
                    closed.append(moment(one) in [moment(r) for r in reports if r.open])

    assert closed
    assert all(closed)


async def test_key_counts_are_read_without_a_migration(directory):
    before = sql(directory, "PRAGMA user_version")

    count = await nearest(directory, inf, "prod")

    assert {cell.resource: cell.keys for cell in count.cells} == {"pods": 20, "namespaces": 1}
    assert sql(directory, "PRAGMA user_version") == before


def test_undelivered_notifications_remain(directory):
    bodies = sql(directory, "SELECT body FROM queue ORDER BY sink, seq", file="queue.db")

    with closing(QueueFile(directory / "queue.db")) as queue:
        assert [entry.body for entry in queue.entries()] == bodies


def test_the_recording_is_complete(release):
    recording = open_recording(release / "recording")

    assert [*recording]
    assert str(recording.loss) == ""


@pytest.mark.replay
async def test_the_recording_replays_its_incident(release):
    events = []

    loss = await replay(release / "recording", lambda new, _: events.extend(new))

    assert loss == ""
    assert ("opened", "member-down") in [(e.kind, e.incident.cause) for e in events if e.incident]


@pytest.mark.exhaustive_sampled
def test_a_packed_recording_reads_like_the_plain_one(release):
    (release / "packed").write_bytes(PACKINGS["gz"]((release / "recording").read_bytes()))

    assert [*open_recording(release / "packed")] == [*open_recording(release / "recording")]


def assert_kept(stored, rewritten):
    if isinstance(stored, dict):
        for field in stored.keys() - {"!"} - RETIRED_FIELDS.get(stored["!"], set()):
            assert field in rewritten, f"{stored['!']} lost {field}; add it to STORED_FIELDS"
            assert_kept(stored[field], rewritten[field])
    elif isinstance(stored, list):
        for pair in zip(stored, rewritten, strict=True):
            assert_kept(*pair)
    else:
        assert stored == rewritten


def test_every_stored_type_keeps_all_its_fields(release):
    for stored in msgspec.msgpack.decode((release / "values.msgpack").read_bytes()):
        assert_kept(stored, plain(made(stored)))


def test_the_fields_and_subclasses_of_stored_types_can_be_stored():
    subclasses = [sub for kind in STORED_TYPES.values() for sub in kind.__subclasses__()]
    in_model = [sub for sub in subclasses if sub.__module__.startswith("etcdscope.model.")]

    for value in specimens([*STORED_TYPES.values(), *in_model]):
        assert made(plain(value)) == value


async def test_unreadable_rows_are_reported_once_and_kept(release, caplog):
    directory = release / "single"
    total = sql(directory, "SELECT count(*) FROM effect")
    sql(directory, "UPDATE effect SET data = ?", msgspec.msgpack.encode({"!": "future.Event"}))
    sql(directory, "UPDATE memory SET data = x'c1' WHERE key = 'registry'")
    sql(directory, "UPDATE sample_fresh SET data = x'00'")
    sql(directory, "UPDATE flight_fresh SET data = x'00'")
    sql(directory, "UPDATE flight SET data = x'00'")
    sql(directory, "UPDATE effect SET cluster = 1")

    async with History.open(directory) as history:
        for cluster in 2 * await history.archive.clusters():
            assert await history.archive.events(cluster, 0, inf) == []
            assert await history.recall(cluster, "registry") is None
            assert [one async for one in history.archive.evaluations(cluster, 0, inf)] == []

    assert caplog.text.count(f"skipped {total} stored events (future.Event: unknown type)") == 1
    for what in ("the saved value 'registry'", "samples", "recorded readings"):
        assert f"skipped {what}" in caplog.text
    assert sql(directory, "SELECT count(*) FROM effect") == total


@pytest.mark.exhaustive_sampled
async def test_an_older_format_is_migrated_and_a_newer_one_refused(release):
    directory = release / "single"

    async with History.open(directory):
        assert sql(directory, "PRAGMA user_version") == FORMAT
    sql(directory, f"PRAGMA user_version = {FORMAT + 1}")

    for opened in (History.open, Archive.open):
        with pytest.raises(StoreError, match="update etcdscope"):
            async with opened(directory):
                pass


def test_a_change_of_the_tables_raises_the_format(tmp_path):
    database.open_for_writing(tmp_path / "history.db").close()
    tables = sql(tmp_path, "SELECT sql FROM sqlite_schema WHERE sql NOT NULL ORDER BY name")

    digest = hashlib.sha256("".join("".join(tables).split()).encode()).hexdigest()[:12]

    assert (FORMAT, digest) == (8, "ccf0525805cb"), "raise FORMAT and add a migration"
