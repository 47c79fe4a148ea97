"""A worker that cannot start, or hangs in its exit, is started again; the agent goes on."""

import asyncio

import pytest
from tests.deadline import until

from etcdscope.agent.wiring.agent_address import AgentAddress
from etcdscope.agent.wiring.settings import Assignment, Settings
from etcdscope.app.supervisor import WorkerProcess
from etcdscope.clients.etcd.settings import Access
from etcdscope.ui.federation.agent import RemoteAgent

pytestmark = pytest.mark.system


@pytest.mark.parametrize(
    ("command", "says"),
    [
        (("/no/such/python",), "did not start: No such file"),
        (("sh", "-c", "exec sleep 600 >&-"), "ended with code -9"),
    ],
)
async def test_a_broken_worker_is_started_again(
    command: tuple[str, ...],
    says: str,
    caplog: pytest.LogCaptureFixture,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("etcdscope.app.supervisor.STOP_SECONDS", 0.1)
    agent = RemoteAgent(AgentAddress("worker 1"))
    worker = WorkerProcess(
        Assignment(settings=Settings(access=Access(("localhost:2379",)))), agent, command, print
    )

    async with asyncio.TaskGroup() as group:
        running = group.create_task(worker.run())
        await until(lambda: caplog.text.count(says) > 1)
        running.cancel()
