"""Whether most requests failed between the last two scrapes of a nearly idle cluster."""

import pytest
from tests.detect.windows import ago, window

from etcdscope.detect.facts.answers import requests_may_fail
from etcdscope.model.signal import GRPC_ERRORS, GRPC_HANDLED, GRPC_STARTED, METRICS_SECONDS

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
