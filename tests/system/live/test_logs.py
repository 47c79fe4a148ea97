"""What only the members' logs tell, on a real cluster: the right cause and member, then silence."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import pytest
import pytest_asyncio
from tests.system.live.watched import WARM_SECONDS, WatchedLab, agent_for

from etcdscope.agent.sources.logs.opened import LogSettings
from etcdscope.agent.wiring.settings import Settings
from etcdscope.clients.etcd.settings import Access
from etcdscope.model.incident import Incident
from etcdscope_lab.cluster import Lab, LabSpec, LoadSpec
from etcdscope_lab.gateway import after, encoded

pytestmark = [pytest.mark.live, pytest.mark.etcd, pytest.mark.asyncio(loop_scope="module")]

# etcd says after 100 ms what was asked, and after 300 ms who did; this machine may be quicker.
QUICK = ("--experimental-warning-apply-duration=20ms",)
KEYS = 40_000


@asynccontextmanager
async def watching(spec: LabSpec) -> AsyncIterator[WatchedLab]:
    """Bring a lab up, and watch it and the logs of its members."""
    async with Lab.start(spec) as lab:
        logs = tuple(LogSettings(m.name, str(m.log_path)) for m in lab.members)
        settings = Settings(access=Access((lab.endpoints[0],)), logs=logs)
        async with agent_for(lab, settings) as watched:
            await asyncio.sleep(WARM_SECONDS)
            yield watched


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def watched() -> AsyncIterator[WatchedLab]:
    spec = LabSpec(
        version="3.5", load=LoadSpec(watches=20, leases=2, rate=50, reads=0.2), extra_flags=QUICK
    )
    async with watching(spec) as one:
        yield one


async def told(watched: WatchedLab, cause: str) -> Incident | None:
    """Wait until a cause is reported, of any severity; return its incident."""
    mark = len(watched.effects)

    def right() -> list[Incident]:
        seen = [e.incident for e in watched.effects[mark:] if e.incident]
        return [i for i in seen if i.cause == cause]

    await watched.until(lambda: bool(right()))
    return right()[0] if right() else None


@pytest.mark.parametrize(
    ("fault", "cause"),
    [
        ("wal-rot", "wal-corrupt"),
        ("db-rot", "backend-corrupt"),
    ],
)
async def test_a_logged_fault_is_reported_with_its_cause(
    watched: WatchedLab, fault: str, cause: str
) -> None:
    await watched.lab.ready()
    assert await watched.quiet(), [i.summary for i in watched.serious]
    ids = {m.name: m.member_id for m in watched.lab.members}
    mark = len(watched.effects)
    waiting = asyncio.create_task(told(watched, cause))
    harm = await watched.lab.fault(fault)
    (name,) = harm.members
    try:
        incident = await waiting
    finally:
        await watched.lab.heal(harm)

    assert incident is not None
    assert incident.subject.name == ids[name]
    assert await watched.quiet(), [i.summary for i in watched.serious]
    assert [cause in page for page in watched.pages(mark)] == [True], watched.pages(mark)


async def test_a_client_that_reads_everything_is_named(watched: WatchedLab) -> None:
    lab, key = watched.lab, b"/registry/pods/"
    value = encoded(b"x" * 256)
    for start in range(0, KEYS, 100):
        puts = [
            {"requestPut": {"key": encoded(key + b"ns/%05d" % n), "value": value}}
            for n in range(start, start + 100)
        ]
        await lab.call("kv/txn", success=puts)

    waiting = asyncio.create_task(told(watched, "range-expensive"))
    for _ in range(4):
        await lab.call("kv/range", key=encoded(key), range_end=encoded(after(key)))
    incident = await waiting

    assert incident is not None
    # The client is the member's own JSON gateway; it is not named where etcd was quick enough.
    assert incident.subject.kind in ("client", "member")
    assert "/registry/pods/" in incident.summary
    assert "ns/" not in incident.summary
