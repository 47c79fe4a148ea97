"""Applies the events of a scenario to the simulated Kubernetes."""

from collections.abc import Callable, Mapping

from tests.simulation.controllers import NAMES, SimController
from tests.simulation.kubernetes import SimKubernetes, SimNode, SimServer
from tests.simulation.scenario import ScenarioError, ScenarioEvent, amount, value
from tests.virtual_time import T0

from etcdscope.model.records import replace
from etcdscope.model.signal import TABLE
from etcdscope.model.values.kubernetes import BackupJob, BackupSnapshot, Leaving

# What a scenario can set on an API server, in seconds, fractions and revisions.
_CONDITIONS = {
    "waits": "waits",
    "events-wait": "events_wait",
    "fails": "fails",
    "lags": "lags",
    "past": "past",
    "ahead": "ahead",
    "undecryptable": "undecryptable",
    "certificate-ends": "certificate_end",
}
_GROUPS = ("nodes", "servers", "workers")
_DISCOVERY = "NamespaceDeletionDiscoveryFailure"


def concerns(kubernetes: SimKubernetes, event: ScenarioEvent) -> bool:
    """Return whether the event is about Kubernetes."""
    first = event.who.split(",")[0]
    named = first in kubernetes.nodes or first.startswith("cp-") or first in _GROUPS
    return named or event.verb in _ALL


def happen_there(kubernetes: SimKubernetes, event: ScenarioEvent) -> None:
    if event.verb in _ALL:
        _ALL[event.verb](kubernetes, event)
        return
    for name in kubernetes.called(event.who):
        node = kubernetes.server(name) if name.startswith("cp-") else kubernetes.nodes.get(name)
        if node is None:
            raise ScenarioError(f"there is no node {name!r}")
        if event.verb in _NODE:
            _NODE[event.verb](kubernetes, node, event)
        elif event.verb in _SERVER:
            _SERVER[event.verb](kubernetes.servers[name], event)
        elif event.verb:
            raise ScenarioError(f"a node cannot be {event.verb!r}")
        else:
            _set(kubernetes, node, event)


def _set(kubernetes: SimKubernetes, node: SimNode, event: ScenarioEvent) -> None:
    for name, text in event.settings.items():
        if name == "address":
            node.address = text
        elif name == "zone":
            node.zone = text
        elif node.name in kubernetes.servers:
            _set_server(kubernetes.servers[node.name], name, text)
        else:
            raise ScenarioError(f"a worker has no {name!r}: say address= or zone=")


def _set_server(server: SimServer, name: str, text: str) -> None:
    whose, _, flag = name.partition(":")
    signal, _, key = name.rstrip("]").partition("[")
    if name in _CONDITIONS:
        setattr(server, _CONDITIONS[name], amount(text))
    elif name == "dials":
        server.dials = tuple(text.split(","))
    elif name == "encryption":
        server.encrypts = text != "none"
    elif name == "probe":
        server.probe = replace(server.probe, path=text)
    elif flag:
        flags = server.etcd_flags if whose == "etcd" else server.flags
        flags[flag] = text
    elif signal not in TABLE:
        raise ScenarioError(f"an API server has no {name!r}")
    elif text == "usual":
        server.overrides.pop((TABLE[signal], key), None)
    else:
        server.overrides[TABLE[signal], key] = value(text)


# --- nodes ---------------------------------------------------------------------------------------


def _deleted(kubernetes: SimKubernetes, node: SimNode, event: ScenarioEvent) -> None:
    """Delete the Node object. The processes on its host keep running."""
    del kubernetes.nodes[node.name]


def _joined(kubernetes: SimKubernetes, node: SimNode, event: ScenarioEvent) -> None:
    """Add a node without a member, which was created ``ago``."""
    node.created = event.at - event.amount("ago", "0s")
    node.renewed = event.at


def _silent(silent: bool) -> Callable[[SimKubernetes, SimNode, ScenarioEvent], None]:
    def switched(kubernetes: SimKubernetes, node: SimNode, event: ScenarioEvent) -> None:
        node.silent = silent

    return switched


def _unready(kubernetes: SimKubernetes, node: SimNode, event: ScenarioEvent) -> None:
    node.ready, node.ready_since, node.reason = "False", event.at, "KubeletNotReady"
    node.message = " ".join(event.words).replace("_", " ")


def _ready(kubernetes: SimKubernetes, node: SimNode, event: ScenarioEvent) -> None:
    node.ready, node.ready_since, node.reason, node.message = "True", event.at, "KubeletReady", ""


def _leads(kubernetes: SimKubernetes, node: SimNode, event: ScenarioEvent) -> None:
    """The two controllers renew their Leases at different moments."""
    kubernetes.controllers = [
        SimController(name, node.name, event.at, tried_at=event.at - 0.7 * number)
        for number, name in enumerate(NAMES)
    ]


