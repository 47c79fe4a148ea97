"""Whole recoveries of stopped members whose data has been compared, with every known value.

The member list changes on the way, so each stage is printed for the cluster as it is by then.
"""

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from etcdscope.core.runbooks.commands import ANY_ENDPOINT, COMPARE_HASHES
from etcdscope.core.runbooks.connection import NO_CONNECTION
from etcdscope.core.runbooks.finishing import finished
from etcdscope.core.runbooks.hosts import host_actions
from etcdscope.core.runbooks.platforms import DEFAULT, PlatformAdapter, platform_entry
from etcdscope.core.runbooks.render import render_actions
from etcdscope.core.runbooks.replace import CLEAR_CORRUPT
from etcdscope.core.runbooks.restore import restore_own_file
from etcdscope.core.runbooks.timeouts import until_success
from etcdscope.model.incident import Step
from etcdscope.model.plan import (
    CORRUPT,
    Action,
    AddLearner,
    ClusterState,
    Manual,
    MemberFacts,
    Promote,
    RemoveMember,
)
from etcdscope.model.records import replace

Stage = tuple[ClusterState, Sequence[Action]]

_START: Final = "systemctl start etcd --no-block"
_HEALTH: Final = until_success("etcdctl --endpoints {endpoints} endpoint health")
_SET_ASIDE: Final = "With etcd stopped, move the old data away. Do not delete it yet."
_MOVE_DATABASE: Final = "mv DATA_DIR/member/snap/db DATA_DIR/damaged-db-$(date +%s)"
_REMOVE_IF_LISTED: Final = (
    f"list=$(etcdctl{ANY_ENDPOINT} member list) && if echo \"$list\" | grep '^{{member_id}},';"
    f" then etcdctl{ANY_ENDPOINT} member remove {{member_id}}; fi"
)


def is_managed(platform: str) -> bool:
    """Return whether the platform adds and restores members in a way of its own."""
    entry = platform_entry(platform)
    return bool(entry.procedures) and not entry.host_paths


def data_directory(platform: str, inspected: str, on_host: str) -> str:
    """Return etcd's data directory, or "" to leave it to the platform or the reader."""
    entry = platform_entry(platform)
    fixed = entry.commands.get("DATA_DIR")
    return on_host.rstrip("/") or (
        inspected if entry.host_paths and fixed in (None, inspected) else ""
    )


def steps_of(stages: Iterable[Stage], platform: str) -> tuple[Step, ...]:
    adapter = PlatformAdapter(platform)
    steps, members = list[Step](), list[MemberFacts]()
    for cluster, actions in stages:
        steps += render_actions(actions, cluster, adapter)
        members += (member for member in cluster.members if member not in members)
    return finished(steps, platform, ClusterState(members=tuple(members)), NO_CONNECTION)


def move_database(member: MemberFacts) -> Iterator[Stage]:
    say = "With etcd stopped, move the damaged database away."
    yield ClusterState(), [Manual(say, _MOVE_DATABASE, member)]


def start(first: Sequence[MemberFacts], later: Sequence[MemberFacts] = ()) -> Iterator[Stage]:
    """``later``: members that must not take part in the first election."""
    actions = [Manual("Start etcd.", _START, one) for one in first]
    if later:
        actions.append(Manual("Wait until they are healthy.", _HEALTH))
        say = "Only then start the others: their data is older, and they could outvote the newer."
        actions += (Manual(say, _START, one) for one in later)
    yield _running(first), actions


def replacement(
    cluster: ClusterState, returning: Sequence[MemberFacts], platform: str
) -> Iterator[Stage]:
    """Replace listed members, and add former ones, beside a quorum that runs.

    All are removed before the first is added, because etcd adds no member while a voter is down.
    """
    staying = _running([one for one in cluster.members if one not in returning])
    if cluster.has_alarm(CORRUPT):
        say = "Wait until the members that stay answer. Go on only if they have one hash."
        check = Manual(
            say, until_success(COMPARE_HASHES.replace("{other_endpoints}", "{endpoints}"))
        )
    else:
        say = "Wait until all members that stay are healthy. Start those that are down."
        check = Manual(say, _HEALTH)
    removals = [RemoveMember(one) for one in returning if one in cluster.members]
    yield staying, [check, *_set_aside(returning), *removals]
    yield from _regrow(replace(staying, alarms=cluster.alarms), returning, platform)


