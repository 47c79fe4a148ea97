"""Tells a check to go on until the voters' data can be compared."""

from etcdscope.agent.sources.hashes import AUTH_FAILURES, FIRST_ROUND_DELAY_SECONDS, MAX_DB_BYTES
from etcdscope.core.detect.status.voters import voters
from etcdscope.model.cluster import Hashed
from etcdscope.model.reading import Failure
from etcdscope.model.signal import DB_IN_USE_BYTES, HASHED
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.window import Window


def awaits_hashes(window: Window) -> bool:
    """Return whether the voters that can be hashed have yet to answer for one revision."""
    hashable = (m for m in voters(window).available if not _refuses_hashes(window, m))
    revisions = {_hashed_revision(window, member) for member in hashable}
    return not window.members or None in revisions or len(revisions) > 1


def _refuses_hashes(window: Window, member: str) -> bool:
    poll = window.targets_of(member).get(SourceName.HASHES)
    return bool(poll and poll.failure in {*AUTH_FAILURES, Failure.TOO_LARGE, Failure.UNSUPPORTED})


def _hashed_revision(window: Window, member: str) -> int | None:
    """The hash from the last compaction comes first, but misses all damage since then."""
    point = window.last(member, HASHED)
    if point is None or not isinstance(point.value, Hashed):
        return None
    is_large = (window.number(member, DB_IN_USE_BYTES) or 0.0) > MAX_DB_BYTES
    is_computed = point.at - window.began > FIRST_ROUND_DELAY_SECONDS / 2
    return point.value.revision if is_large or is_computed else None
