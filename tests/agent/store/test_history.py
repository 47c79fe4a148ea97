import asyncio
import sqlite3
import threading
from collections.abc import Sequence
from contextlib import closing
from pathlib import Path

import numpy as np
import pytest
from tests.agent.store.evaluations import START, Cluster
from tests.deadline import HANG_S

from etcdscope.agent.store import samples
from etcdscope.agent.store.archive import Archive
from etcdscope.agent.store.charts import Wanted
from etcdscope.agent.store.database import FILE
from etcdscope.agent.store.history import History
from etcdscope.agent.store.settings import StoreSettings
from etcdscope.model.cluster import Certificate, Role
from etcdscope.model.finding import CLUSTER, BlindSpot, Evidence, RuledOut, Severity, Subject
from etcdscope.model.incident import (
    Event,
    EventKind,
    Incident,
    Level,
    MemberState,
    Step,
    Verdict,
)
from etcdscope.model.persisted import HighWaterMark, IdentityChange, KnownMember, PersistedState
from etcdscope.model.protocols import Evaluation, StoreError, StoreHealth
from etcdscope.model.reading import Reading
from etcdscope.model.records import replace
from etcdscope.model.signal import TABLE
from etcdscope.model.source import SourceName
from etcdscope.runtime.threads import Breaks

C = "10e5e39849dab251"
EVER = (0.0, 1e12)


_CALM, _TAKEN = Cluster(), list[Evaluation]()


def _first(number: int) -> list[Evaluation]:
    """Return what ``Cluster().take`` would; making them up takes half as long as storing them."""
    _TAKEN.extend(_CALM.take(number - len(_TAKEN)))
    return _TAKEN[:number]


async def _kept(history: History, evaluations: Sequence[Evaluation], cluster: str = C) -> None:
    """Give sweeps as fast as they are written: a second at a time, or ten of a long series."""
    batch = 4 if len(evaluations) < 2_000 else 40
    for number, evaluation in enumerate(evaluations, 1):
        history.append(cluster, evaluation)
        if number % batch == 0:
            await history.flush()
    await history.flush()


@pytest.fixture
def early_merges(monkeypatch):
    """Merge the samples after ten minutes, so that a test need not store half an hour."""
    monkeypatch.setattr(samples, "READY", 120)


async def _all(
    source: History, cluster: str = C, begin: float = EVER[0], end: float = EVER[1]
) -> list[Evaluation]:
    return [evaluation async for evaluation in source.archive.evaluations(cluster, begin, end)]


def _incident(at: float = START, **changes: object) -> Incident:
    incident = Incident(
        f"wal-fsync-slow/{C}/m1/{at * 1000:.0f}",
        C,
        "wal-fsync-slow",
        Subject.member("8e9e05c52164694d"),
        Severity.WARNING,
        "the disk of m1 is slow",
        0.93,
        at - 3,
        at,
        (Evidence("wal_fsync", 0.412, "s", 0.1, "/metrics", "8e9e05c52164694d"),
         Evidence("raft_state", "leader", for_=False)),
        ("leader-flapping",),
        (RuledOut("cpu-starved", "idle is 80 %"),),
        "writes wait",
        (Step("move the leader", "etcdctl move-leader 1"),),
        names={"8e9e05c52164694d": "m1"},
    )  # fmt: skip
    return replace(incident, **changes)  # type: ignore[arg-type]


VERDICT = Verdict(
    Level.WARNING, "one may still be lost", C, "3.5.30", 3, 2, 1, "8e9e05c52164694d", 4,
    (MemberState("8e9e05c52164694d", "m1", "a:2379", Role.LEADER, reachable=True, term=4),),
)  # fmt: skip


async def test_evaluations_round_trip(tmp_path: Path) -> None:
    judged = _first(4 * 60)
    async with History.open(tmp_path) as history:
        await _kept(history, judged)

        assert await _all(history) == judged
        assert await _all(history, "another") == []
        middle = judged[100].now, judged[120].now
        assert await _all(history, C, *middle) == judged[100:120]
        assert history.health().failing_since is None


