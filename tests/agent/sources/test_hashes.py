"""Hashes at one revision, one member after the other, and not too often."""

import asyncio
from collections.abc import Callable
from contextlib import nullcontext
from dataclasses import dataclass, field

import pytest
from tests.agent.sources.fakes import HEADER, value, values
from tests.virtual_time import T0, VirtualClock, VirtualLoop

from etcdscope.agent.sources.hashes import (
    FIRST_ROUND_DELAY_SECONDS,
    MAX_RETRIES,
    RETRY_DELAY_SECONDS,
    ROUND_INTERVAL_SECONDS,
    HashesSource,
    HashTargets,
    LargeHashes,
)
from etcdscope.clients.etcd.answers import HashKV
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.identity import MemberIdentity
from etcdscope.core.detect.facts.stored_hashes import HashState, LastCompaction
from etcdscope.inputs.recurring import RecurringTime
from etcdscope.model.cluster import Hashed
from etcdscope.model.reading import Failure, Reading
from etcdscope.model.signal import AUTH_ON, HASHED

M1, M2, M3 = (f"http://m{i}:2379" for i in (1, 2, 3))
COMPACTED = EtcdError(Failure.REJECTED, "no", "mvcc: required revision has been compacted")


@dataclass
class Cluster:
    """Members that hash; ``fails``: endpoint → error; ``takes``: seconds a hash."""

    held: HashTargets = field(default_factory=lambda: HashTargets(50))
    hashes: dict[str, int] = field(default_factory=dict)
    compact: dict[str, int] = field(default_factory=dict)
    fails: dict[str, EtcdError] = field(default_factory=dict)
    takes: float = 0.02
    calls: list[tuple[float, str, int]] = field(default_factory=list)
    identities: dict = field(default_factory=dict)
    at_once: int = 0
    most_at_once: int = 0

    def client(self, endpoint: str) -> "Member":
        return Member(self, endpoint)


@dataclass
class Member:
    cluster: Cluster
    endpoint: str

    async def hash_kv(self, revision: int = 0, of=None) -> HashKV:
        c = self.cluster
        c.identities[self.endpoint] = of
        c.calls.append((round(asyncio.get_running_loop().time(), 1), self.endpoint, revision))
        c.at_once += 1
        c.most_at_once = max(c.most_at_once, c.at_once)
        await asyncio.sleep(c.takes)
        c.at_once -= 1
        if self.endpoint in c.fails:
            raise c.fails[self.endpoint]
        return HashKV(HEADER, c.hashes.get(self.endpoint, 7), c.compact.get(self.endpoint, 9), None)


def looking(
    cluster: Cluster,
    seconds: float,
    *,
    anonymous: bool = True,
    meanwhile: Callable[[Cluster], None] | None = None,
    large: LargeHashes | None = None,
) -> list[Reading]:
    """Look at three members as the engine does, for so many seconds of virtual time."""
    readings: list[Reading] = []

    async def run() -> None:
        clock = VirtualClock()
        source = HashesSource(
            cluster.client, clock, lambda: cluster.held, anonymous=anonymous, large=large
        )

        async def keep(endpoint: str) -> None:
            while True:
                readings.append(await source.read(endpoint, clock.now()))

        async with asyncio.TaskGroup() as group:
            tasks = [group.create_task(keep(e)) for e in (M1, M2, M3)]
            await asyncio.sleep(seconds / 2)
            if meanwhile:
                meanwhile(cluster)
            await asyncio.sleep(seconds / 2)
            for task in tasks:
                task.cancel()

    loop = VirtualLoop()
    try:
        loop.run_until_complete(run())
    finally:
        loop.close()
    return readings


def test_first_round_is_soon_and_at_one_revision() -> None:
    cluster = Cluster()

    readings = looking(cluster, 9)

    assert {value(r, HASHED) for r in readings} == {Hashed(7, 50, 9)}
    assert min(at for at, _, _ in cluster.calls) >= FIRST_ROUND_DELAY_SECONDS
    assert max(at for at, _, _ in cluster.calls) < 10
    assert sorted(e for _, e, _ in cluster.calls) == [M1, M2, M3]


def test_each_hash_must_come_from_the_member_of_its_endpoint() -> None:
    members = {url: MemberIdentity("c", str(n)) for n, url in enumerate((M1, M2, M3), 1)}
    cluster = Cluster(held=HashTargets(50, members=members))

    looking(cluster, 9)

    assert cluster.identities == members


def test_members_hash_one_after_the_other() -> None:
    cluster = Cluster(takes=0.4)
    looking(cluster, 9)

    assert len(cluster.calls) == 3
    assert cluster.most_at_once == 1


def test_next_round_comes_after_a_minute_at_the_revision_of_then() -> None:
    def moves(cluster: Cluster) -> None:
        cluster.held = HashTargets(80)

    cluster = Cluster()
    looking(cluster, 2 * 60, meanwhile=moves)

    assert [r for _, e, r in cluster.calls if e == M1] == [50, 80]


