"""Runs commands, the poller and the rules against a store, at times of the recording."""

import asyncio
import json
import re
from collections import defaultdict
from contextlib import redirect_stderr, redirect_stdout
from io import BytesIO, TextIOWrapper
from types import SimpleNamespace
from unittest.mock import patch

from tests.system.monitoring_stacks.recording import END
from tests.system.monitoring_stacks.scraping import T0
from tests.system.monitoring_stacks.stores import Paced

from etcdscope.agent.monitoring.scraped import ScrapedEngine
from etcdscope.agent.sources.prometheus.discovery import TargetDiscovery
from etcdscope.agent.sources.prometheus.history import PrometheusHistory
from etcdscope.agent.sources.prometheus.live import Poller
from etcdscope.agent.sources.prometheus.roster import ClusterRoster
from etcdscope.agent.sources.prometheus.selectors import Scope
from etcdscope.cli import main
from etcdscope.clients.prometheus.client import PrometheusAccess, PrometheusClient
from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.diagnose.step import State
from etcdscope.inputs.durations import parse_duration
from etcdscope.model.finding import SELF
from etcdscope.model.incident import warnings_and_critical
from etcdscope.tools import dashboard as grafana
from etcdscope.tools.rules.alerting import alerting_rules
from etcdscope.tools.rules.recording import RECORDED

EVALUATION_INTERVAL = 30


def command(*words, at=END):
    out, err = (TextIOWrapper(BytesIO(), "utf-8", write_through=True) for _ in range(2))
    with (
        patch("etcdscope.app.scraped.time", lambda: T0 + at),
        patch("etcdscope.app.scraped_settings.time", lambda: T0 + at),
        patch("etcdscope.cli.flags.access.Output.open_log"),
        redirect_stdout(out),
        redirect_stderr(err),
    ):
        code = main([*words])
    return SimpleNamespace(
        code=code, out=out.buffer.getvalue().decode(), err=err.buffer.getvalue().decode()
    )


def check(url, at, *flags):
    """Return the result of `check`, with the JSON object of each cluster, the worst first."""
    ran = command("check", "--prometheus", url, "--json", *flags, at=at)
    ran.clusters = [json.loads(line) for line in ran.out.splitlines()]
    return ran


def causes(cluster):
    return [one["cause"] for one in cluster["incidents"] if one["severity"] != "info"]


async def watch(url, since, until, *, monitors=None, every=10):
    """Poll the store as an agent does. Return its incidents, retired clusters and queries."""
    seen = SimpleNamespace(incidents=defaultdict(dict), engines={}, retired=[], queries=[])
    clock = Paced(T0 + since, every)

    class Client(PrometheusClient):
        async def query(self, query, *more):
            answer = await super().query(query, *more)
            seen.queries.append((clock.now() - T0, query, answer))
            return answer

    def start(cluster):
        def deliver(_, events):
            for one in warnings_and_critical(
                [event.incident for event in events if event.incident]
            ):
                seen.incidents[cluster.name][one.id] = one

        spans, neighbours = poller.spans(cluster), poller.neighbours()
        engine = ScrapedEngine(cluster, spans, State(DETECTORS), deliver, neighbours=neighbours)
        seen.engines[cluster.name] = engine
        tasks.append(group.create_task(engine.run()))

    async with Client(PrometheusAccess(url)) as client, asyncio.TaskGroup() as group:
        roster = ClusterRoster(TargetDiscovery(client, Scope()), (), monitors)
        roster.on_new, roster.on_retired = start, lambda name, _: seen.retired.append(name)
        roster.is_failing = lambda name: any(
            one.open and one.subject != SELF for one in seen.incidents[name].values()
        )
        poller = Poller(PrometheusHistory(client), roster, clock, timeout=3600)
        tasks = [group.create_task(poller.run())]
        await clock.reaches(T0 + until)
        for task in tasks:
            task.cancel()
    return seen


async def firing(url, settings):
    """Return the alerts that fire, by time. The store evaluates recorded series in place."""

    def expanded(expr):
        def recorded(match):
            subquery = f"[{match[2]}:{EVALUATION_INTERVAL}s]" if match[2] else ""
            return f"({expanded(settings.filled(RECORDED[match[1]]))}){subquery}"

        return re.sub(r"(\w+:etcd_\w+:\w+)(?:\[(\w+)])?", recorded, expr)

    alerts = defaultdict(list)
    async with PrometheusClient(PrometheusAccess(url)) as client:
        for rule in alerting_rules(settings):
            hold = int(parse_duration(rule.hold, "for")) if rule.hold else 0
            for series in await client.range(
                expanded(rule.expr), T0, T0 + END, EVALUATION_INTERVAL
            ):
                active = {round(at - T0) for at, _ in series.values}
                for at in active:
                    if active.issuperset(range(at - hold, at, EVALUATION_INTERVAL)):
                        alerts[at].append(rule.alert)
    return alerts


async def panel(url, title, labels, at):
    """Return the numbers in a panel of the cluster dashboard, with ``labels`` as its variables."""
    (found,) = (one for one in grafana.board("cluster")["panels"] if one["title"] == title)
    expr = re.sub(
        r"\$([a-z]\w+)", lambda name: labels.get(name[1], ""), found["targets"][0]["expr"]
    )
    async with PrometheusClient(PrometheusAccess(url)) as client:
        return [series.value[1] for series in await client.query(expr, T0 + at)]
