"""Signs of a fault that polls show before any detector has named it."""

from collections.abc import Hashable, Iterator
from statistics import median

from etcdscope.core.detect.facts.agent_lag import timing_error, upper_ends
from etcdscope.core.detect.facts.leader import leader
from etcdscope.core.detect.facts.replication import replication_lag
from etcdscope.core.detect.facts.responses import LATE_RESPONSE_SECONDS
from etcdscope.core.detect.facts.sources import DENIED
from etcdscope.core.detect.status.links import network
from etcdscope.model.knowledge.thresholds import SLOW_STEP_SECONDS
from etcdscope.model.reading import Failure
from etcdscope.model.signal import (
    LINEARIZABLE_OK,
    LINEARIZABLE_SECONDS,
    RAFT_LEAD,
    RAFT_STATUS_SECONDS,
    SLOW_WATCHERS,
    Signal,
)
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.window import Window

# Failures of these sources are no anomaly. Hashes are read only once a minute, and an
# unreadable log, host or Kubernetes API is no evidence about etcd.
IGNORED_SOURCES = frozenset(
    {SourceName.HASHES, SourceName.HOST, *filter(lambda s: s.auxiliary, SourceName)}
)
# A member that denies access has responded.
NON_TRIGGERING_FAILURES = frozenset({None, Failure.UNSUPPORTED, *DENIED})
SLOW_MARGIN_SECONDS = {
    LINEARIZABLE_SECONDS: SLOW_STEP_SECONDS,  # a slow disk shows here before the next scrape
    RAFT_STATUS_SECONDS: LATE_RESPONSE_SECONDS,
}
# A response time is compared with the median of the baseline period, and counts as recent for one
# and a half probe intervals.
BASELINE_SECONDS = 60.0
RECENT_SECONDS = 1.5
LOOP_ITERATIONS_PER_RESPONSE = 2.0


def anomalies(window: Window) -> Iterator[Hashable]:
    """Yield a key for each current anomaly."""
    for key, target in window.targets.items():
        if target.failure not in NON_TRIGGERING_FAILURES and target.source not in IGNORED_SOURCES:
            yield "no answer", key
    yield from (("misses keepalives", member) for member in network(window).short_of_peers)
    leader_id = leader(window)
    for m in window.members:
        if not m.is_learner and window.number(m.id, LINEARIZABLE_OK) == 0:
            yield "reads wait", m.id  # learners always reject linearizable reads
        if was_recently_slow(window, m.id, LINEARIZABLE_SECONDS):
            yield "reads are slow", m.id
        if window.string(m.id, RAFT_LEAD) == "":
            yield "no leader", m.id
        if leader_id and m.id != leader_id and replication_lag(window, leader_id, m.id) is not None:
            yield "lags", m.id
        # A watcher may fall behind briefly. The next scrapes show whether that persists.
        if window.number(m.id, SLOW_WATCHERS):
            yield "watchers behind", m.id


def was_recently_slow(window: Window, member: str, signal: Signal) -> bool:
    """Return whether a recent response was slow, even if the agent's own lag added to it."""
    seconds = max(window.numbers(member, signal, over=RECENT_SECONDS), default=0.0)
    # A response is delayed in several iterations of a lagging event loop.
    if seconds > SLOW_MARGIN_SECONDS[signal]:
        seconds -= LOOP_ITERATIONS_PER_RESPONSE * timing_error(window, member, RECENT_SECONDS)
    return is_slow(window, member, signal, seconds)


def is_slow(window: Window, member: str, signal: Signal, seconds: float) -> bool:
    """Return whether a response took more than twice the baseline plus the signal's margin."""
    excess = seconds - SLOW_MARGIN_SECONDS[signal]
    return excess > 0 and excess > 2 * median(
        upper_ends(window, member, signal, BASELINE_SECONDS) or (0.0,)
    )
