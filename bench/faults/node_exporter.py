"""Debian's node_exporter, which shows a lab's file systems to an agent on another host."""

import asyncio
import socket
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from etcdscope_lab.children import end, spawn
from etcdscope_lab.cluster import Lab
from etcdscope_lab.programs import cache_folder, unpacked_packages

PACKAGE = "prometheus-node-exporter"


@asynccontextmanager
async def exporting(lab: Lab) -> AsyncIterator[str]:
    """Run it on loopback for the length of the block, and yield its URL."""
    place = await asyncio.to_thread(unpacked_packages, cache_folder(), PACKAGE, (PACKAGE,))
    with socket.create_server(("127.0.0.1", 0)) as probe:
        address = f"127.0.0.1:{probe.getsockname()[1]}"
    argv = (
        str(place / "usr/bin" / PACKAGE),
        f"--web.listen-address={address}",
        "--collector.disable-defaults",
        "--collector.filesystem",
    )
    process = await spawn(argv, lab_id=lab.lab_id, log=lab.directory / "node_exporter.log")
    try:
        yield f"http://{address}/metrics"
    finally:
        await end(process)
