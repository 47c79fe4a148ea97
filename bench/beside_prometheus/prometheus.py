"""One Prometheus with rules and one Alertmanager, which watch several clusters."""

import asyncio
import socket
from asyncio.subprocess import Process
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final
from urllib.parse import urlsplit

import aiohttp

from bench.beside_prometheus import results
from etcdscope_lab.alertmanager import runnable
from etcdscope_lab.certificates import Certificates
from etcdscope_lab.children import end, spawn
from etcdscope_lab.programs import Program, find
from etcdscope_lab.spec import LabError

# The mixin's rules all select job=~".*etcd.*".
JOB: Final = "etcd"
READY_SECONDS: Final = 120.0
REQUEST_SECONDS: Final = 10.0
GRACE_SECONDS: Final = 5.0
# The benchmark limits the members to one core each, but not these servers.
ALL_CORES: Final = ("env", "-u", "GOMAXPROCS")


@dataclass(frozen=True, slots=True)
class Timing:
    """The interval of scrapes and evaluations; without ``group_wait``, Alertmanager's default."""

    interval: str
    group_wait: str = ""


# The interval of Prometheus' example configuration.
STOCK: Final = Timing("15s")


@dataclass(frozen=True, slots=True)
class Programs:
    prometheus: Program
    alertmanager: Program
    rules: Path

    @classmethod
    def of(cls, rules: Path) -> "Programs":
        """Find the programs. This blocks, and may download them."""
        return cls(find("prometheus"), find("alertmanager"), rules.resolve())


@dataclass(frozen=True, slots=True)
class Targets:
    """The members of a cluster, and the client certificate if they require one."""

    endpoints: Sequence[str]
    certificates: Certificates | None = None


@dataclass
class Prometheus:
    """The running servers. Each cluster is a job, whose targets are in a file."""

    url: str
    folder: Path
    processes: list[Process] = field(default_factory=list)

    @property
    def running(self) -> bool:
        return all(process.returncode is None for process in self.processes)

    def targets_file(self, cluster: str) -> Path:
        return self.folder / f"targets-{cluster}.json"

    def set_targets(self, cluster: str, endpoints: Sequence[str]) -> None:
        """Tell Prometheus the members of a cluster, as service discovery would."""
        targets = [urlsplit(url).netloc for url in endpoints]
        results.write(self.targets_file(cluster), [{"targets": targets}])

    async def alerts(self) -> list[dict[str, Any]]:
        """Return the alerts that are pending or firing."""
        return list((await self._get("alerts"))["alerts"])

    async def pending(self, cluster: str) -> list[str]:
        """Return the names of the cluster's alerts that wait for their hold time to pass."""
        waiting = (one["labels"] for one in await self.alerts() if one["state"] == "pending")
        return sorted({one["alertname"] for one in waiting if one.get("job") == job_of(cluster)})

    async def scraped_members(self, cluster: str) -> int:
        """Return how many members of the cluster were ever scraped successfully."""
        query = f'max_over_time(up{{job="{job_of(cluster)}"}}[1d]) == 1'
        return len((await self._get("query", query=query))["result"])

    async def _get(self, path: str, **parameters: str) -> dict[str, Any]:
        request = aiohttp.request("GET", f"{self.url}/api/v1/{path}", params=parameters)
        try:
            async with asyncio.timeout(REQUEST_SECONDS), request as response:
                response.raise_for_status()
                return dict((await response.json())["data"])
        except (aiohttp.ClientError, TimeoutError) as error:
            raise LabError(f"Prometheus does not answer: {error!r}") from error


def job_of(cluster: str) -> str:
    return f"{JOB}-{cluster}"


def tls_settings(files: Certificates | None) -> dict[str, Any]:
    """Return what a scrape configuration needs to use this client certificate."""
    if not files:
        return {}
    paths = {"ca_file": str(files.ca), "cert_file": str(files.cert), "key_file": str(files.key)}
    return {"scheme": "https", "tls_config": paths}


def free_address() -> str:
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return f"127.0.0.1:{probe.getsockname()[1]}"


@asynccontextmanager
async def watching(
    clusters: Mapping[str, Targets],
    programs: Programs,
    webhook: str,
    folder: Path,
    timing: Timing = STOCK,
) -> AsyncIterator[Prometheus]:
    """Run both servers for the length of the block. ``clusters``: by name.

    Their configurations, logs and data stay in ``folder``. Errors: ``LabError``.
    """
    address, alertmanager = free_address(), free_address()
    server = Prometheus(f"http://{address}", folder)
    scraping = _prometheus_configuration(server, clusters, programs.rules, alertmanager, timing)
    # JSON is YAML.
    results.write(folder / "prometheus.yml", scraping)
    results.write(folder / "alertmanager.yml", _alertmanager_configuration(webhook, timing))
    for cluster, targets in clusters.items():
        server.set_targets(cluster, targets.endpoints)

    async with AsyncExitStack() as stack:

        async def start(name: str, listen: str, *argv: str) -> None:
            log = folder / f"{name}.log"
            flags = (f"--config.file={folder / name}.yml", f"--web.listen-address={listen}")
            command = (*ALL_CORES, *argv, *flags, "--log.level=warn")
            process = await spawn(command, lab_id=name, log=log)
            stack.push_async_callback(end, process, grace_s=GRACE_SECONDS)
            server.processes.append(process)
            await until_serving(process, f"http://{listen}/-/ready", log)

        await start(
            "alertmanager",
            alertmanager,
            str(stack.enter_context(runnable(programs.alertmanager.path))),
            f"--storage.path={folder / 'alertmanager'}",
            "--cluster.listen-address=",
        )
        storage = f"--storage.tsdb.path={folder / 'prometheus'}"
        await start("prometheus", address, *programs.prometheus.argv, storage)
        yield server


async def until_serving(process: Process, url: str, log: Path) -> None:
    """Wait until the URL answers. Errors: ``LabError``, with the last line of the log."""
    with suppress(TimeoutError):
        async with asyncio.timeout(READY_SECONDS):
            while process.returncode is None:
                with suppress(aiohttp.ClientError):
                    async with aiohttp.request("GET", url) as response:
                        if response.ok:
                            return
                await asyncio.sleep(0.2)
    raise LabError(f"{log.stem} did not start: {_last_line(log)}")


def _last_line(log: Path) -> str:
    lines = log.read_text(errors="replace").strip().splitlines()
    return lines[-1][:300] if lines else "no message"


def _prometheus_configuration(
    server: Prometheus,
    clusters: Mapping[str, Targets],
    rules: Path,
    alertmanager: str,
    timing: Timing,
) -> dict[str, Any]:
    return {
        "global": {"scrape_interval": timing.interval, "evaluation_interval": timing.interval},
        "rule_files": [str(rules)],
        "alerting": {"alertmanagers": [{"static_configs": [{"targets": [alertmanager]}]}]},
        "scrape_configs": [
            {
                "job_name": job_of(cluster),
                "file_sd_configs": [{"files": [str(server.targets_file(cluster).resolve())]}],
                **tls_settings(targets.certificates),
            }
            for cluster, targets in clusters.items()
        ],
    }


def _alertmanager_configuration(webhook: str, timing: Timing) -> dict[str, Any]:
    # In a coarser group, the second alert of a cluster would wait for group_interval, 5 minutes.
    route: dict[str, Any] = {"receiver": "person", "group_by": ["job", "alertname"]}
    if timing.group_wait:
        route["group_wait"] = timing.group_wait
    return {
        "route": route,
        "receivers": [{"name": "person", "webhook_configs": [{"url": webhook}]}],
    }
