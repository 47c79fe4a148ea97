"""What a run must say beside its plan: what it could not check, and what is still broken."""

from collections.abc import Iterator
from typing import Final

from etcdscope.core.runbooks.preconditions import defragmentation_bytes
from etcdscope.model.plan import CORRUPT, NOSPACE, ClusterState, Defragment, Plan
from etcdscope.model.text.formatting import join_with_and, mib
from etcdscope.tools.operations.results import OperationResult

_ALARM_REASONS: Final = {
    NOSPACE: "a database has reached its quota",
    CORRUPT: "the members' data may differ",
}


def write_outage(cluster: ClusterState, *, still: bool = False) -> str:
    """Return a sentence for each active alarm."""
    active = "still active" if still else "active"
    return " ".join(
        f"The {kind} alarm is {active}: {reason}, and etcd refuses writes."
        for kind, reason in _ALARM_REASONS.items()
        if cluster.has_alarm(kind)
    )


def ending(result: OperationResult, after: ClusterState, took: str, doubt: str) -> str:
    """Say how a run without an error has ended. ``doubt``: why its effect is unknown."""
    if not (result.skipped or result.unresolved or doubt or after.alarms):
        return f"The plan is complete after {took}."
    planned = len(result.plan.actions)
    ran = f"{planned - len(result.skipped)} of {planned} steps" if result.skipped else "The plan"
    sentences = [f"{ran} ran in {took}."]
    if causes := [*dict.fromkeys(incident.cause for incident in result.unresolved)]:
        sentences.append(f"The cluster still needs work: {join_with_and(causes)}.")
    if after.has_alarm(NOSPACE):
        sentences.append("To free space, now run etcdscope fix.")
    if doubt:
        sentences.append(f"It is unknown whether the problem is gone. {doubt}")
    return " ".join(sentences)


def unchecked(plan: Plan, cluster: ClusterState) -> Iterator[str]:
    """Yield a warning for each fact that matters to the plan, and is unknown."""
    members = [one.member for one in plan.actions if isinstance(one, Defragment) and one.member]
    if unseen := [member for member in members if member.disk_free_bytes is None]:
        needed = max(defragmentation_bytes(cluster, member) for member in unseen)
        yield (
            "Could not check the free disk space of"
            f" {join_with_and([one.label for one in unseen])}."
            f" A defragmentation needs up to {mib(needed)} in the data directory."
        )
    if names := [member.label for member in members if member.sending_snapshot is None]:
        yield (
            f"Could not check whether a snapshot is being saved from {join_with_and(names)}."
            " A defragmentation would block the member until the download ends."
        )
