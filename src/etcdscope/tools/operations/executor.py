"""Executes a procedure: observe, plan, run the first action, confirm it, and begin again.

The cluster is the only state, so a run that was killed needs no saved position.
"""

from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from typing import Final, Protocol

from etcdscope.clients.etcd.caller import OutcomeUnknownError
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.identity import WrongMemberError
from etcdscope.core.runbooks.preconditions import Readiness, assess, evaluate
from etcdscope.model.plan import (
    NOSPACE,
    Action,
    ClusterState,
    Defragment,
    Disarm,
    MemberFacts,
    MoveLeader,
    Plan,
    Precondition,
    SpacePolicy,
    member_of,
)
from etcdscope.model.protocols import Clock
from etcdscope.model.records import replace
from etcdscope.model.text.formatting import elapsed
from etcdscope.tools.operations import actions, lock
from etcdscope.tools.operations.actions import Admins, ApiAction
from etcdscope.tools.operations.results import CompletedAction

Planner = Callable[[ClusterState, SpacePolicy], Plan]
POLL_SECONDS: Final = 0.5
# An election, or one slow answer, is over by then.
GRACE_SECONDS: Final = 3.0
# For the effect of a request to show.
CONFIRM_SECONDS: Final = 10.0
# Without a lock, a decision must hold for so long, and for as long as several observations take.
STABLE_SECONDS: Final = 2.0
STABLE_OBSERVATIONS: Final = 4


class ExecutionError(Exception):
    """The run cannot go on; the message says why."""


class StillFullError(ExecutionError):
    """A defragmentation has not freed enough."""


class ExecutionListener(Protocol):
    def started(self, action: Action) -> None: ...

    def waiting(self, reason: str) -> None: ...

    def completed(self, action: CompletedAction) -> None: ...


