"""A summary of what was written and deleted in a range of revisions. It has no values.

``bytes`` is always the size of the keys and values that were written. Times are Unix seconds, and
None if they are unknown. An empty ``writer`` is unknown.
"""

from typing import Final

from msgspec import Struct

from etcdscope.model.changes.selection import KeySelection

CHANGES_ENDPOINT: Final = "changes"  # the endpoint of the readings
WRITERS_ENDPOINT: Final = "writers"  # of the summaries that are made only for the history
# The agent reads no further back in etcd's history.
MAX_REVISIONS_BACK: Final = 50_000


class ChangeQuery(Struct, frozen=True, kw_only=True):
    """Which changes to count: those after ``from_revision``, up to ``to_revision`` if that is set.

    ``hashed``: hash the names of Secrets.
    ``for_incidents``: name keys outside Kubernetes only by their prefixes.
    """

    selection: KeySelection = KeySelection()
    since: float | None = None
    until: float | None = None
    from_revision: int = 0
    to_revision: int = 0
    hashed: bool = False
    for_incidents: bool = False


class ChangeRow(Struct, frozen=True, kw_only=True):
    """What one writer did to one resource in one namespace, or under one prefix of plain etcd.

    ``resource``: empty outside Kubernetes.
    ``namespaces``: how many the row covers, if it is the sum of several rows.
    ``created``: the writes that created a key.
    ``per_second``: the rate from its first write to its last one.
    ``top_key``: the key with the most bytes, if it may be named.
    ``undated``: the writes whose time is unknown, so that they may be older than the period.
    """

    writer: str = ""
    resource: str = ""
    namespace: str = ""
    prefix: str = ""
    namespaces: int = 0
    encrypted: bool = False
    keys: int = 0
    writes: int = 0
    created: int = 0
    bytes: int = 0
    deletions: int = 0
    per_second: float | None = None
    last_at: float | None = None
    top_key: str = ""
    undated: int = 0


class ChangeTotal(Struct, frozen=True):
    """The sum for one writer, resource or namespace."""

    name: str
    writes: int
    bytes: int
    deletions: int


class ChangedKey(Struct, frozen=True, kw_only=True):
    key: str
    writers: tuple[str, ...] = ()
    writes: int = 0
    bytes: int = 0
    deletions: int = 0
    last_revision: int = 0
    last_at: float | None = None


class ChangeMinute(Struct, frozen=True, kw_only=True):
    """The minute that begins at ``at``. ``top``: the row with the most bytes, without counts."""

    at: float
    writes: int
    bytes: int
    deletions: int
    top: ChangeRow


class DeletionBurst(Struct, frozen=True, kw_only=True):
    """The deletions of one command, script or controller.

    ``from_revision``: the last revision before it began. ``last_revision``: where it ended.
    ``missing``: its keys that were not written again.
    ``truncated``: it may have begun before the revisions that were read.
    ``namespaces``, ``definitions``: the namespaces and CRDs that it deleted.
    ``prefix``: the common prefix of its keys. ``command``: brings them back.
    """

    from_revision: int
    last_revision: int
    keys: int
    missing: int
    at: float | None = None
    truncated: bool = False
    namespaces: tuple[str, ...] = ()
    definitions: tuple[str, ...] = ()
    prefix: str = ""
    command: str = ""


class ChangeSummary(Struct, frozen=True, kw_only=True):
    """The selected changes after ``from_revision`` and up to ``to_revision``, largest first.

    ``of``: the endpoint or the file.
    ``oldest_revision``: the history has all changes after this one.
    ``loudest``: the writer and resource with the most bytes.
    ``complete``: false if reading ended early, or the file is damaged.
    """

    of: str = ""
    from_revision: int = 0
    to_revision: int = 0
    oldest_revision: int = 0
    since: float | None = None
    until: float | None = None
    writes: int = 0
    bytes: int = 0
    deletions: int = 0
    loudest: ChangeRow | None = None
    rows: tuple[ChangeRow, ...] = ()
    writers: tuple[ChangeTotal, ...] = ()
    resources: tuple[ChangeTotal, ...] = ()
    namespaces: tuple[ChangeTotal, ...] = ()
    keys: tuple[ChangedKey, ...] = ()
    minutes: tuple[ChangeMinute, ...] = ()
    bursts: tuple[DeletionBurst, ...] = ()
    complete: bool = True
    notes: tuple[str, ...] = ()
