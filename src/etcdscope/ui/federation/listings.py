"""The incidents, the availability and the receivers of several agents, each as one list."""

import asyncio
from collections.abc import Callable
from typing import TypeVar
from urllib.parse import urlencode

import msgspec

from etcdscope.model.records import replace
from etcdscope.ui.federation.agent import RemoteAgent
from etcdscope.ui.federation.clusters import Federation
from etcdscope.ui.web.answers import Refusal
from etcdscope.ui.web.availability import ClusterMonth, FleetMonthObject, MonthQuery, month_of
from etcdscope.ui.web.fleet_incidents import (
    FleetIncident,
    FleetIncidentsObject,
    FleetIncidentsQuery,
    most_important,
)
from etcdscope.ui.web.receivers import (
    NotificationsObject,
    NotificationsQuery,
    ReceiversObject,
    ReceiverTest,
    RepliesObject,
)
from etcdscope.ui.web.routes import find_cluster

Listing = TypeVar("Listing")


async def federated_incidents(
    federation: Federation, query: FleetIncidentsQuery
) -> FleetIncidentsObject:
    """Return the incidents of each cluster from the agent that shows it, which is one of a pair."""
    path = f"/incidents?{urlencode(msgspec.to_builtins(query))}"
    answers, failures = await _ask_all(federation, path, FleetIncidentsObject)
    rows: list[FleetIncident] = []
    for agent, answer in answers.items():
        shown = {*federation.of(agent)}
        named = (replace(row, key=federation.key(agent, row.key)) for row in answer.incidents)
        rows += (row for row in named if row.key in shown)
        failures += answer.failures
    return most_important(rows, failures, truncated=any(one.truncated for one in answers.values()))


async def federated_months(
    federation: Federation, now: Callable[[], float], query: MonthQuery
) -> FleetMonthObject:
    """Return the month of each cluster from the agent that shows it."""
    month = month_of(query, now())
    path = f"/availability?{urlencode({'month': month.key, 'timezone': query.timezone})}"
    answers, failures = await _ask_all(federation, path, FleetMonthObject)
    rows: list[ClusterMonth] = []
    for agent, answer in answers.items():
        shown = {*federation.of(agent)}
        named = (replace(row, key=federation.key(agent, row.key)) for row in answer.clusters)
        rows += (row for row in named if row.key in shown)
        failures += answer.failures
    return FleetMonthObject(clusters=tuple(rows), failures=tuple(dict.fromkeys(failures)))


class FederatedReceivers:
    """Each agent notifies by itself, so each has its own receivers."""

    def __init__(self, federation: Federation) -> None:
        self._federation = federation

    async def all(self) -> ReceiversObject:
        answers, failures = await _ask_all(self._federation, "/receivers", ReceiversObject)
        receivers = (
            replace(receiver, agent=receiver.agent or agent.address.name)
            for agent, answer in answers.items()
            for receiver in answer.receivers
        )
        failures += (failure for answer in answers.values() for failure in answer.failures)
        return ReceiversObject(receivers=tuple(receivers), failures=tuple(failures))

    async def notifications(self, query: NotificationsQuery) -> NotificationsObject:
        cluster = find_cluster(self._federation.clusters, query.cluster)
        own = urlencode({"cluster": cluster.own_key, "incident": query.incident})
        return await _ask(cluster.agent, f"/notifications?{own}", NotificationsObject)

    async def test(self, test: ReceiverTest) -> RepliesObject:  # noqa: ARG002
        raise Refusal(409, "This agent has no receivers of its own. Test each agent behind it.")


async def _ask_all(
    federation: Federation, path: str, shape: type[Listing]
) -> tuple[dict[RemoteAgent, Listing], list[str]]:
    """Return the answers, and a sentence for each agent that gave none."""
    answers: dict[RemoteAgent, Listing] = {}
    failures: list[str] = []

    async def collect(agent: RemoteAgent) -> None:
        try:
            answers[agent] = await _ask(agent, path, shape)
        except Refusal as refusal:
            failures.append(str(refusal))

    agents = [*federation.agents]
    await asyncio.gather(*map(collect, agents))
    return {agent: answers[agent] for agent in agents if agent in answers}, sorted(failures)


async def _ask(agent: RemoteAgent, path: str, shape: type[Listing]) -> Listing:
    if agent.trouble:
        raise Refusal(503, f"{agent.address.name}: {agent.trouble}")
    return await agent.call("GET", path, None, shape)
