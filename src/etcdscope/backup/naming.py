"""The names of saved snapshots, and which of them ``--keep`` deletes."""

import re
from collections.abc import Iterable
from datetime import datetime
from typing import Final

CLUSTER_NAME: Final = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,62}")
_OWN: Final = re.compile(
    rf"etcdscope-({CLUSTER_NAME.pattern})-[0-9]{{8}}T[0-9]{{6}}\.[0-9]{{3}}Z\.db"
)


def snapshot_name(cluster: str, utc: datetime) -> str:
    return f"etcdscope-{cluster}-{utc:%Y%m%dT%H%M%S}.{utc.microsecond // 1000:03}Z.db"


def cluster_of(name: str) -> str | None:
    """Return the cluster in the name of a file that etcdscope saved; None for any other file."""
    own = _OWN.fullmatch(name)
    return own[1] if own else None


def expired(names: Iterable[str], saved: str, keep: int) -> list[str]:
    """Return the snapshots of the same cluster to delete, so that ``keep`` remain.

    Only files older than ``saved`` count, so two concurrent runs cannot delete both results.
    """
    older = (name for name in names if cluster_of(name) == cluster_of(saved) and name < saved)
    return sorted(older, reverse=True)[keep - 1 :]
