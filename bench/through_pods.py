"""With a kubeconfig and no certificate: how soon `check` names a fault, and what an agent costs.

    python -m bench.through_pods        # five minutes, as root

Three real members with TLS stand behind the tests' Kubernetes API, which replays a recorded API
server and runs a real etcdctl for each exec. `check` starts with the fault, and again until it
names cause and member. The agent has a certificate, as it has when it is deployed.
"""

import asyncio
import tempfile
import time
from pathlib import Path
from statistics import median
from typing import Final

from tests.deadline import HANG_S
from tests.e2e.agents import configured
from tests.e2e.commands import run
from tests.kubernetes.stacked import kubelets, kubernetes, only_in_pods

from bench.process_usage import cpu_seconds, peak_mb
from etcdscope_lab.cluster import Lab, LabSpec, LoadSpec

SPEC: Final = LabSpec(
    network="loopback",
    version="3.5.30",
    tls=True,
    metrics_listener=True,
    load=LoadSpec(rate=20),
    quota_bytes=32 << 20,
)
FAULTS: Final = (
    ("kill", "leader", "member-down"),
    ("kill", "majority", "quorum-lost"),
    ("slow-disk", "leader", "wal-fsync-slow"),
    ("quota", None, "quota-exhausted"),
)
RUNS, COST_S = 3, 30.0


async def named_after(lab: Lab, config: Path, fault: str, target: str | None, cause: str) -> float:
    await lab.ready()
    injected = await lab.fault(fault, target)
    began = time.monotonic()
    try:
        async with asyncio.timeout(HANG_S):
            while True:
                incidents = (await run("check", "--json", "--kubeconfig", config)).json["incidents"]
                said = "".join(one["summary"] for one in incidents if one["cause"] == cause)
                if any(name in said for name in injected.members or [m.name for m in lab.members]):
                    return time.monotonic() - began
    finally:
        await lab.heal(injected)


async def cost(what: str, pid: int) -> None:
    before = cpu_seconds(pid)
    await asyncio.sleep(COST_S)
    share = 100 * (cpu_seconds(pid) - before) / COST_S
    print(f"| `serve`, {what} | {share:.1f} % of a core, {peak_mb(pid):.0f} MB |", flush=True)


def row(what: str, seconds: list[float]) -> None:
    spread = f"{min(seconds):.1f} to {max(seconds):.1f}"
    print(f"| `check`, {what} | {median(seconds):.1f} s ({spread}) |", flush=True)


async def measure(folder: Path) -> None:
    async with Lab.start(SPEC) as lab, kubernetes(folder, lab) as (api, config):
        renewing = asyncio.create_task(kubelets(api))
        async with configured("--kubeconfig", config, "--data-dir", folder / "agent") as served:
            await served.judged("ok")
            await asyncio.sleep(10)
            await cost("calm", served.run.process.pid)
            fault = await lab.fault("kill", "follower")
            await asyncio.sleep(20)
            await cost("a member down", served.run.process.pid)
            await lab.heal(fault)
        await lab.ready()
        only_in_pods(api, lab)
        healthy = [await run("check", "--json", "--kubeconfig", config) for _ in range(RUNS)]
        row(", ".join({one.json["verdict"] for one in healthy}), [one.seconds for one in healthy])
        for one in FAULTS:
            row(f"`{one[-1]}`", [await named_after(lab, config, *one) for _ in range(RUNS)])
        renewing.cancel()


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="etcdscope-pods-") as name:
        asyncio.run(measure(Path(name)))
