"""Applies the events of a scenario to the simulated cluster."""

from collections.abc import Callable, Mapping
from dataclasses import fields
from typing import Any

from tests.simulation.cluster import (
    Conditions,
    Counters,
    Growing,
    Process,
    Run,
    SimCluster,
    SimMember,
)
from tests.simulation.kubernetes import SimKubernetes
from tests.simulation.kubernetes_verbs import concerns, happen_there
from tests.simulation.rights import User
from tests.simulation.scenario import ScenarioError, ScenarioEvent, amount, value
from tests.virtual_time import T0

from etcdscope.agent.sources.registry.deleted_keys import comes_and_goes
from etcdscope.model.cluster import Role
from etcdscope.model.signal import TABLE
from etcdscope.model.values.deletion import DeletedGroup, KeyDeletion
from etcdscope.model.values.keyspace import Cell, KeySize, KeyspaceCount, Orphan
from etcdscope.model.values.logs import LogEvent

Settings = Mapping[str, str]
_CONDITIONS = frozenset(f.name for f in fields(Conditions))
_DISTANCE = frozenset({"far", "varies", "loss"})


def happen(
    cluster: SimCluster, event: ScenarioEvent, kubernetes: SimKubernetes | None = None
) -> None:
    if kubernetes and concerns(kubernetes, event):
        happen_there(kubernetes, event)
        return
    if event.verb in _CLUSTER:
        _CLUSTER[event.verb](cluster, event)
        return
    if not event.who and "=" not in event.verb:
        _set_cluster(cluster, event.settings)
        return
    for name in [*cluster.members] if event.who == "all" else event.who.split(","):
        if event.verb == "added":
            _added(cluster, name, event)
            if kubernetes and "on" in event.settings:
                kubernetes.seat(cluster.members[name], event.settings["on"])
            continue
        if name not in cluster.members:
            raise ScenarioError(f"there is no member {name!r}")
        member = cluster.members[name]
        if event.verb:
            if event.verb not in _MEMBER:
                raise ScenarioError(f"a member cannot be {event.verb!r}")
            _MEMBER[event.verb](cluster, member, event)
        else:
            _set_member(cluster, member, event)


def _set_cluster(cluster: SimCluster, settings: Settings) -> None:
    for name, text in settings.items():
        if name == "writes":
            cluster.writes = amount(text)
        elif name == "lag":
            cluster.agent_lag = amount(text)
        elif (own := TABLE.get(name.partition("[")[0])) and own.source == "etcdscope":
            cluster.agent_signals[own, name.rstrip("]").partition("[")[2]] = amount(text)
        else:
            raise ScenarioError(f"the cluster has no {name!r}: say writes=50/s or lag=1s")


def _set_member(cluster: SimCluster, member: SimMember, event: ScenarioEvent) -> None:
    for name, text in event.settings.items():
        signal, _, key = name.rstrip("]").partition("[")
        if name in _CONDITIONS:
            setattr(member.conditions, name, amount(text))
        elif name in _DISTANCE:
            setattr(member.distance, name, amount(text))
        elif signal not in TABLE:
            raise ScenarioError(f"there is no signal {signal!r}")
        elif text == "usual":
            member.overrides.pop((TABLE[signal], key), None)
            member.growing.pop((TABLE[signal], key), None)
        elif text.startswith("+"):
            before = member.counter_value(TABLE[signal], key, event.at)
            member.overrides.pop((TABLE[signal], key), None)
            member.growing[TABLE[signal], key] = Growing(before, amount(text[1:]), event.at)
        else:
            member.growing.pop((TABLE[signal], key), None)
            member.overrides[TABLE[signal], key] = value(text)


# --- members -------------------------------------------------------------------------------------


def _killed(cluster: SimCluster, m: SimMember, event: ScenarioEvent) -> None:
    m.process, m.sends_goaway, m.closes_at = Process.DEAD, False, None
    m.ended, m.disk_hangs = (event.at, 137), False


