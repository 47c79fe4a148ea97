"""Starts etcdscope and Prometheus for the benchmarks that measure their cost."""

import asyncio
import json
import signal
import sys
from asyncio.subprocess import DEVNULL, Process
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from pathlib import Path
from urllib.parse import urlsplit

from etcdscope_lab.cluster import Lab

ETCDSCOPE = str(Path(sys.executable).with_name("etcdscope"))


@asynccontextmanager
async def process(*argv: str) -> AsyncIterator[Process]:
    """Run a program for the length of the block."""
    running = await asyncio.create_subprocess_exec(*argv, stdout=DEVNULL, stderr=DEVNULL)
    try:
        yield running
    finally:
        if running.returncode is None:
            running.send_signal(signal.SIGTERM)
        await running.wait()


def watch(lab: Lab) -> tuple[str, ...]:
    """Return the command that watches the lab."""
    return (ETCDSCOPE, "watch", "--json", "--endpoints", lab.endpoints[0])


def prometheus(lab: Lab, folder: Path, argv: Sequence[str], names: int = 1) -> tuple[str, ...]:
    """Return the command of a Prometheus that scrapes every member each second, by each name."""
    members = [{"targets": [urlsplit(url).netloc for url in lab.endpoints]}]
    jobs = [{"job_name": f"etcd{i}", "static_configs": members} for i in range(names)]
    config = folder / "prometheus.yml"
    config.write_text(json.dumps({"global": {"scrape_interval": "1s"}, "scrape_configs": jobs}))
    return (
        *argv,
        f"--config.file={config}",
        f"--storage.tsdb.path={folder / 'prometheus'}",
        "--web.listen-address=127.0.0.1:0",
    )
