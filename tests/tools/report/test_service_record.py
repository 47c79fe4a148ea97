"""The strip of each member and the availability, as they follow from the service record."""

import pytest
from tests.disruptions import errors, gap, slow, stop

from etcdscope.agent.views.service import service_of
from etcdscope.model.disruption import KUBERNETES_API, Requests, ServiceRecord, Witness
from etcdscope.model.finding import CLUSTER, Subject
from etcdscope.tools.report.availability import ServiceState, availability_in

M1, M2 = Subject.member("a1"), Subject.member("a2")
NOSPACE = stop(20, 50, requests=Requests.WRITES, witness=Witness.ALARM, reason="NOSPACE")


def strip(*disruptions, spans=((0, 100),)):
    (member,) = service_of(ServiceRecord(spans, disruptions), {"a1": "m1"}, (0, 100))
    return [(one.begin, f"{one.serves} {one.condition}".strip()) for one in member.periods]


@pytest.mark.parametrize(
    ("disruption", "serves"),
    [
        pytest.param(stop(20, 50, M1, reason="frozen"), "not at all frozen", id="frozen"),
        pytest.param(slow(20, 50, M1), "badly", id="slow"),
        pytest.param(NOSPACE, "reads only", id="an alarm"),
        pytest.param(errors(20, 50, 1.0), "badly", id="errors"),
        pytest.param(gap(20, 50), "unknown", id="the agent did not run"),
    ],
)
def test_the_strip_shows_a_disruption_for_as_long_as_it_lasted(disruption, serves):
    assert strip(disruption) == [(0, "well"), (20, serves), (50, "well")]


def test_the_strip_ignores_other_members_and_api_servers():
    assert strip(stop(20, 50, M2), stop(20, 50, KUBERNETES_API)) == [(0, "well")]


def test_failures_that_one_member_accounts_for_do_not_mark_the_others():
    assert strip(errors(20, 50, 0.2), slow(15, 50, M2)) == [(0, "well")]
    assert strip(errors(20, 50, 0.2))[1] == strip(errors(20, 50, 1.0), slow(15, 50, M2))[1]
    assert strip(errors(20, 50, 0.2))[1] == (20, "badly")


def test_the_strip_shows_the_worst_of_overlapping_disruptions():
    assert strip(slow(0, 100, M1), stop(20, 50, M1)) == [
        (0, "badly"),
        (20, "not at all"),
        (50, "badly"),
    ]


def test_what_goes_on_lasts_until_the_end_of_the_record_and_no_longer():
    assert strip(stop(20, 50, M1, ongoing=True), spans=((10, 60),)) == [
        (0, "unknown"),
        (10, "well"),
        (20, "not at all"),
        (60, "unknown"),
    ]


@pytest.mark.parametrize(
    ("disruptions", "service", "unavailable", "not_observed"),
    [
        pytest.param([], CLUSTER, 0, 10, id="nothing"),
        pytest.param([stop(20, 50), stop(40, 60)], CLUSTER, 40, 10, id="two witnesses"),
        pytest.param([NOSPACE], CLUSTER, 30, 10, id="an alarm"),
        pytest.param([errors(20, 50, 1.0)], CLUSTER, 30, 10, id="all writes are refused"),
        pytest.param([errors(20, 50, 0.3), slow(50, 90)], CLUSTER, 0, 10, id="served badly"),
        pytest.param([stop(20, 50, M1)], CLUSTER, 0, 10, id="one member"),
        pytest.param([stop(20, 30), gap(30, 70), stop(70, 80)], CLUSTER, 20, 50, id="a gap"),
        pytest.param([stop(90, 150)], CLUSTER, 10, 10, id="beyond the period"),
        pytest.param([stop(20, 50, KUBERNETES_API)], CLUSTER, 0, 10, id="etcd without Kubernetes"),
        pytest.param([stop(20, 50, KUBERNETES_API)], KUBERNETES_API, 30, 10, id="Kubernetes"),
    ],
)
def test_time_is_available_only_where_the_record_covers_it_and_has_no_outage(
    disruptions, service, unavailable, not_observed
):
    found = availability_in(ServiceRecord(((10, 200),), tuple(disruptions)), service, (0, 100))

    available = 100 - unavailable - not_observed
    assert [*map(found.seconds, ServiceState)] == [not_observed, available, unavailable]
    assert found.ratio == available / (available + unavailable)
