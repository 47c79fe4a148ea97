"""The state of a lab as plain values, for JSON and the command line."""

from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path
from typing import TYPE_CHECKING, Final

from etcdscope_lab import queries
from etcdscope_lab.certificates import Certificates
from etcdscope_lab.cluster import Lab
from etcdscope_lab.gateway import hexadecimal
from etcdscope_lab.injection import Fault, Option
from etcdscope_lab.load import LoadGenerator
from etcdscope_lab.member import LabMember
from etcdscope_lab.spec import LoadSpec

if TYPE_CHECKING:
    import asyncio

# Results of the load are those of this many seconds.
RECENT_S: Final = 10


@dataclass(frozen=True, slots=True)
class LabMemberStatus:
    """A member; `role` is what it reports itself.

    leader, follower, learner, leaderless, silent (running but not responding), stopped, or
    announced (in the member list but never started).
    """

    name: str
    member_id: str
    role: str
    version: str
    client_url: str
    peer_url: str
    metrics_url: str
    pid: int | None
    data_dir: Path
    log: Path


@dataclass(frozen=True, slots=True)
class FaultStatus:
    number: int
    name: str
    members: tuple[str, ...]
    at: datetime
    options: dict[str, Option]


@dataclass(frozen=True, slots=True)
class LoadStatus:
    """The load's spec, and its results of the last ten seconds."""

    spec: LoadSpec
    ok: int
    failed: int
    missed: int
    p50_s: float | None
    p99_s: float | None


@dataclass(frozen=True, slots=True)
class LabStatus:
    lab_id: str
    pid: int
    network: str
    version: str
    started: datetime
    directory: Path
    endpoints: tuple[str, ...]
    members: tuple[LabMemberStatus, ...]
    faults: tuple[FaultStatus, ...]
    load: LoadStatus | None
    certificates: Certificates | None
    problems: tuple[str, ...] = field(default=())
    distance: str = ""
    imitates: str = ""
    login: str = ""


async def lab_status(lab: Lab, pid: int) -> LabStatus:
    """Return the present state; takes a second if a member does not respond."""
    answers = await queries.statuses(lab.gateway, lab.members)
    problems = tuple(str(task.exception()) for task in lab.tasks if task.done() and _failed(task))
    return LabStatus(
        lab_id=lab.lab_id,
        pid=pid,
        network=lab.network.kind,
        version=lab.version,
        started=lab.started,
        directory=lab.directory,
        endpoints=tuple(lab.endpoints),
        members=tuple(_member(member, answers[member.name]) for member in lab.members),
        faults=tuple(fault_status(fault) for fault in lab.faults),
        load=_load(lab.load) if lab.load else None,
        certificates=lab.certificates,
        problems=problems,
        distance=str(lab.spec.distance) if lab.spec.distance else "",
        imitates=lab.spec.platform.title if lab.spec.platform else "",
        login=lab.login,
    )


def fault_status(fault: Fault) -> FaultStatus:
    return FaultStatus(fault.number, fault.name, fault.members, fault.at, dict(fault.options))


def _failed(task: "asyncio.Task[None]") -> bool:
    return not task.cancelled() and task.exception() is not None


def _member(member: LabMember, answer: dict[str, object] | None) -> LabMemberStatus:
    return LabMemberStatus(
        name=member.name,
        member_id=member.member_id,
        role=_role(member, answer),
        version=member.version,
        client_url=member.client_url,
        peer_url=member.peer_url,
        metrics_url=member.metrics_url,
        pid=member.pid,
        data_dir=member.data_dir,
        log=member.log_path,
    )


def _role(member: LabMember, answer: dict[str, object] | None) -> str:
    if not member.program:
        return "announced"
    if not member.running:
        return "stopped"
    if answer is None:
        return "silent"
    leader = hexadecimal(str(answer.get("leader", 0)))
    if leader == member.member_id:
        return "leader"
    if leader == "0":
        return "leaderless"
    return "learner" if member.learner else "follower"


def _load(load: LoadGenerator) -> LoadStatus:
    recent = [report for at, report in load.history()[-RECENT_S:] if at <= datetime.now(UTC)]
    took = sorted(latency for report in recent for latency in report.latencies)
    return LoadStatus(
        spec=load.spec,
        ok=len(took),
        failed=sum(report.failed for report in recent),
        missed=sum(report.missed for report in recent),
        p50_s=took[len(took) // 2] if took else None,
        p99_s=took[int(len(took) * 0.99)] if took else None,
    )
