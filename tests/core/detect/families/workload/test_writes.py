"""What clients write."""

import pytest
from tests.core.detect.scrapes import growing, scraped, seen
from tests.core.detect.windows import Ago, ago, found

from etcdscope.core.detect.families.workload.writes import (
    transaction_huge,
    txn_conflicts,
    write_hotspot,
)
from etcdscope.model.cluster import Alarm
from etcdscope.model.reading import Histogram
from etcdscope.model.signal import (
    ALARMS,
    APPLIED_INDEX,
    GRPC_STARTED,
    KEYS,
    LEADER,
    LEASES_GRANTED,
    LEASES_REVOKED,
    PUTS,
    RAFT_STATE,
    REVISION,
    TXN_APPLIES,
)


@pytest.mark.parametrize(
    ("txns", "puts", "applied", "took", "expected"),
    [
        pytest.param(3.0, 10.0, 30.0 + 9 * 128, 0.01, "info", id="full ones"),
        pytest.param(3.0, 10.0, 30.0 + 9 * 2, 0.01, None, id="small ones"),
        pytest.param(0.0, 500.0, 1_500.0, 0.01, None, id="a burst of single puts"),
        pytest.param(1.0, 10.0, 30.0 + 3 * 9_000, 0.5, "warning", id="and slow"),
    ],
)
def test_transactions_are_huge(
    txns: float, puts: float, applied: float, took: float, expected: str | None
) -> None:
    counted = [Histogram((0.1, 1.0, float("inf")), (n, n, n), n * took) for n in (0.0, 5.0, 10.0)]
    reported = {
        PUTS: growing(applied),
        GRPC_STARTED: {"etcdserverpb.KV/Txn": growing(txns), "etcdserverpb.KV/Put": growing(puts)},
        TXN_APPLIES: scraped(*counted),
    }

    assert found(transaction_huge, seen(reported)) == ([("cluster", expected)] if expected else [])


@pytest.mark.parametrize(
    ("rate", "keys", "expected"),
    [
        pytest.param(250.0, growing(0.0, 1_000.0), True, id="a loop on few keys"),
        pytest.param(250.0, growing(0.0, 20_000.0), False, id="many keys"),
        pytest.param(250.0, growing(200.0, 100.0), False, id="a bulk load"),
        pytest.param(50.0, growing(0.0, 10.0), False, id="few writes"),
    ],
)
def test_a_few_keys_are_written_all_the_time(rate: float, keys: Ago, expected: bool) -> None:
    reported = {PUTS: growing(rate), KEYS: keys}

    assert found(write_hotspot, seen(reported)) == ([("cluster", "info")] if expected else [])


@pytest.mark.parametrize(
    ("entries", "revisions", "txns", "granted", "expected"),
    [
        pytest.param(190.0, 40.0, 50.0, 0.0, True, id="all fail"),
        pytest.param(190.0, 150.0, 50.0, 0.0, False, id="some fail"),
        pytest.param(190.0, 40.0, 50.0, 150.0, False, id="lease grants have no revision"),
        pytest.param(190.0, 40.0, 2.0, 0.0, False, id="hardly any transactions"),
        pytest.param(60.0, 40.0, 150.0, 0.0, False, id="transactions that only read"),
    ],
)
def test_transactions_fail_their_compare(
    entries: float, revisions: float, txns: float, granted: float, expected: bool
) -> None:
    reported = {
        RAFT_STATE: "leader",
        LEADER: "m1",
        APPLIED_INDEX: [1_000 + entries / 2 * i for i in range(28)],
        REVISION: [500 + revisions / 2 * i for i in range(28)],
        GRPC_STARTED: {"etcdserverpb.KV/Txn": growing(txns)},
        LEASES_GRANTED: growing(granted),
        LEASES_REVOKED: growing(0.0),
    }

    assert found(txn_conflicts, seen(reported)) == ([("cluster", "info")] if expected else [])


@pytest.mark.parametrize(
    ("seconds_ago", "revoked"),
    [
        pytest.param(0, (0, 0, 0, 0, 0), id="since the last scrape"),
        pytest.param(13, (0, 0, 2_000, 2_000, 2_000), id="three scrapes ago"),
    ],
)
def test_leases_that_are_revoked_at_once_are_no_failed_transactions(
    seconds_ago: int, revoked: tuple[float, ...]
) -> None:
    reported = {
        RAFT_STATE: "leader",
        LEADER: "m1",
        APPLIED_INDEX: [1_000 + 20 * i + 2_000 * (i >= 27 - 2 * seconds_ago) for i in range(28)],
        REVISION: [500 + 20 * i for i in range(28)],
        GRPC_STARTED: {"etcdserverpb.KV/Txn": growing(40.0)},
        LEASES_GRANTED: growing(0.0),
        LEASES_REVOKED: scraped(*revoked),
    }

    assert found(txn_conflicts, seen(reported)) == []


@pytest.mark.parametrize(("seconds_ago", "expected"), [(5, False), (60, True)])
def test_writes_that_an_alarm_refused_are_no_failed_compares(
    seconds_ago: float, expected: bool
) -> None:
    reported = {
        RAFT_STATE: "leader",
        LEADER: "m1",
        APPLIED_INDEX: [1_000 + 95 * i for i in range(28)],
        REVISION: [500 + 20 * i for i in range(28)],
        GRPC_STARTED: {"etcdserverpb.KV/Txn": growing(50.0)},
        ALARMS: ago((seconds_ago, (Alarm("NOSPACE"),)), (1, ())),
    }

    assert bool(found(txn_conflicts, seen(reported))) is expected