def _stopped(cluster: SimCluster, m: SimMember, event: ScenarioEvent) -> None:
    """SIGTERM: leadership is handed over, the client port closes, then the process ends."""
    successors = [v for v in cluster.voters if v is not m and cluster.connected(m, v)]
    if m.role is Role.LEADER and successors:
        _handed(cluster, m, successors[0])
    drains = event.amount("drains", "0s")
    m.sends_goaway, m.closes_at = not drains, event.at + (drains or 0.5)
    m.ended, m.resets_connections = (m.closes_at, 0), "resets" in event.words


def _started(cluster: SimCluster, m: SimMember, event: ScenarioEvent) -> None:
    m.process, m.sends_goaway, m.closes_at = Process.RUNNING, False, None
    if m.ended:
        m.runs, m.ended = (*m.runs, Run(m.started_at, *m.ended)), None
    m.ever_started, m.role, m.lead, m.transferee = True, Role.FOLLOWER, "", ""
    m.started_at, m.heard_leader = event.at, event.at
    m.ready_at = event.at + event.amount("ready", "500ms")
    m.counters, m.active, m.host_lost = Counters(), {}, False
    if m.is_founding:
        cluster.relist()


def _frozen(cluster: SimCluster, m: SimMember, event: ScenarioEvent) -> None:
    m.process, m.queue_is_full = Process.FROZEN, False


def _never_started(cluster: SimCluster, m: SimMember, event: ScenarioEvent) -> None:
    """It is in the --initial-cluster of the others, but nobody has started it."""
    m.ever_started, m.is_founding, m.process, m.index_committed = False, True, Process.DEAD, 0.0
    cluster.relist()


def _disk_hangs(cluster: SimCluster, m: SimMember, event: ScenarioEvent) -> None:
    if not cluster.writes and (leader := cluster.leader):
        leader.last_index += 1  # only a write can hang
    m.process, m.disk_hangs = Process.FROZEN, True


def _hidden(cluster: SimCluster, m: SimMember, event: ScenarioEvent) -> None:
    m.hidden = tuple(event.settings.get("port", "client,peer").split(","))


def _continued(cluster: SimCluster, m: SimMember, event: ScenarioEvent) -> None:
    m.process, m.disk_hangs = Process.RUNNING, False
    m.heard_leader = m.heard_quorum = event.at  # its raft ticks stood still too


def _handed(cluster: SimCluster, old: SimMember, new: SimMember) -> None:
    new.term = old.term + 1
    old.transferee = new.id
    cluster.follow(new)


def _hands_over(cluster: SimCluster, m: SimMember, event: ScenarioEvent) -> None:
    _handed(cluster, m, cluster.members[event.settings["to"]])


def _elected(cluster: SimCluster, m: SimMember, event: ScenarioEvent) -> None:
    """Win an election without a visible reason."""
    m.term = max(x.term for x in cluster.listed) + 1
    cluster.follow(m)


def _switch(
    attribute: str, value: object
) -> Callable[[SimCluster, SimMember, ScenarioEvent], None]:
    def switched(cluster: SimCluster, m: SimMember, event: ScenarioEvent) -> None:
        setattr(m, attribute, value)

    return switched


def _starved(cluster: SimCluster, m: SimMember, event: ScenarioEvent) -> None:
    m.conditions.cpu_wait = event.amount("waits", "400ms")


def _stalled(cluster: SimCluster, m: SimMember, event: ScenarioEvent) -> None:
    """Count one long fsync that no poll has seen."""
    m.counters.fsyncs.add(amount(event.settings["for"]), 1)


def _usual(cluster: SimCluster, m: SimMember, event: ScenarioEvent) -> None:
    m.conditions, m.overrides, m.growing, m.blind = Conditions(), {}, {}, {}


def _alarm(cluster: SimCluster, m: SimMember, event: ScenarioEvent) -> None:
    for other in cluster.listed:
        other.alarms = (*other.alarms, (event.words[0], m.id))


