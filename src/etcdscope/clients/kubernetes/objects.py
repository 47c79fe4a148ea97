"""The fields of Kubernetes' objects that etcdscope reads, and their conversion into the model."""

import re
from collections.abc import Iterable
from datetime import UTC, datetime

import msgspec
from msgspec import Struct, field

from etcdscope.clients.kubernetes.backup_jobs import saves_etcd
from etcdscope.clients.kubernetes.distributions import completed, words
from etcdscope.clients.kubernetes.pod_variables import as_flags, expanded
from etcdscope.model.knowledge.place import platform_from_node
from etcdscope.model.text.addresses import host_port, is_address, without_userinfo
from etcdscope.model.values.kubernetes import (
    APISERVER,
    CONTROL_PLANE_NAMESPACES,
    ETCD,
    KUBE_SYSTEM,
    BackupJob,
    Ending,
    Leaving,
    LivenessProbe,
    Node,
    StaticPod,
)

Texts = dict[str, str]
_ROLE = "node-role.kubernetes.io/"
_ZONES = ("topology.kubernetes.io/zone", "failure-domain.beta.kubernetes.io/zone")
# Annotations of k3s and RKE2 with the name and address of a node's member.
_MEMBER_NAMES = ("etcd.k3s.cattle.io/node-name", "etcd.rke2.cattle.io/node-name")
_MEMBER_ADDRESSES = ("etcd.k3s.cattle.io/node-address", "etcd.rke2.cattle.io/node-address")
_VERSION = re.compile(r"v?(\d+\.\d+\.\d+[\w.-]*)")
# The value of such a flag may be a secret, or the path of one.
_SECRET = re.compile(r"token|password|secret|jwt|credential", re.IGNORECASE)
_MOST_TEXT = 300


class _Owner(Struct, frozen=True):
    kind: str = ""
    name: str = ""


class ObjectMeta(Struct, frozen=True, rename="camel"):
    name: str = ""
    namespace: str = ""
    version: str = field(name="resourceVersion", default="")
    creation_timestamp: str | None = None
    deletion_timestamp: str | None = None
    labels: Texts | None = None
    annotations: Texts | None = None
    finalizers: list[str] | None = None
    owner_references: list[_Owner] | None = None


class KubernetesObject(Struct, frozen=True, kw_only=True):
    metadata: ObjectMeta

    @property
    def key(self) -> str:
        meta = self.metadata
        return f"{meta.namespace}/{meta.name}" if meta.namespace else meta.name


class _Condition(Struct, frozen=True, rename="camel"):
    type: str = ""
    status: str = ""
    reason: str | None = None
    message: str | None = None
    last_transition_time: str | None = None


class _Address(Struct, frozen=True):
    type: str = ""
    address: str = ""


class _NodeInfo(Struct, frozen=True, rename="camel"):
    kubelet_version: str = ""
    os_image: str = ""


class _KubeletEndpoint(Struct, frozen=True, rename="pascal"):
    port: int = 0


class _DaemonEndpoints(Struct, frozen=True, rename="camel"):
    kubelet_endpoint: _KubeletEndpoint = _KubeletEndpoint()


class _NodeStatus(Struct, frozen=True, rename="camel"):
    conditions: list[_Condition] | None = None
    addresses: list[_Address] | None = None
    node_info: _NodeInfo = _NodeInfo()
    daemon_endpoints: _DaemonEndpoints = _DaemonEndpoints()


class NodeObject(KubernetesObject, frozen=True, kw_only=True):
    status: _NodeStatus = _NodeStatus()


class _LeaseSpec(Struct, frozen=True, rename="camel"):
    lease_duration_seconds: float | None = None
    renew_time: str | None = None
    acquire_time: str | None = None
    holder_identity: str | None = None


class LeaseObject(KubernetesObject, frozen=True, kw_only=True):
    spec: _LeaseSpec = _LeaseSpec()


class _NamespaceStatus(Struct, frozen=True):
    conditions: list[_Condition] | None = None


class KubernetesNamespace(KubernetesObject, frozen=True, kw_only=True):
    status: _NamespaceStatus = _NamespaceStatus()


class ApiServiceObject(KubernetesObject, frozen=True, kw_only=True):
    status: _NamespaceStatus = _NamespaceStatus()


class _Get(Struct, frozen=True):
    path: str | None = None


class _Probe(Struct, frozen=True, rename="camel"):
    http_get: _Get | None = None
    period_seconds: float = 10.0
    timeout_seconds: float = 1.0
    failure_threshold: int = 3


