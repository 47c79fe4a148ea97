"""Whether etcd gets the CPU that it needs."""

import pytest
from tests.detect.windows import (
    NOW,
    Ago,
    Signals,
    after_absence,
    ago,
    counted,
    found,
    timed_late,
    window,
)

from etcdscope.detect.families.members.process import cpu_starved
from etcdscope.model.records import replace
from etcdscope.model.signal import (
    AGENT_CPU,
    CONNECT_SECONDS,
    CPU_PERIODS,
    CPU_PERIODS_THROTTLED,
    DISK_BUSY,
    DISK_WRITE_SECONDS,
    DISK_WRITES,
    LOOP_LAG,
    PEER_SENT_FAILURES,
    PORT_STATE,
    PRESSURE,
    PROCESS_CPU,
    RAFT_STATUS_SECONDS,
    STATUS_SECONDS,
    WAL_FSYNC,
)
from etcdscope.model.status import MemberAbsence
from etcdscope.model.timeseries.window import Window


def answers(seconds: float, count: int = 6) -> Signals:
    """Return a member whose answers from memory take so long."""
    return {
        STATUS_SECONDS: [seconds] * count,
        RAFT_STATUS_SECONDS: [seconds] * count,
        PROCESS_CPU: ago((5.1, 1.0), (0.1, 1.1)),
        CONNECT_SECONDS: [0.0001] * 4,
        PORT_STATE: {"client": "open"},
    }


def back_for(seconds: float) -> Window:
    """Return late answers from a member that came back from a long pause so long ago."""
    return after_absence(beside(answers(0.4)), "m2", MemberAbsence(returned_at=NOW - seconds))


@pytest.mark.parametrize(
    ("seconds", "severity"), [(0.016, "info"), (0.034, "info"), (0.4, "warning")]
)
def test_a_delay_that_harms_no_client_is_no_page(seconds: float, severity: str) -> None:
    assert found(cpu_starved, beside(answers(seconds))) == [("m2", severity)]


@pytest.mark.parametrize(("other", "named"), [(0.02, ["m2"]), (0.3, ["m2", "m3"])])
def test_a_second_slow_member_does_not_hide_the_first(other, named):
    seen = window({"m1": answers(0.002), "m2": answers(0.06), "m3": answers(other)})

    assert [member for member, _ in found(cpu_starved, seen)] == named


@pytest.mark.parametrize("urls", [1, 2, 3, 5])
@pytest.mark.parametrize(("later", "named"), [(0.001, []), (0.12, [("m1", "warning")])])
def test_a_slow_first_poll_counts_once_however_many_urls_a_member_has(urls, later, named):
    first = [(1.1 - number / 1000, 0.12) for number in range(urls)]
    polls = ago(*first, (0.6, later), (0.1, later))
    signals = answers(0.0) | {STATUS_SECONDS: polls, RAFT_STATUS_SECONDS: polls}
    seen = window({"m1": signals}, members="m1")
    aliases = {f"http://alias-{number}:2379": "m1" for number in range(1, urls)}

    assert found(cpu_starved, replace(seen, endpoints={**seen.endpoints, **aliases})) == named


@pytest.mark.parametrize("members", [("m1",), ("m1", "m2", "m3")])
@pytest.mark.parametrize("first", [0.002, 0.124])
def test_status_calls_that_wait_for_the_disk_are_no_lack_of_cpu(members, first):
    slow_disk = answers(0.12) | {RAFT_STATUS_SECONDS: [first, 0.002, 0.002, 0.001, 0.001, 0.001]}

    assert found(cpu_starved, window(dict.fromkeys(members, slow_disk))) == []


def beside(m2: Signals, rest: float = 0.002, own: Signals | None = None) -> Window:
    return window({"m1": answers(rest), "m2": m2, "m3": answers(rest), "": own or {}})