def _restarts_controllers(kubernetes: SimKubernetes, node: SimNode, event: ScenarioEvent) -> None:
    for controller in kubernetes.controllers:
        if controller.node == node.name:
            controller.stop(event.at)


_NODE: Mapping[str, Callable[[SimKubernetes, SimNode, ScenarioEvent], None]] = {
    "deleted": _deleted,
    "joined": _joined,
    "silent": _silent(True),
    "heard": _silent(False),
    "unready": _unready,
    "ready": _ready,
    "leads-controllers": _leads,
    "restarts-controllers": _restarts_controllers,
}


# --- what runs on servers ------------------------------------------------------------------------


def _apiserver(running: bool) -> Callable[[SimServer, ScenarioEvent], None]:
    def switched(server: SimServer, event: ScenarioEvent) -> None:
        server.running = running
        server.began = event.at if running else server.began

    return switched


def _no_apiserver(server: SimServer, event: ScenarioEvent) -> None:
    server.has_apiserver = server.running = False


def _path(cut: bool) -> Callable[[SimServer, ScenarioEvent], None]:
    def switched(server: SimServer, event: ScenarioEvent) -> None:
        server.cut = cut

    return switched


def _manifest(there: bool) -> Callable[[SimServer, ScenarioEvent], None]:
    def moved(server: SimServer, event: ScenarioEvent) -> None:
        server.manifest = there

    return moved


_SERVER: Mapping[str, Callable[[SimServer, ScenarioEvent], None]] = {
    "apiserver-stopped": _apiserver(running=False),
    "apiserver-started": _apiserver(running=True),
    "apiserver-absent": _no_apiserver,
    "apiserver-cut": _path(cut=True),
    "apiserver-connected": _path(cut=False),
    "manifest-gone": _manifest(there=False),
    "manifest-back": _manifest(there=True),
}


# --- all of it -----------------------------------------------------------------------------------


def _controllers(act: bool) -> Callable[[SimKubernetes, ScenarioEvent], None]:
    def switched(kubernetes: SimKubernetes, event: ScenarioEvent) -> None:
        kubernetes.controlled = act

    return switched


def _denies(kubernetes: SimKubernetes, event: ScenarioEvent) -> None:
    kubernetes.unseen = dict.fromkeys(event.words, "forbidden")


def _terminating(kubernetes: SimKubernetes, event: ScenarioEvent) -> None:
    """``media-dev terminating ago=3h api=v1.metrics.k8s.io``, or ``finalizer=acme.io/cleanup``."""
    since = T0 + event.at - event.amount("ago", "0s")
    conditions = []
    if api := event.settings.get("api"):
        kubernetes.unavailable[api] = "no endpoints"
        conditions.append((_DISCOVERY, f"{api}: stale GroupVersion discovery"))
    if finalizer := event.settings.get("finalizer"):
        left = f"Some content in the namespace has finalizers remaining: {finalizer} in 1 resource"
        conditions.append(("NamespaceFinalizersRemaining", left))
    kubernetes.leaving[event.who] = Leaving(event.who, since, tuple(conditions))


def _gone(kubernetes: SimKubernetes, event: ScenarioEvent) -> None:
    kubernetes.leaving.pop(event.who)
    kubernetes.unavailable.clear()


def _ran(kubernetes: SimKubernetes, event: ScenarioEvent) -> None:
    """``nightly ran ago=80h``: the last success of a CronJob that saves etcd every night."""
    last = T0 + event.at - event.amount("ago", "0s")
    kubernetes.job = BackupJob("ops", event.who, "0 3 * * *", T0 - 9e6, last)


def _run(running: bool) -> Callable[[SimKubernetes, ScenarioEvent], None]:
    """A scheduled run of that CronJob begins, or ends without a success."""

    def changed(kubernetes: SimKubernetes, event: ScenarioEvent) -> None:
        if (job := kubernetes.job) is None:
            raise ScenarioError(f"say when {event.who} last ran")
        scheduled = T0 + event.at if running else job.scheduled
        kubernetes.job = replace(job, scheduled=scheduled, running=running)

    return changed


def _saved(kubernetes: SimKubernetes, event: ScenarioEvent) -> None:
    """``backup saved ago=27h bytes=24MiB``, or ``broken=has_no_hash``: the newest file."""
    at = T0 + event.at - event.amount("ago", "0s")
    why = event.settings.get("broken", "").replace("_", " ")
    size = int(event.amount("bytes", "30MiB"))
    path = f"/var/backups/{event.who}.db"
    kubernetes.saved = BackupSnapshot(path, at, size, whole=not why, why=why)


_ALL: Mapping[str, Callable[[SimKubernetes, ScenarioEvent], None]] = {
    "controllers-stop": _controllers(act=False),
    "controllers-act": _controllers(act=True),
    "denies": _denies,
    "terminating": _terminating,
    "gone": _gone,
    "ran": _ran,
    "run-begins": _run(running=True),
    "run-fails": _run(running=False),
    "saved": _saved,
}
