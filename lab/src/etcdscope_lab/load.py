"""Starts and changes the background load, and collects its results."""

import asyncio
import json
import sys
from asyncio.subprocess import Process
from collections import deque
from collections.abc import Sequence
from dataclasses import asdict, dataclass, field
from datetime import UTC, datetime
from pathlib import Path
from types import ModuleType
from typing import Any, Final

from etcdscope.model.records import replace
from etcdscope_lab import load_process, watch_process
from etcdscope_lab.certificates import Certificates
from etcdscope_lab.children import end, spawn
from etcdscope_lab.spec import LoadSpec

SECONDS_KEPT: Final = 3_600
# A line has the latencies of one second.
LINE_BYTES: Final = 4 * 1024 * 1024
# What kube-apiserver stores and watches, as it names them in etcd. No custom resources: without
# their definitions they would be orphans.
KINDS: Final = (
    "apiextensions.k8s.io/customresourcedefinitions", "clusterrolebindings", "clusterroles",
    "configmaps", "controllerrevisions", "cronjobs", "csinodes", "daemonsets", "deployments",
    "endpointslices", "events", "horizontalpodautoscalers", "ingress", "jobs", "leases", "minions",
    "namespaces", "networkpolicies", "persistentvolumeclaims", "persistentvolumes",
    "poddisruptionbudgets", "pods", "priorityclasses", "replicasets", "resourcequotas",
    "rolebindings", "roles", "secrets", "serviceaccounts", "services/endpoints", "services/specs",
    "statefulsets", "storageclasses", "volumeattachments", "csidrivers", "limitranges",
    "podtemplates", "runtimeclasses",
)  # fmt: skip
RESOURCES: Final = tuple(f"/registry/{kind}/" for kind in KINDS)


@dataclass(frozen=True, slots=True)
class LoadReport:
    """Results of the load over some seconds; sorted latencies of successful requests, in seconds.

    `missed` counts requests that were not sent because all connections were waiting.
    """

    seconds: int
    failed: int
    missed: int
    latencies: tuple[float, ...] = field(repr=False)

    @property
    def ok(self) -> int:
        return len(self.latencies)

    def quantile(self, q: float) -> float | None:
        if not self.latencies:
            return None
        return self.latencies[min(int(q * self.ok), self.ok - 1)]


class LoadGenerator:
    """The handle of a running load: one process for requests, one for watches and leases."""

    def __init__(self, process: Process, watching: Process, spec: LoadSpec) -> None:
        self.spec = spec
        self._process = process
        self._watching = watching
        self._seconds: deque[dict[str, Any]] = deque(maxlen=SECONDS_KEPT)
        self._listening = asyncio.create_task(self._listen())

    @classmethod
    async def start(
        cls,
        spec: LoadSpec,
        endpoints: Sequence[str],
        certificates: Certificates | None,
        *,
        lab_id: str,
        log: Path,
        inside: Sequence[str] = (),
        grpc_endpoints: Sequence[str] = (),
        token: str = "",
    ) -> "LoadGenerator":
        async def run(module: ModuleType) -> Process:
            program = (*inside, sys.executable, "-I", "-S", str(module.__file__))
            return await spawn(program, lab_id=lab_id, log=log, talk=True, line_bytes=LINE_BYTES)

        load = cls(await run(load_process), await run(watch_process), spec)
        first = {
            **asdict(spec),
            "endpoints": list(endpoints),
            "resources": RESOURCES,
            "token": token,
        }
        if certificates:
            first |= {name: str(path) for name, path in asdict(certificates).items()}
        _send(load._process, first)
        _send(load._watching, first | {"endpoints": list(grpc_endpoints or endpoints)})
        return load

    @property
    def pid(self) -> int:
        return self._process.pid

    def change(self, **changes: Any) -> None:  # noqa: ANN401
        """Change rate, shape, period_s, low, reads or keys while it runs."""
        self.spec = replace(self.spec, **changes)
        _send(self._process, changes)

    def report(self, since: datetime | None = None) -> LoadReport:
        """Return the results since a time, at most an hour ago, in whole seconds."""
        begin = since.timestamp() + 1 if since else 0.0
        seconds = [second for second in self._seconds if second["at"] >= begin]
        return LoadReport(
            seconds=len(seconds),
            failed=sum(second["failed"] for second in seconds),
            missed=sum(second["missed"] for second in seconds),
            latencies=tuple(sorted(took for second in seconds for took in second["latencies"])),
        )

    def requests(self) -> list[tuple[float, float]]:
        """Return when each successful request was sent (unix time), and its seconds."""
        return [one for s in self._seconds for one in zip(s["sent"], s["latencies"], strict=True)]

    def history(self) -> list[tuple[datetime, LoadReport]]:
        """Return the results of each second, with the time at its end."""
        return [
            (
                datetime.fromtimestamp(second["at"], UTC),
                LoadReport(
                    1, second["failed"], second["missed"], tuple(sorted(second["latencies"]))
                ),
            )
            for second in self._seconds
        ]

    async def stop(self) -> None:
        self._listening.cancel()
        await asyncio.gather(self._listening, return_exceptions=True)
        await asyncio.gather(end(self._process), end(self._watching))

    async def _listen(self) -> None:
        assert self._process.stdout
        while line := await self._process.stdout.readline():
            self._seconds.append(json.loads(line))


def _send(process: Process, what: dict[str, Any]) -> None:
    assert process.stdin
    process.stdin.write(json.dumps(what).encode() + b"\n")
