"""Reads how a kubelet would start a member: the manifest of its static pod."""

import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from posixpath import basename, normpath
from typing import Final

import msgspec
from msgspec import Struct

from etcdscope.agent.sources.next_start.files import FileUser, StartFiles
from etcdscope.agent.sources.next_start.launch import Launch, RunningEtcd, as_it_runs, is_etcd
from etcdscope.agent.sources.procfs.command import parse_flags
from etcdscope.agent.sources.procfs.files import Files
from etcdscope.clients.etcd.start_settings import StartError, load_yaml
from etcdscope.model.records import replace

_DIRECTORIES: Final = ("/etc/kubernetes/manifests", "/var/lib/rancher/rke2/agent/pod-manifests")
# Each of these, if it is equal, shows that a manifest is that of the running member.
_IDENTIFYING: Final = ("listen-peer-urls", "listen-client-urls", "config-file")
_KUBEADM_CERTIFICATE: Final = "/etc/kubernetes/pki/etcd/server.crt"
_QUANTITY: Final = re.compile(r"([0-9]{1,20}(?:\.[0-9]{1,9})?)(?:([kKMGT])(i?))?")


class _Part(Struct, frozen=True, rename="camel"):
    pass


class _PodVariable(_Part, frozen=True):
    name: str
    value: str | None = None
    value_from: object = None


class _VolumeMount(_Part, frozen=True):
    name: str
    mount_path: str
    sub_path: str = ""
    read_only: bool = False


class _HostPath(_Part, frozen=True):
    path: str
    type: str = ""


class _PodVolume(_Part, frozen=True):
    name: str
    host_path: _HostPath | None = None


class _RunAs(_Part, frozen=True):
    run_as_user: int | None = None
    run_as_group: int | None = None
    supplemental_groups: tuple[int, ...] = ()


class _ProbeTarget(_Part, frozen=True):
    port: int | str = 0


class _PodProbe(_Part, frozen=True):
    http_get: _ProbeTarget | None = None


class _ContainerPort(_Part, frozen=True):
    container_port: int
    name: str = ""


class _PodResources(_Part, frozen=True):
    limits: dict[str, str | float] | None = None


class _ManifestContainer(_Part, frozen=True):
    name: str
    image: str
    command: tuple[str, ...] = ()
    args: tuple[str, ...] | None = None
    env: tuple[_PodVariable, ...] | None = None
    working_dir: str = ""
    volume_mounts: tuple[_VolumeMount, ...] | None = None
    security_context: _RunAs | None = None
    liveness_probe: _PodProbe | None = None
    startup_probe: _PodProbe | None = None
    ports: tuple[_ContainerPort, ...] | None = None
    resources: _PodResources | None = None

    @property
    def argv(self) -> list[str]:
        return [*(self.command or ("etcd",)), *(self.args or ())]


class _ManifestSpec(_Part, frozen=True):
    containers: tuple[_ManifestContainer, ...]
    volumes: tuple[_PodVolume, ...] | None = None
    host_network: bool = False
    security_context: _RunAs | None = None


class _ManifestName(_Part, frozen=True):
    name: str


class _PodManifest(_Part, frozen=True):
    api_version: str
    kind: str
    metadata: _ManifestName
    spec: _ManifestSpec


def launch_by_manifest(running: RunningEtcd) -> Launch:
    """Errors: StartError if the kubelet would not get as far as to run etcd; OSError."""
    host, flags = running.host, parse_flags([*running.argv])
    pods, broken = _manifests(host)
    own = [
        (path, pod, container)
        for path, pod in pods.items()
        for container in pod.spec.containers
        if _is_of(flags, pod, container)
    ]
    if not own:
        if flags.get("cert-file") == _KUBEADM_CERTIFICATE and host.find(_DIRECTORIES[0]):
            raise next(iter(broken), None) or StartError(
                f"{_DIRECTORIES[0]} has no manifest for it", "Put etcd.yaml back there."
            )
        return as_it_runs(running, "the manifest of its pod")
    path, pod, container = own[0]
    for other, copy in pods.items():
        if copy.metadata == pod.metadata and copy != pod:
            raise StartError(
                f"{path} and {other} describe the same pod differently, and the kubelet reads both",
                "Move the copy out of that directory.",
            )
    if not is_etcd(container.argv[0]):
        return as_it_runs(running, f"what {container.argv[0]} does in {path}")
    if not pod.spec.host_network and _has_network_of_host(running):
        raise StartError(f"{path} lacks hostNetwork", f"Set hostNetwork: true in {path}.")
    environ = _environment(running, container)
    image = re.search(r":v?3\.([0-9]{1,2})\.", basename(container.image))
    return Launch(
        [_expanded(word, environ) for word in container.argv],
        environ,
        _files(running, path, pod, container),
        path,
        "",
        (path,),
        minor=int(image[1]) if image else 0,
        memory_limit=_memory_limit(container),
        probe_ports=tuple(_probe_ports(container)),
    )


