"""The raw results of a run. They are written as it goes, so an interrupted run keeps them.

run.json                 settings and versions
deliveries.jsonl         each request that a monitor sent to a person, with its time
machine.jsonl            the load average and the busy share of the cores
alerts.jsonl             the alerts that were pending or firing in Prometheus, once a minute
prometheus/              configurations, logs and data of Prometheus and Alertmanager
ROW/trial.json           what was done to the row's cluster, and the cluster's states
ROW/agent.recording      for `etcdscope replay`; beside it the logs of the cluster and the agent
"""

from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final, TypeVar

import msgspec

from bench.beside_prometheus.state import State

T = TypeVar("T")

RUN: Final = "run.json"
DELIVERIES: Final = "deliveries.jsonl"
MACHINE: Final = "machine.jsonl"
ALERTS: Final = "alerts.jsonl"
TRIAL: Final = "trial.json"


@dataclass(frozen=True, slots=True)
class Run:
    """``rows``: their ids. ``versions``: by program."""

    rows: tuple[str, ...]
    warm_up_seconds: float
    window_seconds: float
    heartbeat_ms: int
    versions: dict[str, str]


@dataclass(slots=True)
class Trial:
    """What happened to one row. Times are unix seconds.

    ``cluster`` is the name by which the monitors know it, which gives no hint of the fault.
    ``onset``: when the fault or event began. ``ended``: until when the cluster was watched.
    ``faulty``: the name, address and id of each member at fault.
    ``pending_before`` and ``pending_after``: the alerts that were pending at these two times.
    """

    row: str
    cluster: str
    onset: float = 0.0
    ended: float = 0.0
    faulty: list[tuple[str, ...]] = field(default_factory=list)
    states: list[State] = field(default_factory=list)
    error: str = ""
    pending_before: list[str] = field(default_factory=list)
    pending_after: list[str] = field(default_factory=list)


@dataclass(frozen=True, slots=True)
class Delivery:
    """One request to the receiver. ``path``: "alertmanager", or "chat/" and the cluster."""

    at: float
    path: str
    body: dict[str, Any]


@dataclass(frozen=True, slots=True)
class MachineLoad:
    """``busy``: the share of all cores that was in use since the previous sample."""

    at: float
    load_average: float
    busy: float


def write(path: Path, value: object) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    draft = path.with_suffix(".draft")
    draft.write_bytes(msgspec.json.format(msgspec.json.encode(value)))
    draft.replace(path)


def read(path: Path, kind: type[T]) -> T:
    return msgspec.json.decode(path.read_bytes(), type=kind)


def append(path: Path, value: object) -> None:
    with path.open("ab") as file:
        file.write(msgspec.json.encode(value) + b"\n")


def read_lines(path: Path, kind: type[T]) -> list[T]:
    lines = path.read_bytes().splitlines() if path.exists() else []
    return [msgspec.json.decode(line, type=kind) for line in lines]