def forced_cluster(
    cluster: ClusterState,
    survivor: MemberFacts,
    others: Sequence[MemberFacts],
    learner_ids: Iterable[str],
    platform: str,
) -> Iterator[Stage]:
    """Force a new cluster on the survivor. ``learner_ids``: the learners in its own list."""
    alone = replace(_running([survivor]), alarms=cluster.alarms)
    everyone = replace(cluster, members=(survivor, *others))
    copy, *force = host_actions("recover", alone, survivor, platform)
    yield everyone, host_actions("prepare-recovery", everyone, survivor, platform)
    yield alone, [replace(copy, say="Keep a copy of the survivor's data."), *force]
    say = (
        "Remove the learner {label} if it is still listed: older releases keep it. If etcd does not"
        " answer yet, try again."
    )
    learners = (cluster.member(key) or MemberFacts(id=key) for key in learner_ids)
    yield alone, [Manual(say, _REMOVE_IF_LISTED, replace(one, name="")) for one in learners]
    yield from _after_new_cluster(alone, others, platform)


def restored_cluster(
    cluster: ClusterState,
    member: MemberFacts,
    others: Sequence[MemberFacts],
    file: str,
    platform: str,
) -> Iterator[Stage]:
    """Make a cluster of one from a file in the member/snap of ``member``."""
    member = replace(member, is_learner=False)
    # The others are stopped, but not restored.
    everyone = replace(
        cluster, members=(member, *(replace(one, is_learner=True) for one in others)), complete=True
    )
    actions = restore_own_file(everyone, member, platform, file)
    # Under the alarm no member is healthy.
    corrupt = cluster.has_alarm(CORRUPT)
    yield everyone, [one for one in actions if not (corrupt and one.run == _HEALTH)]
    yield from _after_new_cluster(
        replace(_running([member]), alarms=cluster.alarms), others, platform
    )


def regrowth(cluster: ClusterState, survivor: MemberFacts) -> Iterator[Stage]:
    """Bring the other members back, after a new cluster was forced on the survivor."""
    alone = replace(_running([survivor]), alarms=cluster.alarms)
    others = [one for one in cluster.members if one != survivor and one.name]
    say = (
        "The others must join as new members. For each machine that is lost, set up a new one with"
        f" the same name, address, configuration and certificates. {_SET_ASIDE}"
    )
    yield alone, [replace(action, say=say) for action in _set_aside(others)]
    yield from _regrow(alone, others, DEFAULT)


def _after_new_cluster(
    alone: ClusterState, others: Sequence[MemberFacts], platform: str
) -> Iterator[Stage]:
    everyone = replace(alone, members=(*alone.members, *others))
    # Clients act on lost writes until then, so this does not wait for the other members.
    yield everyone, host_actions("restart-clients", everyone, alone.members[0], platform)
    yield alone, _set_aside(others)
    yield from _regrow(alone, others, platform)


def _regrow(
    cluster: ClusterState, returning: Sequence[MemberFacts], platform: str
) -> Iterator[Stage]:
    """Add the voters first: etcd allows one learner, and each voter begins as one."""
    if cluster.has_alarm(CORRUPT):
        say = "Disarm the CORRUPT alarm, under which no member can join. If etcd fails, try again."
        yield cluster, [replace(CLEAR_CORRUPT, say=say)]
    for member in sorted(returning, key=lambda one: one.is_learner):
        new = replace(member, id="", is_learner=True)
        joining = replace(cluster, members=(*cluster.members, new))
        promotion = [] if member.is_learner else [Promote(new)]
        yield joining, [AddLearner(new), *host_actions("join", joining, new, platform), *promotion]
        cluster = _running([*cluster.members, member])
    if returning:
        yield cluster, [Manual("Wait until all voters are healthy.", _HEALTH)]


def _set_aside(members: Sequence[MemberFacts]) -> list[Manual]:
    """The usual command also works on a directory that is empty already."""
    return [
        replace(action, say=_SET_ASIDE)
        for one in members
        for action in host_actions("set-aside", ClusterState(), one, DEFAULT)
    ]


def _running(members: Sequence[MemberFacts]) -> ClusterState:
    return ClusterState(members=tuple(replace(one, up=True) for one in members), complete=True)
