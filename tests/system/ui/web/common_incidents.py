"""Twenty common incidents as scenarios, and an agent that serves what the simulation has left."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path

from tests.simulation.run import agent_of
from tests.simulation.scenario import parse

from etcdscope.agent.sinks.notification import Notification
from etcdscope.agent.sinks.outbox import Outbox
from etcdscope.agent.store.archive import Archive
from etcdscope.core.diagnose.step import State
from etcdscope.model.incident import Incident
from etcdscope.runtime.clock import SystemClock
from etcdscope.tools.report.rendering import report_text
from etcdscope.ui.web.control import AgentControl
from etcdscope.ui.web.handle import ONLY, ClusterHandle
from etcdscope.ui.web.server import serving

# Seconds of the scenario: the fault begins after a healthy minute, and outlasts the chat's wait.
START, LOOK, END = 62, 142, 250


@dataclass(frozen=True)
class Case:
    """``truth``: what happened, in words. ``fault`` and ``repair``: events of a scenario.

    A line of events may begin with ``+5``, the seconds after the fault or the repair began.
    ``longer``: the seconds by which the fault lasts longer, because it is detected late.
    """

    cause: str
    member: str
    truth: str
    fault: str
    repair: str
    before: str = ""
    kubernetes: bool = True
    longer: int = 0

    def scenario(self, *, resolved: bool) -> str:
        lines = ["cluster m1 m2 m3 leader=m1 term=2 writes=50/s"]
        lines += ["kubernetes"] * self.kubernetes + ["hosts"] * (self.cause == "cpu-starved")
        for start, events in (
            (0, self.before),
            (START, self.fault),
            (LOOK + self.longer, self.repair * resolved),
        ):
            for line in events.splitlines():
                after, rest = line.split(" ", 1) if line.startswith("+") else ("0", line)
                lines.append(f"{start + int(after)}s  {rest}")
        return "\n".join([*lines, f"{(END if resolved else LOOK) + self.longer}s  end"])


_HOST = "m2 host_view=proc proc_pid=7"
_KEYS = "all keys=9000 current_revision=+50/s compact_revision=1"
_CLEANUP = (
    "all keys=2000\n+12 all compact_revision=8000 in_use=90MiB\n+24 all db=100MiB\n"
    "+32 disarmed  writes=50/s"
)
CASES = (
    Case("member-down", "m2", "The follower m2 crashed.", "m2 killed", "m2 started"),
    Case("member-down", "m1", "The host of the leader m1 was lost.",
         "m1 host-lost", "m1 host-back  m1 started", kubernetes=False),
    Case("quorum-lost", "m2 and m3", "Two of three members crashed, so nothing can be written.",
         "m2,m3 killed", "m2,m3 started"),
    Case("wal-fsync-slow", "m1", "The disk of the leader m1 became slow.",
         "m1 fsync=300ms", "m1 usual"),
    Case("storage-stalled-together", "all", "The disks of all members became slow together.",
         "all fsync=400ms", "all usual"),
    Case("disk-hung", "m2", "The disk of the follower m2 hangs.",
         "m2 fsync=1h raft_applied=4099", "m2 usual raft_applied=usual"),
    Case("backend-commit-slow", "m3", "The disk with the database of m3 became slow.",
         "m3 commit=400ms", "m3 usual", kubernetes=False),
    Case("quota-exhausted", "all", "The database reached its quota, so etcd refuses writes.",
         "all db=1200MiB in_use=1190MiB\n+8 all db=1600MiB in_use=1590MiB\n"
         "+16 all db=2048MiB in_use=2040MiB  m1 alarm NOSPACE  writes=0/s",
         _CLEANUP, f"{_KEYS} db=600MiB in_use=590MiB"),
    Case("quota-near", "all", "The database has grown to 85 % of its quota.",
         "all db=1740MiB in_use=1700MiB", _CLEANUP, f"{_KEYS} db=1500MiB in_use=1490MiB"),
    Case("clock-skewed", "m2", "The clock of m2 jumped 30 s ahead.",
         "m2 clock=30s", "m2 clock=0s", kubernetes=False),
    Case("disk-full", "m2", "The data disk of m2 filled up.",
         "m2 fs_free[data]=1500MiB\n+20 m2 fs_free[data]=10MiB", "m2 fs_free[data]=9000MiB",
         f"{_HOST} fs_bytes[data]=20000MiB fs_free[data]=9000MiB"),
    Case("member-frozen", "m3", "The process of m3 froze.", "m3 frozen", "m3 continued"),
    Case("member-isolated", "m3", "The network cut m3 off from the other members.",
         "m3 isolated", "m3 rejoined"),
    Case("link-slow", "m3", "The network between m3 and the leader m1 became slow.",
         "m3 rtt=240ms", "m3 usual", kubernetes=False),
    Case("link-lossy", "m2", "The network between m2 and the leader m1 loses packets.",
         "m2 bursts=1500ms", "m2 usual"),
    Case("cpu-starved", "m1", "The leader m1 lacks CPU.", "m1 starved", "m1 usual"),
    Case("memory-exhausted", "m2", "m2 ran out of memory, and the kernel killed it.",
         "m2 killed  m2 proc_pid=0 oom_kills[host]=1", "m2 started  m2 proc_pid=8",
         f"{_HOST} oom_kills[host]=0"),
    Case("member-restarting", "m3", "m3 crashes and restarts in a loop.",
         "\n".join(f"+{at} m3 killed\n+{at + 8} m3 started" for at in range(0, 120, 20)), "",
         kubernetes=False, longer=36),
    Case("leader-flapping", "none", "The leader changes again and again.",
         "\n".join(f"+{6 * n} m{(n + 1) % 3 + 1} elected" for n in range(20)), "", longer=40),
    Case("certificate-expiring", "m2", "The certificate of m2 expires in ten days.",
         "", "m2 certificate=300d", "m2 certificate=10d", kubernetes=False),
)  # fmt: skip


@dataclass(frozen=True)
class Simulated:
    """``incident``: the one that the first chat message links to."""

    data_dir: Path
    state: State
    incident: Incident
    message: Notification


def simulate(case: Case, data_dir: Path, *, resolved: bool = False) -> Simulated:
    agent = agent_of(parse(case.scenario(resolved=resolved)), data_dir)
    assert agent.chat.received, f"no chat message about {case.cause}"
    _, message = agent.chat.received[0]
    return Simulated(data_dir, agent.state, message.about, message)


@asynccontextmanager
async def served(simulated: Simulated) -> AsyncIterator[str]:
    """Serve the web UI and the API at the last moment of the simulation; yield the URL."""
    state, data_dir = simulated.state, simulated.data_dir
    stored_as = (simulated.incident.cluster,)
    control = AgentControl(outbox=Outbox([], SystemClock(), data_dir / "queue.db"))
    async with Archive.open(data_dir) as archive:
        handle = ClusterHandle(
            ONLY,
            lambda: state,
            archive=archive,
            stored_as=lambda: stored_as,
            report=lambda request: asyncio.run(report_text(data_dir, stored_as[0], request)),
        )
        async with serving(
            "127.0.0.1:0", "", [handle], lambda: state.evaluated_at, control=control
        ) as server:
            yield server.url