def _blind(cluster: SimCluster, m: SimMember, event: ScenarioEvent) -> None:
    m.blind.update(event.settings)


def _readable(cluster: SimCluster, m: SimMember, event: ScenarioEvent) -> None:
    m.blind.clear()


def _authenticates(cluster: SimCluster, m: SimMember, event: ScenarioEvent) -> None:
    if event.settings.get("agent") not in list(User):
        raise ScenarioError(f"say whom etcd takes the agent for: agent={'|'.join(User)}")
    m.user = User(event.settings["agent"])
    if event.settings.get("clients") == User.ANONYMOUS:
        m.conditions.fails, m.failure_code = 1.0, "InvalidArgument"


def _lacks(cluster: SimCluster, m: SimMember, event: ScenarioEvent) -> None:
    pages = ("/metrics", "/debug/vars", "/health", "/version")
    m.lacks = {("http",): pages, ("nothing",): ()}.get(event.words, event.words)
    if not {*m.lacks} <= {*pages}:
        raise ScenarioError(f"a member lacks http, nothing, or some of {' '.join(pages)}")


def _runs(cluster: SimCluster, m: SimMember, event: ScenarioEvent) -> None:
    m.version = event.words[0]


def _logs(cluster: SimCluster, m: SimMember, event: ScenarioEvent) -> None:
    """Write a line to its log."""
    numbers = {k: amount(v) for k, v in event.settings.items() if k in _NUMBERS}
    words = {k: v.replace("_", " ") for k, v in event.settings.items() if k not in _NUMBERS}
    fields: dict[str, Any] = {**words, **numbers}
    m.log_lines.append(LogEvent(T0 + event.at, event.words[0], **fields))


def _added(cluster: SimCluster, name: str, event: ScenarioEvent) -> None:
    if name in cluster.members:
        raise ScenarioError(f"{name} is a member already")
    m = cluster.join(name)
    m.ever_started, m.process, m.index_committed = False, Process.DEAD, 0.0
    m.learner = "learner" in event.words
    cluster.relist()


def _removed(cluster: SimCluster, m: SimMember, event: ScenarioEvent) -> None:
    m.listed = False
    cluster.relist()


def _promoted(cluster: SimCluster, m: SimMember, event: ScenarioEvent) -> None:
    m.learner = False
    cluster.relist()


def _restored(cluster: SimCluster, m: SimMember, event: ScenarioEvent) -> None:
    """Replace its data with an older copy, while it is down."""
    m.index_committed = m.last_index = amount(event.settings["to"])
    m.revision_bump = amount(event.settings.get("bump", "0"))
    m.match, m.term = {}, 1


def _lists(cluster: SimCluster, m: SimMember, event: ScenarioEvent) -> None:
    m.lists = () if event.words == ("all",) else tuple(event.words[0].split(","))


def _flagged(cluster: SimCluster, m: SimMember, event: ScenarioEvent) -> None:
    m.flags.update(event.settings)


def _advertises(cluster: SimCluster, m: SimMember, event: ScenarioEvent) -> None:
    m.advertised = "" if event.words == ("itself",) else event.words[0]


_NUMBERS = frozenset({"seconds", "bytes", "entries", "count", "term", "index"})
_MEMBER: Mapping[str, Callable[[SimCluster, SimMember, ScenarioEvent], None]] = {
    "killed": _killed,
    "stopped": _stopped,
    "started": _started,
    "never-started": _never_started,
    "frozen": _frozen,
    "queue-full": _switch("queue_is_full", True),
    "disk-hangs": _disk_hangs,
    "continued": _continued,
    "hands-over": _hands_over,
    "elected": _elected,
    "isolated": _switch("isolated", True),
    "rejoined": _switch("isolated", False),
    "hidden": _hidden,
    "visible": _switch("hidden", ()),
    "polled-late": _switch("polled_late", True),
    "polled-on-time": _switch("polled_late", False),
    "host-lost": _switch("host_lost", True),
    "host-back": _started,
    "starved": _starved,
    "stalled": _stalled,
    "usual": _usual,
    "alarm": _alarm,
    "blind": _blind,
    "readable": _readable,
    "authenticates": _authenticates,
    "lacks": _lacks,
    "runs": _runs,
    "removed": _removed,
    "logs": _logs,
    "promoted": _promoted,
    "restored": _restored,
    "flagged": _flagged,
    "lists": _lists,
    "advertises": _advertises,
}


