"""Keys that disappeared from a cluster."""

from typing import Final

from msgspec import Struct

DELETIONS_ENDPOINT: Final = "deletions"  # the endpoint of the readings
LAST_REVISION: Final = "last_revision"  # the evidence that fills {revision} in a runbook
# Names of the evidence that a restarted agent needs to continue an open incident.
KEYS_LOST: Final = "keys_deleted"
KEYS_BEFORE: Final = "keys_before"
KEYS_AFTER: Final = "keys_after"
COMMON_PREFIX: Final = "common_prefix"
HISTORY_COMPACTED: Final = "compacted"  # the variant of a runbook for which that revision is gone
SCOPES_ENDPOINT: Final = "scopes"  # the endpoint of the readings about namespaces and CRDs
_NOTE_SECONDS, _PAGE_SECONDS = 60.0, 1800.0


class DeletedGroup(Struct, frozen=True):
    """A prefix, a Kubernetes resource or a namespace, and how many keys it lost."""

    name: str
    keys: int


class KeyDeletion(Struct, frozen=True, kw_only=True):
    """Keys that existed at ``revision`` and were deleted, excluding Events and leased keys.

    ``compared_revision``: the revision at which they were missing; 0 if it is unknown.
    ``recreated``: how many further keys were deleted, but existed again by then.
    ``keys_before``, ``keys_after``: the total number of keys.
    ``routine``: how many of the lost keys were objects that come and go, such as Pods and Jobs.
    ``filler``: how many others were among the keys that had filled the quota.
    ``groups``, ``namespaces``: the ones that lost the most keys.
    ``prefix``: the common prefix of the lost keys, without those that had filled the quota.
    ``estimated``: some keys were only counted, and not compared one by one.
    ``unread``: the reason if the keys could not be read, so that only metrics are available.
    ``description``: the sentence of an incident from before a restart, in place of the groups.
    """

    revision: int = 0
    lost: int = 0
    keys_before: int = 0
    keys_after: int = 0
    groups: tuple[DeletedGroup, ...] = ()
    namespaces: tuple[DeletedGroup, ...] = ()
    prefix: str = ""
    kubernetes: bool = False
    estimated: bool = False
    unread: str = ""
    routine: int = 0
    filler: int = 0
    compared_revision: int = 0
    description: str = ""
    recreated: int = 0

    @property
    def expected(self) -> int:
        """Return how many of the lost keys are a clean-up, and no loss of data."""
        return self.routine + self.filler


class DeletedScope(Struct, frozen=True, kw_only=True):
    """A namespace or a CRD that was deleted, and with it all its objects.

    ``revision``: the last one before the deletion began.
    ``at``: when it began. ``seen_at``: when the agent learned of it.
    ``protected``: the user wants a page for it.
    """

    name: str
    is_namespace: bool
    revision: int
    at: float
    seen_at: float
    protected: bool = False
    created_again: bool = False

    def is_reported(self, now: float) -> bool:
        """A page lasts until the namespace is back, or the history is surely compacted."""
        pages = self.protected and not self.created_again
        return now - self.seen_at <= (_PAGE_SECONDS if pages else _NOTE_SECONDS)


class DeletedScopes(Struct, frozen=True):
    scopes: tuple[DeletedScope, ...] = ()
