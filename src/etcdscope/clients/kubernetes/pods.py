"""Commands and connections inside a pod: what ``kubectl exec`` and ``kubectl port-forward`` do.

Both are WebSockets of the API server whose messages begin with the number of a channel.
"""

import asyncio
from collections.abc import AsyncGenerator, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final, Self

import msgspec
from msgspec import Struct

from etcdscope.clients.kubernetes.client import KubernetesClient
from etcdscope.clients.kubernetes.errors import KubernetesError, of_library
from etcdscope.model.knowledge.rbac import forbidden_message
from etcdscope.model.reading import Failure
from etcdscope.model.values.kubernetes import KUBE_SYSTEM, StaticPod

if TYPE_CHECKING:
    import aiohttp

_EXEC: Final = ("v5.channel.k8s.io", "v4.channel.k8s.io")  # v5 since Kubernetes 1.30
_FORWARD: Final = ("v4.channel.k8s.io",)
_OUT, _ERR, _RESULT = 1, 2, 3  # channels of a command
_DATA, _ERROR = 0, 1  # channels of a port
_PORT_BYTES: Final = 2  # each channel of a port begins with its number
# What a kubelet answers. Since Kubernetes 1.33 kubeadm lets it use the API server of its own node,
# which fails with its etcd: then the kubelet permits nothing any more.
_NO_CONTAINER: Final = "container not found"
_NO_KUBELET: Final = ("error dialing backend", "error sending request")
_NO_POD: Final = "pod not found"
_NOT_AUTHORIZED: Final = "Authorization error"
DEBUG: Final = "etcdscope"  # the container of a pod that etcdscope itself has created
# The answer for a thousand members is far below.
MOST_PRINTED: Final = 4 << 20


class Pod(Struct, frozen=True):
    """A container of a pod."""

    name: str
    container: str = "etcd"
    namespace: str = KUBE_SYSTEM

    @classmethod
    def of(cls, pod: StaticPod) -> "Pod":
        """Return the container of a static pod."""
        return cls(pod.name, pod.kind, pod.namespace)

    @staticmethod
    def list_path(namespace: str) -> str:
        return f"/api/v1/namespaces/{namespace}/pods"

    def path(self, what: str = "") -> str:
        """Return the path of the pod, or of its ``exec``, ``log`` or ``portforward``."""
        return f"{self.list_path(self.namespace)}/{self.name}{f'/{what}' if what else ''}"


class CommandResult(Struct, frozen=True):
    """What a command printed, and its exit code."""

    out: bytes
    err: str
    code: int


class _Cause(Struct):
    reason: str = ""
    message: str = ""


class _Details(Struct):
    causes: list[_Cause] = []


class _Result(Struct):
    status: str = ""
    message: str = ""
    details: _Details = msgspec.field(default_factory=_Details)

    @property
    def code(self) -> int | None:
        """Return the exit code; None if the command did not run."""
        if self.status == "Success":
            return 0
        codes = [c.message for c in self.details.causes if c.reason == "ExitCode"]
        return int(codes[0]) if codes and codes[0].isdecimal() else None


async def execute(client: KubernetesClient, pod: Pod, command: Sequence[str]) -> CommandResult:
    """Run a command in a pod. Errors: KubernetesError; REFUSED if the container does not run."""
    params = [("container", pod.container), ("stdout", "true"), ("stderr", "true")]
    params += [("command", word) for word in command]
    channels = {_OUT: bytearray(), _ERR: bytearray(), _RESULT: bytearray()}
    async with _opened(client, pod, "exec", params, _EXEC) as socket:
        async for channel, data in _messages(socket):
            if channel in channels:
                channels[channel] += data
            if sum(map(len, channels.values())) > MOST_PRINTED:
                raise KubernetesError(Failure.TOO_LARGE, f"{pod.name} printed too much.")
    try:
        result = msgspec.json.decode(channels[_RESULT] or b"{}", type=_Result)
    except msgspec.DecodeError:
        result = _Result()
    if result.code is None:
        raise _not_run(pod, result.message or "the connection ended before the command")
    errors = channels[_ERR].decode(errors="replace").strip()
    return CommandResult(bytes(channels[_OUT]), errors, result.code)


async def port_refuses(client: KubernetesClient, pod: Pod, port: int, within: float) -> bool:
    """Return whether nothing listens on a port of a pod; a port that accepts says nothing.

    ``within``: seconds that a refusal takes at most, once the kubelet has the request.
    """
    try:
        async with _forwarded(client, pod, port) as socket, asyncio.timeout(None) as limit:
            async for channel, data in _messages(socket):
                if channel == _ERROR and len(data) > _PORT_BYTES:
                    raise _not_forwarded(pod, data.decode(errors="replace"))
                limit.reschedule(asyncio.get_running_loop().time() + within)
    except TimeoutError:
        return False
    except KubernetesError as error:
        if error.failure is not Failure.REFUSED:
            raise
        return True
    return False


def _not_forwarded(pod: Pod, why: str) -> KubernetesError:
    """Return why the container runtime, which a kubelet passes the connection to, made none."""
    if "onnection refused" in why:  # socat begins it with a capital
        return KubernetesError(Failure.REFUSED, f"nothing listens on that port of {pod.name}.")
    return _not_run(pod, why)