@pytest.mark.parametrize(
    ("seen", "said"),
    [
        pytest.param(beside(answers(0.015)), False, id="at the limit"),
        pytest.param(beside(answers(0.016), rest=0.006), False, id="not three times the others"),
        pytest.param(
            beside(answers(0.4) | {RAFT_STATUS_SECONDS: [0.002] * 6}), False, id="its disk is slow"
        ),
        pytest.param(beside(answers(0.4), rest=0.03), False, id="all are a little late"),
        pytest.param(beside(answers(0.4, count=1)), False, id="too few looks"),
        pytest.param(beside(answers(0.4), own={LOOP_LAG: [0.3]}), False, id="it may be we"),
        pytest.param(
            beside(timed_late(0.3) | answers(0.4), own={LOOP_LAG: [0.3]}),
            True,
            id="our lag is deducted",
        ),
        pytest.param(
            beside(answers(0.4) | {CONNECT_SECONDS: [0.3] * 4}), False, id="the way there is slow"
        ),
        pytest.param(
            beside(answers(0.4) | {CONNECT_SECONDS: [0.12] * 4}), True, id="the way there is long"
        ),
        pytest.param(
            beside(
                answers(0.6) | {CONNECT_SECONDS: [0.14] * 4, STATUS_SECONDS: [0.32, 0.14, 0.17]}
            ),
            False,
            id="a long way has lost a packet",
        ),
        pytest.param(
            beside(answers(0.4) | {PORT_STATE: {"client": "refused"}}), False, id="it is gone"
        ),
        pytest.param(
            beside(answers(0.4) | {PORT_STATE: {"client": ago((3, "refused"), (0.1, "open"))}}),
            False,
            id="it has just started",
        ),
        pytest.param(back_for(9.0), False, id="it was frozen: it catches up"),
        pytest.param(back_for(11.0), True, id="it had the time to"),
    ],
)
def test_member_lacks_cpu_if_only_its_answers_from_memory_are_slow(
    seen: Window, said: bool
) -> None:
    assert found(cpu_starved, seen) == ([("m2", "warning")] if said else [])


@pytest.mark.parametrize(("own_lag", "starved"), [(0.01, ["m1", "m2", "m3"]), (0.3, [])])
def test_all_members_lack_cpu_if_they_are_very_late_and_etcdscope_is_not(
    own_lag: float, starved: list[str]
) -> None:
    seen = beside(answers(0.4), rest=0.1, own={LOOP_LAG: [own_lag]})

    assert found(cpu_starved, seen) == [(member, "warning") for member in starved]


def five_seconds(increase: float) -> Ago:
    return ago((5.1, 0.0), (0.1, increase))


STARVED_HOST: Signals = {
    **timed_late(0.6),
    WAL_FSYNC: ago((5.1, counted()), (0.1, counted(ms300=15))),
    PRESSURE: {AGENT_CPU: five_seconds(3.0)},
    DISK_BUSY: five_seconds(0.05),
    DISK_WRITES: five_seconds(15.0),
    DISK_WRITE_SECONDS: five_seconds(0.005),
}


@pytest.mark.parametrize(
    ("differs", "starved"),
    [
        pytest.param({}, True, id="slow fsyncs on an idle disk"),
        pytest.param({CONNECT_SECONDS: [0.0001, 0.6, 0.6, 0.6]}, True, id="connects are late too"),
        pytest.param({PRESSURE: {}}, False, id="the agent runs elsewhere"),
        pytest.param({PRESSURE: {AGENT_CPU: five_seconds(0.5)}}, False, id="it hardly waits"),
        pytest.param({DISK_BUSY: five_seconds(4.5)}, False, id="the disk is busy"),
        pytest.param({DISK_WRITE_SECONDS: five_seconds(4.5)}, False, id="the disk is slow"),
        pytest.param({DISK_BUSY: {}}, False, id="the disk is not seen"),
        pytest.param(timed_late(0.005), False, id="its answers are proven fast"),
        pytest.param(
            {WAL_FSYNC: ago((5.1, counted()), (0.1, counted(ms2=99)))}, False, id="no harm"
        ),
    ],
)
def test_an_agent_that_waits_for_the_cpu_of_a_members_host_is_evidence(differs, starved):
    seen = beside(answers(0.0) | STARVED_HOST | differs)

    assert found(cpu_starved, seen) == ([("m2", "warning")] if starved else [])


