"""Whether a member runs with --unsafe-no-fsync."""

from itertools import pairwise
from typing import Final

from etcdscope.core.detect.facts.flags import flags
from etcdscope.model.finding import Evidence
from etcdscope.model.knowledge.behaviours import SKIPPED_FSYNCS_ARE_UNCOUNTED
from etcdscope.model.reading import Histogram
from etcdscope.model.signal import (
    BACKEND_COMMIT,
    CURRENT_REVISION_LONG,
    FLAGS,
    PROCESS_START,
    PROPOSALS_COMMITTED,
    STATUS_SECONDS,
    WAL_FSYNC,
    Signal,
    Unit,
)
from etcdscope.model.timeseries.versions import holds
from etcdscope.model.timeseries.window import Window

# The flag takes effect after a new WAL has been synced once (server/etcdserver/bootstrap.go).
_SYNCS_OF_A_NEW_WAL: Final = 1
# The one fsync of a restarted member may be for an entry that is committed a moment later.
_MIN_WRITES: Final = 2


def fsync_off_evidence(window: Window, member: str) -> Evidence | None:
    """Return what proves that the member does not sync its writes, if anything does."""
    given = flags(window, member) or {}
    if given.get("unsafe-no-fsync") == "true" and "config-file" not in given:
        return window.evidence(member, FLAGS, "true", name="unsafe_no_fsync")
    syncs = _too_few_syncs(window, member)
    if syncs is None or not holds(window, member, SKIPPED_FSYNCS_ARE_UNCOUNTED):
        return None
    says = "since its start, although it has accepted writes"
    return window.evidence(member, WAL_FSYNC, syncs, name="wal_fsyncs", says=says, unit=Unit.COUNT)


def _too_few_syncs(window: Window, member: str) -> float | None:
    """A variable or a file may set the flag. etcd then counts no fsync of its WAL."""
    scraped_at, syncs = window.columns(member, WAL_FSYNC).newest
    if not isinstance(syncs, Histogram) or not syncs.counts or syncs.count > _SYNCS_OF_A_NEW_WAL:
        return None
    starts = window.samples(member, PROCESS_START)
    since = min((at for at, start in starts if start == starts[-1].value), default=scraped_at)
    # A member answers only after it has written its attributes through Raft.
    answers = (at for at in window.columns(member, STATUS_SECONDS).times if since < at < scraped_at)
    if (serves_since := next(answers, None)) is None:
        return None
    commits = window.columns(member, BACKEND_COMMIT).newest.value
    if not syncs.count and isinstance(commits, Histogram) and commits.count:
        return 0.0

    def writes(signal: Signal, after: float) -> int:
        values = (
            value for at, value in window.samples(member, signal) if after <= at <= scraped_at
        )
        return sum(new > old for old, new in pairwise(values))

    seen = max(
        writes(PROPOSALS_COMMITTED, serves_since),
        writes(CURRENT_REVISION_LONG, starts[-1].value + CURRENT_REVISION_LONG.every),
    )
    return syncs.count if syncs.count == _SYNCS_OF_A_NEW_WAL and seen >= _MIN_WRITES else None
