"""Short of memory, and killed for it."""

import pytest
from tests.core.detect.logs import heard, said
from tests.core.detect.windows import Away, Signals, ago, found, refused, window

from etcdscope.core.detect.families.members.memory import memory_exhausted
from etcdscope.model.signal import (
    DISCONNECT,
    LIVENESS,
    MEMORY_LIMIT,
    MEMORY_USED,
    OOM_KILLS,
    PRESSURE,
    PROC_PID,
    PROCESS_START,
)

MIB = float(1 << 20)


def uses(first: float, last: float, of: str = "cgroup", waited: float = 0.0) -> Signals:
    """Return a member with a limit of 100 MiB that has come from one use to another."""
    return {
        MEMORY_USED: {of: ago((60, first * MIB), (5.1, last * MIB), (0.1, last * MIB))},
        MEMORY_LIMIT: {of: 100 * MIB},
        PRESSURE: {"memory": ago((5.1, 1.0), (0.1, 1.0 + waited))},
    }


@pytest.mark.parametrize(
    ("m2", "expected"),
    [
        pytest.param(uses(50, 89), False, id="under the share"),
        pytest.param(uses(50, 92), True, id="over it, and growing"),
        pytest.param(uses(91, 92), False, id="over it, and it stays there"),
        pytest.param(uses(97.5, 98), True, id="next to none is left"),
        pytest.param(uses(50, 96, "host"), False, id="a full host where nobody waits"),
        pytest.param(uses(50, 96, "host", waited=1.0), True, id="a full host, and tasks wait"),
        pytest.param(uses(50, 94, "host", waited=1.0), False, id="a host with a reserve"),
        pytest.param({MEMORY_USED: {"cgroup": 99 * MIB}, MEMORY_LIMIT: {"cgroup": 100 * MIB}},
                     False, id="one look"),
        pytest.param({MEMORY_USED: {"cgroup": [99 * MIB] * 3}}, False, id="no limit"),
    ],
)  # fmt: skip
def test_memory_is_exhausted_near_the_limit(m2: Signals, expected: bool) -> None:
    seen = window({"m1": uses(20, 20), "m2": m2})

    assert found(memory_exhausted, seen) == ([("m2", "warning")] if expected else [])


def killed(*, at: float, ended: bool = True, by: float = 1.0) -> Signals:
    """Return a member whose host counted a kill; its process ended then, or lives on."""
    pid = ago((at + 5, 7.0), (at, 0.0 if ended else 7.0), (0.1, 0.0 if ended else 7.0))
    return {
        OOM_KILLS: {"host": ago((at + 5, 3.0), (at, 3.0 + by), (0.1, 3.0 + by))},
        PROC_PID: pid,
    }


@pytest.mark.parametrize(
    ("m2", "away", "expected"),
    [
        pytest.param(killed(at=2), refused(2), True, id="killed, and not back"),
        pytest.param(killed(at=100), refused(100), True, id="not back for long"),
        pytest.param(killed(at=2), None, True, id="back already"),
        pytest.param(killed(at=60), None, False, id="back for a while"),
        pytest.param(killed(at=2, ended=False), None, False, id="somebody else was killed"),
        pytest.param(killed(at=2, by=0.0), refused(2), False, id="it crashed: no kill counted"),
        pytest.param(killed(at=2, by=-3.0), refused(2), False, id="the host was booted"),
        pytest.param(killed(at=2) | {DISCONNECT: ago((2, 1.0))}, refused(2), False,
                     id="it was stopped in order"),
        pytest.param(killed(at=100) | {DISCONNECT: ago((10, 1.0))}, refused(10), False,
                     id="it came back, and was shut down gracefully later"),
        pytest.param(killed(at=100) | {DISCONNECT: ago((140, 1.0))}, refused(100), True,
                     id="a graceful shutdown long before the kill"),
    ],
)  # fmt: skip
def test_out_of_memory_kill_counts_if_the_process_ended_at_that_moment(
    m2: Signals, away: Away | None, expected: bool
) -> None:
    seen = window({"m2": m2}, away={"m2": away} if away else {})

    assert found(memory_exhausted, seen) == ([("m2", "warning")] if expected else [])


@pytest.mark.parametrize(("graceful", "expected"), [(1.0, False), (0.0, True)])
def test_shutdown_that_drains_for_seven_seconds_is_not_the_kill_of_another_process(
    graceful: float, expected: bool
) -> None:
    """SIGTERM came 21 s ago and the process ended 14 s ago; the host counted a kill 7 s later."""
    m2: Signals = {
        DISCONNECT: ago((21, graceful)),
        PROC_PID: ago((15, 7.0), (14, 0.0), (0.1, 0.0)),
        OOM_KILLS: {"host": ago((8, 3.0), (7, 4.0), (0.1, 4.0))},
    }

    seen = window({"m2": m2}, away={"m2": refused(21)})

    assert found(memory_exhausted, seen) == ([("m2", "warning")] if expected else [])


@pytest.mark.parametrize(
    ("more", "expected"),
    [
        pytest.param({LIVENESS: ago((2.5, "gone"))}, True, id="its connection broke"),
        pytest.param({PROCESS_START: ago((20, 1e9), (0.1, 1_795_329_998.0))}, True,
                     id="it was started anew"),
        pytest.param({LIVENESS: ago((2.5, "present"))}, False, id="it lives on"),
    ],
)  # fmt: skip
def test_kill_counted_by_node_exporter_counts_if_the_member_ended_then(
    more: Signals, expected: bool
) -> None:
    reported: Signals = {OOM_KILLS: {"host": ago((7, 0.0), (2, 1.0))}}

    seen = window({"m2": reported | more})

    assert found(memory_exhausted, seen) == ([("m2", "warning")] if expected else [])


@pytest.mark.parametrize(
    ("fatal_ago", "in_its_cgroup", "expected"),
    [
        pytest.param(11, 0.0, False, id="it exited by itself, and another process was killed"),
        pytest.param(11, 1.0, True, id="its own cgroup counted the kill"),
        pytest.param(4, 0.0, True, id="it was killed, and the next process exited"),
        pytest.param(60, 0.0, True, id="an earlier process exited"),
    ],
)
def test_member_that_logs_why_it_exits_was_not_killed(
    fatal_ago: float, in_its_cgroup: float, expected: bool
) -> None:
    kills = {"host": ago((15, 3.0), (10, 4.0)), "cgroup": ago((15, 0.0), (10, in_its_cgroup))}
    seen = window({"m2": killed(at=10) | {OOM_KILLS: kills}}, away={"m2": refused(10)})

    seen = heard(seen, {"m2": [said(fatal_ago, "start-failed", "fatal")]})

    assert found(memory_exhausted, seen) == ([("m2", "warning")] if expected else [])
