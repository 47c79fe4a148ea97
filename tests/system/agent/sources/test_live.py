"""All sources on real clusters, well and unwell."""

import asyncio
import signal as posix
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass
from itertools import count
from pathlib import Path

import pytest
from tests.agent.sources.fakes import value, values
from tests.deadline import HANG_S, until

from etcdscope.agent.sources.certificates import CertificatesSource
from etcdscope.agent.sources.discover import choose_endpoints
from etcdscope.agent.sources.liveness import LivenessSource
from etcdscope.agent.sources.members import MembersSource
from etcdscope.agent.sources.metrics import MetricsSource
from etcdscope.agent.sources.ports import PortsSource
from etcdscope.agent.sources.probe import ProbeSource
from etcdscope.agent.sources.raft_status import RaftStatusSource
from etcdscope.agent.sources.status import StatusSource
from etcdscope.clients.etcd.client import EtcdClient
from etcdscope.clients.etcd.http import HttpClient
from etcdscope.clients.etcd.settings import Security
from etcdscope.model import signal as s
from etcdscope.model.cluster import MemberList
from etcdscope.model.protocols import Source
from etcdscope.model.reading import Failure, Reading
from etcdscope_lab.cluster import Lab, LabSpec

pytestmark = [pytest.mark.live, pytest.mark.etcd]

VERSIONS = pytest.mark.parametrize(
    "spec",
    [
        pytest.param(LabSpec(version="3.4", network="loopback"), id="3.4"),
        pytest.param(LabSpec(version="3.5", network="loopback", tls=True), id="3.5 with TLS"),
    ],
)


@dataclass
class WatchedLab:
    """A lab and everything that looks at it."""

    lab: Lab
    sources: Mapping[str, Source]

    async def read(self, source: str, member: str) -> Reading:
        """Look once, as the engine would."""
        targets = self.sources[source]
        async with asyncio.timeout(targets.schedule.timeout):
            return await targets.read(self.lab.member(member).client_url, 1_000.0)

    async def until(self, source: str, member: str, holds: Callable[[Reading], bool]) -> Reading:
        """Look again and again."""
        for _ in count():
            reading = await self.read(source, member)
            if holds(reading):
                return reading
            await asyncio.sleep(0.1)
        raise AssertionError


def all_threads_stopped(pid):
    """SIGSTOP takes effect only once the thread that gets it runs."""
    return all("(stopped)" in one.read_text() for one in Path(f"/proc/{pid}/task").glob("*/status"))


@asynccontextmanager
async def watching(spec: LabSpec) -> AsyncIterator[WatchedLab]:
    async with AsyncExitStack() as stack:
        lab = await stack.enter_async_context(Lab.start(spec))
        files = lab.certificates
        security = Security(files.ca, files.cert, files.key) if files else Security()
        http = await stack.enter_async_context(HttpClient(security))
        clients = {
            url: await stack.enter_async_context(EtcdClient(url, security, deadline_seconds=1.0))
            for url in lab.endpoints
        }
        peers = {member.client_url: member.peer_url for member in lab.members}
        presence = LivenessSource(security, peers.__getitem__, hold_seconds=0.5)
        stack.push_async_callback(presence.aclose)
        sources: list[Source] = [
            StatusSource(clients.__getitem__),
            RaftStatusSource(http),
            MetricsSource(http),
            MembersSource(clients.__getitem__),
            PortsSource(security, peers.__getitem__),
            ProbeSource(clients.__getitem__, http),
            CertificatesSource(security, peers.__getitem__),
            presence,
        ]
        yield WatchedLab(lab, {source.name: source for source in sources})


async def others(lab: Lab) -> tuple[str, list[str]]:
    """Return the leader and the followers."""
    leader = await lab.leader()
    return leader, [member.name for member in lab.members if member.name != leader]