def _not_run(pod: Pod, why: str) -> KubernetesError:
    """Return why a pod did not do what was asked; REFUSED only if its etcd does not run."""
    if any(words in why for words in _NO_KUBELET):
        return KubernetesError(
            Failure.UNREACHABLE, f"{pod.name} cannot be reached: its kubelet does not answer."
        )
    if pod.container == DEBUG and (_NO_CONTAINER in why or _NO_POD in why):
        return KubernetesError(
            Failure.UNREACHABLE, f"the pod {pod.name} has ended; start etcdscope again."
        )
    if _NO_CONTAINER in why:
        return KubernetesError(Failure.REFUSED, f"the container of {pod.name} does not run.")
    if _NO_POD in why:
        return KubernetesError(
            Failure.REFUSED, f"the kubelet runs no {pod.name}; check its manifest on the node."
        )
    if _NOT_AUTHORIZED in why:
        return KubernetesError(
            Failure.UNREACHABLE,
            f"{pod.name} cannot be reached: its kubelet asks the API server of its own node for"
            " permission, and that one is down.",
        )
    missing = "executable file not found" in why
    return KubernetesError(
        Failure.UNSUPPORTED if missing else Failure.UNREACHABLE,
        f"{pod.name} ran no command: {why[-200:].strip(' .')}.",
    )


@dataclass
class Forwarder:
    """Forwards connections to a port on 127.0.0.1 to a port of a pod.

    Each connection is one WebSocket. ``url``: where to connect. On a failure the client only sees
    the connection end; ``failure`` says why.
    """

    client: KubernetesClient
    pod: Pod
    port: int
    url: str = ""
    failure: KubernetesError | None = None  # of the last connection
    _open: set[asyncio.Task[None]] = field(default_factory=set)

    async def __aenter__(self) -> Self:
        self._server = await asyncio.start_server(self._accepted, "127.0.0.1", 0)
        self.url = f"http://127.0.0.1:{self._server.sockets[0].getsockname()[1]}"
        return self

    async def __aexit__(self, *_: object) -> None:
        self._server.close()
        for task in self._open:
            task.cancel()
        await asyncio.gather(*self._open, return_exceptions=True)

    def _accepted(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        task = asyncio.create_task(self._forward(reader, writer))
        self._open.add(task)
        task.add_done_callback(self._open.discard)

    async def _forward(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            async with _forwarded(self.client, self.pod, self.port) as socket:
                self.failure = None
                sending = asyncio.create_task(_send(reader, socket))
                try:
                    await _receive(self.pod, socket, writer)
                finally:
                    sending.cancel()
                    await asyncio.gather(sending, return_exceptions=True)
        except ConnectionError:
            pass
        except KubernetesError as error:
            self.failure = error
        finally:
            writer.close()


async def _send(reader: asyncio.StreamReader, socket: "aiohttp.ClientWebSocketResponse") -> None:
    while data := await reader.read(1 << 16):
        await socket.send_bytes(bytes((_DATA,)) + data)


async def _receive(
    pod: Pod, socket: "aiohttp.ClientWebSocketResponse", writer: asyncio.StreamWriter
) -> None:
    begun = False
    async for channel, data in _messages(socket):
        if channel == _ERROR and len(data) > _PORT_BYTES:
            raise _not_forwarded(pod, data.decode(errors="replace"))
        if channel == _DATA and begun:
            writer.write(data)
            await writer.drain()
        begun = begun or channel == _DATA


@asynccontextmanager
async def _forwarded(
    client: KubernetesClient, pod: Pod, port: int
) -> "AsyncGenerator[aiohttp.ClientWebSocketResponse, None]":
    params = [("ports", str(port))]
    async with _opened(client, pod, "portforward", params, _FORWARD) as socket:
        yield socket


@asynccontextmanager
async def _opened(
    client: KubernetesClient,
    pod: Pod,
    what: str,
    params: Sequence[tuple[str, str]],
    protocols: tuple[str, ...],
) -> "AsyncGenerator[aiohttp.ClientWebSocketResponse, None]":
    opened = False
    try:
        async with client.socket(pod.path(what), params, protocols) as socket:
            opened = True
            yield socket
    except KubernetesError as error:
        if opened:
            raise
        if error.status == 500:
            raise _not_run(pod, error.detail) from None
        if error.status == 404:
            raise KubernetesError(
                Failure.UNREACHABLE, f"there is no pod {pod.name} any more.", 404
            ) from None
        if error.failure is not Failure.PERMISSION_DENIED:  # an API server says nothing of the pod
            raise KubernetesError(Failure.UNREACHABLE, error.detail, error.status) from None
        raise KubernetesError(
            error.failure,
            "no permission: this account"
            f" {forbidden_message('create', f'pods/{what}', pod.namespace)}.",
            error.status,
        ) from None


async def _messages(
    socket: "aiohttp.ClientWebSocketResponse",
) -> AsyncGenerator[tuple[int, bytes], None]:
    import aiohttp  # noqa: PLC0415

    async for message in socket:
        if message.type is aiohttp.WSMsgType.ERROR:
            raise of_library(message.data, "the API server")
        if message.type is aiohttp.WSMsgType.BINARY and message.data:
            yield message.data[0], message.data[1:]
