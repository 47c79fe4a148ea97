"""The share of failed requests in the service record, against what the clients got."""

import pytest
from tests.core.detect.windows import NOW, ago, window

from etcdscope.core.detect.families.workload.clients import errors_rising
from etcdscope.core.detect.service.record import advanced_record
from etcdscope.model.disruption import ServiceRecord, Witness
from etcdscope.model.impact import Total
from etcdscope.model.persisted import PersistedState
from etcdscope.model.records import replace
from etcdscope.model.signal import GRPC_ERRORS, GRPC_HANDLED, GRPC_STARTED, METRICS_SECONDS

RATE = 4
PUT = "etcdserverpb.KV/Put"


def scraped(times, failing_from):
    """Return a member that was scraped at these seconds of the minute before NOW."""

    def counter(value):
        return ago(*((60 - at, float(value(at))) for at in times))

    return {
        METRICS_SECONDS: counter(lambda _: 0.01),
        GRPC_HANDLED: {"OK": counter(lambda at: RATE * min(at, failing_from))},
        GRPC_STARTED: {PUT: counter(lambda at: RATE * at)},
        GRPC_ERRORS: {f"{PUT}/Internal": counter(lambda at: RATE * max(at - failing_from, 0))},
    }


def stated(members):
    """Yield the period and the share that a message would state, for each second."""
    record = ServiceRecord()
    for now in range(61):
        seen = {
            name: scraped([at for at in times if at <= now], failing_from)
            for name, (times, failing_from) in members.items()
        }
        persisted = PersistedState(record=record)
        record = advanced_record(replace(window(seen), now=NOW - 60 + now, persisted=persisted))
        if total := Total.of(one for one in record.disruptions if one.witness is Witness.COUNTERS):
            ((began, until),) = total.periods
            yield began - NOW + 60, until - NOW + 60, total.mean(lambda one: one.share)


@pytest.mark.parametrize("failing_from", [1, 5, 10, 14])
def test_the_share_is_that_of_the_stated_period_while_failures_begin(failing_from):
    times = [0, *range(15, 61, 5)]
    statements = [*stated(dict.fromkeys(("m1", "m2", "m3"), (times, failing_from)))]

    assert statements
    for began, until, share in statements:
        assert share == pytest.approx((until - failing_from) / (until - began), abs=0.02)
        assert began == pytest.approx(failing_from)


def test_the_first_finding_does_not_count_the_calls_before_the_failures():
    member = scraped([35, 50, 55], failing_from=39)

    (finding,) = errors_rising(window(dict.fromkeys(("m1", "m2", "m3"), member)))

    assert finding.summary.startswith("Most requests fail (100%)")


def test_a_failing_member_that_is_scraped_more_often_weighs_no_more():
    healthy = (range(0, 61, 15), 60)
    statements = [*stated({"m1": (range(0, 61, 5), 30), "m2": healthy, "m3": healthy})]

    assert statements
    assert [share for *_, share in statements] == pytest.approx([1 / 3] * len(statements), abs=0.02)
