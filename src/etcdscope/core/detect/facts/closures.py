"""Which past events a person has closed as intended."""

from collections.abc import Sequence
from typing import Final

from etcdscope.model.closure import Closure
from etcdscope.model.finding import Evidence
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.deletion import KEYS_LOST, LAST_REVISION

# Two agents compare the keys at different moments, and may have to estimate their number.
_SAME_SIZE_RATIO: Final = 1.1


def closures_of(window: Window, cause: str) -> list[Closure]:
    """Return the closures since the latest restore, after which revisions repeat."""
    changes = window.persisted.changes
    restored_at = max((c.at for c in changes if c.what in ("revision", "index")), default=0.0)
    closures = window.persisted.closures
    return [one for one in closures if one.cause == cause and one.at >= restored_at]


def covers(closure: Closure, revision: int, keys: int) -> bool:
    """Return whether an event began before the closure, and has not grown since.

    An event that has no revision or number of keys, such as a restore, passes 0.
    """
    return revision < closure.revision and keys <= _SAME_SIZE_RATIO * closure.keys


def extent(evidence: Sequence[Evidence]) -> tuple[int, int]:
    """Return the last revision before an event, and how many keys it has deleted."""
    values = {one.signal: one.value for one in evidence}
    revision, keys = str(values.get(LAST_REVISION, "")), values.get(KEYS_LOST, 0)
    return int(revision) if revision.isdecimal() else 0, 0 if isinstance(keys, str) else int(keys)
