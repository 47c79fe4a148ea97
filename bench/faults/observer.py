"""Who looks on: the protocol, what it costs, and etcdscope itself."""

import json
import time
from collections.abc import AsyncIterator, Iterable, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Protocol

from bench.faults.facts import Cost, Notice, Seen
from bench.faults.node_exporter import exporting
from bench.watcher import Line, Watcher, watching
from etcdscope import __version__
from etcdscope_lab.cluster import Lab
from etcdscope_lab.process_usage import WITHOUT_PROC, cpu_seconds, resident_mb

NAME = "etcdscope"
# From far away, and on a busy machine. Of a cluster that is dead it may never come.
VERDICT_S = 20
TOLD = frozenset({"opened", "changed", "closed"})


class Observer(Protocol):
    """One observer, running. Notices are all so far, oldest first."""

    @property
    def name(self) -> str: ...
    @property
    def version(self) -> str: ...
    @property
    def pids(self) -> Sequence[int]: ...
    @property
    def running(self) -> bool: ...
    def notices(self) -> list[Notice]: ...


@dataclass
class Meter:
    """Reads the kernel's books about an observer from now on."""

    observer: Observer
    _since: float = field(default_factory=time.monotonic)
    _before: float = 0.0

    def __post_init__(self) -> None:
        self._before = sum(map(cpu_seconds, self.observer.pids))

    def seen(self) -> Seen:
        """Return all that the observer told, with what it cost."""
        one = self.observer
        if not one.running:
            return Seen(one.version, tuple(one.notices()), died=True)
        cost = Cost(
            time.monotonic() - self._since,
            sum(map(cpu_seconds, one.pids)) - self._before,
            sum(map(resident_mb, one.pids)),
        )
        return Seen(one.version, tuple(one.notices()), cost)


@dataclass(frozen=True)
class Etcdscope:
    """``etcdscope watch --json``; what it told are the lines that arrived on our end."""

    watcher: Watcher
    name: str = NAME
    version: str = __version__

    @property
    def pids(self) -> Sequence[int]:
        return (self.watcher.pid,)

    @property
    def running(self) -> bool:
        return not self.watcher.ended

    def notices(self) -> list[Notice]:
        return [notice(line) for line in self.watcher.lines if line.event in TOLD]


@asynccontextmanager
async def etcdscope_beside(
    lab: Lab,
    recording: Path | None = None,
    data_dir: Path | None = None,
    *,
    remote: bool = False,
    disks: bool = False,
) -> AsyncIterator[Etcdscope]:
    """Run it for the length of the block, from its first verdict on.

    ``remote``: as on another host. With ``disks``, a node_exporter then shows the file systems.
    """
    flags = ["--data-dir", str(data_dir)] if data_dir else []
    if files := lab.certificates:
        flags += ["--cacert", str(files.ca), "--cert", str(files.cert), "--key", str(files.key)]
    if recording:
        flags += ["--record", str(recording)]
    for member in () if remote else lab.members:
        flags += ["--log", f"{member.name}={member.log_path}"]
    flags += ["--endpoints", ",".join(lab.endpoints)]
    async with AsyncExitStack() as stack:
        if remote and disks:
            url = await stack.enter_async_context(exporting(lab))
            flags += [f"--node-exporter={m.name}={url}#{m.data_dir}" for m in lab.members]
        inside = WITHOUT_PROC if remote else ()
        watcher = await stack.enter_async_context(watching(*flags, inside=inside))
        first = {"verdict", "opened"}
        await watcher.until(lambda: any(line.event in first for line in watcher.lines), VERDICT_S)
        yield Etcdscope(watcher)


def notice(line: Line) -> Notice:
    body = line.body
    return Notice(
        at=line.at,
        event=line.event,
        key=body["incident"],
        name=body["cause"],
        severity=body["severity"],
        about=tuple(_about(body["subject"])),
        says=body["summary"],
        steps=json.dumps(body.get("runbook", ())),
    )


def _about(subject: dict[str, Any]) -> list[str]:
    fields = ("member", "member_id", "from", "to", "from_id", "to_id", "endpoint")
    return [subject[name] for name in fields if name in subject]


def incident_lines(lines: Iterable[dict[str, Any]]) -> list[dict[str, Any]]:
    """Return what reports incidents, among all lines of ``watch`` or ``replay``."""
    return [line for line in lines if line["event"] in TOLD]