def test_slow_hashes_take_no_more_than_their_share_of_the_time() -> None:
    cluster = Cluster(takes=0.5)
    looking(cluster, 900)

    times = [at for at, e, _ in cluster.calls if e == M1]
    assert times[1] - times[0] == pytest.approx(0.5 / 0.001, rel=0.05)


def test_without_a_revision_that_all_hold_nobody_is_asked() -> None:
    cluster = Cluster(held=HashTargets(0))

    assert looking(cluster, 100) == []
    assert cluster.calls == []


@pytest.mark.parametrize(
    "odd",
    [
        pytest.param({"hashes": {M2: 8}}, id="another hash"),
        pytest.param({"compact": {M2: 10}}, id="a compaction came between"),
    ],
)
def test_what_differs_is_looked_at_again_soon_but_not_for_ever(
    odd: dict[str, dict[str, int]],
) -> None:
    cluster = Cluster(**odd)  # type: ignore[arg-type]
    looking(cluster, 50)

    times = [at for at, e, _ in cluster.calls if e == M1]
    assert len(times) == 1 + MAX_RETRIES
    assert times[1] - times[0] < RETRY_DELAY_SECONDS + 1.0
    assert times[-1] < ROUND_INTERVAL_SECONDS / 2


def test_revision_that_is_compacted_is_chosen_anew_and_at_last_left_to_the_member() -> None:
    cluster = Cluster(fails={M2: COMPACTED})
    readings = looking(cluster, 30)

    asked = [r for _, e, r in cluster.calls if e == M2]
    assert asked == [50] * MAX_RETRIES + [0]
    (failed,) = [r for r in readings if r.failure]
    assert failed.endpoint == M2


def test_revision_of_a_hash_without_one_is_what_the_member_says() -> None:
    readings = looking(Cluster(fails={M2: COMPACTED}), 30)

    last = [r for r in readings if r.endpoint == M1][-1]
    assert value(last, HASHED) == Hashed(7, HEADER.revision, 9)


def test_what_differs_is_always_asked_for_at_one_revision() -> None:
    cluster = Cluster(hashes={M2: 8})
    looking(cluster, 50)

    assert {revision for _, _, revision in cluster.calls} == {50}


def test_denial_is_reported_and_shows_that_somebody_is_asked() -> None:
    denied = EtcdError(Failure.PERMISSION_DENIED, "the user may not", "permission denied")
    cluster = Cluster(fails=dict.fromkeys((M1, M2, M3), denied))
    readings = looking(cluster, 50)

    assert {r.failure for r in readings} == {Failure.PERMISSION_DENIED}
    assert values(readings[0], AUTH_ON) == {"": 1.0}
    assert len(cluster.calls) == 3


@pytest.mark.parametrize(("anonymous", "seen"), [(True, {"": 0.0}), (False, {})])
def test_answer_to_nobody_shows_that_nobody_is_asked(
    anonymous: bool, seen: dict[str, float]
) -> None:
    (reading, *_) = looking(Cluster(), 9, anonymous=anonymous)

    assert values(reading, AUTH_ON) == seen


def test_large_database_is_left_in_peace() -> None:
    cluster = Cluster(held=HashTargets(50, bytes={M1: 2.0**31}))
    readings = looking(cluster, 9)

    assert {e for _, e, _ in cluster.calls} == {M2, M3}
    (large,) = [r for r in readings if r.failure]
    assert large.failure is Failure.TOO_LARGE
    assert "would block it" in large.detail


def test_failing_member_is_asked_again_soon() -> None:
    cluster = Cluster(fails={M3: EtcdError(Failure.REFUSED, "nobody listens")})
    looking(cluster, 50)

    assert len([e for _, e, _ in cluster.calls if e == M3]) == 1 + MAX_RETRIES


def test_a_member_that_stays_away_causes_no_retries_in_later_rounds() -> None:
    cluster = Cluster(fails={M3: EtcdError(Failure.REFUSED, "nobody listens")})
    looking(cluster, 150)

    assert len([e for _, e, _ in cluster.calls if e == M2]) == 3 + MAX_RETRIES


def test_restarted_member_is_compared_soon_and_a_crash_loop_not_each_time() -> None:
    def restarts(cluster: Cluster) -> None:
        cluster.held = HashTargets(50, frozenset({1.0, 2.0, 4.0}))

    once = Cluster(held=HashTargets(50, frozenset({1.0, 2.0, 3.0})))
    looking(once, 40, meanwhile=restarts)
    times = [at for at, e, _ in once.calls if e == M1]
    assert len(times) == 2
    assert 20 <= times[1] < 22

    class Looping(Cluster):
        @property
        def held(self) -> HashTargets:
            return HashTargets(50, frozenset({float(int(asyncio.get_running_loop().time()))}))

        @held.setter
        def held(self, _: HashTargets) -> None: ...

    loops = Looping()
    looking(loops, 58)
    assert len([e for _, e, _ in loops.calls if e == M1]) <= 6


