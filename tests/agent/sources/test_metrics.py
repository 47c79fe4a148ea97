"""The /metrics of real members, and endpoints that give none."""

from itertools import count

import pytest
from tests.agent.sources import recorded
from tests.agent.sources.fakes import ENDPOINT, FakePages, value, values

from etcdscope.agent.sources.metrics import MetricsSource
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.model import signal as s
from etcdscope.model.reading import Failure, Histogram

# What only appears after a first failure, loss, snapshot or transaction, or with a flag.
RARE = {
    s.COMPACTIONS_REQUESTED,
    s.DISCONNECTED_PEERS,
    s.PEER_SENT_FAILURES,
    s.SNAPSHOT_SEND_FAILURES,
    s.SNAPSHOT_SENDS,
    s.SNAPSHOTS_SENT,
    s.TXN_APPLIES,
    s.WRITE_SECONDS,
}
ALWAYS = set(s.BY_METRIC.values()) - RARE
NOT_YET: dict[str, set[s.Signal]] = {"3.4.23": set()}


@pytest.mark.parametrize("name", recorded.METRICS)
async def test_every_version_gives_every_signal(name: str) -> None:
    source = MetricsSource(FakePages(recorded.metrics(name)))

    reading = await source.read(ENDPOINT, 100.0)

    version, _, which = name.partition("/")
    missing = ALWAYS - {o.signal for o in reading.observations} - NOT_YET.get(version, set())
    # RTTs are probed every 30 s; some NOSPACE recordings are younger.
    assert missing <= ({s.PEER_RTT} if which.startswith("nospace") else set())
    assert value(reading, s.METRICS_SECONDS) == 0.002
    assert reading.took == 0.001  # the member lived when its answer began
    assert reading.failure is None


async def test_a_recorded_member_is_read() -> None:
    pages = FakePages(recorded.metrics("3.5.30/member1"))

    reading = await MetricsSource(pages).read(ENDPOINT, 100.0)

    assert pages.asked == [f"{ENDPOINT}/metrics"]
    assert (reading.source, reading.member, reading.at) == ("metrics", "37ecd0dfd165b309", 100.0)
    assert value(reading, s.HAS_LEADER) == 1.0
    assert set(values(reading, s.ACTIVE_PEERS)) == {"a44eb1516c9e9da", "b5866298dc7de0ee"}
    assert set(values(reading, s.PEER_RTT)) == {"a44eb1516c9e9da", "b5866298dc7de0ee"}
    assert {"OK", "Unavailable"} < set(values(reading, s.GRPC_HANDLED))
    assert values(reading, s.PROCESS_AT) == {ENDPOINT: value(reading, s.PROCESS_START)}
    fsync = value(reading, s.WAL_FSYNC)
    assert isinstance(fsync, Histogram)
    assert fsync.bounds[0] == 0.001
    assert fsync.bounds[-1] == float("inf")
    assert fsync.count > 0


async def test_etcd_37_gives_the_latency_of_writes_without_a_flag() -> None:
    """The member has also timed its reads and lease grants."""
    pages = FakePages(recorded.metrics("3.7.1/member1.t15"))

    reading = await MetricsSource(pages).read(ENDPOINT, 100.0)

    [(method, seconds)] = values(reading, s.WRITE_SECONDS).items()
    assert (method, seconds.count, seconds.total) == ("Txn", 180, 1.600186864)
    assert (seconds.bounds[0], seconds.bounds[-2]) == (0.001, 8.192)


@pytest.mark.parametrize(
    ("elsewhere", "asked"),
    [
        ("http://10.0.0.1:2381", "http://10.0.0.1:2381/metrics"),
        ("http://10.0.0.1:2381/", "http://10.0.0.1:2381/metrics"),
        ("http://proxy:8080/m1/metrics", "http://proxy:8080/m1/metrics"),
    ],
)
async def test_metrics_may_be_elsewhere(elsewhere: str, asked: str) -> None:
    pages = FakePages(recorded.metrics("3.5.30/member1"))

    await MetricsSource(pages, {ENDPOINT: elsewhere}).read(ENDPOINT, 100.0)

    assert pages.asked == [asked]


@pytest.mark.parametrize(
    ("pages", "failure", "says"),
    [
        pytest.param(
            FakePages(error=EtcdError(Failure.REFUSED, "nobody")), Failure.REFUSED, "nobody",
            id="refused",
        ),
        pytest.param(
            FakePages(error=EtcdError(Failure.TOO_LARGE, "large")), Failure.TOO_LARGE, "large",
            id="too large",
        ),
        pytest.param(
            FakePages(b"404 page not found", 404), Failure.UNSUPPORTED, "404", id="not there"
        ),
        pytest.param(FakePages(status=401), Failure.UNAUTHENTICATED, "401", id="who asks"),
        pytest.param(FakePages(status=403), Failure.PERMISSION_DENIED, "403", id="may not"),
        pytest.param(FakePages(status=302), Failure.NOT_ETCD, "302", id="a log-in page"),
        pytest.param(
            FakePages(b"<html>\n</html>\n"), Failure.NOT_ETCD, "returns no metrics: line 1",
            id="a web page",
        ),
        pytest.param(FakePages(b""), Failure.NOT_ETCD, "none of etcd", id="empty"),
        pytest.param(
            FakePages(b"process_open_fds 5\nnode_load1 0.3\n"), Failure.NOT_ETCD, "none of etcd",
            id="another program",
        ),
        pytest.param(
            FakePages(
                b"".join(
                    b'etcd_disk_wal_fsync_duration_seconds_bucket{le="%d"} 1\n' % bound
                    for bound in range(12_000)
                )
            ),
            Failure.TOO_LARGE, "more than 10000 series", id="buckets without end",
        ),
        pytest.param(
            FakePages(b"a 1\n" * 200_000), Failure.TOO_LARGE, "more than 100000 lines", id="lines"
        ),
        pytest.param(
            FakePages(
                b"".join(
                    b'etcd_network_peer_sent_bytes_total{To="%d"} 1\n' % peer
                    for peer in range(3_000)
                )
            ),
            Failure.TOO_LARGE, "more than 2000 values", id="peers without end",
        ),
    ],
)  # fmt: skip
async def test_a_refusal_is_a_reading(pages: FakePages, failure: Failure, says: str) -> None:
    reading = await MetricsSource(pages).read(ENDPOINT, 100.0)

    assert (reading.failure, reading.observations) == (failure, ())
    assert says in reading.detail


async def test_a_costly_endpoint_rests_and_others_do_not(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("time.thread_time", count().__next__)  # each page takes a CPU second
    source = MetricsSource(FakePages(recorded.metrics("3.5.30/member1")))
    polls = (ENDPOINT, 100.0), (ENDPOINT, 105.0), ("http://other:2379", 105.0), (ENDPOINT, 155.0)

    failures = [(await source.read(*poll)).failure for poll in polls]

    assert failures == [None, Failure.TOO_LARGE, None, None]
