"""Whether old revisions fill a database. etcd counts them as in use, but not their own size."""

from typing import Final, NamedTuple

from etcdscope.core.detect.facts.keyspace import keyspace_digest
from etcdscope.model.remedy import restart_each
from etcdscope.model.signal import COMPACT_REVISION, CURRENT_REVISION, DB_IN_USE_BYTES, KEYS
from etcdscope.model.timeseries.window import Window

# Above this many revisions per live key, the database probably consists mostly of history.
MOSTLY_HISTORY_REVISIONS_PER_KEY: Final = 5.0
# No value is larger, unless somebody has raised --max-request-bytes.
_MAX_VALUE_BYTES: Final = 1.5 * 2**20
# The variant of a runbook for a database that lacks compaction, and the step that it adds.
UNCOMPACTED: Final = "uncompacted"
TURN_ON_COMPACTION: Final = restart_each(
    "Turn on compaction, or old revisions fill the database again: restart one member at a time"
    " with --auto-compaction-mode=periodic and --auto-compaction-retention=1h. If it is on already,"
    " shorten the retention. Under Kubernetes the API servers compact instead, unless their"
    " --etcd-compaction-interval is 0."
)


class _History(NamedTuple):
    revisions: float
    keys: float
    was_compacted: bool


def is_never_compacted(window: Window, member: str) -> bool:
    """Return whether the member has old revisions, and has never compacted any."""
    history = _history(window, member)
    # The first revision has no key.
    return bool(history and not history.was_compacted and history.revisions > history.keys + 1)


def describe_history(window: Window, member: str) -> str:
    """Return a phrase for a summary if old revisions make up most of the database, or else ""."""
    if (history := _history(window, member)) is None:
        return ""
    revisions, keys, was_compacted = history
    half = (window.number(member, DB_IN_USE_BYTES) or 0.0) / 2
    counted = keyspace_digest(window)
    if revisions <= MOSTLY_HISTORY_REVISIONS_PER_KEY * max(keys, 1.0) or (
        counted and counted.total.bytes > half
    ):
        return ""
    # Many revisions of small keys can stand beside large keys that never change.
    doubt = "" if keys * _MAX_VALUE_BYTES < half else "a few large keys, or "
    never = "" if was_compacted else ", and nothing was ever compacted"
    of_keys = "1 key" if keys == 1 else f"{keys:.0f} keys"
    return f"{doubt}mostly history, {revisions:.0f} uncompacted revisions of {of_keys}{never}"


def runbook_variant(window: Window, member: str) -> str:
    lacks_compaction = is_never_compacted(window, member) or describe_history(window, member)
    return UNCOMPACTED if lacks_compaction else ""


def _history(window: Window, member: str) -> _History | None:
    revision = window.number(member, CURRENT_REVISION)
    compacted = window.number(member, COMPACT_REVISION)
    keys = window.number(member, KEYS)
    if revision is None or compacted is None or keys is None:
        return None
    return _History(revision - max(compacted, 0.0), keys, compacted > 0)
