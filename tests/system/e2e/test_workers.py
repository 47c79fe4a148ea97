"""Several processes behind one page: a worker that dies costs seconds, and no incident."""

import asyncio
import os
import signal
from pathlib import Path

import pytest
from tests.deadline import HANG_S
from tests.system.e2e.agents import Agent, Receiver, configured
from tests.system.e2e.commands import assert_pages
from tests.system.e2e.test_on_call import DOWN, hook

from etcdscope_lab.cluster import Lab
from etcdscope_lab.spec import LabSpec

pytestmark = pytest.mark.etcd

NAMES = ("north", "south")


def workers(agent: int) -> list[int]:
    """Return the pids of an agent's workers."""
    found = Path(f"/proc/{agent}/task/{agent}/children").read_text()
    return [int(pid) for pid in found.split()]


async def levels(served: Agent, **wanted: str) -> dict[str, str]:
    """Wait until the clusters have these verdicts; return their headlines."""
    async with asyncio.timeout(HANG_S):
        while True:
            rows = (await served.ask("/clusters"))["clusters"]
            if {row["key"]: row["level"] for row in rows} == wanted:
                return {row["key"]: row["headline"] for row in rows}
            await asyncio.sleep(0.05)


async def test_killed_worker_is_replaced_and_its_open_incident_goes_on(
    tmp_path: Path, exact
) -> None:
    config, receiver = tmp_path / "two.toml", Receiver()
    async with Lab.start(LabSpec(members=1, network="loopback")) as lab, receiver.open():
        endpoint = f'endpoints = ["{lab.endpoints[0]}"]\n'
        clusters = "".join(f"[clusters.{name}]\n{endpoint}" for name in NAMES)
        config.write_text(clusters + hook("all", receiver, "cause=~.+" if exact else DOWN))
        flags = ("--workers", "2", "--data-dir", tmp_path / "data")
        async with configured("--config", config, *flags) as served:
            await levels(served, north="ok", south="ok")
            fault = await lab.fault("kill", "m1")
            await receiver.until(2)
            await levels(served, north="critical", south="critical")

            os.kill(workers(served.run.process.pid)[0], signal.SIGKILL)
            said = await levels(served, north="unknown", south="critical")
            await levels(served, north="critical", south="critical")
            await lab.heal(fault)
            await receiver.until(4)
            past = await served.ask("/clusters/north/incidents?cause=member-down")
            assert await served.run.end() == 0

    for name in NAMES:
        assert_pages([served.run], ["member-down"], name, exact=exact)
    assert said["north"].startswith("Not monitored: ")
    opened, closed = receiver.events[:2], receiver.events[2:]
    assert {kind for kind, _ in opened} == {"opened"}
    assert sorted(closed) == sorted(("closed", incident) for _, incident in opened)
    (own,) = past["incidents"]  # both clusters have the same id, but each its own history
    assert (own["event"], own["incident"]) in closed
    assert "Traceback" not in str(served.run)
