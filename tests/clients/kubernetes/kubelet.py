"""The kubelets' part of the Kubernetes API: commands in pods, and connections to their ports.

It speaks the protocol of the real ones, which kubectl's ``exec`` and ``port-forward`` prove, and
refuses in the words of a kubelet 1.34 with containerd.
"""

import asyncio
import contextlib
import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime

from aiohttp import WSMsgType, web
from tests.clients.kubernetes import spdy

EXEC = ("v5.channel.k8s.io", "v4.channel.k8s.io")
FORWARD = (spdy.PROTOCOL, "v4.channel.k8s.io")
# What keeps a pod out of reach: its kubelet finds no API server to ask for permission, or is down.
UNAUTHORIZED = (
    "Authorization error (user=kube-apiserver-kubelet-client, verb=create, resource=nodes,"
    " subresource=proxy)"
)
Place = tuple[str, int]
NO_KUBELET = (
    'error sending request: Post "https://10.0.0.3:10250/exec/kube-system/etcd-cp-3/etcd": dial tcp'
    " 10.0.0.3:10250: connect: connection refused"
)


@dataclass
class Kubelet:
    """``programs``: what a command runs here, by its name. ``place``: where a pod's port is.

    ``files``: what a path in a pod is here. ``stopped``: pods whose container does not run.
    ``refusing``: why a pod cannot be reached at all.
    """

    programs: Mapping[str, str] = field(default_factory=dict)
    files: Mapping[str, str] = field(default_factory=dict)
    place: Callable[[str, int], Place] = lambda _, port: ("127.0.0.1", port)
    stopped: set[str] = field(default_factory=set)
    refusing: dict[str, str] = field(default_factory=dict)
    logs: Callable[[str], bytes] = lambda _: b""

    async def answer(self, request: web.BaseRequest) -> web.StreamResponse:
        """Answer ``…/pods/NAME/exec``, ``…/portforward`` and ``…/log``."""
        *_, pod, what = request.path.split("/")
        if pod in self.refusing and what != "exec":
            return web.Response(status=500, text=self.refusing[pod])
        if what == "log":
            return await self._log(request, pod)
        socket = web.WebSocketResponse(protocols=EXEC if what == "exec" else FORWARD)
        await socket.prepare(request)
        if what == "exec":
            await socket.send_bytes(b"\1")
            await self._exec(socket, pod, request.query.getall("command"))
        elif socket.ws_protocol == spdy.PROTOCOL:
            await spdy.Tunnel(socket, lambda port: self.place(pod, port)).run()
        else:
            await self._forward(socket, *self.place(pod, int(request.query["ports"])))
        await socket.close()
        return socket

    async def _log(self, request: web.BaseRequest, pod: str) -> web.StreamResponse:
        if request.query.get("previous") == "true":
            said = f'previous terminated container "etcd" in pod "{pod}" not found'
            return web.json_response({"kind": "Status", "code": 400, "message": said}, status=400)
        answer = web.StreamResponse()
        await answer.prepare(request)
        sent, tail = 0, int(request.query.get("tailLines", "0"))
        while request.transport and not request.transport.is_closing():
            lines = self.logs(pod).split(b"\n")[:-1]
            at = f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%S.%fZ} " * ("timestamps" in request.query)
            new = lines[sent:] if sent else lines[-tail:]
            if new:
                await answer.write(b"".join(at.encode() + line + b"\n" for line in new))
            sent = len(lines)
            if "follow" not in request.query or pod in self.stopped:
                break
            await asyncio.sleep(0.1)
        return answer

    async def _exec(self, socket: web.WebSocketResponse, pod: str, command: list[str]) -> None:
        program = self.programs.get(command[0])
        if pod in self.refusing or pod in self.stopped:
            why = self.refusing.get(pod, 'container not found ("etcd")')
            said = f"Internal error occurred: unable to upgrade connection: {why}"
            await _result(socket, status="Failure", message=said, reason="InternalError", code=500)
            return
        if program is None:
            said = (
                "Internal error occurred: error executing command in container: OCI runtime exec"
                " failed: exec failed: unable to start container process: exec:"
                f' "{command[0]}": executable file not found in $PATH: unknown'
            )
            await _result(socket, status="Failure", message=said, reason="InternalError")
            return
        for there, here in self.files.items():
            command = [word.replace(there, here) for word in command]
        pipe = asyncio.subprocess.PIPE
        running = await asyncio.create_subprocess_exec(
            program, *command[1:], stdin=asyncio.subprocess.DEVNULL, stdout=pipe, stderr=pipe
        )
        try:
            out, err = await running.communicate()
        finally:
            if running.returncode is None:  # whoever asked has left
                running.kill()
                await running.wait()
        for channel, data in ((1, out), (2, err)):
            if data:
                await socket.send_bytes(bytes((channel,)) + data)
        if running.returncode:
            cause = {"reason": "ExitCode", "message": str(running.returncode)}
            await _result(
                socket,
                status="Failure",
                reason="NonZeroExitCode",
                message=f"command terminated with non-zero exit code {running.returncode}",
                details={"causes": [cause]},
            )
        else:
            await _result(socket, status="Success")

    async def _forward(self, socket: web.WebSocketResponse, host: str, port: int) -> None:
        begin = port.to_bytes(2, "little")
        await socket.send_bytes(b"\0" + begin)
        await socket.send_bytes(b"\1" + begin)
        try:
            reader, writer = await asyncio.open_connection(host, port)
        except ConnectionRefusedError:  # in containerd's words
            said = f"failed to connect to localhost:{port} inside namespace: connection refused"
            await socket.send_bytes(f"\1error forwarding port {port}: {said}".encode())
            return
        back = asyncio.create_task(_pump(reader, socket))
        try:
            async for message in socket:
                if message.type is WSMsgType.BINARY and message.data[0] == 0:
                    writer.write(message.data[1:])
        finally:
            back.cancel()
            await asyncio.gather(back, return_exceptions=True)
            writer.close()


async def _pump(reader: asyncio.StreamReader, socket: web.WebSocketResponse) -> None:
    with contextlib.suppress(ConnectionError):
        while data := await reader.read(1 << 16):
            await socket.send_bytes(b"\0" + data)
        await socket.close()


async def _result(socket: web.WebSocketResponse, **status: object) -> None:
    await socket.send_bytes(b"\3" + json.dumps({"metadata": {}, **status}).encode())
