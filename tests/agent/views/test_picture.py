"""The chart that evidence leads to, and the members' service in history without a record."""

from contextlib import closing

import pytest
from tests.agent.store.weeks import write_history
from tests.output.states import event, healthy, incident
from tests.output.watching import BEGAN, NAMES, watched

from etcdscope.agent.store import ledger
from etcdscope.agent.store.archive import Archive
from etcdscope.agent.store.database import FILE, open_for_writing
from etcdscope.agent.store.estimates.members import by_verdicts
from etcdscope.agent.views import chart_data
from etcdscope.agent.views.cause_chart import cause_chart, listed_charts
from etcdscope.agent.views.chart_data import TimeSpan
from etcdscope.agent.views.service import Period, service_of, service_sentences
from etcdscope.agent.views.timeline import moments
from etcdscope.model.disruption import ServiceRecord
from etcdscope.model.finding import CLUSTER, Evidence, Severity
from etcdscope.model.incident import EventKind, Level
from etcdscope.model.reading import Observation, Reading
from etcdscope.model.records import replace
from etcdscope.model.signal import DB_BYTES
from etcdscope.model.source import SourceName
from etcdscope.model.vitals import VitalSign

WELL, _ = watched(30)
M1 = next(member for member, name in NAMES.items() if name == "m1")
FSYNC = Evidence("wal_fsync_p90", 0.4, "s", 0.1, member=M1)
SIZE = Evidence("db_bytes", 10e6, "B", member=M1)
SPAN = TimeSpan(100.0, 200.0, 5.0)


def with_evidence(*evidence):
    return incident("made-up", CLUSTER, Severity.WARNING, "It is made up", evidence=evidence)


async def draw(charts, span):
    return await chart_data.draw(charts, span, WELL, None, ())


@pytest.mark.parametrize(
    ("evidence", "title", "limit"),
    [
        pytest.param([FSYNC], "WAL fsync, p90", 0.1, id="the detector's quantile"),
        pytest.param([SIZE, FSYNC], "WAL fsync, p90", 0.1, id="a threshold comes first"),
        pytest.param([SIZE, replace(FSYNC, for_=False)], "Database size", None, id="against"),
        pytest.param(
            [Evidence("pinned", 9e6, "B", 5e6, member=M1, derived_from="db_bytes")],
            "Database size",
            5e6,
            id="a derived value that the line shows",
        ),
        pytest.param(
            [Evidence("growth", 2e3, "B", 1e3, member=M1, derived_from="db_bytes")],
            "Database size",
            None,
            id="the threshold of another quantity",
        ),
        pytest.param(
            [Evidence("quota_bytes", 2e9, "B", member=M1)],
            "Quota bytes",
            None,
            id="no listed chart",
        ),
    ],
)
async def test_the_chart_follows_from_the_evidence(evidence, title, limit):
    found = await cause_chart(with_evidence(*evidence), TimeSpan(BEGAN, BEGAN + 30, 5.0), draw)

    assert (found.drawn.chart.title, found.limit, found.member) == (title, limit, M1)
    assert {member for member, _, _ in found.drawn.lines} == set(NAMES)


@pytest.mark.parametrize(
    "evidence",
    [Evidence("port_state", "refused"), Evidence("margin", 0), Evidence("oom_kills", 1)],
    ids=["a word", "no signal", "no samples"],
)
async def test_evidence_without_a_series_has_no_chart(evidence):
    one = with_evidence(evidence)

    assert await cause_chart(one, TimeSpan(BEGAN, BEGAN + 30, 5.0), draw) is None
    assert listed_charts(one) == ()


def verdict(at, *serves, since=None, **changes):
    """``serves``: of m1, m2 and m3."""
    members = tuple(
        replace(one, serves=word, condition="down" if word == "not at all" else "serving",
                condition_since=since)
        for one, word in zip(healthy().members, serves, strict=True)
    )  # fmt: skip
    made = replace(healthy(), level=Level.WARNING, members=members, **changes)
    return event(EventKind.VERDICT, at, verdict=made)


HEALTHY = event(EventKind.VERDICT, 7.0, verdict=healthy())


def service_by_verdicts(verdicts):
    span = SPAN.begin, SPAN.end
    return service_of(by_verdicts(verdicts, span), healthy().names, span)


def service_text(service, span):
    return " ".join(service_sentences(service, span))


def test_a_member_fails_from_the_beginning_of_its_condition():
    verdicts = [
        HEALTHY,
        verdict(132.0, "not at all", "badly", "badly", since=130.0),
        verdict(150.0, "well", "well", "well"),
    ]

    service = service_by_verdicts(verdicts)

    assert service[0].periods == (
        Period(100.0, 130.0, "well"),
        Period(130.0, 150.0, "not at all", "down"),
        Period(150.0, 200.0, "well"),
    )
    assert service_text(service, (130.0, 160.0)) == (
        "m1 did not serve clients for 20 s."
        " m2 and m3 served clients slowly or with errors for 18 s."
    )
    assert service_sentences(service, (160.0, 190.0)) == []


def test_under_an_alarm_members_serve_only_reads():
    alarm = (VitalSign("writes", "bad", "etcd has raised NOSPACE"),)

    service = service_by_verdicts([HEALTHY, verdict(160.0, *["well"] * 3, vital_signs=alarm)])

    assert service_text(service, (100.0, 200.0)) == "m1, m2 and m3 refused writes for 40 s."


async def test_service_is_unknown_while_the_agent_does_not_run(tmp_path):
    size = (Observation(DB_BYTES, 1.0),)
    times = [at + 1.0 for at in range(100, 200, 5) if not 130 <= at < 180]
    write_history(tmp_path, "c", (Reading(SourceName.STATUS, M1, at, 0, M1, size) for at in times))
    with closing(open_for_writing(tmp_path / FILE)) as file:
        ledger.write_event(file, 1, HEALTHY)

    async with Archive.open(tmp_path) as archive:
        record = await archive.members_before(ServiceRecord(), ["c"], (100.0, 200.0))
    service = service_of(record, healthy().names, (100.0, 200.0))

    assert service[0].periods[1] == Period(130.0, 180.0, "unknown")
    assert service_text(service, (100.0, 200.0)) == (
        "Whether m1, m2 and m3 served clients is unknown for 50 s."
    )


def test_a_member_that_keeps_failing_has_few_lines():
    verdicts = [HEALTHY]
    for at in range(110, 190, 10):
        verdicts += [verdict(at, "badly", "well", "well"), verdict(at + 5, *["well"] * 3)]
    one = replace(with_evidence(), since=110.0, opened_at=110.0)

    found = moments(one, [], verdicts, service_by_verdicts(verdicts))

    assert [(m.at, m.say) for m in found if m.event == "service"] == [
        (110, "m1 began to serve clients slowly or with errors."),
        (115, "m1 served clients normally again."),
        (180, "m1 began to serve clients slowly or with errors. This was the last of 8 times."),
        (185, "m1 served clients normally again. This was the last of 8 times."),
    ]
