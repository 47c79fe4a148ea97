"""Steps that several checks of an upgrade share."""

from etcdscope.diagnose.upgrade.releases import dotted
from etcdscope.diagnose.upgrade.seen import endpoints, versions
from etcdscope.model.cluster import Role
from etcdscope.model.incident import MemberState, Step
from etcdscope.model.remedy import Procedure, remedy
from etcdscope.model.upgrade import UpgradeFacts
from etcdscope.model.version import Version


def save(before: str) -> Step:
    """Return the step for a snapshot that is named after the change that follows it."""
    say = "Take a snapshot, to restore if the new version fails."
    return remedy(Procedure.SAVE_SNAPSHOT, say, f"before-{before}")


def set_flags(facts: UpgradeFacts) -> Step:
    return Step(
        f"Change one member at a time, and wait until it is healthy again. {facts.deployment.flags}"
    )


def install(facts: UpgradeFacts, release: Version, *, back: bool = False) -> tuple[Step, ...]:
    """Return the steps to install a release where it is missing, on the leader last.

    ``back``: only on the members with a later minor version.
    """
    done = {
        member
        for member, version in versions(facts).items()
        if version[:2] == release[:2] and (back or version >= release)
    }
    members = sorted((m for m in facts.verdict.members if m.id not in done), key=_order)
    names = ", then ".join(member.name for member in members)
    what, name = "Downgrade" if back else "Upgrade", dotted(release)
    named = len(facts.verdict.members) > 1 and not facts.deployment.rolls
    in_turn = named and len(members) > 1
    each = (
        Step(step.say.replace("RELEASE", name), step.run.replace("RELEASE", name))
        for step in facts.deployment.install
    )
    healthy = Step(
        "Check that all are healthy" + (" before the next one." if in_turn else "."),
        f"etcdctl --endpoints {endpoints(facts)} endpoint health",
    )
    first = Step(f"{what} one member at a time: {names}." if in_turn else f"{what} only {names}.")
    return (first, *each, healthy) if named else (*each, healthy)


def _order(member: MemberState) -> tuple[bool, str]:
    return member.role is Role.LEADER, member.name
