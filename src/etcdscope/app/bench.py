"""`bench`: checks the cluster, and connects a load test to its members."""

import os
from collections import deque
from contextlib import AsyncExitStack
from typing import Final

from etcdscope.app.access import EtcdRoute, endpoints_of, route_to
from etcdscope.app.checking import check
from etcdscope.app.connection import connection_of
from etcdscope.app.settings import Settings
from etcdscope.app.watching import open_sources
from etcdscope.diagnose.step import State
from etcdscope.loadtest.options import LoadOptions, OnProgress
from etcdscope.loadtest.runner import LoadTest
from etcdscope.loadtest.safety import LoadPlan, plan_load, refusal
from etcdscope.model.commands.bench import BenchResult
from etcdscope.model.records import replace
from etcdscope.model.timeseries.window import Window
from etcdscope.runtime.clock import SystemClock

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
