"""Changes a cluster by running etcdctl in a pod, for users who have only a kubeconfig."""

import asyncio
from typing import Final, TypeVar

import msgspec
from msgspec import Struct

from etcdscope.clients.etcd.admin import PROPOSAL_SECONDS
from etcdscope.clients.etcd.caller import OutcomeUnknownError
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.kubernetes.client import KubernetesClient
from etcdscope.clients.kubernetes.errors import KubernetesError
from etcdscope.clients.kubernetes.etcdctl import EtcdctlCaller, etcdctl_error
from etcdscope.clients.kubernetes.pods import execute
from etcdscope.model.reading import Failure

# For the API server, the kubelet and the start of etcdctl.
EXEC_SECONDS: Final = 10.0
_NOT_RUN: Final = {Failure.PERMISSION_DENIED, Failure.UNSUPPORTED, Failure.REFUSED}
_T = TypeVar("_T")


class _Lease(Struct):
    ID: int


class _Key(Struct):
    lease: int = 0


class _Range(Struct):
    kvs: list[_Key] = []


class PodAdmin:
    """An ``Admin`` that runs each command once, and never tries another pod."""

    def __init__(self, client: KubernetesClient, caller: EtcdctlCaller) -> None:
        self._client = client
        self._caller = caller

    async def compact(self, revision: int, seconds: float) -> None:
        await self._run("compaction", "--physical", "--", str(revision), seconds=seconds)

    async def defragment(self, seconds: float) -> None:
        await self._run("defrag", seconds=seconds)

    async def disarm_nospace(self, member_id: str) -> None:  # noqa: ARG002
        """etcdctl can only clear all alarms, so list them once more right before."""
        alarms = await self._run("--write-out=simple", "alarm", "list")
        if b"CORRUPT" in alarms:
            raise EtcdError(Failure.REJECTED, "etcdctl would also clear a CORRUPT alarm.")
        if b"NOSPACE" in alarms:
            await self._run("alarm", "disarm")

    async def move_leader(self, member_id: str) -> None:
        await self._run("move-leader", member_id)

    async def promote(self, member_id: str) -> None:
        await self._run("member", "promote", member_id)

    async def remove(self, member_id: str) -> None:
        await self._run("member", "remove", member_id)

    async def grant_lease(self, ttl_seconds: int) -> int:
        return (await self._json(_Lease, "lease", "grant", str(ttl_seconds))).ID

    async def revoke_lease(self, lease: int) -> None:
        await self._run("lease", "revoke", f"{lease:x}")

    async def put(self, key: str, value: str, lease: int) -> None:
        await self._run("put", f"--lease={lease:x}", "--", key, value)

    async def oldest_lease(self, prefix: str) -> int | None:
        words = ("get", "--prefix", "--sort-by=CREATE", "--order=ASCEND", "--", prefix)
        keys = (await self._json(_Range, *words)).kvs
        return keys[0].lease if keys else None

    async def _json(self, shape: type[_T], *words: str) -> _T:
        try:
            return msgspec.json.decode(await self._run("--write-out=json", *words), type=shape)
        except msgspec.DecodeError:
            raise OutcomeUnknownError(Failure.NOT_ETCD, "etcdctl printed no JSON.") from None

    async def _run(self, *words: str, seconds: float = PROPOSAL_SECONDS) -> bytes:
        pod, program = self._caller.command()
        command = (*program, "--dial-timeout=5s", f"--command-timeout={seconds:.3f}s", *words)
        try:
            async with asyncio.timeout(seconds + EXEC_SECONDS):
                result = await execute(self._client, pod, command)
        except TimeoutError:
            raise OutcomeUnknownError(Failure.TIMEOUT, f"{pod.name} did not answer.") from None
        except KubernetesError as error:
            kind = EtcdError if error.failure in _NOT_RUN else OutcomeUnknownError
            raise kind(error.failure, error.detail) from None
        if not result.code:
            return result.out
        failure = etcdctl_error(result.err, pod.name)
        refused = "etcdserver: " in result.err and "timed out" not in result.err
        kind = EtcdError if refused else OutcomeUnknownError
        raise kind(failure.failure, failure.detail, result.err)
