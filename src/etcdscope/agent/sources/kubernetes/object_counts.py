"""Reads object counts from an API server's metrics, which needs no access to etcd."""

import re
from contextlib import aclosing
from typing import Final

from etcdscope.agent.sources.kubernetes.apiserver import split_lines
from etcdscope.clients.kubernetes.bodies import pieces
from etcdscope.clients.kubernetes.client import KubernetesClient
from etcdscope.clients.kubernetes.errors import KubernetesError
from etcdscope.model.protocols import Clock
from etcdscope.model.reading import Failure
from etcdscope.model.text.formatting import join_with_and
from etcdscope.model.values.keyspace import Cell, KeyspaceCount

# The metric's names since Kubernetes 1.34, since 1.21, and before. The first one present is used.
_COUNT_METRICS: Final = (
    "apiserver_resource_objects",
    "apiserver_storage_objects",
    "etcd_object_counts",
)
_SIZE_METRIC: Final = "apiserver_resource_size_estimate_bytes"
_LINE: Final = re.compile(rb'^(\w+)\{(?:group="([^"]*)",)?resource="([^"]+)"\} (\S+)$')
_MAX_LISTED_RESOURCES: Final = 3


async def count_objects(client: KubernetesClient, clock: Clock) -> KeyspaceCount:
    """Return each resource's object count, and its estimated size if the server exports one.

    Errors: KubernetesError.
    """
    started = clock.now()
    values: dict[str, dict[str, int]] = {name: {} for name in (*_COUNT_METRICS, _SIZE_METRIC)}
    async with (
        client.open("/metrics", accept="text/plain") as response,
        aclosing(split_lines(pieces(response), client.server)) as stream,
    ):
        async for line in stream:
            if (match := _LINE.match(line)) and (metric := match[1].decode()) in values:
                resource = b".".join(filter(None, (match[3], match[2]))).decode()
                values[metric][resource] = int(float(match[4]))
    counts = next((values[name] for name in _COUNT_METRICS if values[name]), {})
    if not counts:
        raise KubernetesError(Failure.UNSUPPORTED, f"{client.server}/metrics counts no objects.")
    return _keyspace(client.server, counts, values[_SIZE_METRIC], started, clock.now())


def _keyspace(
    server: str, counts: dict[str, int], sizes: dict[str, int], started: float, now: float
) -> KeyspaceCount:
    """Build the result. The API server reports -1 for a value that it could not determine."""
    cells = tuple(
        Cell(name, name, keys=keys, value_bytes=max(sizes.get(name, 0), 0))
        for name, keys in counts.items()
        if keys > 0
    )
    notes = ["Counted by the API server. Namespaces and single objects need access to etcd."]
    if unsized := [cell.resource for cell in cells if sizes and sizes.get(cell.resource, -1) < 0]:
        notes.append(f"The sizes of {_format_resources(unsized)} are not known.")
    if uncounted := [name for name, keys in counts.items() if keys < 0]:
        notes.append(f"The API server could not count {_format_resources(uncounted)}.")
    return KeyspaceCount(
        at=now,
        of=f"API server {server}",
        revision=0,
        cells=cells,
        sized=bool(sizes),
        seconds=now - started,
        notes=tuple(notes),
    )


def _format_resources(resources: list[str]) -> str:
    rest = len(resources) - _MAX_LISTED_RESOURCES
    return join_with_and(
        [*resources[:_MAX_LISTED_RESOURCES], *([f"{rest} more"] if rest > 0 else [])]
    )
