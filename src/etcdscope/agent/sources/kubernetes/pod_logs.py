"""Follows the logs of etcd's pods, or saves them to files."""

import asyncio
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from typing import IO, Final

from etcdscope.agent.sources.logs.lines import LineQueue, Splitter
from etcdscope.clients.kubernetes.bodies import pieces
from etcdscope.clients.kubernetes.client import KubernetesClient
from etcdscope.clients.kubernetes.errors import KubernetesError
from etcdscope.clients.kubernetes.pods import Pod
from etcdscope.model.knowledge.rbac import with_rule
from etcdscope.model.reading import Failure
from etcdscope.model.values.kubernetes import StaticPod

# The pause after a container exits. The kubelet restarts it after 10 s at first, then backs off.
_RETRY_SECONDS: Final = 5.0
_DENIED_RETRY_SECONDS: Final = 300.0
_TAIL_LINES: Final = "200"
# The first batch waits only this long. A kubelet that cannot reach an API server for authorization
# takes 7 s to reject the request.
_FIRST_BATCH_SECONDS: Final = 2.0
# A stream from a node that has lost power never ends, so an idle stream is reopened.
_IDLE_TIMEOUT_SECONDS: Final = 120.0
_BATCH_LINES: Final = 10_000


class PodLines:
    """Follows a container's log across restarts. API errors result in empty batches.

    The stream is kept open because the kubelet deletes a pod's log when the manifest changes, so
    the last lines cannot be fetched afterwards.
    """

    at_end = True

    def __init__(self, client: KubernetesClient, pod: StaticPod) -> None:
        self._client = client
        self._pod = pod
        self._last_line = b""
        self._queue = LineQueue()
        self._updated = asyncio.Event()
        self._task: asyncio.Task[None] | None = None

    @property
    def skipped(self) -> int:
        return self._queue.skipped

    async def batch(self, timeout_seconds: float) -> list[bytes]:
        if self._task is None:
            self._task, timeout_seconds = asyncio.create_task(self._follow()), _FIRST_BATCH_SECONDS
        elif self._task.done():
            self._task.result()
        if lines := self._queue.take(_BATCH_LINES):
            return lines
        self._updated.clear()
        with suppress(TimeoutError):
            async with asyncio.timeout(timeout_seconds):
                await self._updated.wait()
        return self._queue.take(_BATCH_LINES)

    async def aclose(self) -> None:
        if self._task:
            self._task.cancel()
            await asyncio.gather(self._task, return_exceptions=True)

    async def _follow(self) -> None:
        while True:
            pause = _RETRY_SECONDS
            try:
                if not await self._read("follow"):
                    await self._read("previous")
            except KubernetesError as error:
                pause = (
                    _DENIED_RETRY_SECONDS
                    if error.failure is Failure.PERMISSION_DENIED
                    else _RETRY_SECONDS
                )
            except TimeoutError:
                continue
            self._updated.set()
            await asyncio.sleep(pause)

    async def _read(self, mode: str) -> bool:
        """Queue new lines until the stream ends. Return whether the stream had any data."""
        params = {"container": self._pod.kind, "tailLines": _TAIL_LINES, "timestamps": "true"}
        path, splitter, last_line, has_data = (
            Pod.of(self._pod).path("log"),
            Splitter(),
            self._last_line,
            False,
        )
        async with (
            asyncio.timeout(_IDLE_TIMEOUT_SECONDS) as idle_timeout,
            # Status 400 means that no container has started yet, or that there is no previous one.
            self._client.open(
                path, {**params, mode: "true"}, accept="*/*", statuses=(200, 400)
            ) as response,
        ):
            if response.status != 200:
                return False
            async for chunk in pieces(response):
                idle_timeout.reschedule(asyncio.get_running_loop().time() + _IDLE_TIMEOUT_SECONDS)
                has_data = True
                for line in splitter.split(chunk):
                    if line > last_line:  # lines start with a timestamp, so they sort by time
                        self._queue.put(line)
                        self._last_line = max(line, self._last_line)
                self._updated.set()
        return has_data


async def save_logs(
    client: KubernetesClient, pods: Iterable[StaticPod], directory: Path
) -> tuple[list[str], list[str]]:
    """Save each pod's log. Return the paths of the files, and the error messages."""
    files, failures = [], []
    for pod in pods:
        file = directory / f"{pod.name}.log"
        with file.open("wb") as log:
            try:
                await _copy(client, pod, log)
            except KubernetesError as error:
                failures.append(with_rule(error.detail))
                # The logs of the other pods would be denied too.
                if error.failure is Failure.PERMISSION_DENIED:
                    break
        if file.stat().st_size:
            files.append(str(file))
    return files, failures


async def _copy(client: KubernetesClient, pod: StaticPod, log: IO[bytes]) -> None:
    """Copy a pod's log, preceded by the previous container's log if it has restarted."""
    for previous in ("true", "false") if pod.restarts else ("false",):
        params = {"container": pod.kind, "previous": previous}
        # Status 400 means that the kubelet has deleted the previous log.
        async with client.open(
            Pod.of(pod).path("log"), params, accept="*/*", statuses=(200, 400)
        ) as response:
            if response.status == 200:
                async for chunk in pieces(response):
                    log.write(chunk)
