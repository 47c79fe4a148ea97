"""Which requests of etcd's clients fail, by etcd's own counts."""

import pytest
from tests.core.detect.scrapes import counter_of
from tests.core.detect.windows import ago, was_away, window

from etcdscope.core.detect.facts.answers import failures, is_fault_of_etcd, requests_may_fail
from etcdscope.model.knowledge.grpc_codes import code_of_counter
from etcdscope.model.signal import (
    EVENTS_SENT,
    GRPC_ERRORS,
    GRPC_HANDLED,
    GRPC_STARTED,
    LINEARIZABLE_SECONDS,
    METRICS_SECONDS,
    PARTNER_POLLS,
    WATCH_REQUESTS,
    WATCH_RESPONSES,
    WATCHERS,
)

DENIED_READ = "etcdserverpb.KV/Range/PermissionDenied"
DENIED_WRITE = "etcdserverpb.KV/Put/PermissionDenied"
REFUSED_STATUS = "etcdserverpb.Maintenance/Status/FailedPrecondition"


@pytest.mark.parametrize(
    ("seconds", "failed", "expected"),
    [
        pytest.param(1.0, {DENIED_READ: 8}, False, id="probes"),
        pytest.param(1.0, {DENIED_READ: 8, REFUSED_STATUS: 4}, False, id="probes and a status"),
        pytest.param(0.25, {DENIED_READ: 4}, False, id="probes between close scrapes"),
        pytest.param(0.25, {DENIED_READ: 12}, True, id="clients between close scrapes"),
        pytest.param(5.0, {DENIED_READ: 60}, True, id="clients"),
        pytest.param(1.0, {DENIED_READ: 8, DENIED_WRITE: 4}, True, id="writes too"),
    ],
)
def test_the_probes_of_another_etcdscope_are_not_failing_clients(seconds, failed, expected):
    def counter(increase):
        return ago((0.1 + seconds, 100.0), (0.1, 100.0 + increase))

    scrapes = {
        METRICS_SECONDS: ago((0.1 + seconds, 0.01), (0.1, 0.01)),
        GRPC_HANDLED: {"OK": counter(0)},
        GRPC_ERRORS: {key: counter(calls) for key, calls in failed.items()},
        GRPC_STARTED: {key.rpartition("/")[0]: counter(calls) for key, calls in failed.items()},
    }

    assert requests_may_fail(window({"m1": scrapes, "m2": {}, "m3": {}})) is expected


@pytest.mark.parametrize(("succeeded", "expected"), [(10, True), (100, False)])
def test_the_reads_of_another_etcdscope_do_not_hide_failing_reads(succeeded, expected):
    def counter(increase):
        return ago((5.1, 100.0), (0.1, 100.0 + increase))

    scrapes = {
        METRICS_SECONDS: ago((5.1, 0.01), (0.1, 0.01)),
        GRPC_HANDLED: {"OK": counter(succeeded)},
        GRPC_ERRORS: {"etcdserverpb.KV/Range/OutOfRange": counter(8)},
        GRPC_STARTED: {"etcdserverpb.KV/Range": counter(8 + succeeded)},
    }

    assert requests_may_fail(window({"m1": scrapes, "m2": {}, "m3": {}})) is expected


@pytest.mark.parametrize(
    ("partner_polls", "of_clients", "expected"),
    [(1.0, 0, {"reads": 1.0}), (1.0, 15, {"reads": 0.25}), (0.0, 0, {"reads": 0.33})],
)
def test_the_other_agent_of_a_pair_is_no_client(partner_polls, of_clients, expected):
    """In five seconds, five reads of clients fail. Each agent reads ten times."""
    scrapes = {
        METRICS_SECONDS: ago(*((age, 0.01) for age, _ in counter_of([0] * 6).values)),
        GRPC_HANDLED: {"OK": counter_of([0] * 6)},
        GRPC_STARTED: {"etcdserverpb.KV/Range": counter_of([5 + of_clients + 10] * 6)},
        GRPC_ERRORS: {"etcdserverpb.KV/Range/OutOfRange": counter_of([5] * 6)},
        LINEARIZABLE_SECONDS: [0.002] * 80,
    }

    found = failures(window({"m1": scrapes, "": {PARTNER_POLLS: partner_polls}}))

    assert {one.requests.value: round(one.share, 2) for one in found} == expected


def test_the_calls_before_a_members_absence_do_not_dilute_the_failures():
    def scrapes(*counts):
        """Each has its age, and the writes and failures so far."""
        return {
            METRICS_SECONDS: ago(*((age, 0.01) for age, _, _ in counts)),
            GRPC_HANDLED: {"OK": ago(*((age, calls - failed) for age, calls, failed in counts))},
            GRPC_STARTED: {"etcdserverpb.KV/Put": ago(*((age, n) for age, n, _ in counts))},
            GRPC_ERRORS: {"etcdserverpb.KV/Put/Internal": ago(*((age, n) for age, _, n in counts))},
        }

    m1 = scrapes((11, 0.0, 0.0), (6, 100.0, 80.0), (1, 200.0, 160.0))
    m2 = scrapes((41, 0.0, 0.0), (36, 100.0, 0.0), (6, 150.0, 0.0), (1, 250.0, 80.0))

    (found,) = failures(was_away(window({"m1": m1, "m2": m2}), "m2", since=36, until=6))

    assert found.share == pytest.approx(0.8)