def _manifests(host: StartFiles) -> tuple[dict[str, _PodManifest], list[StartError]]:
    """Return the pods, and the errors of files that are named after etcd.

    The kubelet reads every file whose name does not begin with a dot, whatever its ending.
    """
    pods, broken = {}, []
    for directory in _DIRECTORIES:
        for name in host.names(directory):
            path = f"{directory}/{name}"
            if name.startswith(".") or b"etcd" not in (text := host.content(path) or b""):
                continue
            try:
                pods[path] = _parsed(text, path)
            except StartError as error:
                broken += [error] * ("etcd" in name)
    return pods, broken


def _parsed(text: bytes, path: str) -> _PodManifest:
    try:
        pod = msgspec.convert(load_yaml(text, path), _PodManifest)
    except msgspec.ValidationError as error:
        raise StartError(f"{path} is not a valid pod: {error}", f"Correct {path}.") from None
    if (pod.api_version, pod.kind) != ("v1", "Pod"):
        raise StartError(f"{path} is not a pod", "Write apiVersion: v1 and kind: Pod there.")
    return pod


def _is_of(flags: Mapping[str, str], pod: _PodManifest, one: _ManifestContainer) -> bool:
    if not (is_etcd(one.argv[0]) or one.name == "etcd"):
        return False
    given = parse_flags(one.argv)
    if any(name in flags and flags[name] == given.get(name) for name in _IDENTIFYING):
        return True
    return pod.metadata.name == "etcd" and flags.get("cert-file") == _KUBEADM_CERTIFICATE


def _has_network_of_host(running: RunningEtcd) -> bool:
    supervisor = running.host.root.removesuffix("/root") or "/proc/self"
    return Path(supervisor, "ns/net").samefile(f"/proc/{running.pid}/ns/net")


def _environment(running: RunningEtcd, container: _ManifestContainer) -> dict[str, str]:
    environ: dict[str, str] = {}
    for one in container.env or ():
        present = running.environ.get(one.name, "")
        environ[one.name] = present if one.value_from else _expanded(one.value or "", environ)
    return environ


def _expanded(text: str, environ: Mapping[str, str]) -> str:
    return re.sub(r"\$\((\w+)\)", lambda found: environ.get(found[1], found[0]), text)


def _files(
    running: RunningEtcd, path: str, pod: _PodManifest, container: _ManifestContainer
) -> StartFiles:
    """Return the files of the running container, with the volumes of the manifest instead."""
    volumes = {volume.name: volume.host_path for volume in pod.spec.volumes or ()}
    mounts = dict.fromkeys(_present_volumes(running), "")
    for mount in container.volume_mounts or ():
        if mount.name not in volumes:
            raise StartError(
                f"{path} mounts the volume {mount.name}, which it does not define",
                f"Correct the name under volumes or volumeMounts in {path}.",
            )
        source = running.files.root + mount.mount_path
        if volume := volumes[mount.name]:
            if volume.type in ("Directory", "File"):
                running.host.require(volume.path, 0, f"the volume {mount.name} in {path}")
            source = running.host.find(f"{volume.path}/{mount.sub_path}")
        mounts[normpath(mount.mount_path)] = source
    return replace(
        running.files,
        cwd=container.working_dir or running.files.cwd,
        user=_user(running, container.security_context, pod.spec.security_context),
        mounts=mounts,
        read_only={one.mount_path: one.read_only for one in container.volume_mounts or ()},
    )


def _present_volumes(running: RunningEtcd) -> Iterator[str]:
    """Yield the mount points of the container, except those of every container."""
    for line in Files().of(running.pid, "mountinfo").decode(errors="replace").splitlines():
        point = "".join(line.split()[4:5])
        if point != "/" and not f"{point}/".startswith(("/dev/", "/proc/", "/sys/")):
            yield point


def _user(running: RunningEtcd, *contexts: _RunAs | None) -> FileUser:
    given = [context for context in contexts if context]
    uid = next((one.run_as_user for one in given if one.run_as_user is not None), None)
    groups = {g for one in given for g in (one.run_as_group or 0, *one.supplemental_groups)}
    return running.files.user if uid is None else FileUser(uid, frozenset(groups))


def _memory_limit(container: _ManifestContainer) -> float:
    limits = container.resources.limits if container.resources else None
    if not (found := _QUANTITY.fullmatch(str((limits or {}).get("memory")))):
        return float("inf")
    power = " KMGT".index((found[2] or " ").upper())
    return float(found[1]) * float((1024 if found[3] else 1000) ** power) or float("inf")


def _probe_ports(container: _ManifestContainer) -> Iterator[int]:
    named = {port.name: port.container_port for port in container.ports or ()}
    for probe in (container.liveness_probe, container.startup_probe):
        if probe and probe.http_get:
            port = probe.http_get.port
            yield port if isinstance(port, int) else named.get(port, 0)
