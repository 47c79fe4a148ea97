"""Puts into words what ``backup save`` noticed about the members and the earlier files."""

from collections import defaultdict
from collections.abc import Iterator
from typing import Final

from etcdscope.clients.etcd.snapshot_marks import Mark, mark_of
from etcdscope.model.text.formatting import join_with_and
from etcdscope.tools.backup.results import ComparedMember
from etcdscope.tools.backup.rotation import Rotation, RotationPolicy
from etcdscope.tools.backup.source_member import SnapshotSource

_STALE: Final = (
    "No quorum confirmed this snapshot, so it may lack recent writes. Nothing was pruned."
)
_UNCONFIRMED: Final = (
    "This member could not be compared with a majority, so wrong data would go unnoticed."
)
_REMEDY: Final = (
    "Give --endpoints addresses of all members that work from this host, or add --trust-member."
)


def member_notes(source: SnapshotSource) -> Iterator[str]:
    has_majority = any(one.result == "confirmed" for one in source.members)
    if differing := [_label(one) for one in source.members if one.result == "differs"]:
        if has_majority:
            yield (
                f"The data of {join_with_and(differing)} differs from that of the majority."
                " For the repair, run etcdscope check."
            )
        else:
            yield f"The data of {join_with_and(differing)} differs, and there is no majority."
    reasons = {one.reason for one in source.members}
    for one in source.members:
        if one.result == "not-compared":
            yield f"Member {_label(one)} was not compared. {one.reason}"
    for reason in source.unusable:
        if reason not in reasons:
            yield f"An endpoint could not be used. {reason}"


def trust_notes(source: SnapshotSource, saved: str, policy: RotationPolicy) -> Iterator[str]:
    """Say how far the member of the saved snapshot was trusted, and what follows for pruning."""
    if source.doubt:
        yield _STALE
    elif source.hash_result == "confirmed":
        if mark_of(saved) or any(one.result != "confirmed" for one in source.members):
            yield "A majority of the members confirms this member's hash."
    elif policy.trust_member and not source.members:
        yield "The members were not compared, because of --trust-member."
    elif mark_of(saved) is Mark.UNCONFIRMED:
        yield _UNCONFIRMED
        if policy.keep:
            yield (
                f"It replaces no confirmed backup: up to {policy.keep} unconfirmed snapshots are"
                " kept in addition to those."
            )
        yield _REMEDY
    else:
        yield "No majority of the members confirms this member's hash."


def file_notes(rotation: Rotation) -> Iterator[str]:
    if rotation.predecessor:
        yield (
            f"This cluster id is new here, and {rotation.predecessor} has another. If that is"
            " another cluster, give each its own --name."
        )
    for name, reason in rotation.stored.damaged.items():
        yield f"The earlier backup {name} is damaged, and does not count. {reason}"
    by_reason = defaultdict(list)
    for name, reason in rotation.stored.unverified.items():
        by_reason[reason].append(name)
    for reason, names in by_reason.items():
        which = f"{names[0]} and {len(names) - 1} more" if names[1:] else names[0]
        yield f"Not verified, and so not counted for --keep: {which}. {reason}"


def _label(member: ComparedMember) -> str:
    return member.name or member.id
