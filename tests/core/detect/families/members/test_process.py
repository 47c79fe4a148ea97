"""Whether a member is slow in itself, and whether a measurement shows that it waits for a CPU."""

import pytest
from tests.core.detect.windows import (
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

from etcdscope.core.detect.families.disks.disk import wal_fsync_slow
from etcdscope.core.detect.families.members.process import cpu_starved, member_slow
from etcdscope.model.records import replace
from etcdscope.model.signal import (
    CONNECT_SECONDS,
    CPU_PERIODS,
    CPU_PERIODS_THROTTLED,
    CPU_STOLEN,
    CPUS,
    DISK_BUSY,
    DISK_WRITE_SECONDS,
    DISK_WRITES,
    GRPC_STARTED,
    HOST_VIEW,
    LOOP_LAG,
    PORT_STATE,
    PROCESS_CPU,
    RAFT_STATUS_SECONDS,
    RESOURCE_USE,
    STATUS_SECONDS,
    WAL_FSYNC,
)
from etcdscope.model.status import MemberAbsence
from etcdscope.model.timeseries.window import Window
from etcdscope.model.usage import CADVISOR, CPU, HOST, ResourceUse


def answers(seconds: float, count: int = 6) -> Signals:
    """Return a member whose answers from memory take so long."""
    return {
        STATUS_SECONDS: [seconds] * count,
        RAFT_STATUS_SECONDS: [seconds] * count,
        PROCESS_CPU: ago((5.1, 1.0), (0.1, 1.1)),
        CONNECT_SECONDS: [0.0001] * 4,
        PORT_STATE: {"client": "open"},
    }


def beside(m2: Signals, rest: float = 0.002, own: Signals | None = None) -> Window:
    return window({"m1": answers(rest), "m2": m2, "m3": answers(rest), "": own or {}})


def five_seconds(increase: float) -> Ago:
    return ago((5.1, 0.0), (0.1, increase))


def syncs(milliseconds: int) -> Signals:
    return {WAL_FSYNC: ago((5.1, counted()), (0.1, counted(**{f"ms{milliseconds}": 15})))}


def throttled(share: float) -> Signals:
    return {CPU_PERIODS: five_seconds(50.0), CPU_PERIODS_THROTTLED: five_seconds(50 * share)}


def queue(stalls: float | None, source: str = HOST) -> Signals:
    """Return a host whose cores are used up. etcd runs for 2 % of the time."""
    return {RESOURCE_USE: {CPU: [ResourceUse(2.0, 2.0, 0.02, stalls=stalls, source=source)] * 3}}


def calls(method: str, rate: float, cores: float) -> Signals:
    started = {f"etcdserverpb.Auth/{method}": five_seconds(5 * rate)}
    return {GRPC_STARTED: started, PROCESS_CPU: five_seconds(5 * cores)}


IDLE_CORES: Signals = {HOST_VIEW: ["proc"] * 3}
BUSY_DISK: Signals = {
    DISK_BUSY: five_seconds(4.9),
    DISK_WRITES: five_seconds(15.0),
    DISK_WRITE_SECONDS: five_seconds(4.4),
}
STEAL: Signals = {CPU_STOLEN: five_seconds(5.0), CPUS: 2.0}
SLOW, CPU_SHORT, DISK = "member-slow", "cpu-starved", "wal-fsync-slow"


@pytest.mark.parametrize(
    ("m2", "causes"),
    [
        pytest.param(answers(0.002) | syncs(2), [], id="healthy"),
        pytest.param(answers(0.034), [], id="a delay that harms no client"),
        pytest.param(answers(0.4), [SLOW], id="late responses alone"),
        pytest.param(answers(0.4) | IDLE_CORES, [SLOW], id="late responses on idle cores"),
        pytest.param(answers(0.4) | queue(0.2), [SLOW], id="far later than its wait explains"),
        pytest.param(answers(0.4) | queue(3.0), [CPU_SHORT], id="its threads wait"),
        pytest.param(answers(0.4) | throttled(0.9), [CPU_SHORT], id="it is throttled"),
        pytest.param(answers(0.2) | STEAL, [CPU_SHORT], id="half of its time is stolen"),
        pytest.param(answers(0.4) | queue(None), [CPU_SHORT], id="only the cores' use is known"),
        pytest.param(answers(0.4) | queue(0.9, CADVISOR), [CPU_SHORT], id="high pressure"),
        pytest.param(answers(0.4) | queue(0.1, CADVISOR), [SLOW], id="low pressure"),
        pytest.param(answers(0.002) | queue(None), [], id="busy cores, and it is quick"),
        pytest.param(answers(0.02) | queue(1.2) | syncs(10), [], id="a crowded machine"),
        pytest.param(answers(0.03) | throttled(0.8), [CPU_SHORT], id="mostly throttled, and late"),
        pytest.param(answers(0.03) | throttled(0.4), [], id="throttled less"),
        pytest.param(answers(0.002) | throttled(0.8), [], id="throttled, and quick"),
        pytest.param(answers(0.0) | timed_late(0.6), [], id="only the agent may be late"),
        pytest.param(
            answers(0.0) | timed_late(0.6) | queue(3.0), [CPU_SHORT], id="the kernel needs no agent"
        ),
        pytest.param(answers(0.002) | syncs(300), [DISK], id="a slow disk"),
        pytest.param(answers(0.03) | syncs(300), [DISK], id="that delays responses a little"),
        pytest.param(answers(0.05) | syncs(1500), [DISK], id="and far longer fsyncs"),
        pytest.param(answers(0.08) | syncs(300), [SLOW], id="the disk or the CPU"),
        pytest.param(answers(0.08) | syncs(300) | IDLE_CORES, [DISK], id="no wait for a core"),
        pytest.param(answers(0.08) | syncs(300) | BUSY_DISK, [DISK], id="the device confirms it"),
        pytest.param(answers(0.4) | syncs(200), [SLOW], id="all that it does is slow"),
        pytest.param(answers(0.4) | syncs(200) | queue(3.0), [CPU_SHORT], id="for lack of a core"),
        pytest.param(answers(0.02) | syncs(300) | queue(0.5), [DISK], id="on a crowded machine"),
        pytest.param(answers(0.15) | syncs(1500) | queue(3.0), [CPU_SHORT, DISK], id="both"),
        pytest.param(answers(0.4) | calls("Authenticate", 15, 1.0), [CPU_SHORT], id="logins"),
        pytest.param(answers(0.4) | calls("Authenticate", 5, 0.1), [CPU_SHORT], id="that queue"),
        pytest.param(answers(0.4) | calls("Authenticate", 1, 0.1), [SLOW], id="a few logins"),
        pytest.param(answers(0.002) | calls("Authenticate", 15, 1.0), [], id="it keeps up"),
    ],
)
def test_a_resource_is_named_only_on_its_own_evidence(m2, causes):
    seen = beside(m2)

    said = [one.id for one in (member_slow, cpu_starved, wal_fsync_slow) if found(one, seen)]

    assert said == causes


def back_for(seconds: float) -> Window:
    """Return late answers from a member that came back from a long pause so long ago."""
    return after_absence(beside(answers(0.4)), "m2", MemberAbsence(returned_at=NOW - seconds))


@pytest.mark.parametrize(
    ("seen", "said"),
    [
        pytest.param(beside(answers(0.4), rest=0.03), True, id="the others are a little late"),
        pytest.param(
            beside(answers(0.4) | {RAFT_STATUS_SECONDS: [0.002] * 6}),
            False,
            id="only Status is slow, which waits for the database",
        ),
        pytest.param(
            beside({RAFT_STATUS_SECONDS: [0.002, 0.002, 0.4] * 3}), True, id="a third is very late"
        ),
        pytest.param(
            beside({RAFT_STATUS_SECONDS: [0.002, 0.002, 0.002, 0.9] * 2}), False, id="only two are"
        ),
        pytest.param(beside(answers(0.4, count=2)), False, id="too few looks"),
        pytest.param(
            beside(answers(0.35), rest=0.3, own={LOOP_LAG: [0.3]}), False, id="it may be the agent"
        ),
        pytest.param(
            beside(timed_late(0.3) | answers(0.4), own={LOOP_LAG: [0.3]}),
            True,
            id="the agent's lag is deducted",
        ),
        pytest.param(
            beside(answers(0.4) | {CONNECT_SECONDS: [0.3] * 4}), False, id="the way there is slow"
        ),
        pytest.param(
            beside(answers(0.4) | {CONNECT_SECONDS: [0.12] * 4}), True, id="the way there is long"
        ),
        pytest.param(
            beside(
                answers(0.4) | {CONNECT_SECONDS: [0.12] * 4, STATUS_SECONDS: [0.13, 0.45, 0.15]}
            ),
            False,
            id="a page takes three round trips, and a single packet one",
        ),
        pytest.param(
            beside(answers(0.6) | {CONNECT_SECONDS: [0.12] * 4, STATUS_SECONDS: [0.13] * 3}),
            True,
            id="a page takes far longer than that",
        ),
        pytest.param(
            beside(answers(0.3) | {CONNECT_SECONDS: [0.14] * 4}),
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
        pytest.param(
            beside({RAFT_STATUS_SECONDS: ago(*((age, 0.6) for age in (13, 11, 8, 6, 3, 1)))}),
            True,
            id="most of its polls time out",
        ),
        pytest.param(
            beside({RAFT_STATUS_SECONDS: [0.4] * 20 + [0.025] * 6}), False, id="it has recovered"
        ),
    ],
)
def test_a_member_is_slow_if_neither_the_agent_nor_the_way_explains_its_responses(seen, said):
    assert found(member_slow, seen) == ([("m2", "warning")] if said else [])


@pytest.mark.parametrize("members", ["m1", "m1 m2 m3"])
def test_slow_members_need_no_quick_one_to_compare_with(members):
    seen = window(dict.fromkeys(members.split(), answers(0.4)), members=members)

    assert found(member_slow, seen) == [(member, "warning") for member in members.split()]


@pytest.mark.parametrize("urls", [1, 2, 3, 5])
@pytest.mark.parametrize(("later", "named"), [(0.001, []), (0.12, [("m1", "warning")])])
def test_a_slow_first_poll_counts_once_however_many_urls_a_member_has(urls, later, named):
    first = [(1.1 - number / 1000, 0.12) for number in range(urls)]
    polls = ago(*first, (0.6, later), (0.1, later))
    signals = answers(0.0) | {STATUS_SECONDS: polls, RAFT_STATUS_SECONDS: polls}
    seen = window({"m1": signals}, members="m1")
    aliases = {f"http://alias-{number}:2379": "m1" for number in range(1, urls)}

    assert found(member_slow, replace(seen, endpoints={**seen.endpoints, **aliases})) == named


@pytest.mark.parametrize(
    ("m2", "resources", "alternatives"),
    [
        (answers(0.4), "CPU or memory", ["cpu-starved", "memory-shared"]),
        (answers(0.4) | IDLE_CORES, "memory", ["memory-shared"]),
        (
            answers(0.4) | syncs(200),
            "CPU, its disk or memory",
            ["cpu-starved", "wal-fsync-slow", "memory-shared"],
        ),
    ],
)
def test_an_unknown_cause_comes_with_the_candidates_that_are_left(m2, resources, alternatives):
    (finding,) = member_slow(beside(m2))

    assert finding.summary.endswith(f"The cause is not known; it may wait for {resources}")
    assert [one.cause for one in finding.alternatives] == alternatives


@pytest.mark.parametrize(
    ("signals", "says"),
    [
        (answers(0.4) | throttled(0.8), "answers from memory take 400 ms"),
        (answers(0.03) | throttled(0.8), "the kernel throttles it in 80 % of periods"),
        (
            answers(0.0) | timed_late(0.6) | queue(3.0),
            "it waits about 150 ms for a core at each step",
        ),
        (
            answers(0.4) | calls("Authenticate", 15, 1.0),
            (
                "answers from memory take 400 ms. It gets 15 logins a second, each of which costs a"
                " password hash"
            ),
        ),
        (
            answers(0.4) | throttled(0.8) | calls("Range", 900, 0.5),
            (
                "answers from memory take 400 ms. etcd uses 0.5 cores, and gets mostly Range calls"
                " (900/s)"
            ),
        ),
    ],
)
def test_lack_of_cpu_quotes_what_is_abnormal(signals: Signals, says: str) -> None:
    assert [f.summary for f in cpu_starved(beside(signals))] == [f"m2 is CPU-starved: {says}"]
