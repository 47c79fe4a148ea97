"""Runs a planned load test: setup, one step for each rate, cleanup."""

import asyncio
import time
from collections.abc import Coroutine, Mapping, Sequence
from contextlib import AsyncExitStack, suppress
from typing import Final

from etcdscope.clients.etcd.caller import Caller
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.streams import MessageStream
from etcdscope.model.protocols import Source
from etcdscope.model.records import replace
from etcdscope.model.signal import AUTH_REVISION
from etcdscope.model.source import SourceName
from etcdscope.model.text.formatting import count, size
from etcdscope.tools.bench.bottleneck import IdleReads, StepEvidence
from etcdscope.tools.bench.generator import LoadTarget, OpenLoop
from etcdscope.tools.bench.keys import LEASE_SECONDS, LeasedKeys
from etcdscope.tools.bench.observer import LoadObserver
from etcdscope.tools.bench.options import OnProgress
from etcdscope.tools.bench.results import BenchResult, BenchStep, unit_of
from etcdscope.tools.bench.safety import LoadGuard, LoadPlan
from etcdscope.tools.bench.search import next_rate
from etcdscope.tools.bench.tokens import keep_token, request_heads
from etcdscope.tools.bench.verdict import conclude, judge_step
from etcdscope.tools.bench.workloads import STAMP, workload_of

IDLE_READS: Final = 5
PROGRESS_SECONDS: Final = 0.25


def result_of(plan: LoadPlan, stopped: str, steps: Sequence[BenchStep] = ()) -> BenchResult:
    options = plan.options
    run = BenchResult(
        at=time.time(),
        workload=options.workload,
        target_rate=options.rate or 0.0,
        target_p99=options.target_p99,
        value_bytes=max(workload_of(options).sizes),
        find_max=options.rate is None,
        cluster_id=plan.verdict.cluster,
        version=plan.verdict.version,
        members=tuple(sorted(member.name for member in plan.targets)),
        estimated_bytes=plan.growth,
        stopped=stopped,
    )
    return conclude(run, steps)


