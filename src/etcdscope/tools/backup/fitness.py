"""Decides whether a new snapshot is fit to replace an earlier one."""

from typing import Final

import numpy as np
from msgspec import Struct

from etcdscope.clients.etcd.snapshot_marks import Mark
from etcdscope.clients.etcd.snapshot_summary import SnapshotSummary
from etcdscope.model.text.formatting import count
from etcdscope.tools.backup.contents import SnapshotContents

MAX_LOST_SHARE: Final = 0.5
SAMPLED_KEYS: Final = 4096  # the standard error of the lost share is then below 0.8 %


class Objection(Struct, frozen=True):
    """Why a snapshot must not replace the earlier ones."""

    mark: Mark
    reason: str


def summary_of(contents: SnapshotContents, *, intact: bool = True) -> SnapshotSummary:
    return SnapshotSummary(
        revision=contents.revision if intact else 0,  # a damaged page can claim any revision
        unleased_keys=len(contents.unleased_hashes),
        key_sample=tuple(np.sort(contents.unleased_hashes)[:SAMPLED_KEYS].tolist()),
        reliable=intact and not contents.corrupt_alarm,
    )


def loss_since(name: str, old: SnapshotSummary, new: SnapshotContents) -> Objection | None:
    """Return the data loss between the earlier snapshot ``name`` and the new one, if any."""
    if new.revision < old.revision:
        return Objection(
            Mark.ROLLBACK,
            f"The revision went backwards, from {old.revision} in {name} to {new.revision}:"
            " the cluster lost its data, or was restored.",
        )
    lost = _lost_keys(old, new)
    if lost > MAX_LOST_SHARE * old.unleased_keys:
        return Objection(
            Mark.KEYS_LOST,
            f"{100 * lost / old.unleased_keys:.0f} % of the {count(old.unleased_keys)} keys"
            f" without a lease in {name} are gone.",
        )
    return None


def _lost_keys(old: SnapshotSummary, new: SnapshotContents) -> float:
    """New keys can hide a loss from the count, but not from the sample."""
    fewer = old.unleased_keys - len(new.unleased_hashes)
    if not old.key_sample:
        return fewer
    missing = len(set(old.key_sample).difference(new.unleased_hashes))
    return max(fewer, missing * old.unleased_keys / len(old.key_sample))