class _FieldReference(Struct, frozen=True, rename="camel"):
    field_path: str = ""


class _ValueSource(Struct, frozen=True, rename="camel"):
    field_ref: _FieldReference = _FieldReference()


class _Variable(Struct, frozen=True, rename="camel"):
    name: str = ""
    value: str | None = None
    value_from: _ValueSource | None = None


class _Mount(Struct, frozen=True, rename="camel"):
    name: str = ""
    mount_path: str = ""


class _Claim(Struct, frozen=True, rename="camel"):
    claim_name: str = ""


class _Volume(Struct, frozen=True, rename="camel"):
    name: str = ""
    persistent_volume_claim: _Claim = _Claim()


class _Container(Struct, frozen=True, rename="camel"):
    name: str = ""
    image: str = ""
    command: list[str] | None = None
    args: list[str] | None = None
    liveness_probe: _Probe | None = None
    env: list[_Variable] | None = None
    volume_mounts: list[_Mount] | None = None


class _PodSpec(Struct, frozen=True, rename="camel"):
    containers: list[_Container] | None = None
    init_containers: list[_Container] | None = None
    node_name: str = ""
    volumes: list[_Volume] | None = None


class _Terminated(Struct, frozen=True, rename="camel"):
    exit_code: int = 0
    reason: str | None = None
    started_at: str | None = None
    finished_at: str | None = None


class _Waiting(Struct, frozen=True):
    reason: str | None = None
    message: str | None = None


class _Running(Struct, frozen=True, rename="camel"):
    started_at: str | None = None


class _RunState(Struct, frozen=True):
    running: _Running | None = None
    waiting: _Waiting | None = None
    terminated: _Terminated | None = None


class _ContainerStatus(Struct, frozen=True, rename="camel"):
    name: str = ""
    ready: bool = False
    restart_count: int = 0
    state: _RunState = _RunState()
    last_state: _RunState = _RunState()


class _PodStatus(Struct, frozen=True, rename="camel"):
    host_ip: str = field(name="hostIP", default="")
    pod_ip: str = field(name="podIP", default="")
    phase: str = ""
    message: str | None = None
    container_statuses: list[_ContainerStatus] | None = None


class PodObject(KubernetesObject, frozen=True, kw_only=True):
    spec: _PodSpec = _PodSpec()
    status: _PodStatus = _PodStatus()


class _JobTemplatePod(Struct, frozen=True):
    spec: _PodSpec = _PodSpec()


class _JobTemplateSpec(Struct, frozen=True):
    template: _JobTemplatePod = _JobTemplatePod()


class _JobTemplate(Struct, frozen=True):
    spec: _JobTemplateSpec = _JobTemplateSpec()


class _CronSpec(Struct, frozen=True, rename="camel"):
    schedule: str = ""
    suspend: bool | None = None
    job_template: _JobTemplate = _JobTemplate()


class _Reference(Struct, frozen=True):
    name: str = ""


class _CronStatus(Struct, frozen=True, rename="camel"):
    last_successful_time: str | None = None
    last_schedule_time: str | None = None
    active: list[_Reference] | None = None


class CronObject(KubernetesObject, frozen=True, kw_only=True):
    spec: _CronSpec = _CronSpec()
    status: _CronStatus = _CronStatus()


class SliceEndpoint(Struct, frozen=True):
    addresses: list[str] | None = None


class Port(Struct, frozen=True):
    port: int | None = None


class Slice(Struct, frozen=True):
    endpoints: list[SliceEndpoint] | None = None
    ports: list[Port] | None = None


# --- into the model ------------------------------------------------------------------------------


def moment(text: str | None) -> float:
    """Return unix seconds of an RFC 3339 time, 0 if there is none."""
    if not text:
        return 0.0
    try:
        at = datetime.fromisoformat(text)
    except ValueError:
        return 0.0
    return (at if at.tzinfo else at.replace(tzinfo=UTC)).timestamp()


