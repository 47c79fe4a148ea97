"""Which disruptions are listed as costs, and which incident is their cause."""

import pytest
from tests.disruptions import slow, stop

from etcdscope.core.diagnose.disruption_cause import disruption_cause
from etcdscope.model.finding import CLUSTER, Severity
from etcdscope.model.incident import Incident
from etcdscope.model.records import replace
from etcdscope.tools.report.availability import Availability
from etcdscope.tools.report.costs import greatest_costs
from etcdscope.tools.report.service_history import ServiceHistory

OUTAGE = stop(100, 116)


def costs(disruptions, incidents=()):
    causes = tuple(filter(None, map(disruption_cause, incidents)))
    history = ServiceHistory((0, 9000), Availability(()), None, 0, tuple(disruptions), causes, ())
    return greatest_costs(history)


def incident(cause, opened_at, **more):
    one = Incident(cause, "c", cause, CLUSTER, Severity.CRITICAL, cause, 0.9, opened_at, opened_at)
    return replace(one, closed_at=140, disruptions=(OUTAGE,), **more)


@pytest.mark.parametrize(
    ("disruptions", "seconds"),
    [
        pytest.param([stop(0, 10), stop(15, 20)], [15], id="an outage that returns at once"),
        pytest.param([stop(0, 10), slow(10, 90), stop(90, 110)], [20, 10, 80], id="slow between"),
        pytest.param([slow(95, 100), OUTAGE], [16], id="slow just before"),
        pytest.param([slow(0, 30), slow(90, 120), slow(900, 902)], [60], id="slow on and off"),
    ],
)
def test_disruptions_that_belong_together_are_one_row(disruptions, seconds):
    assert [one.seconds for one in costs(disruptions)[0]] == seconds


def test_only_the_worst_are_listed_and_all_are_counted():
    listed, count = costs([stop(100 * n, 101 * n) for n in range(1, 13)])

    assert ([one.seconds for one in listed], count) == ([*range(12, 2, -1)], 12)


def test_an_incident_that_opens_late_in_an_outage_is_not_its_cause():
    late = incident("storage-stalled-together", 115, outage_began_at=100)
    first = incident("quorum-lost", 70, outage_began_at=100)

    assert [one.cause for one in costs([OUTAGE], [late, first])[0]] == ["quorum-lost"]


def test_an_unrelated_incident_at_the_same_time_is_no_cause():
    assert [one.cause for one in costs([OUTAGE], [incident("backup-stale", 99)])[0]] == [None]
