"""One row beside some running `etcdscope watch`, and what each of them paged."""

import asyncio
import time
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from bench.faults.facts import Notice, still_open
from bench.faults.observer import Etcdscope
from bench.faults.score import first_pages
from bench.kubeadm.rows import Row
from bench.watcher import watching
from etcdscope_lab.kubeadm.cluster import KubeadmCluster

OBSERVERS: Final = ("kubeconfig", "certificate", "node")
WARM_UP_S: Final = 20
# An API server counts a request that hung when it ends, up to a minute later.
RECOVERY_S: Final = 75


@dataclass(frozen=True)
class Outcome:
    """What one observer told during one row; times are unix seconds."""

    observer: str
    notices: Sequence[Notice]
    began: float
    ended: float

    def right(self, row: Row) -> bool:
        """Return whether a fault paged once, in time and by name."""
        pages = first_pages(self.notices)
        if self.observer == row.blind and not pages:
            return True
        named = any(n.pages and n.name in row.causes for n in self.notices)
        return (
            named and len(pages) == 1 and pages[0].at < self.ended and not still_open(self.notices)
        )

    def __str__(self) -> str:
        pages = first_pages(self.notices)
        return ", ".join(f"`{n.name}` {n.at - self.began:.1f}" for n in pages) or "–"


@asynccontextmanager
async def observers(
    cluster: KubeadmCluster, names: Sequence[str], out: Path
) -> AsyncIterator[Mapping[str, Etcdscope]]:
    """Watch with a kubeconfig alone, with a certificate too, and without flags on the last node."""
    node = cluster.nodes[-1]
    kubeconfig = ("--kubeconfig", str(cluster.kubeconfig))
    ways = {
        "kubeconfig": ((), kubeconfig),
        "certificate": ((), (*kubeconfig, *cluster.certificate_flags)),
        "node": (node.enter, ()),
    }
    async with AsyncExitStack() as stack:
        running = {}
        for name in names:
            inside, flags = ways[name]
            record = ("--record", str(out / f"{name}.rec"))
            watcher = await stack.enter_async_context(watching(*flags, *record, inside=inside))
            running[name] = Etcdscope(watcher)
        await asyncio.sleep(WARM_UP_S)
        yield running


async def trial(
    cluster: KubeadmCluster, row: Row, watch: Mapping[str, Etcdscope]
) -> dict[str, Outcome]:
    await cluster.healthy()
    if await cluster.lead(cluster.nodes[0]):
        await asyncio.sleep(10)
    began = time.time()
    async with row.doing(cluster):
        await asyncio.sleep(row.lasts_s)
        ended = time.time()
    await cluster.healthy()
    await asyncio.sleep(RECOVERY_S)
    return {
        name: Outcome(name, [n for n in one.notices() if n.at >= began], began, ended)
        for name, one in watch.items()
    }
