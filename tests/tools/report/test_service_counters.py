"""The counters of availability in /metrics."""

from itertools import pairwise

from prometheus_client.openmetrics.parser import text_string_to_metric_families
from tests.disruptions import gap, stop

from etcdscope.model.disruption import KUBERNETES_API, ServiceRecord
from etcdscope.tools.report.counters import ServiceCounters
from etcdscope.ui.web.exposition import exposition


def state(until, *disruptions):
    return ServiceRecord(((0, until),), disruptions)


def of_etcd(counters):
    return [counters.seconds()["etcd", one] for one in ("available", "unavailable", "not_observed")]


def test_an_outage_that_is_dated_back_lets_no_counter_fall():
    counters, seen = ServiceCounters(0), []
    for now in range(0, 305, 5):
        counters.take(state(now, *[stop(100, min(now, 130))] * (now >= 120)))
        seen += [of_etcd(counters)] if counters.seconds() else []

    assert seen[-1] == [210, 30, 0]
    assert all(a <= b for pair in pairwise(seen) for a, b in zip(*pair, strict=True))


def test_a_restart_counts_as_not_observed_and_the_previous_run_does_not_count_again():
    counters, earlier = ServiceCounters(500), (stop(100, 130), gap(400, 501))
    for now in (400, 501, 560, 600):
        counters.take(state(now, *earlier[: 1 + (now > 400)]))

    assert of_etcd(counters) == [39, 0, 101]


def test_an_outage_counts_although_the_record_drops_it_during_a_long_pause():
    counters = ServiceCounters(0)
    for one in (state(0), state(50, stop(20, 40)), state(5000, gap(50, 5000))):
        counters.take(one)

    assert of_etcd(counters) == [30, 20, 4890]


def test_metrics_have_both_services_and_the_target():
    counters = ServiceCounters(0)
    for now in (0, 50, 100):
        counters.take(state(now, stop(10, 20, KUBERNETES_API)), under_kubernetes=True)

    body, _ = exposition({}, "application/openmetrics-text", {"prod": (counters.seconds(), 0.9995)})

    samples = (s for one in text_string_to_metric_families(body.decode()) for s in one.samples)
    values = {(one.name, *one.labels.values()): one.value for one in samples}
    assert values["etcdscope_service_seconds_total", "prod", "kubernetes", "unavailable"] == 10
    assert values["etcdscope_service_seconds_total", "prod", "etcd", "available"] == 40
    assert values["etcdscope_availability_target_ratio", "prod"] == 0.9995
