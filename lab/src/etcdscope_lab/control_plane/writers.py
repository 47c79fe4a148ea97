"""A client of each API server, which writes at a steady rate and logs what it gets."""

import asyncio
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from itertools import count
from typing import Final

from etcdscope_lab.control_plane.api import Object
from etcdscope_lab.control_plane.plane import ControlPlane, ControlPlaneNode
from etcdscope_lab.spec import LabError

EVERY_S: Final = 0.2
TIMEOUT_S: Final = 5.0
# More than can be in flight, so that no write conflicts with an earlier one.
OBJECTS: Final = 30
_CONFIGMAPS: Final = "/api/v1/namespaces/default/configmaps"


@dataclass(frozen=True, slots=True)
class Write:
    """One update of a ConfigMap. Times are in Unix seconds. ``error`` is empty for a success."""

    node: str
    start: float
    end: float
    error: str = ""


@asynccontextmanager
async def writing(plane: ControlPlane) -> AsyncIterator[list[Write]]:
    """Yield the log, in the order of the writes' ends. No write waits for an earlier one."""
    log: list[Write] = []

    async def write(node: ControlPlaneNode, number: int) -> None:
        item, start, problem = _configmap(node, number), time.time(), ""
        path = f"{_CONFIGMAPS}/{item['metadata']['name']}"
        try:
            await node.api.send("PUT", path, item, within_s=TIMEOUT_S)
        except LabError as error:
            problem = str(error)
        log.append(Write(node.name, start, time.time(), problem))

    async def keep_writing() -> None:
        async with asyncio.TaskGroup() as group:
            for number in count(OBJECTS):
                for node in plane.nodes:
                    group.create_task(write(node, number))
                    await asyncio.sleep(EVERY_S / len(plane.nodes))

    await plane.create(_configmap(node, n) for node in plane.nodes for n in range(OBJECTS))
    task = asyncio.create_task(keep_writing())
    try:
        yield log
    finally:
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)


def _configmap(node: ControlPlaneNode, number: int) -> Object:
    """The data always differs: the API server does not save an update that changes nothing."""
    return {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": f"writer-{node.name}-{number % OBJECTS}", "namespace": "default"},
        "data": {"number": str(number)},
    }
