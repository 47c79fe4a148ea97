"""Values for the blanks in the commands of a plan, such as ``{member_id}``."""

from collections.abc import Iterable, Mapping
from typing import Final

from etcdscope.model.plan import ClusterState, MemberFacts
from etcdscope.model.text.addresses import split_url
from etcdscope.model.text.printable import shell_word
from etcdscope.model.text.regex import regex

_BLANK: Final = regex(r"\{([a-z_]+)\}")


def fill(text: str, values: Mapping[str, str]) -> str:
    """Fill in the blanks. An unknown value is printed as its name in capitals."""
    return _BLANK.sub(lambda blank: values.get(blank[1]) or blank[1].upper(), text)


def healthy_voter(cluster: ClusterState, besides: MemberFacts | None = None) -> MemberFacts:
    """Return the member to send a request to, if one is known.

    The leader is preferred: with authentication, older followers cannot forward a promotion.
    """
    usable = (m for m in cluster.voters if m.up and m.healthy is not False and m != besides)
    return max(usable, key=lambda one: one.id == cluster.leader_id, default=MemberFacts())


def command_values(
    cluster: ClusterState, member: MemberFacts, contact: MemberFacts
) -> dict[str, str]:
    """Return the values for an action on ``member`` that is requested from ``contact``.

    Names and URLs come from the cluster, and people paste commands as root, so a value that a
    shell would interpret counts as unknown.
    """
    voters = [one for one in cluster.voters if one.started is not False]
    found = {
        "name": member.name,
        "pod": member.pod,
        "member_id": member.id,
        "node": member.node,
        "wal_dir": member.wal_dir.rstrip("/"),
        "node_ip": split_url(member.peer_url.partition(",")[0]).hostname or "",
        "peer_url": member.peer_url,
        "one_endpoint": member.endpoint,
        "healthy_endpoint": contact.endpoint,
        "healthy_node": contact.node,
        "leader_url": cluster.leader.endpoint if cluster.leader else "",
    }
    if cluster.complete:
        found |= {"endpoints": _endpoints(voters), "voters": str(len(voters))}
    if cluster.complete and member in cluster.members:
        found["other_endpoints"] = _endpoints(one for one in voters if one != member)
        found["initial_cluster"] = member_list(cluster.members)
    return {name: value for name, value in found.items() if shell_word(value)}


def member_list(members: Iterable[MemberFacts]) -> str:
    """Return the value of --initial-cluster, or nothing if a part of it is unknown."""
    pairs = [(member.name, url) for member in members for url in member.peer_url.split(",")]
    return shell_word(",".join(map("=".join, pairs))) if all(map(all, pairs)) else ""


def _endpoints(members: Iterable[MemberFacts]) -> str:
    urls = [member.endpoint for member in members]
    return ",".join(urls) if all(urls) else ""
