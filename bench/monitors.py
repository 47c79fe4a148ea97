"""Starts etcdscope and Prometheus for the benchmarks that measure their cost."""

import asyncio
import compileall
import json
import signal
import subprocess
import sys
import tempfile
from asyncio.subprocess import DEVNULL, Process
from collections.abc import AsyncIterator, Iterator, Sequence
from contextlib import asynccontextmanager, contextmanager
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from bench.beside_prometheus.prometheus import JOB, STOCK, tls_settings
from etcdscope_lab.children import leash
from etcdscope_lab.cluster import Lab
from etcdscope_lab.programs import find

HERE = Path(__file__).parents[1]
ETCDSCOPE = str(Path(sys.executable).with_name("etcdscope"))

# An entry of Prometheus's scrape_configs.
Job = dict[str, Any]


@contextmanager
def checkout(commit: str, folder: Path) -> Iterator[Path]:
    """Check out a commit beside this one for the length of the block."""
    git = ("git", "-C", str(HERE), "worktree")
    subprocess.run([*git, "add", "--quiet", "--detach", str(folder), commit], check=True)
    try:
        yield folder
    finally:
        subprocess.run([*git, "remove", "--force", str(folder)], check=True)


@contextmanager
def baseline(commit: str) -> Iterator[Path]:
    """Check out the commit to compare with; compile it and this checkout, as pip would."""
    with (
        tempfile.TemporaryDirectory(prefix="etcdscope-baseline-") as folder,
        checkout(commit, Path(folder, "code")) as code,
    ):
        for one in (code, HERE):
            compileall.compile_dir(one / "src", quiet=2)
        yield code


@asynccontextmanager
async def process(*argv: str) -> AsyncIterator[Process]:
    """Run a program for the length of the block, with the same share of CPU as a member."""
    running = await asyncio.create_subprocess_exec(
        *leash(), *argv, stdout=DEVNULL, stderr=DEVNULL, start_new_session=True
    )
    try:
        yield running
    finally:
        if running.returncode is None:
            running.send_signal(signal.SIGTERM)
        await running.wait()


def prometheus(jobs: Sequence[Job], rules: Path, folder: Path, port: int) -> tuple[str, ...]:
    """Return the command of a Prometheus with these scrape configurations and rules."""
    config = folder / "prometheus.yml"
    settings = {
        "global": {"scrape_interval": STOCK.interval, "evaluation_interval": STOCK.interval},
        "rule_files": [str(rules.resolve())],
        "scrape_configs": jobs,
    }
    config.write_text(json.dumps(settings))
    return (
        *find("prometheus").argv,
        f"--config.file={config}",
        f"--storage.tsdb.path={folder / 'prometheus'}",
        f"--web.listen-address=127.0.0.1:{port}",
    )


def etcd_jobs(lab: Lab, names: int) -> list[Job]:
    """Return the configurations that scrape the lab under so many names."""
    return [scrape_job(lab, f"{JOB}-{number}") for number in range(names)]


def scrape_job(lab: Lab, name: str) -> Job:
    """Return the scrape configuration for all members, with the client certificate if any."""
    return {
        "job_name": name,
        "static_configs": [{"targets": [urlsplit(url).netloc for url in lab.endpoints]}],
        **tls_settings(lab.certificates),
    }