async def test_long_batches_of_a_steady_cluster_are_kept_whole_and_in_order(tmp_path: Path) -> None:
    judged = _first(4 * 60)
    rounds = [replace(one, now=START + 15 * number) for number, one in enumerate(judged[:24])]
    async with History.open(tmp_path) as history:
        await _kept(history, rounds)

        assert await _all(history) == rounds

    with closing(sqlite3.connect(tmp_path / FILE)) as connection:
        assert {row for (row,) in connection.execute("SELECT sweeps FROM flight")} == {4}


@pytest.mark.exhaustive
async def test_evaluations_survive_a_restart_and_merging(tmp_path: Path) -> None:
    judged = _first(4 * 400)
    async with History.open(tmp_path) as history:
        await _kept(history, judged[:1_000])
    async with History.open(tmp_path) as history:
        await _kept(history, judged[1_000:])

        assert await _all(history) == judged

    with sqlite3.connect(tmp_path / FILE) as connection:
        [[rows]] = connection.execute("SELECT count(*) FROM flight")
        [[fresh]] = connection.execute("SELECT count(*) FROM flight_fresh")
    connection.close()
    assert rows >= 2
    assert fresh < 200


@pytest.mark.exhaustive
@pytest.mark.usefixtures("early_merges")
async def test_breaks_hold_up_no_other_writer(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    locked: list[bool] = []
    async with History.open(tmp_path) as history:
        with closing(sqlite3.connect(tmp_path / FILE, 0.0, check_same_thread=False)) as other:

            def take(_: Breaks) -> None:
                try:
                    other.executescript("BEGIN IMMEDIATE; ROLLBACK")
                    locked.append(False)
                except sqlite3.OperationalError:
                    locked.append(True)

            with monkeypatch.context() as patched:
                patched.setattr(Breaks, "take", take)
                await _kept(history, _first(4 * 700))
            assert other.execute("SELECT 1 FROM flight, sample").fetchone()

    assert {*locked} == {False}


@pytest.mark.exhaustive
async def test_evaluations_keep_their_order_when_the_clock_jumps(tmp_path: Path) -> None:
    judged = [
        *_first(600),
        *Cluster(start=START - 3_600).take(600),
        *Cluster(start=START + 10 * 365 * 86_400).take(600),
        *Cluster(start=START + 200).take(600),
    ]
    async with History.open(tmp_path) as history:
        await _kept(history, judged)

        assert await _all(history) == judged
        assert history.health().lost_evaluations == 0


# --- events, incidents, persisted values --------------------------------------------------------


async def test_events_and_incidents_round_trip(tmp_path: Path) -> None:
    opened = _incident()
    changed = replace(opened, cause="cpu-starved", severity=Severity.CRITICAL)
    closed = replace(changed, closed_at=START + 60, note="it went away")
    spot = BlindSpot("metrics", CLUSTER, "refused", "open the port", ("wal-fsync-slow",))
    reported = [
        Event(EventKind.VERDICT, START, C, verdict=VERDICT, names={"8e9e05c52164694d": "m1"}),
        Event(EventKind.OPENED, START, C, opened),
        Event(EventKind.CHANGED, START + 5, C, changed),
        Event(EventKind.BLIND_SPOT, START + 6, C, blind_spot=spot),
    ]
    last = Event(EventKind.CLOSED, START + 60, C, closed)
    async with History.open(tmp_path) as history:
        history.append(C, Evaluation(START, ()), reported)
    async with History.open(tmp_path) as history:
        archive = history.archive
        assert await archive.open_incidents(C) == [changed]
        history.append(C, Evaluation(START + 60, ()), [last])
        await history.flush()

        assert await archive.events(C, *EVER) == [*reported, last]
        assert await archive.events(C, START + 1, START + 60) == reported[2:]
        assert await archive.events(C, *EVER, limit=1) == [last]
        assert await archive.incidents(C, *EVER) == [closed]
        assert await archive.incidents(C, START + 30, START + 40) == [closed]
        assert await archive.incidents(C, START + 61, START + 70) == []
        assert await archive.open_incidents(C) == []


async def test_event_is_written_immediately(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("etcdscope.agent.store.schedule.WAIT_SECONDS", HANG_S)
    async with History.open(tmp_path) as history, Archive.open(tmp_path) as reader:
        history.append(C, Evaluation(START, ()), [Event(EventKind.OPENED, START, C, _incident())])
        await history.events_written()

        assert await reader.open_incidents(C) == [_incident()]


async def test_persisted_value_survives_a_restart(tmp_path: Path) -> None:
    async with History.open(tmp_path) as history:
        history.persist(C, "revision", 2**70)
        history.persist(C, "seen", ("a", Role.LEADER))
        assert await history.recall(C, "revision") == 2**70
    async with History.open(tmp_path) as history:
        assert await history.recall(C, "revision") == 2**70
        assert await history.recall(C, "seen") == ("a", Role.LEADER)
        assert await history.recall(C, "nothing") is None
        assert await history.recall("another", "revision") is None


# --- charts --------------------------------------------------------------------------------------


@pytest.mark.exhaustive
async def test_charts_combine_new_rows_and_chunks(tmp_path: Path) -> None:
    cluster = Cluster(members=2)
    judged = cluster.take(4 * 1_500)  # on both sides of a full hour
    async with History.open(tmp_path) as history:
        await _kept(history, judged)
        leader = cluster.ids[0]
        wanted = [
            Wanted(leader, "committed_index", how="last"),
            Wanted(leader, "wal_fsync", how="p99"),
            Wanted(leader, "process_cpu_seconds", how="rate"),
            Wanted("nobody", "wal_fsync"),
        ]
        index, fsync, cpu, none = await history.archive.charts(
            C, wanted, begin=judged[0].now, end=judged[-1].now, step=60
        )
        roles = await history.archive.runs(
            C, leader, "raft_state", begin=judged[0].now, end=judged[-1].now
        )
        known = await history.archive.known_series(C)

    assert len(index.at) == len(index.value) == len(none.value) == 26
    assert np.isnan(none.value).all()
    assert (index.value[1:] > index.value[:-1]).all()
    exact = _last_before(judged, index.at[10], leader, "committed_index")
    assert index.value[10] == exact
    assert ((fsync.value > 0.002) & (fsync.value < 0.03)).all()
    assert ((cpu.value > 0.0) & (cpu.value < 0.01)).all()
    assert [run.word for run in roles] == ["leader"]
    assert roles[0].end - roles[0].begin == pytest.approx(1_500, abs=10)
    assert {one.signal for one in known} >= {"wal_fsync", "raft_state", "peer_rtt"}


def _last_before(judged: Sequence[Evaluation], at: float, member: str, signal: str) -> float:
    numbers = [
        seen.value
        for evaluation in judged
        if evaluation.now < at
        for reading in evaluation.readings
        if reading.member == member
        for seen in reading.observations
        if seen.signal is TABLE[signal] and isinstance(seen.value, int)
    ]
    return numbers[-1]


async def test_samples_lost_by_a_kill_are_restored_from_the_flight_recorder(
    tmp_path: Path,
) -> None:
    cluster = Cluster()
    judged = cluster.take(4 * 7)
    async with History.open(tmp_path) as history:
        await _kept(history, judged)
        history._writer._samplers.clear()  # as a kill would: the slot that had begun is gone
    async with History.open(tmp_path) as history:
        await _kept(history, [Evaluation(cluster.now + 5, ())])
        wanted = Wanted(cluster.ids[0], "committed_index", how="last")
        [points] = await history.archive.charts(C, [wanted], START, cluster.now, 5)

    assert points.value[-1] == _last_before(judged, 1e12, cluster.ids[0], "committed_index")


@pytest.mark.exhaustive
async def test_workers_write_their_clusters_into_one_file(tmp_path: Path) -> None:
    """One of them is killed in the middle, and the next takes its cluster over."""
    clusters = {"north": Cluster(seed=1), "south": Cluster(seed=2)}
    judged = {name: cluster.take(4 * 300) for name, cluster in clusters.items()}
    async with History.open(tmp_path, shared=True) as south:
        for half in (slice(600), slice(600, None)):
            async with History.open(tmp_path, shared=True) as north:
                await asyncio.gather(
                    _kept(north, judged["north"][half], "north"),
                    _kept(south, judged["south"][half], "south"),
                )
                north._writer._samplers.clear()  # as a kill would
                assert {north.health(), south.health()} == {StoreHealth()}
        for name, cluster in clusters.items():
            assert await _all(south, name) == judged[name]
            wanted = Wanted(cluster.ids[0], "committed_index", how="last")
            [points] = await south.archive.charts(name, [wanted], START, START + 290, 5)
            assert not np.isnan(points.value[1:]).any()


# --- retention -----------------------------------------------------------------------------------


@pytest.mark.exhaustive
@pytest.mark.usefixtures("early_merges")
async def test_expired_data_is_deleted(tmp_path: Path) -> None:
    keep = StoreSettings(flight_seconds=600, samples_seconds=600, events_seconds=300)
    cluster = Cluster(members=1)
    judged = cluster.take(4 * 2_600)
    ended = _incident(closed_at=START + 1)
    async with History.open(tmp_path, keep) as history:
        told_first = [
            Event(EventKind.CLOSED, START, C, ended),
            Event(EventKind.OPENED, START, C, _incident(START + 9)),
        ]
        history.append(C, judged[0], told_first)
        await _kept(history, judged[1:])
        kept = await _all(history)
        wanted = Wanted(cluster.ids[0], "committed_index")
        [points] = await history.archive.charts(C, [wanted], START, cluster.now, 300)
        left = await history.archive.incidents(C, *EVER)
        reported = await history.archive.events(C, *EVER)

    assert 600 <= kept[-1].now - kept[0].now < 1_000
    assert np.isnan(points.value[0])
    assert not np.isnan(points.value[-2])
    assert left == [_incident(START + 9)]  # still open: never forgotten
    assert reported == []


@pytest.mark.exhaustive
async def test_flight_recorder_has_a_maximum_size(tmp_path: Path) -> None:
    judged = _first(4 * 1_200)
    async with History.open(tmp_path, StoreSettings(flight_bytes=200_000)) as history:
        await _kept(history, judged)
        kept = await _all(history)

    assert len(judged) / 20 < len(kept) < len(judged) / 2
    assert kept == judged[-len(kept) :]


@pytest.mark.exhaustive
async def test_temporary_clock_jump_deletes_nothing(tmp_path: Path) -> None:
    judged = [*_first(4 * 300), *Cluster(start=START + 9e8).take(4 * 300)]
    async with History.open(tmp_path, StoreSettings(flight_seconds=600)) as history:
        await _kept(history, judged)

        assert len(await _all(history)) == len(judged)


# --- what may go wrong ---------------------------------------------------------------------------


async def test_second_agent_reports_the_pid_of_the_first(tmp_path: Path) -> None:
    async with History.open(tmp_path):
        with pytest.raises(StoreError, match=r"another etcdscope \(pid \d+\) uses"):
            async with History.open(tmp_path):
                pass
    async with History.open(tmp_path):
        pass


async def test_unwritable_data_directory(tmp_path: Path) -> None:
    (tmp_path / "file").touch()

    with pytest.raises(
        StoreError, match=r"is not writable .*: change its owner, or use another --data-dir"
    ):
        async with History.open(tmp_path / "file" / "x"):
            pass


async def test_missing_history(tmp_path: Path) -> None:
    with pytest.raises(StoreError, match="there is no history at"):
        async with Archive.open(tmp_path):
            pass


async def test_file_of_another_program_is_not_changed(tmp_path: Path) -> None:
    with sqlite3.connect(tmp_path / FILE) as connection:
        connection.execute("CREATE TABLE t (x)")
    connection.close()

    with pytest.raises(StoreError, match="belongs to another program"):
        async with History.open(tmp_path):
            pass


async def test_file_of_a_newer_version_is_not_changed(tmp_path: Path) -> None:
    async with History.open(tmp_path):
        pass
    with sqlite3.connect(tmp_path / FILE) as connection:
        connection.execute("PRAGMA user_version = 9")
    connection.close()

    with pytest.raises(StoreError, match="has format 9, this version reads up to 8: update"):
        async with History.open(tmp_path):
            pass


async def test_damaged_file_is_renamed_and_replaced(tmp_path: Path) -> None:
    (tmp_path / FILE).write_bytes(b"garbage" * 1_000)

    async with History.open(tmp_path) as history:
        assert "It was renamed to" in history.health().notice
        await _kept(history, _first(8))
        assert len(await _all(history)) == 8

    assert (tmp_path / "history.db.damaged").read_bytes() == b"garbage" * 1_000


async def test_file_damaged_while_in_use_is_renamed(tmp_path: Path) -> None:
    cluster = Cluster()
    async with History.open(tmp_path) as history:
        await _kept(history, cluster.take(400))
    size = (tmp_path / FILE).stat().st_size
    with (tmp_path / FILE).open("r+b") as file:
        file.seek(4096 * 2)
        file.write(b"\xa5" * (size - 4096 * 2))
    async with History.open(tmp_path) as history:
        later = cluster.take(40)
        await _kept(history, later)

        assert "is damaged" in history.health().notice
        assert await _all(history) == later


async def test_dropped_evaluations_are_counted_while_a_write_hangs(
    tmp_path: Path,
) -> None:
    judged = _first(4 * 60)
    answer = threading.Event()
    settings = StoreSettings(waiting_values=4_000)
    async with History.open(tmp_path, settings) as history:
        history._worker.submit(answer.wait)  # as a hung disk would
        opened = Event(EventKind.OPENED, START, C, _incident())  # which begins a write
        for evaluation in judged:
            history.append(C, evaluation, [opened] if evaluation is judged[8] else [])
        hung = history.health()
        answer.set()
        await history.flush()
        fine = history.health()
        kept = await _all(history)

    assert hung.failing_since == pytest.approx(START, abs=3)
    assert hung.last_error.startswith("a write hangs for 5")
    assert 0 < hung.lost_evaluations < len(judged)
    assert fine.failing_since is None
    assert kept == judged[hung.lost_evaluations :]


async def test_hung_disk_does_not_delay_the_exit(
    tmp_path: Path,
) -> None:
    answer = threading.Event()
    async with History.open(tmp_path, StoreSettings(stop_seconds=0.05)) as history:
        history._worker.submit(answer.wait)
        history.append(C, Evaluation(START, ()))
    answer.set()


async def test_bug_in_the_writer_is_reported_and_counted(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    async with History.open(tmp_path) as history:
        good = _first(4)
        broken = Reading(SourceName.SELF, "", good[-1].now, observations=(None,))
        history.append(C, Evaluation(good[-1].now + 1, (broken,)))
        await history.flush()

        assert history.health().lost_evaluations == 1
        assert "a bug in etcdscope" in history.health().last_error
        await _kept(history, good)
        assert await _all(history) == good


# --- no space ------------------------------------------------------------------------------------


async def test_buffered_data_is_written_once_the_disk_has_space(
    tmp_path: Path,
) -> None:
    judged = _first(4 * 120)
    async with History.open(tmp_path, StoreSettings(max_pages=60)) as history:
        await _kept(history, judged)
        full = history.health()
        partly = await _all(history)
        history._writer._connection.pragma("max_page_count", 100_000)
        await history.flush()

        assert full.failing_since is not None
        assert "no space left" in full.last_error
        assert full.lost_evaluations == 0
        assert 0 < len(partly) < len(judged)
        assert history.health().failing_since is None
        assert await _all(history) == judged


async def test_evaluations_lost_by_a_full_disk_are_counted(
    tmp_path: Path,
) -> None:
    judged = _first(4 * 120)
    settings = StoreSettings(max_pages=60, pending_bytes=40_000)
    reported = Event(EventKind.OPENED, START, C, _incident())
    async with History.open(tmp_path, settings) as history:
        await _kept(history, judged[:300])
        history.append(C, judged[300], [reported])
        await _kept(history, judged[301:])
        lost = history.health().lost_evaluations
        history._writer._connection.pragma("max_page_count", 100_000)
        await history.flush()
        kept = await _all(history)

        assert lost == len(judged) - len(kept) > 0
        assert [evaluation for evaluation in judged if evaluation in kept] == kept
        assert await history.archive.events(C, *EVER) == [reported]


async def test_persisted_state_round_trips(tmp_path: Path) -> None:
    certificate = Certificate("f1", "7", "m1", "ca", "a1", ("m1", "10.0.0.1"), 1.9e9)
    memory = PersistedState(
        home="c1",
        cluster="c2",
        endpoints=("http://10.0.0.1:2379",),
        members=(
            KnownMember("a1", "m1", ("http://m1:2380",), certificates=(("peer", certificate),)),
        ),
        revision=HighWaterMark(500.0, 1.8e9),
        changes=(IdentityChange("revision", 1.8e9, "", 500.0, 100.0),),
    )
    async with History.open(tmp_path) as history:
        history.persist("c1", "memory", memory)

    async with History.open(tmp_path) as history:
        assert await history.recall("c1", "memory") == memory
        assert await history.recall("c2", "memory") is None
