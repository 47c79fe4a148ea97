"""Which incident an alert was about, and how that reads."""

import pytest
from rich.text import Text

from etcdscope.model.finding import Severity, Subject
from etcdscope.model.incident import Event, EventKind, Incident
from etcdscope.model.values.alert import FiredAlert
from etcdscope.tools.replay.page import page
from etcdscope.tools.replay.report import ClusterReport
from etcdscope.tools.replay.text import text


def incident(cause: str, since: float, until: float, severity: Severity) -> Incident:
    return Incident(
        id=f"{cause}/{since}",
        cluster="prod",
        cause=cause,
        subject=Subject.member("a1"),
        severity=severity,
        summary=f"{cause} <on> m1",
        confidence=0.9,
        since=since,
        opened_at=since + 15,
        closed_at=until,
        names={"a1": "m1"},
    )


def report(*alerts: FiredAlert) -> ClusterReport:
    """Return an hour with a member down and, ten minutes later, a slow disk."""
    made = ClusterReport("prod", "m1 and m2", 0.0, 3600.0, interval=15.0, alerts=alerts)
    made.take(
        Event(EventKind.CLOSED, one.closed_at or 0.0, "prod", incident=one)
        for one in (
            incident("member-down", 600.0, 900.0, Severity.WARNING),
            incident("wal-fsync-slow", 1500.0, 1800.0, Severity.WARNING),
        )
    )
    return made


@pytest.mark.parametrize(
    ("name", "since", "said"),
    [
        ("etcdMembersDown", 780.0, "member-down right"),
        ("etcdHighNumberOfFailedGRPCRequests", 700.0, "member-down symptom"),
        ("etcdHighNumberOfFailedGRPCRequests", 1480.0, "member-down symptom"),
        ("etcdHighFsyncDurations", 1700.0, "wal-fsync-slow right"),
        ("etcdHighFsyncDurations", 120.0, "nothing"),
        ("etcdMembersDown", 3500.0, "nothing"),
    ],
)
def test_an_alert_belongs_to_the_incident_that_it_was_about(
    name: str, since: float, said: str
) -> None:
    (seen,) = report(FiredAlert(name, {}, since, since + 60)).seen()

    found = (
        f"{seen.incident.cause} {'right' if seen.names_cause else 'symptom'}"
        if seen.incident
        else ""
    )
    assert (found or "nothing") == said


def test_missed_and_false_alerts_are_named() -> None:
    lines = "\n".join(map(Text.__str__, text([report(FiredAlert("etcdFoo", {}, 120.0, 180.0))])))

    assert "2 incidents. None of your alerts fired" in lines
    assert lines.count("your alerts: none fired") == 2
    assert "etcdFoo fired at" in lines.partition("alerts without an incident")[2]


def test_the_page_escapes_what_metrics_say() -> None:
    made = page([report()])

    assert "member-down &lt;on&gt; m1" in made
    assert "<on>" not in made
