"""The gRPC counters show the cluster's clients, without etcdscope."""

import pytest
from tests.agent.sources.fakes import values

from etcdscope.agent.sources.own_calls import OwnCallFilter
from etcdscope.clients.etcd.call_counts import CallCounts, counts_of
from etcdscope.model.reading import Observation
from etcdscope.model.signal import (
    CLIENT_SENT_BYTES,
    GRPC_ERRORS,
    GRPC_HANDLED,
    GRPC_STARTED,
    SLOW_WATCHERS,
)

RANGE = "etcdserverpb.KV/Range"


@pytest.mark.parametrize(
    ("scraped", "own", "clients"),
    [
        pytest.param([900, 905, 910], [0, 5, 10], [0, 0, 0], id="only ours"),
        pytest.param([900, 955, 980], [0, 5, 10], [0, 50, 70], id="with clients"),
        pytest.param([900, 904, 910], [0, 5, 10], [0, 0, 0], id="one of ours is in flight"),
        pytest.param([900, 900, 900, 907], [0, 50, 50, 50], [0, 0, 0, 7], id="ours were lost"),
        pytest.param([900, 955, 12], [0, 5, 10], [0, 50, 7], id="etcd restarts"),
    ],
)
@pytest.mark.parametrize(
    ("signal", "key"),
    [(GRPC_STARTED, RANGE), (CLIENT_SENT_BYTES, ""), (GRPC_HANDLED, "OutOfRange")],
)
def test_own_calls_and_their_bytes_are_subtracted(signal, key, scraped, own, clients):
    counts = CallCounts()
    calls, totals = OwnCallFilter(counts), []

    for total, ours in zip(scraped, own, strict=True):
        counts.started[f"/{RANGE}"] = counts.received_bytes[f"/{RANGE}"] = ours
        counts.out_of_range[f"/{RANGE}"] = ours
        totals.append(calls.apply([Observation(signal, total, key)])[0].value)

    assert totals == clients


@pytest.mark.parametrize(
    ("failed", "clients"),
    [
        pytest.param([0, 0, 1, 1], [0, 0, 0, 0], id="our call has timed out"),
        pytest.param([0, 0, 0, 0], [0, 0, 1, 1], id="our call succeeds"),
    ],
)
def test_an_error_is_no_clients_while_it_may_be_that_of_our_pending_call(failed, clients):
    counts = CallCounts()
    calls, totals = OwnCallFilter(counts), []

    for total, pending, ours in zip([5, 6, 6, 6], [0, 1, 0, 0], failed, strict=True):
        counts.pending[f"/{RANGE}"], counts.failed[f"/{RANGE}"] = pending, ours
        error = Observation(GRPC_ERRORS, total, f"{RANGE}/DeadlineExceeded")
        totals.append(calls.apply([error])[0].value)

    assert totals == clients


def test_the_errors_of_clients_remain_beside_our_denied_reads():
    counts = CallCounts()
    calls = OwnCallFilter(counts)
    calls.apply([])
    counts.failed[f"/{RANGE}"] = 5
    scrape = {f"{RANGE}/Unavailable": 80.0, f"{RANGE}/PermissionDenied": 5.0}

    errors = calls.apply(Observation(GRPC_ERRORS, count, key) for key, count in scrape.items())

    assert values(errors, GRPC_ERRORS) == scrape | {f"{RANGE}/PermissionDenied": 0.0}


def test_our_watches_of_the_history_are_not_slow_watchers():
    counts = CallCounts()
    calls, slow = OwnCallFilter(counts), []

    for change, scraped in (({"opened": 40}, 42), ({"closed": 40}, 42), ({}, 2)):
        counts.history_watches.update(change)
        slow.append(calls.apply([Observation(SLOW_WATCHERS, scraped)])[0].value)

    assert slow == [2, 2, 2]


def test_all_connections_to_an_endpoint_share_its_counts():
    assert (
        counts_of("http://m1:2379")
        is counts_of("http://m1:2379")
        is not counts_of("http://m2:2379")
    )