def test_clusters_do_not_all_wake_at_the_same_moment() -> None:
    async def first_wake(phase: float) -> float:
        clock, woken = VirtualClock(), list[float]()

        def targets() -> HashTargets:
            woken.append(clock.now())
            return HashTargets(50)

        await HashesSource(Cluster().client, clock, targets, phase=phase).read(M1, clock.now())
        return woken[1] - woken[0]

    with asyncio.Runner(loop_factory=VirtualLoop) as runner:
        first = runner.run(first_wake(0.7))
    with asyncio.Runner(loop_factory=VirtualLoop) as runner:
        second = runner.run(first_wake(1.2))

    assert second - first == pytest.approx(0.5)


def test_clusters_that_started_together_hash_at_other_times_of_the_minute() -> None:
    async def rounds() -> list[float]:
        clock, cluster = VirtualClock(), Cluster()
        source = HashesSource(cluster.client, clock, lambda: cluster.held, turn=0.5)
        for _ in range(3):
            await source.read(M1, clock.now())
        return [at for at, _, _ in cluster.calls]

    with asyncio.Runner(loop_factory=VirtualLoop) as runner:
        moments = runner.run(rounds())

    assert moments == pytest.approx(
        [
            FIRST_ROUND_DELAY_SECONDS,
            FIRST_ROUND_DELAY_SECONDS + 90,
            FIRST_ROUND_DELAY_SECONDS + 150,
        ],
        abs=0.5,
    )


def test_a_corrupt_alarm_starts_one_round_at_once() -> None:
    def raise_alarm(cluster: Cluster) -> None:
        cluster.held = HashTargets(60, corrupt=True)

    cluster = Cluster()
    looking(cluster, 30, meanwhile=raise_alarm)

    assert [15 <= at < 19 for at, _, revision in cluster.calls if revision == 60] == [True] * 3


@pytest.mark.parametrize(
    ("hashes", "fails", "minutes"),
    [
        pytest.param({}, {}, [2, 12], id="they agree"),
        pytest.param({}, {M3: EtcdError(Failure.REFUSED, "no")}, [2, 12], id="one is down"),
        pytest.param({M3: 8}, {}, list(range(2, 14)), id="one differs"),
    ],
)
def test_large_databases_are_hashed_on_schedule_and_while_they_differ(hashes, fails, minutes):
    sizes = dict.fromkeys((M1, M2, M3), 2.0**31)
    cluster = Cluster(HashTargets(50, bytes=sizes), hashes=hashes, fails=fails)
    at = RecurringTime(600, int(T0 + 120) % 600)

    readings = looking(
        cluster, 830, large=LargeHashes(at, lambda url: nullcontext(cluster.client(url)))
    )

    hashed = [int(second // 60) for second, endpoint, _ in cluster.calls if endpoint == M1]
    assert (sorted(set(hashed)) if hashes else hashed) == minutes
    assert cluster.most_at_once == 1
    assert "is next hashed on" in readings[0].detail


def compacted(revision, state=HashState.STORED, **others):
    """Return the targets of three voters whose last compaction was at that revision."""
    last = dict.fromkeys((M1, M2, M3), LastCompaction(revision, state))
    return HashTargets(50, compactions=last, voters=3, **others)


def test_stored_hashes_that_agree_replace_the_rounds_until_compactions_stop():
    cluster = Cluster(compacted(40))
    looking(cluster, 700)

    calls = [(round(at), revision) for at, endpoint, revision in cluster.calls if endpoint == M1]
    assert calls == [(0, 40), (3, 50), (660, 50)]


def test_a_large_database_is_compared_after_each_compaction_without_a_blind_spot():
    sizes = dict.fromkeys((M1, M2, M3), 2.0**31)
    cluster = Cluster(compacted(30, bytes=sizes))

    def compact(cluster):
        cluster.held = compacted(40, bytes=sizes)

    readings = looking(cluster, 1800, meanwhile=compact)

    assert [revision for _, endpoint, revision in cluster.calls if endpoint == M1] == [30, 40]
    assert not any(reading.failure for reading in readings)


@pytest.mark.parametrize("state", [HashState.COMPACTING, HashState.SEEN_ONCE, HashState.UNKNOWN])
def test_a_member_that_may_lack_the_stored_hash_is_not_asked_for_it(state):
    cluster = Cluster(compacted(40, state))
    looking(cluster, 200)

    assert {revision for _, _, revision in cluster.calls} == {50}


def test_stored_hashes_that_differ_are_confirmed_once():
    cluster = Cluster(compacted(40, bytes=dict.fromkeys((M1, M2, M3), 2.0**31)), hashes={M2: 8})
    looking(cluster, 200)

    assert sorted(endpoint for _, endpoint, _ in cluster.calls) == [M1, M1, M2, M2, M3, M3]


def test_an_older_stored_hash_does_not_overrule_a_computed_difference():
    cluster = Cluster(hashes={M2: 8})

    def compact(cluster):
        cluster.held = compacted(40)

    looking(cluster, 200, meanwhile=compact)

    assert {revision for _, _, revision in cluster.calls} == {50}
