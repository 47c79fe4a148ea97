"""The agent's own failures belong to no cluster."""

import json
import socket

import pytest
from tests.agent.sinks.fakes import FakeClock, incident, opened, receiving
from tests.agent.sinks.receivers.test_on_call import deliver
from tests.agent.sinks.test_routing import queued, receiver, silence

from etcdscope.agent.sinks.outbox import Outbox
from etcdscope.agent.sinks.receivers.alertmanager import AlertmanagerOptions
from etcdscope.agent.sinks.tracking import ClusterLabels
from etcdscope.model.finding import SELF, Subject
from etcdscope.model.records import replace

PAGER_FAILS = incident(id="own", cause="sink-failing", subject=Subject("self", "pager"))
STORE_FAILS = incident(id="own", cause="store-failing", subject=SELF)
TEAMS = {"pager": "env=prod", "prod": "env=prod", "staging": "env=staging"}


def agent(routes):
    outbox = Outbox([receiver(matchers, name) for name, matchers in routes.items()], FakeClock())
    for name in ("staging", "prod"):
        outbox.describe(ClusterLabels(name, {"env": name}))
    return outbox


def start(outbox, cluster, fault):
    outbox.put([replace(opened(fault), cluster_name=cluster)])


def notified(outbox):
    names = (one.name for one in outbox.deliveries if one.name != "pager")
    return [name for name in names if any(one.about.id == "own" for one in queued(outbox, name))]


@pytest.mark.parametrize(
    ("matchers", "expected"),
    [("cluster=staging", ["prod"]), ("cluster=~.+", ["prod"]), ("cause=sink-failing", [])],
)
def test_the_team_whose_page_is_stuck_is_told_unless_a_silence_names_the_cause(matchers, expected):
    outbox = agent(TEAMS)
    start(outbox, "prod", incident())
    silence(outbox, matchers)

    start(outbox, "staging", PAGER_FAILS)

    assert notified(outbox) == expected


def test_a_team_is_told_when_its_page_gets_stuck_later():
    outbox = agent(TEAMS | {"all": ""})
    start(outbox, "staging", PAGER_FAILS)
    assert notified(outbox) == ["all"]

    start(outbox, "prod", incident())

    assert notified(outbox) == ["prod", "all"]


@pytest.mark.parametrize(("more", "expected"), [({}, ["prod", "staging"]), ({"all": ""}, ["all"])])
def test_all_teams_are_told_only_if_nobody_else_would_be(more, expected):
    outbox = agent(TEAMS | more)

    start(outbox, "staging", STORE_FAILS)

    assert notified(outbox) == expected


@pytest.mark.parametrize(
    ("fault", "expected"),
    [
        (STORE_FAILS, {"agent": socket.gethostname()}),
        (incident(), {"cluster": "c1", "cluster_name": "prod", "on_call": "storage-team"}),
    ],
)
async def test_an_alert_names_the_agent_or_else_its_only_cluster(fault, expected):
    async with receiving() as there:
        await deliver(AlertmanagerOptions(alertmanager=(there.url,)), [opened(fault)])

    (alert,) = json.loads(there.requests[0].body)
    owners = {"agent", "cluster", "cluster_name", "on_call"}
    assert {name: value for name, value in alert["labels"].items() if name in owners} == expected
