"""The marks that ``backup save`` puts into the name of a snapshot.

A mark is a word that flags a snapshot as suspect, as unconfirmed, or as accepted by the operator.
It is kept in the file name because a name can be read without a private key, is stored atomically
with its file, and survives every copy.
"""

import re
from datetime import datetime
from enum import StrEnum
from typing import Final


class Mark(StrEnum):
    ROLLBACK = "suspect-rollback"
    KEYS_LOST = "suspect-keys-lost"
    CORRUPT = "suspect-corrupt"
    DIVERGED = "suspect-diverged"
    UNCOMPARED = "suspect-uncompared"
    UNCONFIRMED = "unconfirmed"  # nothing speaks against it, but no majority vouched for its member
    ACCEPTED = "accepted"  # the new baseline: earlier snapshots are no longer compared


SUSPICIONS: Final = {
    Mark.ROLLBACK: "the cluster's revision went backwards",
    Mark.KEYS_LOST: "more than half of the keys without a lease were gone",
    Mark.CORRUPT: "etcd raised its CORRUPT alarm",
    Mark.DIVERGED: "the members had different data, and no majority confirmed this one",
    Mark.UNCOMPARED: "it could not be compared with an earlier backup",
}
MARK_PATTERN: Final = "|".join(Mark)
_MARKED: Final = re.compile(rf"[0-9]Z\.({MARK_PATTERN})\.db[^/]*$")
_SAVED_AT: Final = re.compile(r"etcdscope-.*-([0-9]{8}T[0-9]{6}\.[0-9]{3}Z)\.")
_CLUSTER_ID: Final = re.compile(r"etcdscope-([0-9a-f]{12,16})-[0-9]{8}T")


def cluster_id_in(name: str) -> str:
    """Return the cluster id, which a name has if it was saved without ``--name``, or ""."""
    named = _CLUSTER_ID.match(name)
    return named[1] if named else ""


def saved_at(name: str, modified: float) -> float:
    """Return the Unix time by which snapshots are ordered.

    A copy can have a later modification time, and a wrong clock a later time in its name.
    """
    named = _SAVED_AT.match(name)
    try:
        return min(datetime.fromisoformat(named[1]).timestamp(), modified) if named else modified
    except ValueError:
        return modified


def mark_of(name: str) -> Mark | None:
    marked = _MARKED.search(name)
    return Mark(marked[1]) if marked else None


def suspicion_of(name: str) -> str:
    """Return why a snapshot is marked as suspect, or "" if it is not."""
    mark = mark_of(name)
    return SUSPICIONS.get(mark, "") if mark else ""
