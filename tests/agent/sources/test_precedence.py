"""Each fact comes from the best source that has it."""

import gzip
from pathlib import Path

import pytest
from google.protobuf import json_format
from tests.agent.sources.fakes import ENDPOINT, FakeClient, FakePages, values

from etcdscope.agent.sources.metrics import MetricsSource
from etcdscope.agent.sources.precedence import Precedence
from etcdscope.agent.sources.status import StatusSource
from etcdscope.clients.etcd import answers
from etcdscope.clients.etcd.proto import method
from etcdscope.core.detect.families.database.space import quota_near
from etcdscope.model.cluster import Member
from etcdscope.model.finding import Severity
from etcdscope.model.reading import Failure, Observation, Reading
from etcdscope.model.signal import DB_BYTES, QUOTA_BYTES
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.sliding import slide
from etcdscope.model.timeseries.window import Window

RECORDED = Path(__file__).parents[2] / "recorded" / "newer-etcd" / "3.6.5"


def reading(signal, poll):
    """``status=5`` has a value, ``status=`` has none, and ``status=timeout`` failed."""
    source, _, result = poll.partition("=")
    if result and not result.isdigit():
        return Reading.failed(SourceName(source), ENDPOINT, 0.0, Failure(result))
    observations = (Observation(signal, int(result)),) if result else ()
    return Reading(SourceName(source), ENDPOINT, 0.0, observations=observations)


@pytest.mark.parametrize(
    ("signal", "polls", "kept"),
    [
        (DB_BYTES, "metrics=1 status=2 metrics=3 status=4", [1, 2, 4]),
        (DB_BYTES, "status=1 status=timeout metrics=2", [1]),
        (DB_BYTES, "status=1 status=permission-denied metrics=2", [1, 2]),
        (DB_BYTES, "status= metrics=1 status=2 metrics=3", [1, 2]),
        (QUOTA_BYTES, "host=1 status=2 metrics=3 status=4 host=5", [1, 2, 3]),
        (QUOTA_BYTES, "metrics=refused status= host=1", [1]),
    ],
)
def test_a_fallback_never_replaces_the_value_of_a_better_source(signal, polls, kept):
    precedence = Precedence()

    readings = [precedence.apply(reading(signal, poll)) for poll in polls.split()]

    assert [value for one in readings for value in values(one, signal).values()] == kept


@pytest.mark.parametrize("order", ["metrics status", "status metrics", "status", "metrics"])
async def test_etcd_3_6_5_at_99_percent_of_the_default_quota_is_critical(order):
    text, page = (
        gzip.decompress((RECORDED / f"nearly-full-{name}.gz").read_bytes())
        for name in ("status.json", "metrics.txt")
    )
    status = answers.status(json_format.Parse(text, method("Maintenance", "Status").answer()))
    sources = {
        "status": StatusSource(lambda _: FakeClient(status)),
        "metrics": MetricsSource(FakePages(page)),
    }
    precedence = Precedence()
    readings = [precedence.apply(await sources[name].read(ENDPOINT, 1.0)) for name in order.split()]

    window = slide(Window(members=(Member(status.member_id, "m1", (), ()),)), readings, 2.0)

    [finding] = quota_near(window)
    assert finding.severity is Severity.CRITICAL
    assert "99%" in finding.summary
