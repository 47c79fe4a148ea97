"""`defrag`, `move-leader` and `fix`: diagnose, show the plan, ask, and execute it."""

from asyncio import gather
from collections.abc import Callable, Collection
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING, Protocol

from etcdscope.agent.wiring.settings import Settings
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.kubernetes.errors import KubernetesError
from etcdscope.core.detect.facts.restart import awaits_next_start
from etcdscope.core.runbooks.fix import ABOUT_SPACE, QUOTA_EXHAUSTED, plan_fix, plan_member_fix
from etcdscope.core.runbooks.leadership import plan_leader_move
from etcdscope.core.runbooks.preconditions import Readiness, assess, evaluate, fills_quota
from etcdscope.core.runbooks.render import render
from etcdscope.core.runbooks.space import (
    filled_by_live_data,
    plan_defragmentation,
    sufficient_quota,
)
from etcdscope.model.incident import Incident, Step
from etcdscope.model.knowledge.rbac import with_rule
from etcdscope.model.margin import FollowerLinks
from etcdscope.model.plan import (
    NOSPACE,
    ClusterState,
    Defragment,
    Disarm,
    Plan,
    Precondition,
    SaveSnapshot,
    SpacePolicy,
)
from etcdscope.model.protocols import Clock
from etcdscope.model.records import replace
from etcdscope.model.text.formatting import elapsed
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.keyspace import KeyspaceCount
from etcdscope.runtime.clock import SystemClock
from etcdscope.runtime.threads import in_thread
from etcdscope.tools.check.awaited_hashes import awaits_hashes
from etcdscope.tools.check.command import check
from etcdscope.tools.operations.background import (
    Background,
    awaits_disk_space,
    background_of,
    left_after,
)
from etcdscope.tools.operations.caveats import ending, unchecked, write_outage
from etcdscope.tools.operations.cluster_session import ClusterSession, open_session
from etcdscope.tools.operations.connection_flags import with_connection
from etcdscope.tools.operations.executor import (
    ExecutionError,
    PlanExecutor,
    Planner,
    StillFullError,
)
from etcdscope.tools.operations.history_copy import by_hand
from etcdscope.tools.operations.history_keeping import HistoryKeeper, SnapshotDialog
from etcdscope.tools.operations.link_probe import with_links
from etcdscope.tools.operations.local_files import with_local_files
from etcdscope.tools.operations.member_names import find_member
from etcdscope.tools.operations.ok_to_stop import wait_until_ok
from etcdscope.tools.operations.overruled_links import (
    how_to_overrule,
    named_links,
    overrule,
    risks_of,
)
from etcdscope.tools.operations.results import (
    NEEDS_ROOT,
    OperationRequest,
    OperationResult,
    OperationStatus,
)
from etcdscope.tools.operations.skipped import skipped_actions

if TYPE_CHECKING:
    from etcdscope.core.diagnose.step import State

# `check` compares the members' data only if it is asked to observe, however briefly.
HASHING_SECONDS = 1.0


class OperatorDialog(SnapshotDialog, Protocol):
    def observed(self, cluster: ClusterState) -> None: ...

    def show(self, planned: OperationResult) -> None: ...


async def operate(
    settings: Settings, request: OperationRequest, dialog: OperatorDialog
) -> OperationResult:
    """Errors: SettingsError for an unknown member; KubernetesError if etcd is not found."""
    clock = SystemClock()
    try:
        async with open_session(settings, clock) as session:
            result = await _Run(settings, request, dialog, session, clock).run()
            result = with_connection(result, session.connection)
    except EtcdError as error:
        result = OperationResult(OperationStatus.UNKNOWN, error.detail)
        if "permission denied" in error.code:  # recent releases require root even for a status
            result = OperationResult(OperationStatus.REFUSED, NEEDS_ROOT)
    return replace(result, summary=with_rule(result.summary))


async def ok_to_stop(
    settings: Settings,
    member: str,
    wait: float,
    waiting: Callable[[str], None],
    *,
    strict: bool,
    overruled: Collection[tuple[str, str]] = (),
) -> OperationResult:
    clock = SystemClock()

    def awaits(window: Window) -> bool:
        return awaits_hashes(window) or awaits_next_start(window)

    async with open_session(settings, clock) as session:

        async def observe() -> ClusterState:
            return await in_thread(partial(with_local_files, await session.observe()))

        async def examine(before: ClusterState) -> ClusterState:
            background, links = await gather(
                _background(settings, HASHING_SECONDS, awaits), session.links(before, clock)
            )
            cluster = background.without_failed_voters(background.added_to(await observe()))
            return with_links(cluster, links, measured_in=before)

        result = await wait_until_ok(
            member,
            observe,
            examine,
            clock,
            seconds=wait,
            strict=strict,
            waiting=waiting,
            overruled=overruled,
        )
    return replace(result, summary=session.connection.repeated_in(with_rule(result.summary)))


async def _background(
    settings: Settings, observe: float, awaits: Callable[[Window], bool]
) -> Background:
    latest: list[State] = []

    def keep(state: "State") -> None:
        latest[:] = [state]

    await check(settings, observe=observe, watched=keep, awaits=awaits)
    return background_of(latest[0])


