"""Whether a member lacks CPU, by its response times from memory."""

from statistics import median

from msgspec import Struct

from etcdscope.detect.facts.distance import latency
from etcdscope.detect.facts.host import throttled
from etcdscope.detect.facts.liveness import own_stall
from etcdscope.model.signal import RAFT_STATUS_SECONDS, STATUS_SECONDS
from etcdscope.model.window import Window, once

# etcd answers Status and /debug/vars from memory: in 1 to 3 ms, sometimes in 50 ms on a busy
# machine. A throttled process takes tens of milliseconds for most answers: it runs for a few
# milliseconds in every 100 (the kernel's cfs_period).
LATE = 0.015
LATE_SPAN = 5.0
# With a slow disk half of the Status calls wait for the backend; /debug/vars never does.
LATE_SHARE = 0.4
TIMES_OTHERS = 3.0
# From far away one late answer is a lost packet, and a second one the jitter of the way.
NO_ACCIDENT = 3
# If the kernel throttled most periods, half as many late answers suffice. Those of other
# members do not matter.
THROTTLED = 0.5
ALWAYS_THROTTLED = 0.9


class AnswerTimes(Struct, frozen=True):
    """Response times from memory, less network latency; ``late``: the share of late ones."""

    median: float
    late: float
    raftvars: float  # their mean


@once
def answer_times(window: Window, member: str) -> AnswerTimes | None:
    """Return the response times of the last seconds; None with fewer than six."""
    way = latency(window, member).usual
    status = [max(t - way, 0.0) for t in window.numbers(member, STATUS_SECONDS, over=LATE_SPAN)]
    raftvars = from_memory(window, member)
    times = status + raftvars
    if len(times) < 6 or not raftvars:
        return None
    late = sum(1 for t in times if t > LATE) / len(times)
    if way > LATE and status:
        # /debug/vars needs several packets, and for seconds after a lost one several round trips.
        confirm = sum(1 for t in status if t > LATE)
        sure = confirm >= NO_ACCIDENT or is_throttled(window, member)
        late = min(late, confirm / len(status) if sure else 0.0)
    return AnswerTimes(median(times), late, sum(raftvars) / len(raftvars))


def from_memory(window: Window, member: str) -> list[float]:
    """Return the last response times of /debug/vars, less network latency."""
    way = latency(window, member).usual
    return [max(t - way, 0.0) for t in window.numbers(member, RAFT_STATUS_SECONDS, over=LATE_SPAN)]


@once
def starved(window: Window, member: str) -> bool:
    """Return whether answers from memory are slow on this member, but not on the others."""
    own = answer_times(window, member)
    others = [a for m in window.members if m.id != member and (a := answer_times(window, m.id))]
    if own is None:  # a late agent times no answers
        return (throttled(window, member) or 0.0) > ALWAYS_THROTTLED
    if is_throttled(window, member) and own.late >= LATE_SHARE / 2:
        return True
    if own.late < LATE_SHARE or own.raftvars < LATE / 2:
        return False
    return all(a.late < LATE_SHARE / 2 and own.raftvars > TIMES_OTHERS * a.raftvars for a in others)


def overloaded(window: Window, member: str) -> bool:
    """Return whether most answers from memory are very late, however fast the others are."""
    own = answer_times(window, member)
    return own is not None and own.late >= LATE_SHARE and own.median > 2 * LATE


def shows_lack(window: Window, member: str) -> bool:
    """Return whether the member's lack of CPU can be told from that of etcdscope itself."""
    own = answer_times(window, member)
    on_time = own is not None and own_stall(window) <= own.median / 2
    plain = starved(window, member) or is_throttled(window, member)
    return plain or (on_time and overloaded(window, member))


def is_throttled(window: Window, member: str) -> bool:
    """Return whether the kernel throttles the member in most periods."""
    return (throttled(window, member) or 0.0) > THROTTLED