def node(item: NodeObject) -> Node:
    meta, status = item.metadata, item.status
    labels, notes = meta.labels or {}, meta.annotations or {}
    ready = next((c for c in status.conditions or () if c.type == "Ready"), _Condition())
    named = ("InternalIP", "Hostname", "InternalDNS", "ExternalIP")
    found = [a.address for a in status.addresses or () if a.type in named]
    found += [notes[name] for name in _MEMBER_ADDRESSES if name in notes]
    return Node(
        meta.name,
        tuple(dict.fromkeys(found)),
        tuple(sorted(key.removeprefix(_ROLE) for key in labels if key.startswith(_ROLE))),
        next((labels[z] for z in _ZONES if z in labels), ""),
        ready.status or "Unknown",
        ready.reason or "",
        (ready.message or "")[:_MOST_TEXT],
        moment(ready.last_transition_time),
        moment(meta.creation_timestamp),
        next((notes[name] for name in _MEMBER_NAMES if name in notes), ""),
        platform_from_node(status.node_info.kubelet_version, status.node_info.os_image),
    )


def kubelet_url(item: NodeObject) -> str:
    """Return the address that the node's kubelet has reported, or ""."""
    port = item.status.daemon_endpoints.kubelet_endpoint.port
    internal = (a.address for a in item.status.addresses or () if a.type == "InternalIP")
    address = next(filter(is_address, internal), "")
    return f"https://{host_port(address, port)}" if address and 0 < port < 2**16 else ""


def ready(item: NodeObject) -> str:
    return next((c.status for c in item.status.conditions or () if c.type == "Ready"), "Unknown")


def is_server(item: NodeObject) -> bool:
    """Return whether the node has a control-plane role or the role etcd."""
    labels = item.metadata.labels or {}
    return any(f"{_ROLE}{role}" in labels for role in ("control-plane", "master", "etcd"))


def static_pod(item: PodObject, address: str = "") -> StaticPod | None:
    """Return a pod of etcd or the API server; None for any other pod.

    ``address``: of its node, if the pod has no status.
    """
    for container in item.spec.containers or ():
        if container.name in {ETCD, APISERVER} and _matches(item, container.name):
            return _pod(item, container, item.status.host_ip or address)
    return None


def _matches(item: PodObject, kind: str) -> bool:
    labels = item.metadata.labels or {}
    if kind == ETCD and not _is_in_control_plane(item):  # a chart puts its release's name first
        return True
    return labels.get("component") == kind or f"{item.metadata.name}-".startswith(f"{kind}-")


def _statefulset(item: PodObject) -> str:
    owners = item.metadata.owner_references or ()
    return next((owner.name for owner in owners if owner.kind == "StatefulSet"), "")


def _is_in_control_plane(item: PodObject) -> bool:
    namespace = item.metadata.namespace or KUBE_SYSTEM
    return namespace in CONTROL_PLANE_NAMESPACES and not _statefulset(item)


def _manifest(item: PodObject, kind: str) -> str:
    """The kubelet names a static pod MANIFEST-NODE."""
    name, node = item.metadata.name, item.spec.node_name
    manifest = name.removesuffix(node).rstrip("-") if name.endswith(node) else kind
    return manifest if manifest != kind and _is_in_control_plane(item) else ""


def _variables(item: PodObject, container: _Container) -> dict[str, str]:
    """Return the variables whose values are in the pod itself, and not in a Secret or ConfigMap."""
    fields = {
        "metadata.name": item.metadata.name,
        "metadata.namespace": item.metadata.namespace,
        "spec.nodeName": item.spec.node_name,
        "status.podIP": item.status.pod_ip,
        "status.hostIP": item.status.host_ip,
    }
    variables = {"HOSTNAME": item.metadata.name} if _statefulset(item) else {}
    for variable in container.env or ():
        source = variable.value_from
        if value := fields.get(source.field_ref.field_path) if source else variable.value:
            variables[variable.name] = value
    return variables


def _settings(item: PodObject, container: _Container, address: str) -> dict[str, str]:
    """Return the flags, and those of etcd's variables that stand for the flags that are used."""
    command = words([*(container.command or ()), *(container.args or ())])
    variables = _variables(item, container) if container.name == ETCD else {}
    settings = dict(flags(as_flags(variables)))
    for name, value in flags(command):
        is_address = name == "name" or name.endswith("-urls")
        settings[name] = _plain(expanded(value, variables)) if is_address else value
    if _is_in_control_plane(item):
        return completed(settings, address)
    return {name: value for name, value in settings.items() if "$" not in value}


def _claim(item: PodObject, container: _Container, data_dir: str) -> str:
    """Return the claim of the volume that holds the data directory."""
    mounts = [
        mount
        for mount in container.volume_mounts or ()
        if f"{data_dir}/".startswith(f"{mount.mount_path.rstrip('/')}/")
    ]
    innermost = max(mounts, key=lambda mount: len(mount.mount_path), default=None)
    volumes = (v for v in item.spec.volumes or () if innermost and v.name == innermost.name)
    return next((volume.persistent_volume_claim.claim_name for volume in volumes), "")