@dataclass(kw_only=True)
class PlanExecutor:
    """``timeout``: seconds for one request, and for each wait. ``pause``: between two members."""

    observe: Callable[[], Awaitable[ClusterState]]
    admins: Admins
    planner: Planner
    clock: Clock
    listener: ExecutionListener
    policy: SpacePolicy = field(default_factory=SpacePolicy)
    timeout: float = 600.0
    pause: float = 0.0
    sent: list[Action] = field(default_factory=list, init=False)
    completed: list[CompletedAction] = field(default_factory=list, init=False)
    _shown: ClusterState = field(default_factory=ClusterState, init=False)
    _observation_seconds: float = field(default=0.0, init=False)

    async def prepare(self) -> tuple[ClusterState, Plan, Readiness]:
        """Return the plan of now, and whether it may run. Changes nothing.

        Waits for a running defragmentation, which may be that of a run that was killed.
        """
        began, failing_since = self.clock.now(), None
        while True:
            cluster, plan, readiness = await self._plan()
            now = self.clock.now()
            if readiness.holds or now - began > self.timeout:
                return cluster, plan, readiness
            if busy := next((m for m in cluster.members if m.defragmenting), None):
                self.listener.waiting(f"{busy.label} is being defragmented.")
                failing_since = None
            elif failing_since is None:
                failing_since = now
            elif now - failing_since > GRACE_SECONDS or all(m.healthy for m in cluster.members):
                return cluster, plan, readiness
            await self.clock.sleep(POLL_SECONDS)

    async def execute(self, shown: ClusterState, approved: Plan) -> None:
        """Run until nothing of the approved plan is left. Errors: ExecutionError, EtcdError."""
        self._shown = shown
        allowed = set(map(_identity, approved.actions))
        self._skip(*(m.id for m in shown.members if (Defragment, m.id) not in allowed))
        progressed = self.clock.now()
        while True:
            cluster, plan, readiness = await self.prepare()
            if not readiness.holds:
                raise ExecutionError(readiness.reason)
            if not plan.actions:
                return
            action = self._permitted(plan, allowed)
            if await self._attempt(action, cluster, plan):
                progressed = self.clock.now()
            elif self.clock.now() - progressed > self.timeout:
                raise ExecutionError(
                    f"This run did not get the lock within {elapsed(self.timeout)}."
                )
            else:
                await self.clock.sleep(POLL_SECONDS)

    async def _plan(self) -> tuple[ClusterState, Plan, Readiness]:
        began = self.clock.now()
        cluster = await self.observe()
        self._observation_seconds = self.clock.now() - began
        if self.sent:  # a compaction comes first or not at all: new revisions do not repeat it
            cluster = replace(cluster, compacted_revision=cluster.revision)
        plan = self.planner(cluster, self.policy)
        if lost := self._lost_voter(cluster, plan):
            return cluster, plan, evaluate(Precondition.MEMBER_HEALTHY, cluster, lost)
        if plan.refusal:
            return cluster, plan, Readiness(holds=False, reason=plan.refusal)
        return cluster, plan, assess(plan.actions, cluster, self.policy.waived)

    def _lost_voter(self, cluster: ClusterState, plan: Plan) -> MemberFacts | None:
        """Return a voter that is down now, although the approved defragmentations counted on it."""
        if not any(isinstance(action, Defragment) for action in plan.actions):
            return None
        expected = {voter.id for voter in self._shown.voters if not voter.down}
        return next((m for m in cluster.voters if m.down and m.id in expected), None)

    def _skip(self, *member_ids: str) -> None:
        self.policy = replace(self.policy, skip=self.policy.skip.union(member_ids))

    def _permitted(self, plan: Plan, allowed: set[tuple[type, str]]) -> ApiAction:
        """Return the first action, if the user has approved it and it was not sent before."""
        action, *rest = plan.actions
        # After an election, another transfer than the approved one clears the way.
        purpose = rest[0] if rest and isinstance(action, MoveLeader) else action
        approved = not allowed.isdisjoint(map(_identity, (action, purpose)))
        if not approved or not isinstance(action, ApiAction):
            raise ExecutionError("The cluster has changed since the plan was shown. Run it again.")
        if _identity(action) not in map(_identity, self.sent):
            return action
        if isinstance(action, Defragment) and action.member:
            raise StillFullError(f"{action.member.label} is still full after its defragmentation.")
        raise ExecutionError(f"An action was undone: it no longer holds that {action.ensures}.")

    async def _attempt(self, action: ApiAction, cluster: ClusterState, plan: Plan) -> bool:
        """Perform the action, unless another run is in the way; return whether it was performed."""
        alarmed = cluster.has_alarm(NOSPACE)
        if alarmed and isinstance(action, Defragment) and action.member:
            await actions.await_compaction(self.admins(action.member), self.timeout)
        defragments = any(isinstance(one, Defragment) for one in plan.actions)
        if cluster.single or not defragments or (alarmed and not isinstance(action, Defragment)):
            await self._perform(action, cluster)
            return True
        async with self._turn(cluster) as valid_until:
            if valid_until is None:
                self.listener.waiting("Another run of etcdscope holds the lock.")
                return False
            cluster, plan, readiness = await self._plan()
            same = [*map(_identity, plan.actions[:1])] == [_identity(action)]
            same = same and cluster.has_alarm(NOSPACE) == alarmed
            if not (same and readiness.holds and self.clock.now() < valid_until):
                return False
            await self._perform(action, cluster)
        if isinstance(action, Defragment) and plan.actions[1:] and not alarmed:
            await self.clock.sleep(self.pause)
        return True

    @asynccontextmanager
    async def _turn(self, cluster: ClusterState) -> AsyncIterator[float | None]:
        """Yield until when a request may be sent after one more observation; None: not now.

        NOSPACE refuses the lock. Then all runs choose the same member in the same state, and each
        waits for twice as long as a decision stays valid. So a request that another run based on
        an earlier state has arrived, and shows in the observation.
        """
        if not cluster.has_alarm(NOSPACE):
            valid_until = self.clock.now() + lock.TTL_SECONDS * 2 / 3
            async with lock.try_lock(actions.via_leader(self.admins, cluster)) as held:
                yield valid_until if held else None
            return
        stable = max(STABLE_SECONDS, STABLE_OBSERVATIONS * self._observation_seconds)
        await self.clock.sleep(stable)
        yield self.clock.now() + stable / 2

    async def _perform(self, action: ApiAction, cluster: ClusterState) -> None:
        began, failure = self.clock.now(), None
        self.listener.started(action)
        self.sent.append(action)
        try:
            await actions.send(action, cluster, self.admins, self.timeout)
        except WrongMemberError:
            self.sent.pop()
            raise
        except OutcomeUnknownError as error:
            self.listener.waiting("etcd has not confirmed the request; it is not sent again.")
            failure = error
        except EtcdError as error:
            if isinstance(action, MoveLeader) and "not leader" in error.code:
                return  # another run, or an election, was faster
            raise
        cluster, result = await self._confirm(action, failure)
        if isinstance(action, Disarm):
            await actions.try_a_write(actions.via_leader(self.admins, cluster))
        if isinstance(action, Defragment) and action.member:
            self._skip(action.member.id)
        self.completed.append(CompletedAction(action, result, self.clock.now() - began))
        self.listener.completed(self.completed[-1])

    async def _confirm(
        self, action: ApiAction, failure: EtcdError | None
    ) -> tuple[ClusterState, str]:
        """Wait for the postcondition; for long only while the member is at work."""
        began = self.clock.now()
        while True:
            cluster = await self.observe()
            if result := actions.achieved(action, cluster, acknowledged=failure is None):
                return cluster, result
            member = cluster.member((member_of(action) or MemberFacts()).id)
            why = evaluate(Precondition.MEMBER_HEALTHY, cluster, member).reason if member else ""
            limit = CONFIRM_SECONDS
            if isinstance(action, Defragment) and member and _at_work(member):
                self.listener.waiting(why)
                limit += self.timeout
            if self.clock.now() - began > limit:
                why = why or (failure.detail if failure else "")
                raise ExecutionError(f"Could not confirm that {action.ensures}. {why}".strip())
            await self.clock.sleep(POLL_SECONDS)


def _at_work(member: MemberFacts) -> bool:
    return bool(member.defragmenting or (member.up and not member.caught_up))


def _identity(action: Action) -> tuple[type, str]:
    member = member_of(action)
    return type(action), member.id if member else ""
