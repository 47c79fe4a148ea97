"""The manual parts of procedures, as ``core/reference/places.toml`` has them for a platform."""

from collections.abc import Iterator

from etcdscope.core.reference.entries import HostStep, ProcedurePart
from etcdscope.core.runbooks.platforms import DEFAULT, platform_entry
from etcdscope.model.plan import ClusterState, HostEffect, Manual, MemberFacts, Precondition


def host_actions(
    part: ProcedurePart,
    cluster: ClusterState,
    member: MemberFacts,
    platform: str,
    requires: tuple[Precondition, ...] = (),
) -> tuple[Manual, ...]:
    """Return one action for each step of the part and each known member that it applies to."""
    parts = platform_entry(DEFAULT).procedures | platform_entry(platform).procedures
    return tuple(
        _action(step, cluster, target, requires)
        for step in parts.get(part, ())
        for target in _targets(step, cluster, member)
    )


def _targets(
    step: HostStep, cluster: ClusterState, member: MemberFacts
) -> Iterator[MemberFacts | None]:
    if step.on == "member":
        yield member
    elif step.on == "none" or not cluster.complete:
        yield None
    elif step.on == "others" and member not in cluster.members:
        yield None  # the reader chooses the member, so the others are unknown too
    else:
        for one in cluster.voters if step.on == "voters" else cluster.members:
            if one.started is not False and (step.on != "others" or one != member):
                yield one


def _action(
    step: HostStep,
    cluster: ClusterState,
    member: MemberFacts | None,
    requires: tuple[Precondition, ...],
) -> Manual:
    effects = tuple(HostEffect[name.upper().replace("-", "_")] for name in step.effects)
    ensures = _POSTCONDITIONS[effects[-1]] if effects else ""
    run = step.run_with_wal_dir if member and member.wal_dir else ""
    say = step.say if cluster.kubernetes is False else f"{step.say} {step.say_for_kubernetes}"
    return Manual(
        say.rstrip(), run or step.run, member, effects, requires, ensures, step.destroys_data
    )


_POSTCONDITIONS = {
    HostEffect.STOPS: "the member is stopped",
    HostEffect.STARTS: "the member runs",
    HostEffect.KEEPS_COPY: "a copy of the member's files exists",
    HostEffect.EMPTIES: "the member's data directory is empty",
    HostEffect.NEW_CLUSTER: "the member's data belongs to a new cluster",
    HostEffect.ENDS_FORCING: "a restart of the member keeps the member list",
    HostEffect.REMOVES: "the member is no longer listed",
    HostEffect.JOINS: "the member is listed again",
    HostEffect.VERIFIES_SNAPSHOT: "the snapshot is known to be intact",
    HostEffect.RESTARTS_CLIENTS: "no client remembers a lost write",
}
