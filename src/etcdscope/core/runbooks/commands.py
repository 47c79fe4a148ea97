"""The sentence and the etcdctl command of each action. The blanks are those of ``values.py``."""

from typing import Final

from etcdscope.core.runbooks.platforms import PlatformAdapter, platform_entry
from etcdscope.model.incident import Step
from etcdscope.model.plan import (
    CORRUPT,
    Action,
    AddLearner,
    ClusterState,
    Compact,
    CreateMissing,
    Defragment,
    Disarm,
    Manual,
    MoveLeader,
    Promote,
    RemoveMember,
    SaveSnapshot,
)

# The renderer leaves this flag out if no healthy member is known: any member will do.
ANY_ENDPOINT: Final = " --endpoints {healthy_endpoint}"
_ETCDCTL: Final = f"etcdctl{ANY_ENDPOINT}"
_MEMBER: Final = "etcdctl --endpoints {one_endpoint}"
# etcdctl gives up after 5 s by default, while etcd goes on working.
_LONG: Final = "--command-timeout=5m"
DISARM_ALL: Final = f"{_ETCDCTL} alarm disarm"
COMPARE_HASHES: Final = "etcdctl --endpoints {other_endpoints} endpoint hashkv -w table"
CHECK_HEALTH: Final = f"{_ETCDCTL} endpoint health --cluster"
_REVISION: Final = (
    f"$({_ETCDCTL} endpoint status -w json | grep -o '\"revision\":[0-9]*' | head -1 | cut -d: -f2)"
)
# A member gets a new ID when it is added.
_NEW_ID: Final = f"$({_ETCDCTL} member list | grep -F ', {{peer_url}},' | cut -d, -f1)"


def command_of(action: Action, cluster: ClusterState, adapter: PlatformAdapter) -> Step:  # noqa: C901, PLR0911
    """Return the step for an action. ``{label}`` in its sentence is the member's name."""
    match action:
        case Manual():
            return Step(action.say, action.run)
        case Compact():
            return _compact(action)
        case Defragment():
            return _defragment(action, cluster)
        case Disarm():
            return Step(
                "Disarm the alarm NOSPACE once every database is below its quota. This command"
                " changes nothing under a CORRUPT alarm, which etcdctl would clear too.",
                f'alarms=$({_ETCDCTL} alarm list) && ! echo "$alarms" | grep CORRUPT'
                f" && {DISARM_ALL}",
            )
        case MoveLeader():
            target = "{label}" if action.member.id else "a healthy voter"
            run = "etcdctl --endpoints {leader_url} move-leader {member_id}"
            return Step(f"Move leadership to {target}.", run)
        case SaveSnapshot():
            return _save(action, cluster, adapter)
        case CreateMissing():
            return Step(f"Create {action.what}.")
        case RemoveMember():
            return Step(
                "Only if the other members are healthy and a majority, remove {label} from the"
                " member list. If etcd refuses, try again after ten seconds.",
                f"{_ETCDCTL} member remove {{member_id}}",
            )
        case AddLearner():
            return Step(
                "Add {label} as a learner, which does not affect the quorum. If etcd answers"
                " 'unhealthy cluster', try again after ten seconds.",
                f"{_ETCDCTL} member add {{name}} --learner --peer-urls={{peer_url}}",
            )
        case Promote():
            return _promote(action)


def _compact(action: Compact) -> Step:
    revision = str(action.revision or _REVISION)
    if action.revision is None and action.keep_revisions:
        revision = f"$(({_REVISION} - {action.keep_revisions}))"
    return Step(
        "Compact the history. This discards old revisions, which nobody can read or watch"
        " afterwards. Current keys and values stay.",
        f"{_ETCDCTL} {_LONG} compact --physical {revision}",
    )


def _defragment(action: Defragment, cluster: ClusterState) -> Step:
    if action.member is None:
        say = (
            "Defragment one member at a time, the leader last, and only while all members run and"
            " the disk has space for a second copy of the database. The member serves no requests"
            " meanwhile."
        )
    else:
        say = "Defragment {label}, which serves no requests meanwhile."
        say += "" if cluster.single else " Go on only when it has caught up."
    return Step(say, f"{_MEMBER} {_LONG} defrag")


def _save(action: SaveSnapshot, cluster: ClusterState, adapter: PlatformAdapter) -> Step:
    own = platform_entry(adapter.platform).save
    # A platform restores only what its own tool has saved. Under a CORRUPT alarm, etcdscope would
    # choose the member by itself, and fail because the snapshot is suspect.
    if action.of_cluster and adapter.can_save and not (own or cluster.has_alarm(CORRUPT)):
        name = f" --name {action.name}" if action.name else ""
        stale = "" if _has_quorum(cluster) else " --allow-stale"
        run = f"etcdscope backup save {adapter.saves_to}{name}{stale} --endpoints {{one_endpoint}}"
        return Step("Save a verified snapshot.", run)
    # A tool that chooses the file's name needs a working cluster, and cannot rescue one member.
    usable = own and ("{file}" in own or not action.path)
    run = own if usable else f"{_MEMBER} snapshot save {{file}}"
    source = "{label}" if action.member.id else "a healthy member"
    file = (action.path or "backup-{time}.db").replace("{time}", "$(date +%Y%m%d-%H%M%S)")
    return Step(f"Save a snapshot of {source}.", run.replace("{file}", file))


def _has_quorum(cluster: ClusterState) -> bool:
    return bool(cluster.leader and cluster.leader.up and cluster.leader.healthy is not False)


def _promote(action: Promote) -> Step:
    say = (
        "Promote {label} to a voter. etcd refuses that until it has caught up. With authentication,"
        " the request must go to the leader."
    )
    if action.member.id:
        return Step(say, f"{_ETCDCTL} member promote {{member_id}}")
    return Step(say, f"until {_ETCDCTL} member promote {_NEW_ID}; do sleep 5; done")
