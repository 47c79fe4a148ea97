"""The members of a restored cluster: from the user, the running cluster, or the snapshot."""

from collections.abc import Iterator, Mapping, Sequence

from etcdscope.core.runbooks.chosen_snapshot import ChosenSnapshot
from etcdscope.core.runbooks.values import member_list
from etcdscope.inputs.errors import SettingsError
from etcdscope.model.knowledge.place import CLIENT_PORT
from etcdscope.model.plan import ClusterState, MemberFacts
from etcdscope.model.records import replace
from etcdscope.model.text.addresses import host_of, host_port, is_loopback, split_url
from etcdscope.model.text.formatting import join_with_and
from etcdscope.tools.backup.restoring.results import RestoreRequest

_GIVE_THEM = "Name the voters with --initial-cluster NAME=PEER_URL,NAME=PEER_URL."


def former_members(snapshot: ChosenSnapshot, live: ClusterState) -> tuple[MemberFacts, ...]:
    """A member that has started without its data may list only itself."""
    if is_intact(snapshot, live):
        return live.members
    stored = {one.peer_url: _repaired(one) for one in sorted(snapshot.members, key=_has_name)}
    members = (_with_host(one, live.members) for one in stored.values())
    return tuple(sorted(members, key=lambda one: one.name))


def is_intact(snapshot: ChosenSnapshot, live: ClusterState) -> bool:
    """Return whether members answer that have at least the snapshot's revision."""
    return live.complete and (live.revision or 0) >= snapshot.revision


def restored_members(
    snapshot: ChosenSnapshot, live: ClusterState, request: RestoreRequest
) -> tuple[MemberFacts, ...]:
    """Errors: SettingsError, if the evidence does not decide and the user has not."""
    members = former = former_members(snapshot, live)
    if request.peer_urls:
        members = tuple(_moved(name, url, former) for name, url in request.peer_urls.items())
    elif live.members and snapshot.members and not _overlap(snapshot.members, live.members):
        raise SettingsError(
            f"The snapshot lists {_listed(snapshot.members)}, but the cluster that answers has"
            f" {_listed(live.members)}. They may be two clusters. {_GIVE_THEM}"
        )
    voters = [one for one in members if not one.is_learner and one.started is not False]
    if not member_list(voters) or len({one.name for one in voters}) < len(voters):
        listed = f" It has {_listed(voters)}." if voters else ""
        raise SettingsError(f"The list of members cannot be used.{listed} {_GIVE_THEM}")
    if unknown := request.data_dirs.keys() - {"", *(one.name for one in (*members, *former))}:
        raise SettingsError(f"--host-data-dir names {min(unknown)}, which is no member.")
    return tuple(_with_defaults(one, snapshot, request.data_dirs) for one in members)


def member_notes(
    snapshot: ChosenSnapshot, live: ClusterState, members: Sequence[MemberFacts], asked: str
) -> Iterator[str]:
    """Say where a list that the user has not given comes from. ``asked``: the endpoints."""
    if is_intact(snapshot, live):
        return
    yield (
        f"The members are those in the snapshot: {_listed(members)}. If they have changed since, or"
        " get new addresses, add --initial-cluster with the right list."
    )
    known = {host_of(url) for one in members for url in (*one.peer_url.split(","), one.endpoint)}
    hosts = {host_of(url) for url in asked.split(",") if url}
    if others := sorted(host for host in hosts - known if not is_loopback(host)):
        yield (
            f"The snapshot has no member at {join_with_and(others)}, where etcd was expected. Make"
            " sure that it is of this cluster, and that its list is not outdated."
        )


def _has_name(member: MemberFacts) -> bool:
    return bool(member.name)


def _repaired(member: MemberFacts) -> MemberFacts:
    """etcd 3.5.1 to 3.5.19 never store the name or the promotion of a member that was added.

    Any name will do for a restore: each member publishes its own when it starts.
    """
    endpoint = member.endpoint or _endpoint_at(member.peer_url, "")
    if member.name:
        return replace(member, endpoint=endpoint)
    name = host_of(member.peer_url.partition(",")[0])
    return replace(member, name=name, endpoint=endpoint, is_learner=False)


def _with_host(member: MemberFacts, live: Sequence[MemberFacts]) -> MemberFacts:
    same = next((one for one in live if one.peer_url in member.peer_url.split(",")), None)
    if same is None:
        return member
    known = replace(member, name=same.name or member.name, version=same.version)
    return replace(known.with_host_of(same), wal_dir=same.wal_dir)


def _moved(name: str, peer_url: str, former: Sequence[MemberFacts]) -> MemberFacts:
    """Nothing is known about a host at a new address."""
    if same := next((one for one in former if one.peer_url == peer_url), None):
        return replace(same, name=name, is_learner=False, started=None)
    like = next((one.endpoint for one in former if one.name == name), "")
    endpoint = _endpoint_at(peer_url, like or next((one.endpoint for one in former), ""))
    return MemberFacts(name=name, peer_url=peer_url, endpoint=endpoint)


def _endpoint_at(peer_url: str, like: str) -> str:
    """Return a client URL on the host of the peer URL, with the scheme and port of ``like``."""
    peer, client = split_url(peer_url.partition(",")[0]), split_url(like)
    address = host_port(peer.hostname or "", client.port or CLIENT_PORT)
    return f"{client.scheme or peer.scheme}://{address}"


def _with_defaults(
    member: MemberFacts, snapshot: ChosenSnapshot, data_dirs: Mapping[str, str]
) -> MemberFacts:
    member = replace(member, version=member.version or snapshot.series)
    if given := data_dirs.get(member.name) or data_dirs.get(""):
        return replace(member, data_dir=given, paths_from_user=True)
    return member


def _overlap(stored: Sequence[MemberFacts], live: Sequence[MemberFacts]) -> bool:
    urls = {url for one in stored for url in one.peer_url.split(",")}
    return any(one.peer_url in urls for one in live)


def _listed(members: Sequence[MemberFacts]) -> str:
    return ",".join(f"{one.name}={url}" for one in members for url in one.peer_url.split(","))
