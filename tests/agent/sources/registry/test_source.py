"""The agent's census: when, on whom, and what becomes of failures."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, nullcontext
from dataclasses import dataclass, field

import pytest
from tests.agent.sources.registry.fakes import Etcd
from tests.agent.sources.registry.test_live import PODS
from tests.agent.sources.registry.test_tally import stored
from tests.core.detect.windows import NOW, Signals, ago, window
from tests.virtual_time import VirtualClock, VirtualLoop

from etcdscope.agent.sources.registry.changes.members import member_to_read
from etcdscope.agent.sources.registry.source import (
    FIRST_SCAN_DELAY_SECONDS,
    RETRY_SECONDS,
    SCAN_INTERVAL_SECONDS,
    RegistrySource,
    least_busy,
)
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.model.reading import Failure, Observation, Reading
from etcdscope.model.records import replace
from etcdscope.model.signal import (
    DB_IN_USE_BYTES,
    RAFT_LEAD,
    RAFT_STATE,
    REGISTRY,
    REGISTRY_BYTES,
    REGISTRY_KEYS,
    STATUS_SECONDS,
)
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.keyspace import DAY_SECONDS, REGISTRY_ENDPOINT, CountHistory

NAMESPACE = stored("/registry/namespaces/default")
SECRET = stored("/registry/secrets/a/password", 5000)


def member(lead: str, name: str, seconds: float) -> Signals:
    return {
        RAFT_STATE: "leader" if lead == name else "follower",
        RAFT_LEAD: lead,
        STATUS_SECONDS: ago((20.0, seconds), (10.0, seconds), (0.5, seconds)),
    }


def seen(**seconds: float) -> Window:
    return window({name: member("m1", name, took) for name, took in seconds.items()})


WELL = seen(m1=0.001, m2=0.004, m3=0.002)


@pytest.mark.parametrize(
    ("looked", "best"),
    [
        pytest.param(WELL, "http://m3:2379", id="the quicker follower"),
        pytest.param(seen(m1=0.001, m2=0.5, m3=0.4), "", id="followers that are busy"),
        pytest.param(window(), "", id="nothing is known"),
    ],
)
def test_the_least_busy_follower_is_asked(looked: Window, best: str) -> None:
    assert least_busy(looked) == best


@pytest.mark.parametrize(("seconds", "counted"), [(0.004, "http://m3:2379"), (0.5, "")])
def test_a_follower_that_is_cut_off_is_not_read(seconds: float, counted: str) -> None:
    looked = window(
        {
            "m1": member("m1", "m1", 0.001),
            "m2": member("", "m2", 0.001),
            "m3": member("m1", "m3", seconds),
        }
    )

    assert (least_busy(looked), member_to_read(looked)) == (counted, "http://m3:2379")


def test_a_single_member_is_asked_itself() -> None:
    alone = window({"m1": member("m1", "m1", 0.001)}, members="m1")
    assert least_busy(alone) == "http://m1:2379"


@dataclass
class Agent:
    """A source on an etcd in memory, and the readings that it gave."""

    etcd: Etcd
    before: CountHistory | None = None
    looked: Window = WELL
    asked: list[str] = field(default_factory=list)
    readings: list[tuple[float, Reading]] = field(default_factory=list)

    @asynccontextmanager
    async def opens(self, endpoint: str) -> AsyncIterator[Etcd]:
        self.asked.append(endpoint)
        yield self.etcd

    def during(self, seconds: float) -> list[tuple[float, Reading]]:
        loop = VirtualLoop()
        clock = VirtualClock()

        async def look() -> None:
            source = RegistrySource(self.opens, clock, asyncio.Semaphore(), self.before)
            source.use_window(lambda: self.looked)
            began = clock.now()
            while True:
                reading = await source.read(REGISTRY_ENDPOINT, clock.now())
                self.readings.append((clock.now() - began, reading))

        async def until() -> None:
            with pytest.raises(TimeoutError):
                async with asyncio.timeout(seconds):
                    await asyncio.create_task(look())

        try:
            loop.run_until_complete(until())
        finally:
            loop.close()
        return self.readings


def count_history(reading: Reading) -> CountHistory:
    (found,) = [o.value for o in reading.observations if o.signal is REGISTRY]
    assert isinstance(found, CountHistory)
    return found


def test_it_counts_once_an_hour_on_the_least_busy_follower() -> None:
    agent = Agent(Etcd([*PODS, NAMESPACE]))

    readings = agent.during(2.5 * SCAN_INTERVAL_SECONDS)

    assert [round(at / SCAN_INTERVAL_SECONDS, 1) for at, _ in readings] == [0.0, 1.0, 2.0]
    assert readings[0][0] >= FIRST_SCAN_DELAY_SECONDS
    assert set(agent.asked) == {"http://m3:2379"}
    assert [len(count_history(reading).keyspaces) for _, reading in readings] == [1, 2, 3]
    last = count_history(readings[-1][1]).last
    assert last
    assert last.of_resource("pods").keys == 900
    assert all(
        reading.endpoint == REGISTRY_ENDPOINT and not reading.member for _, reading in readings
    )


def test_clusters_count_in_turn_and_one_that_is_down_holds_nobody_up() -> None:
    running, most = 0, 0

    @asynccontextmanager
    async def opens(_: str) -> AsyncIterator[Etcd]:
        nonlocal running, most
        running += 1
        most = max(most, running)
        await asyncio.sleep(30.0)
        yield Etcd([*PODS, NAMESPACE])
        running -= 1

    async def fleet() -> list[Reading]:
        clock, turns = VirtualClock(), asyncio.Semaphore(2)
        sources = [RegistrySource(opens, clock, turns, None) for _ in range(7)]
        for source in sources[2:]:
            source.use_window(lambda: WELL)
        polls = [asyncio.create_task(one.read(REGISTRY_ENDPOINT, clock.now())) for one in sources]
        done, _ = await asyncio.wait(polls, timeout=600.0)
        return [one.result() for one in done]

    with asyncio.Runner(loop_factory=VirtualLoop) as runner:
        readings = runner.run(fleet())

    assert [reading.failure for reading in readings] == [None] * 5
    assert most == 2


def test_the_largest_resources_have_series_of_their_own() -> None:
    ((_, reading),) = Agent(Etcd([*PODS, NAMESPACE])).during(SCAN_INTERVAL_SECONDS)

    assert Observation(REGISTRY_KEYS, 900.0, "pods") in reading.observations
    pods = [o.value for o in reading.observations if (o.signal, o.key) == (REGISTRY_BYTES, "pods")]
    assert pods == [float(sum(len(k.key) + k.value_bytes for k in PODS))]


def test_names_of_secrets_stay_out_of_it() -> None:
    ((_, reading),) = Agent(Etcd([SECRET, NAMESPACE])).during(SCAN_INTERVAL_SECONDS)

    assert "password" not in repr(reading)
    assert "/registry/secrets/a/sha256:" in repr(reading)


def test_keys_outside_kubernetes_are_counted_and_named_only_by_their_prefix() -> None:
    etcd = Etcd([stored("/app/sessions/7f3a9c"), stored("/app/token-of-ana")])

    ((_, reading),) = Agent(etcd).during(SCAN_INTERVAL_SECONDS)

    assert Observation(REGISTRY_KEYS, 2.0, "/app") in reading.observations
    assert "7f3a9c" not in repr(reading)
    assert "token-of-ana" not in repr(reading)


def test_a_refusal_is_reported_and_tried_again_later() -> None:
    etcd = Etcd([NAMESPACE])
    etcd.fails[1] = EtcdError(Failure.PERMISSION_DENIED, "the user may not do this")

    readings = Agent(etcd).during(RETRY_SECONDS + 2 * FIRST_SCAN_DELAY_SECONDS)

    assert [reading.failure for _, reading in readings] == [Failure.PERMISSION_DENIED, None]
    assert round(readings[1][0] - readings[0][0]) == RETRY_SECONDS


def test_half_a_census_counts_for_nothing() -> None:
    whole, etcd = Etcd([*PODS, NAMESPACE]), Etcd([*PODS, NAMESPACE])
    Agent(whole).during(SCAN_INTERVAL_SECONDS)
    etcd.fails[len(whole.asked)] = EtcdError(Failure.TIMEOUT, "m3 gave no answer")  # the last page

    first, second = Agent(etcd).during(RETRY_SECONDS + 2 * FIRST_SCAN_DELAY_SECONDS)

    assert first[1].failure is Failure.CLOSED
    assert "m3 gave no answer" in first[1].detail
    assert len(count_history(second[1]).keyspaces) == 1


@pytest.mark.exhaustive
def test_nobody_is_asked_while_nobody_is_fit() -> None:
    agent = Agent(Etcd([NAMESPACE]), looked=window())
    assert agent.during(2 * SCAN_INTERVAL_SECONDS) == []
    assert agent.asked == []


def test_what_an_earlier_life_counted_is_taken_over() -> None:
    ((_, reading),) = Agent(Etcd([*PODS, NAMESPACE])).during(SCAN_INTERVAL_SECONDS)
    before = count_history(reading)
    assert before.last

    agent = Agent(Etcd([*PODS, NAMESPACE]), before=before)
    readings = agent.during(1.5 * SCAN_INTERVAL_SECONDS)

    assert (
        readings[0][0] > 0.9 * SCAN_INTERVAL_SECONDS
    )  # an hour after the last one, not after the start
    assert len(count_history(readings[0][1]).keyspaces) == 2


LARGE = [NAMESPACE, *(stored(f"/registry/pods/ns{n % 3}/{n}", 100_000) for n in range(200))]


def size_of(keys):
    return sum(len(key.key) + key.value_bytes for key in keys)


def secrets(number, size=50_000):
    return [stored(f"/registry/secrets/team-3/{n}", size) for n in range(number)]


def hourly_counts(keys_by_hour):
    """Return the counts of a cluster that has these keys, and the bytes that were read."""
    members = [Etcd(keys) for keys in keys_by_hour]
    agent, remaining = Agent(members[0]), iter(members)
    agent.opens = lambda _: nullcontext(next(remaining))
    readings = agent.during((len(members) - 0.5) * SCAN_INTERVAL_SECONDS)
    return [count_history(one).last for _, one in readings], [one.sent_bytes for one in members]


def test_the_values_of_a_large_database_are_read_once_a_day():
    counts, sent = hourly_counts([LARGE] * 26)

    assert [hour for hour, size in enumerate(sent) if size > 1000] == [0, 24]
    assert {count.total.bytes for count in counts} == {size_of(LARGE)}
    assert counts[23].sized_at == counts[0].at
    assert "Sizes are estimated" in counts[23].notes[0]


def test_a_resource_is_read_again_when_its_keys_have_changed_enough():
    hours = [secrets(40), secrets(42), secrets(39), secrets(50, 70_000), []]

    counts, sent = hourly_counts([LARGE + keys for keys in hours])

    rows = [count.of_resource("secrets") for count in counts]
    assert [row.keys for row in rows] == [40, 42, 39, 50, 0]
    assert [row.bytes for row in rows] == pytest.approx(list(map(size_of, hours)), abs=10)
    assert sent[1:] == pytest.approx([0, 0, size_of(hours[3]), 0], abs=1000)


def test_a_day_of_changes_stays_within_the_budget():
    hours = [LARGE + secrets(100 + 50 * (hour % 2)) for hour in range(24)]

    counts, sent = hourly_counts(hours)

    assert [count.total.keys for count in counts] == list(map(len, hours))
    assert 1.5 * size_of(hours[0]) < sum(sent) <= 2 * size_of(hours[1])


def test_a_restart_does_not_read_the_values_again():
    ((_, reading),) = Agent(Etcd(LARGE)).during(SCAN_INTERVAL_SECONDS)
    restarted = Agent(Etcd(LARGE), before=count_history(reading))

    assert restarted.during(1.5 * SCAN_INTERVAL_SECONDS)
    assert restarted.etcd.sent_bytes < 1000


def test_a_count_that_always_fails_near_its_end_stays_within_the_budget():
    etcd = Etcd([*LARGE, stored("/registry/secrets/a/too-large", 20_000_000)])
    etcd.most_bytes = 10_000_000

    readings = Agent(etcd).during(DAY_SECONDS)

    assert {reading.failure for _, reading in readings} == {Failure.CLOSED}
    assert etcd.sent_bytes < 2.1 * size_of(LARGE)


def growing(sizes_mib, *, viewed):
    """Return the counts and the reads in MiB, of values that get the next size every 10 min."""
    etcd, sizes, counted = Etcd([]), [], []

    async def run():
        clock = VirtualClock()
        source = RegistrySource(
            lambda _: nullcontext(etcd),
            clock,
            asyncio.Semaphore(),
            None,
            clock.now if viewed else int,
        )

        def seen_now():
            now, counts = clock.now(), source.count_history
            own = {DB_IN_USE_BYTES: ago(*((now - at, size) for at, size in sizes))}
            members = {name: member("m1", name, 0.001) | own for name in ("m1", "m2", "m3")}
            dated = (
                replace(
                    one, at=one.at - now + NOW, sized_at=one.sized_at and one.sized_at - now + NOW
                )
                for one in counts.keyspaces
            )
            return window(members | {REGISTRY_ENDPOINT: {REGISTRY: CountHistory(tuple(dated))}})

        async def count():
            while True:
                reading = await source.read(REGISTRY_ENDPOINT, clock.now())
                counted.append(count_history(reading).last.total.bytes >> 20)

        source.use_window(seen_now)
        counting = asyncio.create_task(count())
        for size in sizes_mib:
            etcd.keys = [stored(f"/app/{n:03}", (size << 20) // 500) for n in range(500)]
            etcd.names = [key.key for key in etcd.keys]
            for _ in range(40):
                await asyncio.sleep(15)
                sizes.append((clock.now(), float(size_of(etcd.keys))))
                source.observe(())
        counting.cancel()

    with asyncio.Runner(loop_factory=VirtualLoop) as runner:
        runner.run(run())
    return counted, etcd.sent_bytes >> 20


@pytest.mark.parametrize(
    ("sizes", "viewed", "counted"),
    [
        pytest.param([4, 35, 10], True, [4, 35, 10], id="somebody looks"),
        pytest.param([4, 35, 10], False, [4], id="nobody looks"),
        pytest.param([40, 45], True, [40], id="little has changed"),
        pytest.param([300, 450, 700], True, [300, 450], id="the budget is used up"),
    ],
)
def test_a_viewer_gets_a_new_count_of_values_that_have_changed_much(sizes, viewed, counted):
    found, read_mib = growing(sizes, viewed=viewed)

    assert found == counted
    assert read_mib == pytest.approx(sum(counted), abs=1)
