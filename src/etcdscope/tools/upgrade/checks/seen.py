"""Facts that several checks of an upgrade need."""

from collections.abc import Collection, Iterable

from etcdscope.model.incident import MemberState
from etcdscope.model.knowledge.version import Version, version_of
from etcdscope.model.plan import ClusterState, MemberFacts
from etcdscope.model.text.formatting import join_with_and, member_name
from etcdscope.model.text.printable import shell_word
from etcdscope.tools.upgrade.results import UpgradeFacts


def responding_members(facts: UpgradeFacts) -> tuple[MemberState, ...]:
    return tuple(member for member in facts.verdict.members if member.reachable)


def planning_state(facts: UpgradeFacts, observed: ClusterState) -> ClusterState:
    """Return the cluster state from which repair procedures are planned.

    Unreachable members count as unknown rather than down, because earlier steps start them.
    ``observed`` has the members' units and pods.
    """
    members = tuple(
        MemberFacts(
            id=m.id,
            name=m.name,
            endpoint=m.endpoint,
            is_learner=m.is_learner,
            up=m.reachable or None,
        ).with_host_of(observed.member(m.id) or MemberFacts())
        for m in facts.verdict.members
    )
    return ClusterState(members=members, complete=True, leader_id=facts.verdict.leader or None)


def versions(facts: UpgradeFacts) -> dict[str, Version]:
    parsed = {member.id: version_of(member.version) for member in facts.verdict.members}
    return {member: version for member, version in parsed.items() if version}


def without_version(facts: UpgradeFacts) -> list[str]:
    """Return the ids of the members that may run any version."""
    known = versions(facts)
    return [member.id for member in facts.verdict.members if member.id not in known]


def oldest(facts: UpgradeFacts) -> Version:
    """Return the lowest version, which decides how the cluster behaves."""
    return min(versions(facts).values())


def newest(facts: UpgradeFacts) -> Version:
    return max(versions(facts).values())


def labels(facts: UpgradeFacts, members: Iterable[str]) -> str:
    """Return members by name: m1, m2 and m3; or all 3 members."""
    names = {member.id: member.name for member in facts.verdict.members}
    selected = sorted({member_name(member, names) for member in members})
    if len(selected) == len(names) > 1:
        return f"all {len(selected)} members"
    return join_with_and(selected)


def endpoints(facts: UpgradeFacts) -> str:
    """Return the voters' endpoints. A learner fails `endpoint hashkv`."""
    voters = sorted((m for m in facts.verdict.members if not m.is_learner), key=lambda m: m.name)
    return ",".join(m.endpoint for m in voters if shell_word(m.endpoint)) or "ENDPOINTS"


def leader_url(facts: UpgradeFacts, among: Collection[str] = ()) -> str:
    """Return the endpoint of the leader, or else of any member. ``among`` restricts the ids."""
    members = (m for m in responding_members(facts) if not among or m.id in among)
    urls = {member.id: shell_word(member.endpoint, "ENDPOINT") for member in members}
    return urls.get(facts.verdict.leader) or next(iter(urls.values()), "ENDPOINT")
