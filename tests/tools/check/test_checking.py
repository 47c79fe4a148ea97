"""One look, at members that are small servers."""

import asyncio

import pytest
from grpc.aio import ServicerContext
from tests.agent.wiring.members import Member
from tests.clients.etcd.servers import free_port, grpc_server
from tests.deadline import HANG_S

from etcdscope.agent.wiring.settings import Settings
from etcdscope.clients.etcd.proto import Message
from etcdscope.clients.etcd.settings import Access
from etcdscope.core.diagnose.step import State
from etcdscope.core.diagnose.verdict import FIRST_POLLS_SECONDS
from etcdscope.model.source import SourceName
from etcdscope.runtime.clock import SystemClock
from etcdscope.tools.check import command as checking
from etcdscope.tools.check.command import Checked, check

pytestmark = pytest.mark.system  # the agent's own intervals pass


async def checked(other: str) -> Checked:
    """Check a cluster of two, of which the second is where it says."""
    m1 = Member(0xA1)
    async with grpc_server(m1.answers) as port:
        url = f"http://127.0.0.1:{port}"
        m1.listed = [
            {"ID": 0xA1, "name": "m1", "clientURLs": [url]},
            {"ID": 0xA2, "name": "m2", "clientURLs": [other]},
        ]
        return await check(Settings(access=Access((url,))))


async def test_who_names_no_cluster_is_told_how(monkeypatch: pytest.MonkeyPatch) -> None:
    nobody = f"127.0.0.1:{free_port()}"
    monkeypatch.setattr(checking, "DEFAULT_ENDPOINTS", nobody)

    found = await check(Settings(access=Access((f"http://{nobody}",))))

    assert any("--kubernetes" in notice for notice in found.notices)


class StalledClock(SystemClock):
    """Loses six seconds after the first poll of Status, as a process without CPU does."""

    lost = 0.0

    def now(self) -> float:
        return super().now() + self.lost

    def watch(self, state: State) -> None:
        if any(target.source is SourceName.STATUS for target in state.window.targets.values()):
            self.lost = 6.0


@pytest.mark.parametrize(
    ("observe", "code", "says", "causes"),
    [
        pytest.param(0.0, 3, "Cluster state unknown", [], id="one poll"),
        pytest.param(2.0, 3, "Cluster state unknown", [], id="a short observation"),
        pytest.param(6.0, 2, "No etcd member answers", ["cluster-unreachable"], id="a long one"),
    ],
)
async def test_a_stall_does_not_change_the_verdict_on_a_port_that_refuses(
    monkeypatch: pytest.MonkeyPatch, observe: float, code: int, says: str, causes: list[str]
) -> None:
    clock = StalledClock()
    monkeypatch.setattr(checking, "SystemClock", lambda: clock)
    nobody = Settings(access=Access((f"http://127.0.0.1:{free_port()}",)))

    found = await check(nobody, observe=observe, watched=clock.watch)

    assert found.verdict.level.exit_code == code
    assert found.verdict.sentence.startswith(says)
    assert [incident.cause for incident in found.incidents] == causes


async def test_every_member_is_looked_at_before_a_verdict() -> None:
    found = await checked(f"http://127.0.0.1:{free_port()}")

    assert [(m.name, m.reachable) for m in found.verdict.members] == [("m1", True), ("m2", False)]
    assert not found.verdict.sentence.startswith("Looking")
    assert "m2" in found.verdict.sentence, found.incidents


async def test_a_member_that_cannot_be_looked_at_is_not_waited_for_for_ever() -> None:
    found = await checked("unix://m2.sock:2379")

    assert found.seconds > FIRST_POLLS_SECONDS
    assert not found.verdict.sentence.startswith("Looking")
    assert any("m2 (a2) advertises only" in notice for notice in found.notices)


@pytest.mark.live
async def test_response_time_is_not_that_of_the_first_call(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(checking, "TIMED_AGAIN", HANG_S)
    m1, delays = Member(0xA1), [0.3]
    answer = m1.answers["Maintenance", "Status"]

    async def slow_at_first(
        request: Message, context: ServicerContext[Message, Message]
    ) -> Message:
        await asyncio.sleep(delays.pop() if delays else 0.0)
        return await answer(request, context)

    async with grpc_server({**m1.answers, ("Maintenance", "Status"): slow_at_first}) as port:
        url = f"http://127.0.0.1:{port}"
        m1.listed = [{"ID": 0xA1, "name": "m1", "clientURLs": [url]}]
        [member] = (await check(Settings(access=Access((url,))))).verdict.members

    assert member.answer_seconds is not None
    assert member.answer_seconds < 0.3
