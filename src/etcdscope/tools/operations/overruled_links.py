"""Lets a person overrule a refusal that rests on what etcd's counters suggest about a link.

Only the link is taken to work. The voters that run are counted as before.
"""

from collections.abc import Callable, Iterable, Iterator
from typing import Final

from etcdscope.inputs.errors import SettingsError
from etcdscope.model.links import Link, link_of
from etcdscope.model.margin import FollowerLinks
from etcdscope.model.plan import (
    ClusterState,
    Defragment,
    MemberFacts,
    MoveLeader,
    Plan,
    RemoveMember,
)
from etcdscope.model.records import replace
from etcdscope.model.text.formatting import join_with_and
from etcdscope.tools.operations.member_names import find_member

FLAG: Final = "--overrule-link"
# Returns whether the command may go on with a cluster in this state.
Passes = Callable[[ClusterState], bool]


def named_links(cluster: ClusterState, names: Iterable[tuple[str, str]]) -> frozenset[Link]:
    """Errors: SettingsError unless each pair names two members."""
    links = set()
    for pair in names:
        one, other = (find_member(cluster, name) for name in pair)
        if one is other:
            raise SettingsError(f"{FLAG} names {one.label} twice: name both ends of the link.")
        links.add(link_of(one.id, other.id))
    return frozenset(links)


def overrule(cluster: ClusterState, named: frozenset[Link], passes: Passes) -> ClusterState:
    """Take those of the named links to work without which the command would be refused.

    If it is refused anyway, that is all of them, so that the refusal gives its other reason.
    """
    doubted = named & (cluster.links.broken | cluster.links.unseen)
    needed = _fewest(cluster, doubted, passes) if doubted else None
    return _taken_to_work(cluster, doubted if needed is None else needed)


def how_to_overrule(cluster: ClusterState, passes: Passes) -> str:
    """Return the sentence for a refusal that rests on nothing but links, and else ""."""
    needed = _fewest(cluster, cluster.links.broken | cluster.links.unseen, passes)
    if not needed:
        return ""
    pairs = sorted(_labels(cluster, link) for link in needed)
    flags = " ".join(f"{FLAG} {','.join(pair)}" for pair in pairs)
    ends = ", and ".join(map(join_with_and, pairs))
    return f"If you have checked that {ends} reach each other's peer URLs, add {flags}."


def risk_of_stopping(cluster: ClusterState, member: MemberFacts) -> Iterator[str]:
    if cluster.links.overruled:
        yield _risk(cluster, [f"etcd loses its quorum while {member.label} is stopped"])


def risks_of(plan: Plan, cluster: ClusterState) -> Iterator[str]:
    """Yield what the plan would do to the cluster if the overruled links are really cut."""
    overruled, voting, effects = cluster.links.overruled, cluster.voting, []
    voting = replace(voting, cut=voting.cut | overruled)
    for action in plan.actions if overruled else ():
        match action:
            case MoveLeader(member=new):
                lost = (one for one in cluster.voters if link_of(one.id, new.id) in overruled)
                effects += [f"{one.label} fails its clients once {new.label} leads" for one in lost]
            case Defragment(member=MemberFacts() as one) if not voting.without(one.id).has_majority:
                effects.append(f"all requests may wait while {one.label} is defragmented")
            case RemoveMember(member=one) if not voting.without(one.id).has_majority:
                effects.append(f"etcd may lose its quorum without {one.label}")
    if effects:
        yield _risk(cluster, effects)


def _risk(cluster: ClusterState, effects: list[str]) -> str:
    pairs = sorted(_labels(cluster, link) for link in cluster.links.overruled)
    links = ", and ".join(f"between {join_with_and(pair)}" for pair in pairs)
    what, which = ("links", "they are") if pairs[1:] else ("link", "it is")
    return (
        f"You have overruled the measurement of the {what} {links}."
        f" If {which} really cut, {', and '.join(dict.fromkeys(effects))}."
    )


def _fewest(
    cluster: ClusterState, links: frozenset[Link], passes: Passes
) -> frozenset[Link] | None:
    """Return those of the links that must work for the command to pass; None if none suffice."""
    if not passes(_taken_to_work(cluster, links)):
        return None
    for link in sorted(links):
        if passes(_taken_to_work(cluster, links - {link})):
            links -= {link}
    return links


def _taken_to_work(cluster: ClusterState, links: frozenset[Link]) -> ClusterState:
    was = cluster.links
    now = FollowerLinks(was.cut - links, was.suspect - links, was.unseen - links)
    return replace(cluster, links=replace(now, overruled=was.overruled | links))


def _labels(cluster: ClusterState, link: Link) -> list[str]:
    return sorted((cluster.member(end) or MemberFacts(id=end)).label for end in link)