def lasting_failures(steps, signals):
    """Return the share of each kind of request whose failure lasts."""
    times = ago(*((age, 0.01) for age, _ in counter_of([0] * steps).values))
    usual = {METRICS_SECONDS: times, GRPC_HANDLED: {"OK": counter_of([0] * steps)}}
    found = failures(window({"m1": usual | signals, "m2": {}, "m3": {}}))
    return {one.requests.value: round(one.share, 2) for one in found if one.is_lasting}


@pytest.mark.parametrize(
    ("started", "failed", "expected"),
    [
        pytest.param({"Put": [500] * 6}, {"Put/Unavailable": [500] * 6}, {"writes": 1}, id="busy"),
        pytest.param({"Put": [1] * 12}, {"Put/Unavailable": [1] * 12}, {"writes": 1}, id="quiet"),
        pytest.param({"Put": [1] * 9}, {"Put/Unavailable": [1] * 9}, {}, id="too few so far"),
        pytest.param(
            {"Put": [1, 0] * 10},
            {"Put/Unavailable": [0, 1] * 10},
            {"writes": 1},
            id="each call fails one scrape after it began",
        ),
        pytest.param(
            {"Put": [10] * 6, "Range": [5000] * 6},
            {"Put/Unavailable": [10] * 6},
            {"writes": 1},
            id="writes fail beside many reads",
        ),
        pytest.param(
            {"Put": [5000] * 6, "Range": [10] * 6},
            {"Range/Unauthenticated": [10] * 6},
            {"reads": 1},
            id="reads fail beside many writes",
        ),
        pytest.param({"Txn": [100] * 6}, {"Txn/Internal": [20] * 6}, {"writes": 0.2}, id="a fifth"),
        pytest.param({"Txn": [100] * 6}, {"Txn/Internal": [5] * 6}, {}, id="retries hide so few"),
        pytest.param({"Put": [900] * 4}, {"Put/Unavailable": [0, 0, 0, 900]}, {}, id="one burst"),
        pytest.param({"Put": [90] * 5}, {"Put/Unavailable": [90] * 4 + [0]}, {}, id="over"),
        pytest.param({"Put": [90] * 6}, {"Put/Canceled": [90] * 6}, {"writes": 1}, id="given up"),
        pytest.param({"Put": [90] * 6}, {"Put/NotFound": [90] * 6}, {"writes": 1}, id="lost lease"),
        pytest.param(
            {"Range": [20] * 12},
            {"Range/PermissionDenied": [20] * 12},
            {},
            id="another etcdscope without a role",
        ),
    ],
)
def test_each_kind_of_request_is_judged_by_its_own_counts(started, failed, expected):
    signals = {
        signal: {f"etcdserverpb.KV/{key}": counter_of(steps) for key, steps in by_key.items()}
        for signal, by_key in ((GRPC_STARTED, started), (GRPC_ERRORS, failed))
    }

    assert lasting_failures(len(started[next(iter(started))]), signals) == expected


@pytest.mark.parametrize(
    ("requests", "responses", "events", "watchers", "expected"),
    [
        pytest.param(50, 75, 0, 0, {"watches": 1}, id="each is created, cancelled and closed"),
        pytest.param(50, 50, 0, 0, {}, id="clients close their watches"),
        pytest.param(50, 550, 500, 10, {}, id="events"),
        pytest.param(50, 350, 0, 300, {}, id="progress notifications"),
        pytest.param(0, 300, 0, 0, {}, id="nobody asks for a watch"),
    ],
)
def test_a_watch_was_cancelled_if_nothing_else_explains_a_response(
    requests, responses, events, watchers, expected
):
    signals = {
        WATCH_REQUESTS: counter_of([requests] * 6),
        WATCH_RESPONSES: counter_of([responses] * 6),
        EVENTS_SENT: counter_of([events] * 6),
        WATCHERS: counter_of([0] * 6, start=float(watchers)),
    }

    assert lasting_failures(6, signals) == expected


@pytest.mark.parametrize(
    ("progress", "new_watchers"),
    [
        pytest.param([0, 0, 60, 60, 60, 60], [0, 60, 0, 0, 0, 0], id="they have just reconnected"),
        pytest.param([0, 20, 70, 70, 70, 70], [60, 0, 0, 0, 0, 0], id="it comes unevenly"),
    ],
)
def test_the_progress_of_watchers_is_no_cancellation(progress, new_watchers):
    signals = {
        WATCH_REQUESTS: counter_of([20] * 6),
        WATCH_RESPONSES: counter_of([20 + sent for sent in progress]),
        EVENTS_SENT: counter_of([0] * 6),
        WATCHERS: counter_of(new_watchers, start=0.0),
    }

    assert lasting_failures(6, signals) == {}


@pytest.mark.parametrize("code", ["Unknown", "Canceled"])
def test_requests_that_clients_give_up_are_a_fault_of_etcd_under_either_code(code):
    assert is_fault_of_etcd(code)
    assert code_of_counter(f"etcdserverpb.Lease/LeaseGrant/{code}").at_fault == "server"


def test_a_client_that_stops_waiting_for_a_lock_is_usual():
    assert code_of_counter("v3lockpb.Lock/Lock/Canceled").at_fault == "usual"
