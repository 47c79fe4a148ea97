"""A cluster in virtual time, for the timing and the lost answers that a real one rarely shows."""

import asyncio
from dataclasses import dataclass
from itertools import count
from random import Random

from tests.virtual_time import VirtualClock, VirtualLoop

from etcdscope.clients.etcd.caller import OutcomeUnknownError
from etcdscope.model.cluster import Alarm
from etcdscope.model.plan import NOSPACE, ClusterState, MemberFacts
from etcdscope.model.reading import Failure
from etcdscope.model.records import replace
from etcdscope.tools.operations.executor import PlanExecutor

MIB = 1 << 20
ALARM = (Alarm(NOSPACE, "a1"),)


def cluster_of(voters=3, *, size=600, used=100, alarms=(), **changes):
    """Return a healthy cluster with a quota of 1000 MiB, led by m1; ``changes`` by member name."""
    members = (
        MemberFacts(
            id=f"a{n}",
            name=f"m{n}",
            endpoint=f"m{n}",
            version="3.5.30",
            started=True,
            up=True,
            caught_up=True,
            db_bytes=size * MIB,
            db_in_use_bytes=used * MIB,
            quota_bytes=1000 * MIB,
        )
        for n in range(1, voters + 1)
    )
    members = tuple(replace(one, **changes.get(one.name, {})) for one in members)
    return ClusterState(
        members=members, complete=True, leader_id="a1", alarms=alarms, revision=9000
    )


def simulate(work):
    with asyncio.Runner(loop_factory=VirtualLoop) as runner:
        return runner.run(work)


class Simulation:
    def __init__(self, state, seed=0, defrag_seconds=3.0):
        self.state, self.defrag_seconds = state, defrag_seconds
        self.random, self.clock = Random(seed), VirtualClock()
        self.requests, self.running, self.most_blocked = [], [], 0
        self.leases, self.lock_keys, self.lease_ids = {}, [], count(1)
        self.after_action = lambda: None
        self.drops_requests = False

    def change(self, name, **facts):
        members = (replace(m, **facts) if m.name == name else m for m in self.state.members)
        self.state = replace(self.state, members=tuple(members))

    async def latency(self):
        await asyncio.sleep(self.random.uniform(0, 0.3))

    async def observe(self):
        await self.latency()
        state = self.state
        await self.latency()
        return state

    async def run(self, planner, **options):
        executor = PlanExecutor(
            observe=self.observe,
            admins=lambda member: SimulatedAdmin(self, member.name),
            planner=planner,
            clock=self.clock,
            listener=self,
            **options,
        )
        cluster, plan, _ = await executor.prepare()
        await executor.execute(cluster, plan)

    def started(self, _):
        pass

    waiting = started

    def completed(self, _):
        self.after_action()


@dataclass
class SimulatedAdmin:
    world: Simulation
    name: str

    async def defragment(self, seconds):
        world = self.world
        await world.latency()
        world.requests.append(f"defragment {self.name}")
        if world.drops_requests:
            raise OutcomeUnknownError(Failure.CLOSED, "The connection was closed.")
        world.running.append(self.name)
        world.most_blocked = max(world.most_blocked, len(set(world.running)))
        world.change(self.name, defragmenting=True)
        takes = world.defrag_seconds * world.running.count(self.name)
        asyncio.get_running_loop().call_later(takes, self._finish)
        await asyncio.sleep(min(takes, seconds))
        if takes > seconds:
            raise OutcomeUnknownError(Failure.TIMEOUT, "The request timed out.")

    def _finish(self):
        self.world.running.remove(self.name)
        used = next(m.db_in_use_bytes for m in self.world.state.members if m.name == self.name)
        self.world.change(self.name, defragmenting=self.name in self.world.running, db_bytes=used)

    async def compact(self, revision, _):
        if revision > 0:
            await self._apply("compact", compacted_revision=revision)

    async def disarm_nospace(self, _):
        await self._apply("disarm", alarms=())

    async def move_leader(self, member_id):
        await self._apply("move", leader_id=member_id)

    async def _apply(self, request, **changes):
        await self.world.latency()
        self.world.requests.append(request)
        self.world.state = replace(self.world.state, **changes)

    async def grant_lease(self, seconds):
        assert not self.world.state.alarms
        lease = next(self.world.lease_ids)
        self.world.leases[lease] = self.world.clock.now() + seconds
        return lease

    async def revoke_lease(self, lease):
        self.world.leases[lease] = 0

    async def put(self, _key, _value, lease):
        await self.world.latency()
        self.world.lock_keys.append(lease)

    async def oldest_lease(self, _):
        world = self.world
        return next(lease for lease in world.lock_keys if world.leases[lease] > world.clock.now())
