"""What the host says for other causes, and what of hosts is not seen."""

import pytest
from tests.core.detect.families.members.test_process import answers, beside
from tests.core.detect.windows import Signals, ago, look, window

from etcdscope.core.detect.facts.host import (
    cpu_evidence,
    disk_evidence,
    host_rate,
    state_evidence,
    throttled_ratio,
)
from etcdscope.core.detect.families.agent.monitor import host_unseen
from etcdscope.core.detect.families.members.process import cpu_starved
from etcdscope.model.finding import BlindSpot
from etcdscope.model.signal import (
    CGROUP_PRESSURE,
    CPU_PERIODS,
    CPU_PERIODS_THROTTLED,
    CPU_STOLEN,
    CPUS,
    DISK_BUSY,
    DISK_WRITE_SECONDS,
    DISK_WRITES,
    DISK_WRITTEN,
    HOST_UNREADABLE,
    HOST_VIEW,
    PRESSURE,
    PROC_STATE,
    PROC_WRITTEN,
    THREADS_BLOCKED,
)


def grown(by: float) -> object:
    """Return a counter that grew by so much in five seconds."""
    return ago((5.1, 100.0), (0.1, 100.0 + by))


@pytest.mark.parametrize(
    ("told", "signals"),
    [
        pytest.param({}, [], id="host not seen"),
        pytest.param({CPU_PERIODS: grown(50), CPU_PERIODS_THROTTLED: grown(40)},
                     ["cpu_throttled"], id="throttled"),
        pytest.param({CPU_PERIODS: grown(50), CPU_PERIODS_THROTTLED: grown(1)}, [],
                     id="a limit that is hardly felt"),
        pytest.param({CPU_STOLEN: grown(2), CPUS: 4.0}, ["cpu_stolen"], id="stolen"),
        pytest.param({CPU_STOLEN: grown(2), CPUS: 64.0}, [], id="little of many CPUs"),
        pytest.param({PRESSURE: {"cpu": grown(3)}}, ["pressure_cpu"], id="pressure"),
        pytest.param({PRESSURE: {"cpu": grown(3)}, CGROUP_PRESSURE: {"cpu": grown(4)}},
                     ["cgroup_pressure_cpu"], id="its own cgroup first"),
        pytest.param({PRESSURE: {"io": grown(3)}}, [], id="another resource"),
    ],
)  # fmt: skip
def test_cpu_evidence_lists_only_high_values(told: Signals, signals: list[str]) -> None:
    assert [e.signal for e in cpu_evidence(window({"m1": told}), "m1")] == signals


def test_throttling_is_known_between_the_rare_polls_of_a_late_agent() -> None:
    polls = {
        CPU_PERIODS: ago((25, 0.0), (12, 100.0)),
        CPU_PERIODS_THROTTLED: ago((25, 0.0), (12, 90.0)),
    }

    assert throttled_ratio(window({"m1": polls}), "m1") == pytest.approx(0.9)


def test_throttling_is_the_evidence_of_a_lack_of_cpu() -> None:
    throttled: Signals = {CPU_PERIODS: grown(50), CPU_PERIODS_THROTTLED: grown(45)}

    (reported,) = cpu_starved(beside(answers(0.4) | throttled))

    assert "cpu_throttled" in {e.signal for e in reported.evidence}


def test_disk_evidence_has_latency_and_utilisation() -> None:
    reported: Signals = {
        DISK_WRITES: grown(100),
        DISK_WRITE_SECONDS: grown(20),
        DISK_BUSY: grown(4.5),
        DISK_WRITTEN: grown(50e6),
        PROC_WRITTEN: grown(5e6),
        PRESSURE: {"io": grown(4)},
    }
    seen = window({"m1": reported})

    assert [(e.signal, e.value) for e in disk_evidence(seen, "m1")] == [
        ("disk_await", 0.2),
        ("disk_busy", 0.9),
        ("pressure_io", 0.8),
    ]
    written = host_rate(seen, "m1", DISK_WRITTEN) - host_rate(seen, "m1", PROC_WRITTEN)
    assert written == pytest.approx(9e6)


@pytest.mark.parametrize(
    ("told", "says"),
    [
        pytest.param({PROC_STATE: "S", THREADS_BLOCKED: [0.0, 0.0]}, "", id="well"),
        pytest.param({PROC_STATE: "T"}, "stopped", id="stopped"),
        pytest.param({PROC_STATE: "S", THREADS_BLOCKED: [1.0, 2.0]}, "in the kernel", id="stuck"),
        pytest.param({PROC_STATE: "S", THREADS_BLOCKED: [0.0, 1.0]}, "", id="one fsync"),
    ],
)
def test_stopped_and_stuck_processes_are_evidence(told: Signals, says: str) -> None:
    evidence = state_evidence(window({"m1": told}), "m1")

    assert bool(evidence) is bool(says)
    assert all(says in e.says for e in evidence)


def blind(seen: Signals, *, looked: bool = True) -> list[tuple[str, str]]:
    targets = [look("host", m) for m in ("m1", "m2", "m3")] if looked else []
    reported = window({"m1": seen, "m3": seen}, targets=targets)
    return [(b.source, b.why) for b in host_unseen.evaluate(reported) if isinstance(b, BlindSpot)]


def test_unseen_hosts_are_one_blind_spot() -> None:
    assert blind({}) == [("host", "host of m1, m2 and m3 not seen")]
    assert blind({HOST_VIEW: "proc"}) == [("host", "host of m2 not seen")]


def test_hosts_that_were_not_polled_are_no_blind_spot() -> None:
    assert blind({}, looked=False) == []


def test_unreadable_parts_of_hosts_are_one_blind_spot() -> None:
    reported: Signals = {
        HOST_VIEW: "proc",
        HOST_UNREADABLE: {"bytes written": 1.0, "pressure": 1.0},
    }

    assert blind(reported)[1:] == [
        ("proc", "bytes written of m1 and m3 not readable; pressure of m1 and m3 not readable")
    ]