LATE = {STATUS_SECONDS: [0.05, 0.002] * 3, RAFT_STATUS_SECONDS: [0.002] * 6}


@pytest.mark.parametrize(
    ("periods", "said"),
    [
        pytest.param((50, 40), True, id="throttled most of the time"),
        pytest.param((50, 20), False, id="less"),
        pytest.param((0, 0), False, id="not limited"),
    ],
)
def test_throttled_member_lacks_cpu_with_fewer_late_answers(
    periods: tuple[int, int], said: bool
) -> None:
    limited: Signals = {
        CPU_PERIODS: ago((5.1, 0.0), (0.1, float(periods[0]))),
        CPU_PERIODS_THROTTLED: ago((5.1, 0.0), (0.1, float(periods[1]))),
    }

    seen = beside(answers(0.002) | LATE | limited, rest=0.03)

    assert found(cpu_starved, seen) == ([("m2", "warning")] if said else [])


THROTTLED: Signals = {
    CPU_PERIODS: ago((5.1, 0.0), (0.1, 50.0)),
    CPU_PERIODS_THROTTLED: ago((5.1, 0.0), (0.1, 40.0)),
}
OFTEN_LATE: Signals = {
    STATUS_SECONDS: [0.09, 0.002] * 3,
    RAFT_STATUS_SECONDS: [0.09, 0.002, 0.002] * 2,
}


@pytest.mark.parametrize(
    ("signals", "says"),
    [
        (answers(0.4) | THROTTLED, "answers from memory take 400 ms"),
        (answers(0.002) | LATE | THROTTLED, "the kernel throttles it in 80 % of periods"),
        (answers(0.002) | OFTEN_LATE, "42 % of its answers from memory take over 15 ms"),
    ],
)
def test_lack_of_cpu_quotes_what_is_abnormal(signals: Signals, says: str) -> None:
    assert [f.summary for f in cpu_starved(beside(signals))] == [f"m2 is CPU-starved: {says}"]


def test_single_member_is_compared_with_the_limit_only() -> None:
    assert found(cpu_starved, window({"m1": answers(0.4)}, members="m1")) == [("m1", "warning")]


@pytest.mark.parametrize(
    ("unsent", "ruled_out"),
    [
        pytest.param({}, True, id="no message failed"),
        pytest.param({PEER_SENT_FAILURES: {"m1": ago((9, 0.0), (1, 5.0))}}, False, id="some did"),
    ],
)
def test_lossy_link_is_ruled_out_if_no_message_failed(unsent: Signals, ruled_out: bool) -> None:
    (finding,) = cpu_starved(beside(answers(0.4) | unsent))

    assert ("link-lossy" in {r.cause for r in finding.ruled_out}) is ruled_out


@pytest.mark.parametrize(
    ("m2", "expected"),
    [
        pytest.param(answers(0.4, count=10), True, id="far slower than the others"),
        pytest.param(
            {RAFT_STATUS_SECONDS: ago(*((age, 0.6) for age in (13, 11, 8, 6, 3, 1)))},
            True,
            id="most of its polls and all scrapes time out",
        ),
        pytest.param(answers(0.12, count=10), False, id="less than five times slower"),
        pytest.param(answers(0.4, count=7), False, id="only for three seconds"),
        pytest.param(
            answers(0.4, count=10) | {CONNECT_SECONDS: [0.3] * 4}, False, id="a slow network"
        ),
        pytest.param({RAFT_STATUS_SECONDS: [0.4] * 20 + [0.025] * 4}, False, id="recovered"),
    ],
)
def test_on_a_busy_machine_only_an_outlier_is_starved(m2: Signals, expected: bool) -> None:
    assert found(cpu_starved, beside(m2, rest=0.025)) == ([("m2", "warning")] if expected else [])
