"""Generated cluster states, and a model of what each action does to the members."""

from dataclasses import dataclass

from etcdscope.model.cluster import Alarm
from etcdscope.model.plan import (
    AddLearner,
    ClusterState,
    Defragment,
    HostEffect,
    Manual,
    MemberFacts,
    MoveLeader,
    Promote,
    RemoveMember,
)

QUOTA = 2 << 30


def member(number, **facts):
    """Return a healthy member, unless the facts say otherwise."""
    usual = {
        "id": f"a{number}",
        "name": f"m{number}",
        "endpoint": f"https://10.0.0.{number}:2379",
        "peer_url": f"https://10.0.0.{number}:2380",
        "node": f"cp-{number}",
        "data_dir": "/data/etcd",
        "version": "3.5.30",
        "started": True,
        "up": True,
        "caught_up": True,
        "raft_index": 9000,
        "db_bytes": QUOTA,
        "db_in_use_bytes": QUOTA,
        "quota_bytes": QUOTA,
    }
    return MemberFacts(**usual | facts)


def cluster_of(*members, **facts):
    usual = {"complete": True, "leader_id": "a1", "alarms": (), "revision": 5000}
    return ClusterState(members=members, **usual | facts)


def generated_cluster(random):
    voters, learners = random.randint(1, 7), random.choice((0, 0, 1, 2))
    failure_rate = random.choice((0.0, 0.2, 0.6))
    version = random.choice(("3.4.23", "3.5.4", "3.5.30", "3.6.5"))
    faults = (
        {"up": False},
        {"up": False},
        {"caught_up": False},
        {"up": False, "started": False, "name": ""},
    )
    members = []
    for number in range(1, voters + learners + 1):
        size = random.choice((QUOTA // 10, QUOTA))
        members.append(
            member(
                number,
                is_learner=number > voters,
                version=version,
                raft_index=random.randrange(9000),
                db_bytes=size,
                db_in_use_bytes=random.randrange(size),
                **(random.choice(faults) if random.random() < failure_rate else {}),
            )
        )
    healthy = [one.id for one in members[:voters] if one.healthy]
    return cluster_of(
        *members,
        leader_id=random.choice(healthy) if 2 * len(healthy) > voters else "",
        alarms=tuple(Alarm(kind) for kind in ("NOSPACE", "CORRUPT") if random.random() < 0.25),
    )


@dataclass
class Host:
    votes: bool
    runs: bool
    caught_up: bool
    only_copy: bool  # it has files of which no copy was kept
    listed: bool = True
    renewed: bool = False  # its data belongs to a new cluster
    forced: bool = False  # each of its starts drops the other members
    only_open: bool = False  # its database file is deleted, and lives as long as its process


class Simulation:
    """Follows the actions of a plan, and records what goes wrong."""

    def __init__(self, cluster):
        self.hosts = {
            one.peer_url: Host(
                not one.is_learner,
                one.up,
                one.caught_up,
                one.started,
                only_open=bool(one.db_deleted),
            )
            for one in cluster.members
        }
        self.leader = self.hosts.get(cluster.leader.peer_url) if cluster.leader else None
        self.had_quorum = self.has_quorum()
        self.harm = set()

    def has_quorum(self, without=None):
        voters = [host for host in self.hosts.values() if host.listed and host.votes]
        serving = [host for host in voters if host.runs and host.caught_up and host is not without]
        return 2 * len(serving) > len(voters)

    def follow(self, actions):
        for action in actions:
            named = getattr(action, "member", None)
            host = self.hosts.get(named.peer_url) if named else None
            if isinstance(action, Manual):
                # An action that names no member must be safe whichever the reader chooses.
                for effect in action.effects:
                    for one in [host] if host else self.hosts.values():
                        self._work(effect, one)
                    self._check_quorum()
            else:
                self._request(action, host)
                self._check_quorum()
        if len({host.renewed for host in self.hosts.values() if host.runs}) > 1:
            self.harm.add("leaves two clusters")
        if any(host.forced for host in self.hosts.values()):
            self.harm.add("leaves a member that drops the others at its next start")
        return self.harm

    def _check_quorum(self):
        if self.had_quorum and not self.has_quorum():
            self.harm.add("loses the quorum")

    def _request(self, action, host):
        if isinstance(action, Defragment) and host:
            host.only_open = False
            if host is self.leader and self.has_quorum(without=host):
                self.harm.add("defragments the leader")
        if isinstance(action, MoveLeader):
            self.leader = host
        match action:
            case RemoveMember():
                host.listed = False
            case AddLearner() if host:
                if host.listed:
                    self.harm.add("adds a listed member")
                host.listed, host.votes = True, False
            case Promote():
                host.votes = True
            case Defragment() if not self.has_quorum(without=host):
                self.harm.add("blocks the quorum")
            case MoveLeader() if not (host.votes and host.runs and host.caught_up):
                self.harm.add("chooses an unfit leader")

    def _work(self, effect, host):
        if effect in (HostEffect.EMPTIES, HostEffect.NEW_CLUSTER) and host.only_copy:
            self.harm.add("erases the only copy")
        if effect is HostEffect.STOPS and host.only_open and host.only_copy:
            self.harm.add("erases a deleted database")
        if effect is HostEffect.EMPTIES and host.runs:
            self.harm.add("empties a running member")
        self._apply(effect, host)

    def _apply(self, effect, host):
        match effect:
            case HostEffect.STOPS:
                host.runs = False
            case HostEffect.FORCES | HostEffect.ENDS_FORCING:
                host.forced = effect is HostEffect.FORCES
            case HostEffect.STARTS:
                host.runs = host.caught_up = True
            case HostEffect.KEEPS_COPY:
                host.only_copy = False
            case HostEffect.NEW_CLUSTER:
                host.renewed = True
            case HostEffect.REMOVES:
                host.listed = False
            case HostEffect.JOINS:  # the worst case: it votes before it runs
                host.listed = True
                host.renewed = any(other.renewed for other in self.hosts.values())
