"""Pods of our own on etcd's nodes, where etcd runs in no pod or in one without ``etcdctl``."""

import asyncio
import logging
import shlex
from collections.abc import AsyncGenerator, Mapping, Sequence
from contextlib import asynccontextmanager
from pathlib import PurePosixPath
from secrets import token_hex
from typing import Final

import msgspec

from etcdscope.clients.kubernetes.client import KubernetesClient
from etcdscope.clients.kubernetes.errors import KubernetesError
from etcdscope.clients.kubernetes.objects import PodObject
from etcdscope.clients.kubernetes.pods import DEBUG, Pod
from etcdscope.model.reading import Failure

log = logging.getLogger(__name__)
# Kubernetes ends the pod then, even if we cannot; an incident may take half a night.
_LIFETIME_HOURS: Final = 4
# The node may have to pull the image first. Once one pod runs, the others have less time.
_START_SECONDS, _OTHERS_SECONDS = 30.0, 5.0
_POLL_SECONDS: Final = 0.25
_DELETE_SECONDS: Final = 5.0
_LABEL: Final = "app.kubernetes.io/managed-by"
_OURS: Final = {"labelSelector": f"{_LABEL}=etcdscope"}
# etcd's image has no shell. This is the only command in it that waits; it forwards nothing.
_WAIT: Final = ["etcd", "gateway", "start", "--endpoints=127.0.0.1:1", "--listen-addr=127.0.0.1:0"]
_SECURITY_CONTEXT: Final = {
    "runAsUser": 0,
    "readOnlyRootFilesystem": True,
    "allowPrivilegeEscalation": False,
    # Talos gives the files to the API server's user.
    "capabilities": {"drop": ["ALL"], "add": ["DAC_OVERRIDE"]},
    "seccompProfile": {"type": "RuntimeDefault"},
    # With SELinux, no other type may read the node's files.
    "seLinuxOptions": {"type": "spc_t"},
}
_NEVER_STARTS: Final = {
    "ErrImagePull",
    "ImagePullBackOff",
    "InvalidImageName",
    "CreateContainerConfigError",
    "CreateContainerError",
    "RunContainerError",
}


class _Pods(msgspec.Struct, frozen=True):
    items: list[PodObject] = []


_PODS: Final = msgspec.json.Decoder(_Pods)


@asynccontextmanager
async def debug_pods(
    client: KubernetesClient,
    nodes: Sequence[str],
    files: Sequence[str],
    image: str,
    namespace: str,
) -> AsyncGenerator[Mapping[str, Pod], None]:
    """Run a pod on each node while the block does; gives those that started, by node.

    ``files``: of the node, which the pods may read. Errors: KubernetesError if none starts.
    """
    run = token_hex(3)
    pods = {node: Pod(f"etcdscope-{run}-{node}", DEBUG, namespace) for node in nodes}
    # Also tells whether we may delete, before anything is created.
    for pod in (*await _finished(client, namespace), *pods.values()):
        await client.delete(pod.path())
    log.warning(
        "creating in %s: %s. Image %s, host network, reads the client certificate in %s. Deleted at"
        " the end; Kubernetes stops them after %d hours.",
        namespace,
        ", ".join(pod.name for pod in pods.values()),
        image,
        PurePosixPath(files[-1]).parent,
        _LIFETIME_HOURS,
    )
    try:
        for node, pod in pods.items():
            await _create(client, pod, _manifest(pod, node, files, image))
        yield await _started(client, namespace, pods)
    finally:
        await asyncio.gather(*(_delete(client, pod) for pod in pods.values()))


async def _create(client: KubernetesClient, pod: Pod, manifest: bytes) -> None:
    try:
        await client.create(Pod.list_path(pod.namespace), manifest)
    except KubernetesError as error:
        if "PodSecurity" not in error.detail:
            raise
        raise KubernetesError(
            error.failure, f"{error.detail} Name a namespace that permits it with -n.", error.status
        ) from None