@dataclass
class _Run:
    settings: Settings
    request: OperationRequest
    dialog: OperatorDialog
    session: ClusterSession
    clock: Clock
    latest: ClusterState = field(default_factory=ClusterState)

    async def run(self) -> OperationResult:
        result = await self._plan_and_execute()
        summary = f"{result.summary} {write_outage(self.latest, still=True)}"
        return replace(result, summary=summary.strip())

    async def _observe(self) -> ClusterState:
        cluster = self.latest = await self.session.observe()
        self.dialog.observed(cluster)
        if Precondition.QUORUM_KEEPS_SERVING not in self.request.policy.waived:
            return cluster
        # The user accepts downtime, so a member that cannot be observed counts as down.
        members = (replace(member, up=bool(member.up)) for member in cluster.members)
        return replace(cluster, members=tuple(members))

    async def _plan_and_execute(self) -> OperationResult:
        first = await self._observe()
        member_id = "" if (name := self.request.member) is None else find_member(first, name).id
        overruled = named_links(first, self.request.overruled_links)
        background = await self._diagnose(first)
        planner = self._planner(first, member_id, background)
        passes = partial(self._passes, planner)
        links = overrule(background.added_to(first), overruled, passes).links
        background = replace(background, links=links)

        async def observe() -> ClusterState:
            return background.added_to(await self._observe())

        executor = PlanExecutor(
            observe=observe,
            admins=lambda member: self.session.admin(member.endpoint, member.id),
            planner=planner,
            clock=self.clock,
            listener=self.dialog,
            policy=self.request.policy,
            timeout=self.request.timeout,
            pause=self.request.pause,
        )
        planned = self._planned(*await executor.prepare(), background)
        if planned.status is OperationStatus.REFUSED:
            advice = how_to_overrule(planned.cluster, passes)
            planned = replace(planned, summary=f"{planned.summary} {advice}".strip())
        keeper = HistoryKeeper(self.settings, self.request, self.dialog, self.session, self.clock)
        if self._fixes_cluster:
            planned = await keeper.with_earlier_snapshot(planned)
        if planned.status is not OperationStatus.PLANNED:
            return planned
        planned = await keeper.planned(planned)
        manual = by_hand(planned.plan, planned.cluster, background.platform, planned.snapshot)
        planned = replace(planned, runbook=self._runbook(manual, planned.cluster, background))
        self.dialog.show(with_connection(planned, self.session.connection))
        if self.request.dry_run:
            return planned
        # Any user may compact, and would then be stuck with a plan that is half done.
        if (leader := planned.cluster.leader) and await self.session.lacks_root(leader.endpoint):
            return replace(planned, status=OperationStatus.REFUSED, summary=NEEDS_ROOT)
        approved = await keeper.approved_and_saved(planned)
        if approved.status is not OperationStatus.PLANNED:
            return approved
        return await self._execute(executor, approved, background)

    @property
    def _fixes_cluster(self) -> bool:
        return self.request.command == "fix" and self.request.member is None

    async def _diagnose(self, cluster: ClusterState) -> Background:
        outage = self._fixes_cluster and cluster.has_alarm(NOSPACE)
        if observe := 0.0 if outage or self.request.member else self.request.observe:
            self.dialog.waiting(f"Observing the cluster for {elapsed(observe)}.")
        needs_disks = (
            self._fixes_cluster or self.request.command == "defrag"
        ) and Precondition.DISK_SPACE_KNOWN not in self.request.policy.waived
        compares = self.request.command == "move-leader" and self.request.observe > 0

        def awaits(window: Window) -> bool:
            return (needs_disks and awaits_disk_space(window)) or (
                compares and awaits_hashes(window)
            )

        background, links, (keyspace, warnings) = await gather(
            _background(self.settings, max(observe, compares * HASHING_SECONDS), awaits),
            self._links(cluster),
            self._live_data(cluster),
        )
        return replace(
            background,
            causes=frozenset([QUOTA_EXHAUSTED]) if outage else background.causes,
            quota_bytes=self.request.quota_bytes,
            keyspace=keyspace,
            warnings=warnings,
            links=links,
        )

    async def _links(self, cluster: ClusterState) -> FollowerLinks:
        """A write outage does not wait for a link, and is worse than a follower without leader."""
        if cluster.has_alarm(NOSPACE):
            return FollowerLinks()
        return await self.session.links(cluster, self.clock)

    async def _live_data(
        self, cluster: ClusterState
    ) -> tuple[KeyspaceCount | None, tuple[str, ...]]:
        """Count the keys if they may be the cause of NOSPACE; return a warning if that fails."""
        healthy = (voter for voter in cluster.voters if voter.healthy)
        full = [m for m in healthy if fills_quota(m.db_bytes, m) is not False]
        if not (full and self._fixes_cluster and cluster.has_alarm(NOSPACE)):
            return None, ()
        member = min(full, key=lambda one: one.id == cluster.leader_id)
        self.dialog.waiting(f"Measuring the live data on {member.label}.")
        try:
            return await self.session.count_keys(member.endpoint, self.clock), ()
        except EtcdError as error:
            return None, (f"It is unknown whether a compaction frees enough: {error.detail}",)

    def _planner(self, first: ClusterState, member_id: str, background: Background) -> Planner:
        def move(cluster: ClusterState, _: SpacePolicy) -> Plan:
            if member_id:
                gone = Plan(refusal=f"{member_id} is no longer a member.")
                return plan_leader_move(cluster, to) if (to := cluster.member(member_id)) else gone
            if first.leader and cluster.leader and cluster.leader_id != first.leader_id:
                return Plan(notes=(f"Leadership has already moved to {cluster.leader.label}.",))
            return plan_leader_move(cluster)

        if self.request.command == "defrag":
            return plan_defragmentation
        if self.request.command == "move-leader":
            return move
        if member_id:
            return lambda cluster, _: plan_member_fix(cluster, member_id)
        return partial(plan_fix, causes=background.causes)

    def _passes(self, planner: Planner, cluster: ClusterState) -> bool:
        plan, waived = planner(cluster, self.request.policy), self.request.policy.waived
        return not plan.refusal and bool(assess(plan.actions, cluster, waived).holds)

    def _planned(
        self, cluster: ClusterState, plan: Plan, readiness: Readiness, background: Background
    ) -> OperationResult:
        unresolved = background.unresolved_by(plan, cluster) if self._fixes_cluster else ()
        health = evaluate(Precondition.ALL_VOTERS_HEALTHY, cluster)
        if readiness.holds is None:
            status, summary = OperationStatus.UNKNOWN, readiness.reason + self._quota_hint(cluster)
        elif not readiness.holds:
            status, summary = OperationStatus.REFUSED, readiness.reason
        elif plan.actions:
            status, summary = OperationStatus.PLANNED, ""
        elif unresolved:
            status, summary = OperationStatus.REFUSED, "No automatic remedy applies."
        elif self._fixes_cluster and not health.holds:
            status = OperationStatus.UNKNOWN if health.holds is None else OperationStatus.REFUSED
            summary = health.reason
        elif self._fixes_cluster and background.doubt:
            status, summary = OperationStatus.UNKNOWN, background.doubt
        else:
            status, summary = OperationStatus.NOTHING_TO_DO, ""
        risks = (*risks_of(plan, cluster), *background.warnings)
        too_many_keys = filled_by_live_data(cluster) and not sufficient_quota(cluster)
        return OperationResult(
            status,
            summary,
            cluster,
            replace(plan, warnings=(*plan.warnings, *risks, *unchecked(plan, cluster))),
            () if plan.refusal else self._runbook(plan, cluster, background),
            keyspace=background.keyspace if too_many_keys else None,
            unresolved=unresolved,
        )

    def _runbook(
        self, plan: Plan, cluster: ClusterState, background: Background
    ) -> tuple[Step, ...]:
        return render(plan, cluster, background.platform, self.session.connection)

    def _quota_hint(self, cluster: ClusterState) -> str:
        if not self._fixes_cluster or all(m.quota_bytes for m in cluster.members if m.up):
            return ""
        problem = self.session.observer.metrics_problem or "they do not include the quota."
        return f" Give the quota with --quota-backend-bytes, or fix the metrics: {problem}"

    async def _execute(
        self, executor: PlanExecutor, planned: OperationResult, background: Background
    ) -> OperationResult:
        began = self.clock.now() - sum(one.seconds for one in planned.completed)
        try:
            await executor.execute(planned.cluster, planned.plan)
        except (ExecutionError, EtcdError) as error:
            status = OperationStatus.FAILED if executor.sent else OperationStatus.REFUSED
            ended = replace(planned, status=status, summary=str(error))
            if isinstance(error, StillFullError):
                ended = replace(ended, keyspace=background.keyspace)
        else:
            took = elapsed(self.clock.now() - began)
            cluster = background.added_to(self.latest)
            approved = [one for one in planned.plan.actions if not isinstance(one, SaveSnapshot)]
            skipped = (*planned.skipped, *skipped_actions(approved, executor.sent, cluster))
            left, doubt = await self._left(planned)
            ended = replace(planned, status=OperationStatus.DONE, skipped=skipped, unresolved=left)
            ended = replace(ended, summary=ending(ended, cluster, took, doubt))
        return replace(ended, completed=(*planned.completed, *executor.completed))

    async def _left(self, planned: OperationResult) -> tuple[tuple[Incident, ...], str]:
        """Return the incidents that remain after the plan, and the reason if that is unknown."""
        left = [left_after(planned.plan, incident) for incident in planned.unresolved]
        frees = any(isinstance(action, Defragment | Disarm) for action in planned.plan.actions)
        if not (frees and self._fixes_cluster):
            return tuple(left), ""
        self.dialog.waiting("Checking the cluster again.")
        try:
            after = await _background(self.settings, 0.0, lambda _: False)
        except (EtcdError, KubernetesError) as error:
            return tuple(left), str(error)
        of_space = (incident for incident in after.incidents if incident.cause in ABOUT_SPACE)
        others = (incident for incident in left if incident.cause not in ABOUT_SPACE)
        return (*of_space, *others), after.doubt
