"""`bench`: checks the cluster, and connects a load test to its members."""

import os
from collections import deque
from contextlib import AsyncExitStack
from typing import Final

from etcdscope.agent.wiring.access import EtcdRoute, endpoints_of, route_to
from etcdscope.agent.wiring.connection import connection_of
from etcdscope.agent.wiring.settings import Settings
from etcdscope.agent.wiring.watching import open_sources
from etcdscope.core.diagnose.step import State
from etcdscope.model.records import replace
from etcdscope.model.timeseries.window import Window
from etcdscope.runtime.clock import SystemClock
from etcdscope.tools.bench.options import LoadOptions, OnProgress
from etcdscope.tools.bench.results import BenchResult
from etcdscope.tools.bench.runner import LoadTest
from etcdscope.tools.bench.safety import LoadPlan, plan_load, refusal
from etcdscope.tools.check.command import check

# The deadline of setup and cleanup, which have to work on a slow cluster too.
SETUP_SECONDS: Final = 10.0
POLL_SECONDS: Final = 3.0


async def prepare(settings: Settings, options: LoadOptions) -> LoadPlan:
    """Read the cluster's state, and plan the test. Changes nothing."""
    latest = deque[State](maxlen=1)
    checked = await check(settings, watched=latest.append)
    return plan_load(options, checked.verdict, latest[0].window if latest else Window())


def refusal_of(settings: Settings, plan: LoadPlan) -> str:
    """Return why the test must not run, with the user's flags in any command that it names."""
    connection = connection_of(EtcdRoute(settings.access), settings, os.environ)
    return connection.repeated_in(refusal(plan))


async def execute(settings: Settings, plan: LoadPlan, progress: OnProgress) -> BenchResult:
    """Run a plan that has no refusal."""
    async with AsyncExitStack() as stack:
        route = await route_to(settings, SystemClock(), stack)
        members = [member.id for member in plan.verdict.members]
        clients = route.clients(await endpoints_of(route.access), POLL_SECONDS, members)
        stack.push_async_callback(clients.aclose)
        sources = await open_sources(
            settings, route, clients, lambda: plan.window, stack, liveness=False
        )
        deadline = max(route.access.command_timeout, SETUP_SECONDS)
        callers = {
            member.id: await stack.enter_async_context(clients.caller(member.endpoint, deadline))
            for member in plan.targets
        }
        result = await LoadTest(plan, callers, sources, progress).run()
    summary = connection_of(route, settings, os.environ).repeated_in(result.bottleneck.summary)
    return replace(result, bottleneck=replace(result.bottleneck, summary=summary))