class LoadTest:
    """One run. ``callers``: by member id, for the plan's targets in their order."""

    def __init__(
        self,
        plan: LoadPlan,
        callers: Mapping[str, Caller],
        sources: Sequence[Source],
        progress: OnProgress,
    ) -> None:
        self._plan, self._options = plan, plan.options
        self._callers = callers
        self._progress = progress
        self._workload = workload_of(plan.options)
        self._keys = LeasedKeys([*callers.values()], self._workload)
        guard = LoadGuard(plan)
        self._observer = LoadObserver(
            plan.window,
            sources,
            [member.endpoint for member in plan.verdict.members if member.reachable],
            lambda reading: self._stop(guard.reason_to_stop(reading)),
        )
        self._targets: list[LoadTarget] = []
        self._idle: dict[str, IdleReads] = {}
        self._loop: OpenLoop | None = None
        self._stopped = ""
        self._writes = 0

    async def run(self) -> BenchResult:
        """Errors: EtcdError, possibly in a group, if the setup fails."""
        self._progress(0.0, "Creating keys")
        await self._keys.grant()
        try:
            async with asyncio.TaskGroup() as group, AsyncExitStack() as stack:
                await self._set_up(group, stack)
                steps = await self._steps()
        finally:
            self._progress(1.0, "Deleting keys")
            deleted = await self._keys.delete()
        left = (
            f"The keys could not be deleted. etcd expires them {LEASE_SECONDS} s after it recovers."
        )
        return replace(
            result_of(self._plan, self._stopped, steps),
            writes=self._writes + self._keys.writes,
            notices=() if deleted else (left,),
        )

    async def _set_up(self, group: asyncio.TaskGroup, stack: AsyncExitStack) -> None:
        def in_background(work: Coroutine[None, None, None]) -> None:
            stack.callback(group.create_task(work).cancel)

        window, workload = self._plan.window, self._workload
        in_background(self._keep_lease())
        await self._keys.create()
        has_users = (window.number(self._plan.verdict.leader, AUTH_REVISION) or 0) > 1
        workload.use_lease(self._keys.lease, authenticated=has_users)
        for member, caller in self._callers.items():
            self._idle[member] = await self._idle_reads(caller)
            target = LoadTarget(
                window.label(member), await caller.connect_bulk(), request_heads(caller)
            )
            stack.callback(target.connection.close)
            self._targets.append(target)
            in_background(keep_token(caller, target))
            if workload.watches:
                keys = {"key": workload.prefix, "range_end": workload.range_end}
                watch = caller.stream("Watch", "Watch", create_request=keys)
                in_background(self._watch(await stack.enter_async_context(watch), target.name))
        await self._observer.poll(SourceName.HOST, SourceName.RAFTVARS, SourceName.PORTS)
        in_background(self._observer.run())

    async def _idle_reads(self, caller: Caller) -> IdleReads:
        times: dict[bool, list[float]] = {True: [], False: []}
        for serializable in (True, False) * IDLE_READS:
            began = time.monotonic()
            await caller.unary("KV", "Range", key=self._workload.prefix, serializable=serializable)
            times[serializable].append(time.monotonic() - began)
        return IdleReads(min(times[True]), min(times[False]))

    async def _steps(self) -> list[BenchStep]:
        steps: list[BenchStep] = []
        fixed, budget = self._options.rate, self._plan.growth - self._workload.setup_bytes
        while not self._stopped and not (fixed and steps) and (rate := fixed or next_rate(steps)):
            if self._workload.growth(rate * self._options.duration) > budget:
                limit = f"{size(self._plan.growth)}, which --max-bytes and the quota allow"
                self._stop(f"The next rate would add more than the {limit}.")
            await self._observer.poll(SourceName.STATUS, SourceName.METRICS)
            if not self._stopped:
                steps.append(step := await self._step(rate))
                budget -= self._workload.growth(step.requests + step.errors)
        return steps

    async def _step(self, rate: float) -> BenchStep:
        observer, options = self._observer, self._options
        observer.evaluate()  # findings from before belong to another rate
        loop = self._loop = OpenLoop(self._workload, self._targets, rate, options.duration)
        began, reporting = time.time(), asyncio.create_task(self._report(loop, rate))
        try:
            step = await loop.run(grace=options.target_p99)
        finally:
            reporting.cancel()
        self._writes += loop.writes
        self._stop(loop.stopped)
        await observer.poll(SourceName.STATUS, SourceName.METRICS, SourceName.HOST)
        findings = observer.evaluate()
        seen = StepEvidence(
            observer.window,
            observer.window.now - began,
            self._plan.verdict.leader,
            self._idle,
            findings,
            writes=self._workload.write_share > 0,
        )
        return judge_step(step, seen, options.target_p99, complete=not self._stopped)

    def _stop(self, reason: str) -> None:
        self._stopped = self._stopped or reason
        if self._loop and self._stopped:
            self._loop.stopped = self._stopped

    async def _report(self, loop: OpenLoop, rate: float) -> None:
        while True:
            self._progress(
                loop.elapsed / self._options.duration,
                f"{count(rate)} {unit_of(self._options.workload)}/s: {count(loop.succeeded)} done,"
                f" {count(loop.waiting)} waiting, {count(loop.errors.total())} errors",
            )
            await asyncio.sleep(PROGRESS_SECONDS)

    async def _keep_lease(self) -> None:
        await self._keys.keep_alive()
        self._stop("The lease of the test's keys expired.")

    async def _watch(self, stream: MessageStream, name: str) -> None:
        with suppress(EtcdError):
            async for response in stream:
                if response.canceled:
                    break
                for event in response.events:
                    if self._loop and len(value := event.kv.value) >= STAMP.size:
                        self._loop.event(STAMP.unpack_from(value)[0])
        self._stop(f"{name} ended the watch.")