@VERSIONS
async def test_a_member_that_is_well_is_seen_by_every_source(spec: LabSpec) -> None:
    async with watching(spec) as watched:
        leader, (other, _) = await others(watched.lab)
        ids = {member.name: member.member_id for member in watched.lab.members}

        reported = {name: await watched.read(name, leader) for name in watched.sources}

        if not spec.tls:
            assert reported.pop("certificate").failure is Failure.UNSUPPORTED
        assert {r.source: r.detail for r in reported.values() if r.failure} == {}
        for name in ("status", "raftvars", "metrics", "members", "probe"):
            assert reported[name].member == ids[leader]
        assert value(reported["status"], s.LEADER) == value(reported["raftvars"], s.RAFT_LEAD)
        assert value(reported["raftvars"], s.RAFT_STATE) == "leader"
        assert set(values(reported["raftvars"], s.PROGRESS_MATCH)) == set(ids.values())
        assert value(reported["metrics"], s.HAS_LEADER) == 1.0
        assert value(reported["probe"], s.LINEARIZABLE_OK) == 1.0
        assert abs(float(str(value(reported["probe"], s.CLOCK_OFFSET)))) > 1e6  # "now" was 1,000
        assert value(reported["presence"], s.LIVENESS) == "present"
        members = value(reported["members"], s.MEMBER_LIST)
        assert isinstance(members, MemberList)
        assert members.linearizable
        assert {member.id for member in members.members} == set(ids.values())
        if spec.tls:
            assert set(values(reported["certificate"], s.CERTIFICATE_END)) == {
                "client",
                "peer",
                "ours",
            }
            assert value(reported["ports"], s.HANDSHAKE_SECONDS) != 0.0

        found = choose_endpoints([watched.lab.member(other).client_url], members.members, {}, {})
        assert set(found.endpoints) == set(watched.lab.endpoints)


async def test_probing_leaves_nothing_in_the_members_log() -> None:
    # 3.4 and the first 3.5 log each connection to a TLS port that ends without a handshake.
    async with watching(LabSpec(version="3.4", network="loopback", tls=True)) as watched:
        member = watched.lab.members[0]
        before = len(member.log_path.read_text())

        for _ in range(5):
            assert (await watched.read("probe", member.name)).failure is None

        await asyncio.sleep(0.2)
        assert "rejected connection" not in member.log_path.read_text()[before:]


@VERSIONS
async def test_without_a_quorum_each_source_says_what_it_can(spec: LabSpec) -> None:
    async with watching(spec) as watched:
        alone, gone = (await others(watched.lab))[1]
        leader = await watched.lab.leader()
        for name in (gone, leader):
            await watched.read("presence", name)
            await watched.lab.member(name).kill()
        async with asyncio.timeout(HANG_S):
            await watched.until("raftvars", alone, lambda r: value(r, s.RAFT_LEAD) == "")

            candidate = {"pre-candidate", "candidate"}
            await watched.until("raftvars", alone, lambda r: value(r, s.RAFT_STATE) in candidate)

            status = await watched.read("status", alone)
            assert value(status, s.LEADER) == ""
            assert "etcdserver: no leader" in str(value(status, s.STATUS_ERRORS))
            probe = await watched.read("probe", alone)
            assert (probe.failure, value(probe, s.LINEARIZABLE_OK)) == (None, 0.0)
            assert values(probe, s.SERIALIZABLE_SECONDS)
            own = value(await watched.read("members", alone), s.MEMBER_LIST)
            assert isinstance(own, MemberList)
            assert (own.linearizable, len(own.members)) == (False, 3)

            for source in ("status", "raftvars", "metrics", "members"):
                assert (await watched.read(source, gone)).failure is Failure.REFUSED
            assert (await watched.read("probe", gone)).failure is Failure.REFUSED
            dead = await watched.read("ports", gone)
            assert values(dead, s.PORT_STATE) == {"client": "refused", "peer": "refused"}
            left = await watched.read("presence", gone)
            assert (value(left, s.LIVENESS), value(left, s.DISCONNECT)) == ("gone", 0.0)
            assert (await watched.read("presence", gone)).failure is Failure.REFUSED


@VERSIONS
async def test_a_member_that_is_stopped_takes_its_leave(spec: LabSpec) -> None:
    async with watching(spec) as watched:
        name = (await others(watched.lab))[1][0]
        await watched.read("presence", name)

        staying = asyncio.create_task(
            watched.until("presence", name, lambda r: value(r, s.LIVENESS) == "gone")
        )
        await watched.lab.stop_member(name)

        left = await staying
        assert value(left, s.DISCONNECT) == 1.0


@VERSIONS
async def test_a_frozen_member_is_no_more_than_an_open_port(spec: LabSpec) -> None:
    async with watching(spec) as watched:
        name = (await others(watched.lab))[1][0]
        for source in ("status", "presence"):
            await watched.read(source, name)
        watched.lab.member(name).signal(posix.SIGSTOP)
        try:
            await until(lambda: all_threads_stopped(watched.lab.member(name).pid))
            probe = await watched.read("probe", name)
            ports = await watched.read("ports", name)
            presence = await watched.read("presence", name)
        finally:
            watched.lab.member(name).signal(posix.SIGCONT)

        assert probe.failure is Failure.TIMEOUT
        assert values(ports, s.PORT_STATE) == {"client": "open", "peer": "open"}
        assert not values(probe, s.LINEARIZABLE_OK)
        assert value(presence, s.LIVENESS) == "present"