def _pod(item: PodObject, container: _Container, address: str) -> StaticPod:
    states = item.status.container_statuses or ()
    status = next((s for s in states if s.name == container.name), _ContainerStatus())
    ended = status.last_state.terminated or status.state.terminated
    probe = container.liveness_probe
    tag = container.image.partition("@")[0].rpartition(":")[2]
    found = _VERSION.fullmatch(tag)
    if not _is_in_control_plane(item):
        address = item.status.pod_ip
    settings = _settings(item, container, address)
    return StaticPod(
        container.name,
        item.metadata.name,
        item.spec.node_name,
        address,
        found[1] if found else tag[:40],
        tuple(sorted(settings.items())),
        status.ready,
        status.restart_count,
        (status.state.waiting.reason or "waiting") if status.state.waiting else "",
        moment(status.state.running.started_at) if status.state.running else 0.0,
        Ending(
            ended.exit_code, ended.reason or "", moment(ended.started_at), moment(ended.finished_at)
        )
        if ended
        else None,
        LivenessProbe(
            probe.http_get.path or "/",
            probe.period_seconds,
            probe.timeout_seconds,
            probe.failure_threshold,
        )
        if probe and probe.http_get
        else None,
        item.metadata.namespace or KUBE_SYSTEM,
        _statefulset(item),
        _claim(item, container, settings.get("data-dir", "")),
        _manifest(item, container.name),
    )


def flags(words: Iterable[str]) -> tuple[tuple[str, str], ...]:
    """Return a command line's flags by name, without those that may hold secrets.

    ``--flag=value`` and ``--flag value``; a flag alone is "true". The last of two counts.
    """
    found: dict[str, str] = {}
    waiting = ""
    for word in words:
        if not word.startswith("-"):
            if waiting:
                found[waiting] = word
            waiting = ""
            continue
        name, given, value = word.lstrip("-").partition("=")
        found[name] = value if given else "true"
        waiting = "" if given else name
    return tuple(
        (name, _plain(value)) for name, value in sorted(found.items()) if not _SECRET.search(name)
    )


def _plain(value: str) -> str:
    """Remove user and password from URLs."""
    if "@" not in value:
        return value[: 4 * _MOST_TEXT]
    return ",".join(without_userinfo(part) for part in value.split(","))[: 4 * _MOST_TEXT]


def leaving(item: KubernetesNamespace) -> Leaving | None:
    """Return a namespace that is being deleted, None for others."""
    since = moment(item.metadata.deletion_timestamp)
    if not since:
        return None
    conditions = tuple(
        (c.type, (c.message or c.reason or "")[:_MOST_TEXT])
        for c in item.status.conditions or ()
        if c.status == "True"
    )
    finalizers = tuple(name[:_MOST_TEXT] for name in item.metadata.finalizers or ())
    return Leaving(item.metadata.name, since, conditions, finalizers)


def unavailable(item: ApiServiceObject) -> tuple[str, str] | None:
    """Return name and reason of an unavailable APIService, None for others."""
    for condition in item.status.conditions or ():
        if condition.type == "Available" and condition.status == "False":
            why = condition.message or condition.reason or "no reason"
            return item.metadata.name, why[:_MOST_TEXT]
    return None


def backup_job(item: CronObject) -> BackupJob | None:
    """Return a CronJob that saves snapshots of etcd, None for others."""
    spec = item.spec.job_template.spec.template.spec
    containers = (*(spec.init_containers or ()), *(spec.containers or ()))
    commands = [(*(c.command or (c.image,)), *(c.args or ())) for c in containers]
    if not saves_etcd(item.metadata.name, [c.image for c in containers], commands):
        return None
    return BackupJob(
        item.metadata.namespace,
        item.metadata.name,
        item.spec.schedule,
        moment(item.metadata.creation_timestamp),
        moment(item.status.last_successful_time),
        bool(item.spec.suspend),
        moment(item.status.last_schedule_time),
        bool(item.status.active),
    )


def lease_renewed(body: bytes) -> str:
    """Return the renewTime of a single lease."""
    try:
        return _LEASE.decode(body).spec.renew_time or ""
    except (ValueError, RecursionError):
        return ""


_LEASE = msgspec.json.Decoder(LeaseObject)
_SLICE = msgspec.json.Decoder(Slice)
decode_slice = _SLICE.decode
