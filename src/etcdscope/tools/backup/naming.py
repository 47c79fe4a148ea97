"""The names of saved snapshots."""

import re
from collections.abc import Iterable
from datetime import datetime
from typing import Final

from etcdscope.clients.etcd.snapshot_marks import MARK_PATTERN, Mark

CLUSTER_NAME: Final = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,62}")
_CLUSTER_ID: Final = re.compile(r"[0-9a-f]{12,16}")  # 64 random bits, without leading zeros
_OWN: Final = re.compile(
    rf"etcdscope-({CLUSTER_NAME.pattern})-[0-9]{{8}}T[0-9]{{6}}\.[0-9]{{3}}Z"
    rf"(\.({MARK_PATTERN}))?\.db(\.zst)?(\.age)?"
)


def snapshot_name(cluster: str, utc: datetime, mark: Mark | None = None, suffix: str = "") -> str:
    stem = f"etcdscope-{cluster}-{utc:%Y%m%dT%H%M%S}.{utc.microsecond // 1000:03}Z"
    return f"{stem}.{mark}.db{suffix}" if mark else f"{stem}.db{suffix}"


def cluster_of(name: str) -> str | None:
    """Return the cluster in the name of a file that etcdscope saved; None for any other file."""
    own = _OWN.fullmatch(name)
    return own[1] if own else None


def earlier_than(saved: str, names: Iterable[str]) -> list[str]:
    """Return the earlier snapshots of the same cluster, newest first."""
    older = (name for name in names if cluster_of(name) == cluster_of(saved) and name < saved)
    return sorted(older, reverse=True)


def of_other_ids(cluster: str, names: Iterable[str]) -> list[str]:
    """Return the snapshots that may be of this cluster before its id changed, newest first."""
    others = (name for name in names if cluster_of(name) != cluster)
    found = (name for name in others if is_cluster_id(cluster) and is_cluster_id(cluster_of(name)))
    return sorted(found, key=lambda name: name.split("-", 2)[2], reverse=True)


def is_cluster_id(cluster: str | None) -> bool:
    """Return whether this is a cluster id, which file names contain for lack of ``--name``."""
    return bool(cluster and _CLUSTER_ID.fullmatch(cluster))
