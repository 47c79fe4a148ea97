"""What a kubelet reports of a control-plane node: the Node, its Lease and its mirror pods."""

import asyncio
import time
from asyncio.subprocess import Process
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Final

from etcdscope_lab.control_plane.api import ApiClient, Object
from etcdscope_lab.spec import LabError

LEASE_S: Final = 40
RENEW_EVERY_S: Final = 10.0
LOOK_EVERY_S: Final = 1.0  # the period of the kubelet's PLEG
_PODS: Final = "/api/v1/namespaces/kube-system/pods"
_LEASES: Final = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"


@dataclass(slots=True)
class MirrorPod:
    """A static pod. ``process`` returns the latest process of its container."""

    program: str
    version: str
    flags: Sequence[str]
    process: Callable[[], Process | None]
    _seen: Process | None = None
    _restarts: int = -1
    _state: Object = field(default_factory=dict)
    _last_state: Object = field(default_factory=dict)

    @property
    def image(self) -> str:
        return f"registry.k8s.io/{self.program}:{self.version}"

    def container_status(self) -> Object:
        """Look at the process, and return its status. No readiness probe is run."""
        if self._seen and self._seen.returncode is not None and "running" in self._state:
            code = self._seen.returncode
            ending = {
                "exitCode": code if code >= 0 else 128 - code,
                "reason": "Error" if code else "Completed",
                "startedAt": self._state["running"]["startedAt"],
                "finishedAt": _now(),
            }
            self._state = {"terminated": ending}
        if self.process() is not self._seen:
            self._seen = self.process()
            self._restarts += 1
            self._last_state, self._state = self._state, {"running": {"startedAt": _now()}}
        return {
            "name": self.program,
            "image": self.image,
            "imageID": "",
            "ready": "running" in self._state,
            "restartCount": max(self._restarts, 0),
            "state": self._state,
            "lastState": self._last_state,
        }


@dataclass(frozen=True, slots=True)
class Kubelet:
    """Reports through the API server of its own node, as kubeadm has it since 1.33."""

    node: str
    address: str
    version: str
    api: ApiClient
    pods: Sequence[MirrorPod]

    async def register(self) -> None:
        await self.api.create(self._node())
        await self.api.create(self._lease())
        for pod in self.pods:
            await self.api.create(self._pod(pod))
            await self._report(pod, pod.container_status())

    async def run(self) -> None:
        async with asyncio.TaskGroup() as group:
            group.create_task(self._keep_renewing())
            for pod in self.pods:
                group.create_task(self._keep_reporting(pod))

    async def _keep_renewing(self) -> None:
        while True:
            began, pause = time.monotonic(), LOOK_EVERY_S
            with suppress(LabError):
                await self.api.send("PATCH", f"{_LEASES}/{self.node}", self._lease())
                pause = RENEW_EVERY_S
            await asyncio.sleep(began + pause - time.monotonic())

    async def _keep_reporting(self, pod: MirrorPod) -> None:
        """Keep looking while a report hangs, so that the times in the status are right."""
        wanted = reported = pod.container_status()

        async def report() -> None:
            nonlocal reported
            while True:
                if (status := wanted) != reported:
                    with suppress(LabError):
                        await self._report(pod, status)
                        reported = status
                await asyncio.sleep(LOOK_EVERY_S)

        async with asyncio.TaskGroup() as group:
            group.create_task(report())
            while True:
                await asyncio.sleep(LOOK_EVERY_S)
                wanted = pod.container_status()

    async def _report(self, pod: MirrorPod, container: Object) -> None:
        status = {
            "phase": "Running",
            "hostIP": self.address,
            "podIP": self.address,
            "containerStatuses": [container],
        }
        await self.api.send(
            "PATCH", f"{_PODS}/{pod.program}-{self.node}/status", {"status": status}
        )

    def _node(self) -> Object:
        labels = {"node-role.kubernetes.io/control-plane": "", "kubernetes.io/hostname": self.node}
        ready = {"type": "Ready", "status": "True", "reason": "KubeletReady"}
        return {
            "apiVersion": "v1",
            "kind": "Node",
            "metadata": {"name": self.node, "labels": labels},
            "status": {
                "addresses": [
                    {"type": "InternalIP", "address": self.address},
                    {"type": "Hostname", "address": self.node},
                ],
                "conditions": [ready | {"lastTransitionTime": _now()}],
                "nodeInfo": {"kubeletVersion": self.version},
            },
        }

    def _lease(self) -> Object:
        return {
            "apiVersion": "coordination.k8s.io/v1",
            "kind": "Lease",
            "metadata": {"name": self.node, "namespace": "kube-node-lease"},
            "spec": {
                "holderIdentity": self.node,
                "leaseDurationSeconds": LEASE_S,
                "renewTime": f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%S.%fZ}",
            },
        }

    def _pod(self, pod: MirrorPod) -> Object:
        container = {"name": pod.program, "image": pod.image, "command": [pod.program, *pod.flags]}
        return {
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {
                "name": f"{pod.program}-{self.node}",
                "namespace": "kube-system",
                "labels": {"component": pod.program, "tier": "control-plane"},
                "annotations": {
                    "kubernetes.io/config.mirror": "lab",
                    "kubernetes.io/config.source": "file",
                },
            },
            "spec": {"nodeName": self.node, "hostNetwork": True, "containers": [container]},
        }


def _now() -> str:
    return f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ}"