async def _finished(client: KubernetesClient, namespace: str) -> list[Pod]:
    """Return what earlier runs could not delete."""
    return [
        Pod(item.metadata.name, DEBUG, namespace)
        for item in await _list(client, namespace)
        if item.status.phase in {"Failed", "Succeeded"}
    ]


async def _list(client: KubernetesClient, namespace: str) -> list[PodObject]:
    _, body = await client.get(Pod.list_path(namespace), _OURS)
    return _PODS.decode(body).items


async def _started(
    client: KubernetesClient, namespace: str, pods: Mapping[str, Pod]
) -> dict[str, Pod]:
    """Return the pods that run, once all do or the others are late."""
    clock = asyncio.get_running_loop().time
    began = clock()
    while True:
        items = {item.metadata.name: item for item in await _list(client, namespace)}
        states = {node: _state(items.get(pod.name)) for node, pod in pods.items()}
        running = {node: pods[node] for node, (runs, _) in states.items() if runs}
        waiting = [node for node, (runs, failure) in states.items() if not (runs or failure)]
        if not waiting or clock() - began > (_OTHERS_SECONDS if running else _START_SECONDS):
            break
        await asyncio.sleep(_POLL_SECONDS)
    late = "it has not started yet"
    failures = [f"{node}: {why or late}" for node, (runs, why) in states.items() if not runs]
    if not running:
        raise KubernetesError(
            Failure.UNREACHABLE,
            f"no pod of --debug-pod started. {'; '.join(failures)}. Its image is set with"
            " --debug-pod-image.",
        )
    for failure in failures:
        log.warning("the pod of --debug-pod does not run on %s", failure)
    return running


def _state(item: PodObject | None) -> tuple[bool, str]:
    """Return whether a pod runs, and why it never will."""
    if item is None:
        return False, ""
    if item.status.phase == "Failed":
        return False, item.status.message or "it ended at once"
    for container in item.status.container_statuses or ():
        waiting = container.state.waiting
        if waiting and waiting.reason in _NEVER_STARTS:
            return False, f"{waiting.reason}: {(waiting.message or 'no message')[:200]}"
        if container.state.running:
            return True, ""
    return False, ""


async def _delete(client: KubernetesClient, pod: Pod) -> None:
    """Delete a pod, also while we are cancelled; name it if it remains."""
    try:
        async with asyncio.timeout(_DELETE_SECONDS):
            await client.delete(pod.path())
    except (KubernetesError, TimeoutError) as error:
        log.warning(
            "pod %s remains, and ends by itself after %d hours: %s $ %s delete pod -n %s %s",
            pod.name,
            _LIFETIME_HOURS,
            error if str(error) else "the API server did not answer.",
            shlex.join(("kubectl", *client.kubectl_flags)),
            pod.namespace,
            pod.name,
        )


def _manifest(pod: Pod, node: str, files: Sequence[str], image: str) -> bytes:
    names = [f"file-{number}" for number, _ in enumerate(files)]
    mounts = [
        {"name": name, "mountPath": file, "readOnly": True}
        for name, file in zip(names, files, strict=True)
    ]
    volumes = [
        {"name": name, "hostPath": {"path": file, "type": "File"}}
        for name, file in zip(names, files, strict=True)
    ]
    container = {
        "name": pod.container,
        "image": image,
        "command": _WAIT,
        "volumeMounts": mounts,
        "securityContext": _SECURITY_CONTEXT,
    }
    spec = {
        "nodeName": node,  # the scheduler may be down
        "tolerations": [{"operator": "Exists"}],
        "hostNetwork": True,
        "containers": [container],
        "volumes": volumes,
        "restartPolicy": "Never",
        "activeDeadlineSeconds": _LIFETIME_HOURS * 3600,
        "terminationGracePeriodSeconds": 1,
        "automountServiceAccountToken": False,
        "enableServiceLinks": False,
    }
    metadata = {"name": pod.name, "labels": {_LABEL: "etcdscope"}}
    return msgspec.json.encode(
        {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}
    )
