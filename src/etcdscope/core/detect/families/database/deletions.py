"""Detects the deletion of a large share of the keys."""

from collections.abc import Iterator, Sequence
from typing import Final

from etcdscope.core.detect.detector import detector
from etcdscope.core.detect.facts.deletions import (
    KeyDrop,
    compacted_loss,
    compacted_revision,
    history_variant,
    is_data_loss,
    is_large,
    key_drop,
    last_deletion,
)
from etcdscope.core.detect.facts.flags import flags
from etcdscope.core.detect.facts.retention import observed_retention
from etcdscope.core.detect.traits import Trait
from etcdscope.model.finding import CLUSTER, BlindSpot, Finding, Limits, RuledOut, Severity
from etcdscope.model.incident import Step
from etcdscope.model.remedy import Procedure, remedy
from etcdscope.model.signal import CURRENT_REVISION, KEY_DELETION, KEYS, Unit
from etcdscope.model.source import SourceName
from etcdscope.model.text.formatting import count, elapsed, join_with_and
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.deletion import (
    COMMON_PREFIX,
    DELETIONS_ENDPOINT,
    HISTORY_COMPACTED,
    KEYS_AFTER,
    KEYS_BEFORE,
    KEYS_LOST,
    LAST_REVISION,
    DeletedGroup,
    KeyDeletion,
)

# A rollout replaces keys without changing their number. The minimum count keeps a few deletions in
# a small store from exceeding the ratio.
MIN_DELETED_RATIO, MIN_DELETED_KEYS = 0.25, 50.0
_MAX_LISTED_GROUPS: Final = 3
_PRUNING_NOTE_SECONDS: Final = 60.0
_METRICS_ONLY_REASON: Final = "A Prometheus has only the number of keys."
_FILLED_QUOTA: Final = "filled the quota"  # a variant of the runbook


@detector(
    "keys-deleted",
    needs=(KEYS, CURRENT_REVISION),
    limits={"share": MIN_DELETED_RATIO, "least_keys": MIN_DELETED_KEYS},
    independent_fault=True,
    traits=Trait.PAST_EVENT,
    impact="Clients may act as if the deleted keys had never existed. etcd keeps their values"
    " until a compaction; after that only a snapshot has them.",
    runbook=(
        remedy(
            Procedure.SAVE_SNAPSHOT,
            "Save a snapshot now, and keep the older ones. Until the compaction, a new snapshot"
            " still holds the deleted values.",
        ),
        Step(
            "Unless the deletion was intended, stop whatever deletes, and bring the keys back. This"
            " takes the connection flags of `check`, asks first, and overwrites nothing. After a"
            " compaction, add --from-snapshot FILE; for one from before the deletion, leave out"
            " --from-revision. If the deletion went on, widen --prefix. If Kubernetes encrypts"
            " Secrets, add --encryption-config FILE.",
            "etcdscope undelete --from-revision {revision} --prefix {prefix}"
            " --endpoints {endpoints}",
        ),
    ),
    runbook_variants={
        HISTORY_COMPACTED: (
            Step("Keep the snapshots from before the compaction. Only they still have the keys."),
            Step(
                "Unless the deletion was intended, stop whatever deletes, and bring the keys back"
                " from the newest snapshot from before the deletion. This asks first, and"
                " overwrites nothing. If Kubernetes encrypts Secrets, add"
                " --encryption-config FILE.",
                "etcdscope undelete --from-snapshot FILE --prefix {prefix} --endpoints {endpoints}",
            ),
        ),
        _FILLED_QUOTA: (
            Step("The deleted keys take up space until a compaction and a defragmentation."),
        ),
    },
)
def keys_deleted(window: Window, limits: Limits) -> Iterator[Finding | BlindSpot]:
    """A large share of the keys was deleted within a minute.

    Signal:  the number of keys falls on most members. Only then does etcdscope compare the names
             of the keys before and after. The incident ends when the number has recovered, or after
             half an hour.
    Source:  etcd_debugging_mvcc_keys_total, then KV.Range without values. After a large loss, a
             watch of the recent history finds the revision before the deletion began, as
             `undelete --since` does. If the keys cannot be read, as through a Prometheus, a drop
             counts only while no lease ends, and is otherwise a blind spot.
    Means:   A person, a script or a controller deleted a prefix, a namespace or a resource. A work
             queue without leases that drains looks the same: set least_keys above its length.
    Not:     keys on leases, Kubernetes Events, or the keys of `etcdscope bench`. A deletion that
             is compacted at once is usually a deliberate clean-up, and is only info. It is more
             severe if 90 % of the keys went, unless a lease ended, the quota was near, or a
             database of over 100 MiB is defragmented within 45 s. Pods, Jobs, ReplicaSets, the runs
             of Tekton and Argo and the like come and go: their deletion is only info, unless a
             large share of the other keys went too. The same holds for the prefix, resource or
             namespace that filled the quota, during that incident and for half an hour after it.
    """
    drop = key_drop(window, limits)
    cleaned_up = drop is not None and compacted_revision(window) > drop.before.revision
    deletion = last_deletion(window)
    if drop and window.through_prometheus:
        deletion = (
            compacted_loss(window, drop)
            if cleaned_up
            else drop.without_leases(_METRICS_ONLY_REASON)
        )
    if deletion and is_data_loss(deletion, limits):
        yield _deletion_finding(window, deletion, limits)
    elif deletion and _is_recent_pruning(window, deletion, limits):
        yield _pruning_finding(window, deletion)
    elif drop and cleaned_up:
        yield _cleanup_finding(window, drop)
    elif drop and deletion and deletion.unread:
        yield BlindSpot(
            SourceName.DELETIONS,
            CLUSTER,
            f"{_describe_drop(drop)}, which may be due to leases that ended. {deletion.unread}",
            "To see which keys, give etcdscope --endpoints and a user that may read all keys.",
            hides=("keys-deleted",),
        )