# --- the whole cluster ---------------------------------------------------------------------------


def _disarmed(cluster: SimCluster, event: ScenarioEvent) -> None:
    for m in cluster.listed:
        m.alarms = ()


def _rebuilt(cluster: SimCluster, event: ScenarioEvent) -> None:
    """Bootstrap another cluster at the same client URLs."""
    for number, old in enumerate(cluster.listed, 1):
        old.listed, old.process = False, Process.DEAD
        new = cluster.join(f"n{number}")
        new.cluster_id, new.host, new.term, new.index_committed = "beefbeef", old.name, 2, 20.0
        new.started_at = new.ready_at = event.at
        if "unrelated" in event.words:
            new.peer_host = new.name
        else:
            new.name = old.name
    cluster.follow(cluster.members["n1"])


def _link(cut: bool) -> Callable[[SimCluster, ScenarioEvent], None]:
    def cut_or_repair(cluster: SimCluster, event: ScenarioEvent) -> None:
        one, other = event.who.split("-")
        link = frozenset((cluster.members[one].id, cluster.members[other].id))
        cluster.cut = cluster.cut | {link} if cut else cluster.cut - {link}

    return cut_or_repair


def _counted(cluster: SimCluster, event: ScenarioEvent) -> None:
    """A count of the keys: ``pods=300,20MiB events@ci=30000,30MiB orphan:a.io/xs=41000,1GiB``."""
    cells, orphans, largest = [], [], []
    for name, text in event.settings.items():
        if name == "ago":
            continue
        keys, _, size = text.partition(",")
        if name.startswith("orphan:"):
            orphans.append(Orphan(name.partition(":")[2], int(keys), int(amount(size))))
        elif name.startswith("object:"):
            path = name.partition(":")[2]
            largest.append(
                KeySize(
                    key=path,
                    resource=path.split("/")[2],
                    value_bytes=int(amount(text)),
                    key_bytes=len(path),
                    version=1,
                    create_revision=1,
                    mod_revision=1,
                )
            )
        else:
            resource, _, namespace = name.partition("@")
            prefix = f"/registry/{resource}"
            cells.append(
                Cell(prefix, resource, namespace, int(keys), 0, int(amount(size)), 0, int(keys))
            )
    at = T0 + event.at - event.amount("ago", "0s")
    keyspace = KeyspaceCount(at, "m2", 100, tuple(cells), tuple(largest), orphans=tuple(orphans))
    cluster.count_history = cluster.count_history.extended(keyspace)


def _compared(cluster: SimCluster, event: ScenarioEvent) -> None:
    """The lasting keys that are gone: ``revision=900 before=4000 after=1000 secrets=3000``."""
    lost = {name: int(text) for name, text in event.settings.items()}
    cluster.deletions.append(
        KeyDeletion(
            revision=lost.pop("revision", 0),
            keys_before=lost.pop("before", 0),
            keys_after=lost.pop("after", 0),
            lost=sum(lost.values()),
            routine=sum(
                n for name, n in lost.items() if comes_and_goes(f"/registry/{name}/".encode())
            ),
            groups=tuple(DeletedGroup(*group) for group in lost.items()),
            prefix="/registry/",
            kubernetes=True,
        )
    )


_CLUSTER: Mapping[str, Callable[[SimCluster, ScenarioEvent], None]] = {
    "compared": _compared,
    "counted": _counted,
    "disarmed": _disarmed,
    "rebuilt": _rebuilt,
    "cut": _link(cut=True),
    "repaired": _link(cut=False),
}
