"""Work on the backend that holds it up."""

import pytest
from tests.core.detect.windows import BOUNDS, Signals, ago, found, window

from etcdscope.core.detect.families.disks.upkeep import (
    compaction_pauses,
    defrag_blocking,
    read_transaction_long,
)
from etcdscope.model.reading import Histogram
from etcdscope.model.signal import (
    COMPACT_REVISION,
    COMPACTION_MS,
    DB_IN_USE_BYTES,
    DEFRAG_INFLIGHT,
    LINEARIZABLE_OK,
    LINEARIZABLE_SECONDS,
    OPEN_READS,
    QUOTA_BYTES,
    RAFT_LEAD,
    RAFT_STATE,
)

MIB = 2.0**20

DEFRAG: Signals = {DEFRAG_INFLIGHT: [0.0, *[1.0] * 4]}
LEADS: Signals = {RAFT_LEAD: "m1", RAFT_STATE: "leader"}
HANGS: Signals = {LINEARIZABLE_OK: ago((8.0, 1.0), (7.0, 0.0), (4.0, 0.0), (0.5, 0.0))}


@pytest.mark.parametrize(
    ("m1", "expected"),
    [
        pytest.param({DEFRAG_INFLIGHT: 0.0}, [], id="none runs"),
        pytest.param(DEFRAG, [("m1", "info")], id="planned work"),
        pytest.param(DEFRAG | HANGS, [("m1", "info")], id="a follower that serves nothing"),
        pytest.param(DEFRAG | LEADS, [("m1", "info")], id="a leader, not for long"),
        pytest.param(DEFRAG | LEADS | HANGS, [("m1", "warning")], id="a leader, for seconds"),
    ],
)
def test_defragmentation_is_a_note_unless_it_stops_the_leader(
    m1: Signals, expected: list[tuple[str, str]]
) -> None:
    assert found(defrag_blocking, window({"m1": m1})) == expected


def compactions(count: float, milliseconds: float) -> Histogram:
    """Return a histogram of compactions of so many milliseconds in all."""
    return Histogram(BOUNDS, tuple(count for _ in BOUNDS), milliseconds)


def compacting(seconds: float, slowest: float) -> Signals:
    """Return a compaction of so many seconds, and how long the slowest read then took."""
    quiet = [(60.0 - i, 0.002) for i in range(45)]
    return {
        COMPACT_REVISION: 900.0,
        COMPACTION_MS: ago((6.0, compactions(3, 90)), (1.0, compactions(4, 90 + 1000 * seconds))),
        LINEARIZABLE_SECONDS: ago(*quiet, (2.0, slowest), (0.5, 0.002)),
    }


@pytest.mark.parametrize(
    ("told", "expected"),
    [
        pytest.param(compacting(3.0, 0.8), [("m1", "info")], id="reads waited"),
        pytest.param(compacting(3.0, 0.01), [], id="nobody noticed"),
        pytest.param(compacting(0.3, 0.8), [], id="too short to be the reason"),
    ],
)
def test_compaction_that_reads_wait_for_is_reported(
    told: Signals, expected: list[tuple[str, str]]
) -> None:
    assert found(compaction_pauses, window({"m1": told})) == expected


# --- read transactions ---------------------------------------------------------------------------


def reading(*open_: float, pins: float = 0.0) -> Signals:
    """Return open read transactions every 5 s up to now, and so many MiB of old pages."""
    counts = [(5.0 * (len(open_) - 1 - i) + 0.1, n) for i, n in enumerate(open_)]
    in_use = ((80.0, 90 * MIB), (35.0, 90 * MIB), (0.1, (90 + pins) * MIB))
    return {OPEN_READS: ago(*counts), DB_IN_USE_BYTES: ago(*in_use), QUOTA_BYTES: 1000 * MIB}


@pytest.mark.parametrize(
    ("told", "expected"),
    [
        pytest.param(reading(*[1.0] * 20, pins=150), [], id="only etcd's own"),
        pytest.param(reading(*[3.0] * 20), [], id="steady reads and watches pin nothing"),
        pytest.param(reading(*[2.0] * 10, pins=50), [], id="a snapshot of under a minute"),
        pytest.param(reading(*[2.0] * 8, 1.0, *[2.0] * 8, pins=50), [], id="two in a row"),
        pytest.param(reading(*[2.0] * 15, pins=50), [("m1", "info")], id="a slow snapshot"),
        pytest.param(reading(*[2.0] * 6, pins=150), [("m1", "warning")], id="a tenth of the quota"),
        pytest.param(reading(*[2.0] * 3, pins=150), [], id="ten seconds are no long read"),
    ],
)
def test_read_transaction_is_long_when_old_pages_pile_up(
    told: Signals, expected: list[tuple[str, str]]
) -> None:
    other = reading(*[2.0] * 20)

    assert found(read_transaction_long, window({"m1": told, "m2": other, "m3": other})) == expected


def test_growth_of_a_single_member_is_no_read_transaction() -> None:
    alone = reading(*[2.0] * 20, pins=150)

    assert found(read_transaction_long, window({"m1": alone})) == []