def _describe_drop(drop: KeyDrop) -> str:
    return (
        f"The number of keys fell from {count(drop.before.keys)} to {count(drop.after.keys)} after"
        f" revision {drop.before.revision}"
    )


def _cleanup_finding(window: Window, drop: KeyDrop) -> Finding:
    revision = str(drop.before.revision)
    return Finding(
        CLUSTER,
        Severity.INFO,
        f"{_describe_drop(drop)}, and the history was compacted at once, as in a"
        " deliberate clean-up. etcdscope cannot tell whether it was one",
        (
            window.evidence(drop.member, KEYS, drop.lost, name=KEYS_LOST),
            window.evidence("", KEYS, revision, name=LAST_REVISION, unit=Unit.NONE),
        ),
        variant=HISTORY_COMPACTED,
    )


def _is_recent_pruning(window: Window, deletion: KeyDeletion, limits: Limits) -> bool:
    if not deletion.expected or not is_large(deletion.lost, deletion.keys_before, limits):
        return False
    compared_at = window.columns(DELETIONS_ENDPOINT, KEY_DELETION).newest.at
    return window.now - compared_at <= _PRUNING_NOTE_SECONDS


def _pruning_finding(window: Window, deletion: KeyDeletion) -> Finding:
    revision = str(deletion.revision)
    reasons = [
        f"{count(keys)} of them {reason}"
        for keys, reason in (
            (deletion.filler, "had filled the quota"),
            (deletion.routine, "are objects that come and go"),
        )
        if keys
    ]
    return Finding(
        CLUSTER,
        Severity.INFO,
        f"{_describe_deletion(deletion)}. {join_with_and(reasons)}, so this is taken for a"
        " clean-up",
        (
            window.evidence("", KEY_DELETION, deletion.lost, name=KEYS_LOST, unit=Unit.COUNT),
            window.evidence("", KEY_DELETION, revision, name=LAST_REVISION, unit=Unit.NONE),
        ),
        variant=_FILLED_QUOTA if deletion.filler else history_variant(window, deletion.revision),
    )


