"""Decides whether the clients of a member wait long, whatever the cause and whoever's fault."""

from collections.abc import Collection, Mapping
from itertools import chain
from statistics import median
from typing import Final

from etcdscope.core.detect.facts.agent_lag import timing_error
from etcdscope.core.detect.facts.distance import latency
from etcdscope.core.detect.facts.leader import leader
from etcdscope.core.detect.status.service import WAITING_SECONDS, latest_reads
from etcdscope.model.knowledge.thresholds import SLOW_REQUEST_SECONDS, SLOW_STEP_SECONDS
from etcdscope.model.records import replace
from etcdscope.model.signal import APPLIED_INDEX, LINEARIZABLE_SECONDS, WAL_FSYNC
from etcdscope.model.status import Condition, MemberStatus, Service, Slowness
from etcdscope.model.timeseries.measurements import HistogramGrowth, Measurements
from etcdscope.model.timeseries.window import Window, cached_per_window

SLOW_READS_IN_A_ROW: Final = 3
# A quiet cluster may write nothing between two scrapes. Its last fsyncs count for this long.
IDLE_SECONDS: Final = 10.0
# A member that has applied an entry within this time is still working.
APPLYING_SECONDS: Final = 3.0


def with_slowness(window: Window, statuses: Mapping[str, MemberStatus]) -> dict[str, MemberStatus]:
    working = [m.id for m in window.voters if statuses[m.id].service is not Service.NOT_AT_ALL]
    return {
        member: replace(one, slow_reads=_timed_out_reads(window, member, one))
        if one.service is Service.NOT_AT_ALL
        else replace(
            one,
            slow_reads=_slow_reads(window, member, one),
            slow_writes=_slow_writes(window, member, working),
        )
        for member, one in statuses.items()
    }


def _timed_out_reads(window: Window, member: str, one: MemberStatus) -> Slowness | None:
    """The agent's reads may time out on a member that keeps applying entries.

    Its clients wait longer than the agent. If their writes fail too, etcd's counts show it.
    """
    applied = window.numbers(member, APPLIED_INDEX, over=APPLYING_SECONDS)
    if one.condition is not Condition.SERVING or window.through_prometheus or len({*applied}) < 2:
        return None
    return Slowness(one.unserved_since, window.now, WAITING_SECONDS)


def _slow_reads(window: Window, member: str, one: MemberStatus) -> Slowness | None:
    """A linearizable read needs the leader and a quorum, so no write is faster."""
    newest = window.columns(member, LINEARIZABLE_SECONDS).newest.value
    is_badly = one.service is Service.BADLY
    if not is_badly and not (isinstance(newest, float) and newest >= SLOW_REQUEST_SECONDS):
        return None
    reads = latest_reads(window, member)
    slow = [read for read in reads if read.bad or read.seconds >= SLOW_REQUEST_SECONDS]
    # The jitter of the agent's own path, and lag that it has not noticed, are still in these times.
    way = latency(window, member)
    error = way.upper_seconds - way.min_seconds + timing_error(window, member)
    latest = [read.seconds - error >= SLOW_REQUEST_SECONDS for read in reads[-SLOW_READS_IN_A_ROW:]]
    if not slow or not (is_badly or sum(latest) == SLOW_READS_IN_A_ROW):
        return None
    # The reads that failed during an absence do not time those after it.
    later = [read for read in slow if read.at > one.absent_until]
    was_cut_off = slow[0].at <= one.absence.leaderless_at
    if was_cut_off and len(later) < SLOW_READS_IN_A_ROW:
        return None
    slow = later or slow
    seconds = median(read.seconds for read in slow)
    return Slowness(slow[0].at - slow[0].seconds, slow[-1].at, seconds)


def _slow_writes(window: Window, member: str, working: Collection[str]) -> Slowness | None:
    """A write waits for the disks of its member, of the leader, and of the fastest quorum."""
    by_speed = sorted((_latest_fsyncs(window, other) for other in working), key=_mean)
    own = (_latest_fsyncs(window, one) for one in (member, leader(window)))
    step = max((*own, *by_speed[: window.quorum]), key=_mean)
    if step is None or _mean(step) < SLOW_STEP_SECONDS:
        return None
    return Slowness(step.start, step.end, _mean(step))


@cached_per_window
def _latest_fsyncs(window: Window, member: str) -> HistogramGrowth | None:
    """Return the last step between two scrapes in which the member has written."""
    measured = Measurements(window, member)
    steps = measured.histogram_steps_back(WAL_FSYNC, over=IDLE_SECONDS + measured.scrape_interval)
    if (newest := next(steps, None)) is None:
        return None
    latest = next((step for step in chain([newest], steps) if step.samples.count > 0), None)
    return latest if latest and newest.end - latest.end <= IDLE_SECONDS else None


def _mean(step: HistogramGrowth | None) -> float:
    return step.samples.total / step.samples.count if step else 0.0
