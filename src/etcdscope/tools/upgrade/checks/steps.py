"""Steps that several checks of an upgrade share."""

from collections.abc import Collection, Iterator

from etcdscope.model.cluster import Role
from etcdscope.model.incident import MemberState, Step
from etcdscope.model.knowledge.version import Version, format_version
from etcdscope.model.remedy import BEFORE_EACH_RESTART, Procedure, remedy
from etcdscope.model.text.printable import shell_word
from etcdscope.tools.upgrade.checks.seen import endpoints, labels, versions, without_version
from etcdscope.tools.upgrade.results import UpgradeFacts


def snapshot_step(before: str) -> Step:
    """Return the step for a snapshot that is named after the change that follows it."""
    text = "Take a snapshot, to restore if the new version fails."
    return remedy(Procedure.SAVE_SNAPSHOT, text, f"before-{before}")


def set_flags(facts: UpgradeFacts) -> Step:
    say = (
        f"Change one member at a time, and wait until it is healthy again. {facts.deployment.flags}"
    )
    if not _can_spare_one(facts):
        return Step(say)
    return Step(f"{say.rstrip()} {BEFORE_EACH_RESTART}", _stop_check(facts, "MEMBER"))


def install(facts: UpgradeFacts, release: Version, *, back: bool = False) -> tuple[Step, ...]:
    """Return the steps to install a release where it is missing, on the leader last.

    With ``back``, this is a downgrade of the members that run a later minor version.
    A member whose version is not known is left out, because it may be upgraded already.
    """
    due = {
        member: version
        for member, version in versions(facts).items()
        if (version[:2] > release[:2] if back else version < release)
    }
    tools = Step(
        f"Once all members run {format_version(release[:2])}, install etcdutl and etcdctl of etcd"
        f" {format_version(release)} wherever you use them. An older etcdutl cannot restore the"
        " new snapshots."
    )
    changes_minor = any(version[:2] != release[:2] for version in due.values())
    return (
        *(() if back else _others(facts, release)),
        *_on_members(facts, release, due, back=back),
        *[tools] * changes_minor,
    )


def _others(facts: UpgradeFacts, release: Version) -> Iterator[Step]:
    """Yield what becomes of the members that run a later release, or may do so."""
    name, unknown = format_version(release), without_version(facts)
    ahead = {member: version for member, version in versions(facts).items() if version > release}
    if facts.deployment.rolls and ahead:
        yield Step(
            f"This platform installs {name} on all members. For {labels(facts, ahead)}, that is a"
            f" rollback from {format_version(max(ahead.values()))}."
        )
    if unknown:
        yield Step(
            f"The version of {labels(facts, unknown)} is not known, so {name} may be a rollback"
            " there. Run this again once every member reports its version."
        )


def _on_members(
    facts: UpgradeFacts, release: Version, due: Collection[str], *, back: bool
) -> tuple[Step, ...]:
    members = sorted((m for m in facts.verdict.members if m.id in due), key=_leader_last)
    names = ", then ".join(member.name for member in members)
    verb, name = "Downgrade" if back else "Upgrade", format_version(release)
    list_members = len(facts.verdict.members) > 1 and not facts.deployment.rolls
    one_at_a_time = list_members and len(members) > 1
    install_steps = (
        Step(step.say.replace("RELEASE", name), step.run.replace("RELEASE", name))
        for step in facts.deployment.install
    )
    health_check = Step(
        "Check that all are healthy" + (" before the next one." if one_at_a_time else "."),
        f"etcdscope check --endpoints {endpoints(facts)}",
    )
    first = Step(
        f"{verb} one member at a time: {names}." if one_at_a_time else f"{verb} only {names}."
    )
    if not list_members:
        return (*install_steps, health_check)
    if one_at_a_time:
        gate = Step(BEFORE_EACH_RESTART, _stop_check(facts, "MEMBER"))
    else:
        gate = Step(
            "Check that the cluster can spare it.", _stop_check(facts, shell_word(names, "MEMBER"))
        )
    return (first, *[gate] * _can_spare_one(facts), *install_steps, health_check)


def _can_spare_one(facts: UpgradeFacts) -> bool:
    """With fewer than three voters, `ok-to-stop` always refuses."""
    return sum(not member.is_learner for member in facts.verdict.members) > 2


def _stop_check(facts: UpgradeFacts, member: str) -> str:
    return f"etcdscope ok-to-stop {member} --wait 5m --endpoints {endpoints(facts)}"


def _leader_last(member: MemberState) -> tuple[bool, str]:
    return member.role is Role.LEADER, member.name
