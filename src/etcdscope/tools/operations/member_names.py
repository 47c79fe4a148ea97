"""Finds the member that a user names."""

from etcdscope.inputs.errors import SettingsError
from etcdscope.model.plan import ClusterState, MemberFacts
from etcdscope.model.text.addresses import host_of
from etcdscope.model.text.formatting import host, join_with_and


def find_member(cluster: ClusterState, name: str) -> MemberFacts:
    """Return the member with that name, hex id, node, URL or host. Errors: SettingsError."""
    hex_id = name.lower().lstrip("0")
    exact = [m for m in cluster.members if name and (m.name == name or m.id == hex_id)]
    found = exact or [m for m in cluster.members if name and name in _addresses(m)]
    if len(found) == 1:
        return found[0]
    members = join_with_and(
        sorted(f"{m.name or 'unstarted'} ({m.id})" for m in found or cluster.members)
    )
    if found:
        raise SettingsError(f"{name!r} fits {members}. Name one by its id.")
    raise SettingsError(f"there is no member {name!r}. The members are {members}.")


def _addresses(member: MemberFacts) -> set[str]:
    urls = (member.endpoint, member.peer_url)
    return {member.node, *urls, *map(host, urls), *map(host_of, urls)}