def description_in(summary: str) -> str:
    """Return the sentence of a summary that says which keys were deleted, or ""."""
    return summary.rpartition(". Revision ")[0]


def _describe_deletion(deletion: KeyDeletion) -> str:
    if deletion.description:
        return deletion.description
    summary = f"{count(deletion.lost)} of {count(deletion.keys_before)} keys were deleted"
    if deletion.estimated:
        summary = f"About {summary}"
    if deletion.unread:
        summary += "; etcdscope cannot tell which, so it may be a clean-up, such as of old Pods"
    if deletion.groups:
        summary += f": {_list_largest(deletion.groups)}"
    if deletion.namespaces:
        noun = "namespace" if len(deletion.namespaces) == 1 else "namespaces"
        summary += (
            f", in {noun} {_list_largest(deletion.namespaces, with_counts=not deletion.estimated)}"
        )
    if deletion.recreated:
        summary += f"; {count(deletion.recreated)} more were deleted and have been created again"
    return summary


def _deletion_finding(window: Window, deletion: KeyDeletion, limits: Limits) -> Finding:
    signal = KEYS if deletion.unread else KEY_DELETION
    other_keys = deletion.keys_before - deletion.expected
    threshold = deletion.expected + round(max(limits["least_keys"], limits["share"] * other_keys))
    no_leases = "no lease ended meanwhile" if deletion.unread else "these keys had no lease"
    prefix = window.evidence("", signal, deletion.prefix, name=COMMON_PREFIX, unit=Unit.NONE)
    return Finding(
        CLUSTER,
        Severity.CRITICAL,
        f"{_describe_deletion(deletion)}. {_describe_recoverability(window, deletion)}",
        (
            window.evidence(
                "", signal, deletion.lost, limit=threshold, name=KEYS_LOST, unit=Unit.COUNT
            ),
            window.evidence("", signal, str(deletion.revision), name=LAST_REVISION, unit=Unit.NONE),
            window.evidence("", signal, deletion.keys_before, name=KEYS_BEFORE, unit=Unit.COUNT),
            window.evidence("", signal, deletion.keys_after, name=KEYS_AFTER, unit=Unit.COUNT),
            *([prefix] if deletion.prefix else []),
        ),
        ruled_out=(RuledOut("lease-expiry-storm", no_leases),),
        confidence=0.8 if deletion.unread else 0.95,
        next_test=deletion.unread and f"{deletion.unread} `undelete --dry-run` lists the keys.",
        variant=history_variant(window, deletion.revision),
    )


def _list_largest(groups: Sequence[DeletedGroup], *, with_counts: bool = True) -> str:
    names = [
        f"{group.name} ({count(group.keys)})" if with_counts else group.name
        for group in groups[:_MAX_LISTED_GROUPS]
    ]
    return join_with_and([*names, "others"] if len(groups) > _MAX_LISTED_GROUPS else names)


def _describe_recoverability(window: Window, deletion: KeyDeletion) -> str:
    if compacted_revision(window) > deletion.revision:
        return f"Revision {deletion.revision} had them, but is compacted: only a snapshot has it"
    return (
        f"Revision {deletion.revision} has them until compaction,"
        f" {_describe_next_compaction(window, deletion)}"
    )


def _describe_next_compaction(window: Window, deletion: KeyDeletion) -> str:
    if retention := observed_retention(window):
        return f"expected {elapsed(retention[0])} to {elapsed(retention[1])} after the deletion"
    if deletion.kubernetes:  # every 5 minutes, the API server compacts what is 5 minutes old
        return "by default 5 to 10 min after the deletion"
    for member in window.members:
        member_flags = flags(window, member.id) or {}
        configured = member_flags.get("auto-compaction-retention", "0")
        if configured != "0" and member_flags.get("auto-compaction-mode") == "revision":
            return f"expected within 5 min once {configured} more revisions are written"
        if configured != "0":
            return f"expected {configured}{'h' if configured.isdigit() else ''} after the deletion"
    return "for which no schedule is known"
