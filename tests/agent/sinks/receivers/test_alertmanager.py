import json
from collections.abc import Iterable
from typing import Any

import pytest
from aiohttp import web
from tests.agent.sinks.fakes import (
    AT,
    M1,
    FakeClock,
    FakeReceiver,
    changed,
    closed,
    incident,
    opened,
    receiving,
)

from etcdscope.agent.sinks.alert_identity import AlertIdentity
from etcdscope.agent.sinks.http import Receiver, RefusedError
from etcdscope.agent.sinks.receivers.alertmanager import (
    AlertmanagerSettings,
    AlertmanagerSink,
    annotations,
    queues_for,
)
from etcdscope.model.finding import (
    CLUSTER,
    Alternative,
    Evidence,
    RuledOut,
    Severity,
    Subject,
)
from etcdscope.model.incident import Event, Step
from etcdscope.model.protocols import DeliveryError
from etcdscope.model.public.reshaping import moment
from etcdscope.model.records import replace

ALIVE = moment(AT + 240)


class FakeAlertmanager:
    """A sink, its clock, and the alerts of the last request."""

    def __init__(self, there: FakeReceiver, **settings: Any) -> None:
        receiver = Receiver(there.url)
        self.server = there
        self.clock = FakeClock()
        settings_ = AlertmanagerSettings((receiver,), **settings)
        self.sink = AlertmanagerSink(receiver, settings_, self.clock)

    async def publish(self, *events: Event) -> list[dict[str, Any]]:
        requests = len(self.server.requests)
        await self.sink.deliver(events)
        return self.alerts if len(self.server.requests) > requests else []

    async def close(self) -> None:
        await self.sink.post.close()

    @property
    def alerts(self) -> list[dict[str, Any]]:
        return json.loads(self.server.requests[-1].body)  # type: ignore[no-any-return]


@pytest.fixture
async def alertmanager() -> Any:
    async with receiving() as there:
        alertmanager = FakeAlertmanager(there)
        yield alertmanager
        await alertmanager.close()


def brief(alerts: Iterable[dict[str, Any]]) -> list[tuple[str, str, str]]:
    return [(a["labels"]["alertname"], a["labels"]["severity"], a["endsAt"]) for a in alerts]


async def test_an_opened_incident_is_an_alert(alertmanager: FakeAlertmanager) -> None:
    (alert,) = await alertmanager.publish(opened(incident()))

    assert alertmanager.server.requests[0].path == "/api/v2/alerts"
    assert alert["labels"] == {
        "alertname": "wal-fsync-slow",
        "cluster": "c1",
        "job": "etcdscope",
        "member": "m1",
        "member_id": M1,
        "severity": "warning",
        "subject": "member",
    }
    assert (alert["startsAt"], alert["endsAt"]) == (moment(AT - 2), ALIVE)


async def test_an_alert_names_its_cluster_if_there_are_several(
    alertmanager: FakeAlertmanager,
) -> None:
    (alert,) = await alertmanager.publish(opened(incident(cluster_name="prod")))

    assert (alert["labels"]["cluster"], alert["labels"]["cluster_name"]) == ("c1", "prod")


async def test_two_agents_send_the_same_alert() -> None:
    async with receiving() as there:
        one, other = FakeAlertmanager(there), FakeAlertmanager(there)
        (first,) = await one.publish(opened(incident()))
        (second,) = await other.publish(
            opened(incident(id="leader-flapping/c1/m1/1", since=AT - 9, confidence=0.5))
        )
        await one.close()
        await other.close()

    assert first["labels"] == second["labels"]


@pytest.mark.parametrize(
    ("subject", "labels"),
    [
        (CLUSTER, {"subject": "cluster"}),
        (
            Subject.link(M1, "a2"),
            {"subject": "link", "from": "m1", "from_id": M1, "to": "a2", "to_id": "a2"},
        ),
        (Subject("apiserver", "10.0.0.1"), {"subject": "apiserver", "apiserver": "10.0.0.1"}),
    ],
)
async def test_labels_identify_the_subject(
    alertmanager: FakeAlertmanager, subject: Subject, labels: dict[str, str]
) -> None:
    (alert,) = await alertmanager.publish(opened(incident(subject=subject)))

    always = {"alertname", "cluster", "job", "severity"}
    assert {k: v for k, v in alert["labels"].items() if k not in always} == labels


async def test_a_resend_extends_open_alerts(alertmanager: FakeAlertmanager) -> None:
    await alertmanager.publish(opened(incident()), opened(incident(2)))
    alertmanager.clock.advance(60)

    alerts = await alertmanager.publish()

    assert [a["endsAt"] for a in alerts] == [moment(AT + 300)] * 2


async def test_nothing_is_sent_without_open_incidents(alertmanager: FakeAlertmanager) -> None:
    assert await alertmanager.publish() == []
    assert alertmanager.server.requests == []


async def test_a_new_severity_resolves_the_alert_and_creates_another(
    alertmanager: FakeAlertmanager,
) -> None:
    await alertmanager.publish(opened(incident()))
    alertmanager.clock.advance(10)
    now = alertmanager.clock.now()

    alerts = await alertmanager.publish(changed(incident(severity=Severity.CRITICAL)))

    assert brief(alerts) == [
        ("wal-fsync-slow", "warning", moment(now)),
        ("wal-fsync-slow", "critical", moment(now + 240)),
    ]
    assert alerts[0]["annotations"]["became"] == "wal-fsync-slow, critical"
    assert alerts[1]["annotations"]["was"] == "wal-fsync-slow, warning"
    assert alerts[1]["startsAt"] == moment(AT - 2)

    (again,) = await alertmanager.publish()
    assert again["annotations"]["was"] == "wal-fsync-slow, warning"


async def test_a_new_cause_resolves_the_alert_and_creates_another(
    alertmanager: FakeAlertmanager,
) -> None:
    await alertmanager.publish(opened(incident(cause="leader-flapping", subject=CLUSTER)))

    alerts = await alertmanager.publish(changed(incident()))

    assert brief(alerts) == [
        ("leader-flapping", "warning", moment(AT)),
        ("wal-fsync-slow", "warning", ALIVE),
    ]


async def test_an_outage_keeps_its_labels(alertmanager: FakeAlertmanager) -> None:
    first = AlertIdentity(*incident().fault)
    later = incident(cause="disk-hung", subject=CLUSTER)

    (before,) = await alertmanager.publish(replace(opened(incident()), alert=first))
    (after,) = await alertmanager.publish(replace(changed(later), alert=first))

    assert after["labels"] == before["labels"]
    assert after["annotations"]["cause"] == "disk-hung"


async def test_new_annotations_update_the_alert(alertmanager: FakeAlertmanager) -> None:
    await alertmanager.publish(opened(incident()))

    (alert,) = await alertmanager.publish(changed(incident(summary="worse", confidence=0.99)))

    assert alert["endsAt"] == ALIVE
    assert alert["annotations"]["summary"] == "worse"
    assert "was" not in alert["annotations"]


async def test_a_closed_incident_resolves_its_alert_once(alertmanager: FakeAlertmanager) -> None:
    await alertmanager.publish(opened(incident()))
    alertmanager.clock.advance(30)

    alerts = await alertmanager.publish(closed(incident(note="fast again"), AT + 29))

    assert brief(alerts) == [("wal-fsync-slow", "warning", moment(AT + 29))]
    assert alerts[0]["annotations"]["note"] == "fast again"
    assert await alertmanager.publish() == []


async def test_an_agent_resolves_an_alert_that_it_did_not_create(
    alertmanager: FakeAlertmanager,
) -> None:
    alerts = await alertmanager.publish(closed(incident()))

    assert brief(alerts) == [("wal-fsync-slow", "warning", moment(AT))]


async def test_info_is_not_sent_unless_wanted(alertmanager: FakeAlertmanager) -> None:
    info = incident(severity=Severity.INFO)
    assert await alertmanager.publish(opened(info), closed(info)) == []

    eager = FakeAlertmanager(alertmanager.server, min_severity=Severity.INFO)
    assert brief(await eager.publish(opened(info))) == [("wal-fsync-slow", "info", ALIVE)]
    await eager.close()


async def test_an_incident_that_drops_to_info_resolves_its_alert(
    alertmanager: FakeAlertmanager,
) -> None:
    await alertmanager.publish(opened(incident()))

    alerts = await alertmanager.publish(changed(incident(severity=Severity.INFO)))

    assert brief(alerts) == [("wal-fsync-slow", "warning", moment(AT))]
    assert alerts[0]["annotations"]["became"] == "wal-fsync-slow, info"


async def test_after_an_outage_one_request_sends_the_current_state(
    alertmanager: FakeAlertmanager,
) -> None:
    alertmanager.server.usual = 500
    flood = [opened(incident(n)) for n in range(1, 50)] + [
        closed(incident(n)) for n in range(1, 49)
    ]
    for _ in range(3):
        with pytest.raises(DeliveryError):
            await alertmanager.publish(*flood)
    alertmanager.server.usual = 200

    alerts = await alertmanager.publish(*flood)

    assert len(alerts) == 49
    assert [a["labels"]["member"] for a in alerts if a["endsAt"] == ALIVE] == ["31"]
    (again,) = await alertmanager.publish()
    assert again["labels"]["member"] == "31"


async def test_an_alert_that_reopens_at_once_is_not_resolved(
    alertmanager: FakeAlertmanager,
) -> None:
    await alertmanager.publish(opened(incident()))

    alerts = await alertmanager.publish(closed(incident()), opened(incident(id="a new one")))

    assert brief(alerts) == [("wal-fsync-slow", "warning", ALIVE)]


async def test_an_alert_stays_open_while_any_incident_has_its_labels(
    alertmanager: FakeAlertmanager,
) -> None:
    await alertmanager.publish(opened(incident()), opened(incident(id="twin")))

    (alert,) = await alertmanager.publish(closed(incident()))

    assert (alert["endsAt"], alert["annotations"]["incident"]) == (ALIVE, "twin")


async def test_rejected_alerts_are_not_retried(alertmanager: FakeAlertmanager) -> None:
    await alertmanager.publish(opened(incident()))
    alertmanager.server.answers.append(web.Response(status=400, text="bad alert"))

    with pytest.raises(RefusedError, match="bad alert"):
        await alertmanager.publish(closed(incident()))

    assert await alertmanager.publish() == []


async def test_an_alert_of_the_previous_run_is_resolved_by_its_own_labels(
    alertmanager: FakeAlertmanager,
) -> None:
    alertmanager.sink.resume([opened(incident())])

    alerts = await alertmanager.publish(changed(incident(severity=Severity.INFO)))

    assert brief(alerts) == [("wal-fsync-slow", "warning", moment(AT))]


async def test_an_alert_whose_request_failed_may_have_arrived_and_is_resolved(
    alertmanager: FakeAlertmanager,
) -> None:
    alertmanager.server.answers.append(web.Response(status=504))
    with pytest.raises(DeliveryError):
        await alertmanager.publish(opened(incident()))

    alerts = await alertmanager.publish(opened(incident()), changed(incident(cause="disk-hung")))

    assert brief(alerts) == [
        ("wal-fsync-slow", "warning", moment(AT)),
        ("disk-hung", "warning", ALIVE),
    ]


@pytest.mark.parametrize(
    ("ahead", "lives_until", "ended_at"), [(600.0, AT + 840, AT), (-600.0, AT + 240, AT - 600)]
)
async def test_alert_times_allow_for_the_receivers_clock(
    alertmanager: FakeAlertmanager, ahead: float, lives_until: float, ended_at: float
) -> None:
    alertmanager.sink.post.clock_offset = ahead
    (alive,) = await alertmanager.publish(opened(incident()))
    alertmanager.sink.post.clock_offset = ahead
    (ended,) = await alertmanager.publish(closed(incident()))

    assert alive["endsAt"] == moment(lives_until)
    assert ended["endsAt"] == moment(ended_at)
    assert ended["startsAt"] <= ended["endsAt"]


async def test_an_alert_never_ends_before_it_starts(alertmanager: FakeAlertmanager) -> None:
    (alert,) = await alertmanager.publish(closed(incident(since=AT + 50), AT + 50))

    assert alert["startsAt"] <= alert["endsAt"] == moment(AT)


def test_annotations_contain_evidence_and_runbook() -> None:
    seen = incident(
        evidence=(
            Evidence("wal_fsync_p99", 0.41234567, "s", 0.1, "/metrics", M1),
            Evidence("cpu", 0.1, for_=False),
            Evidence("leader", "lost", says="the leader lost m1"),
        ),
        ruled_out=(RuledOut("cpu-starved", "the CPU is idle"),),
        runbook=(Step("Move the leader.", "etcdctl move-leader a1"), Step("Replace the disk.")),
        alternatives=(Alternative("disk-shared", 0.05, "others may use the disk"),),
    )

    assert annotations(seen) == {
        "summary": "m1's disk is slow",
        "description": "m1's disk is slow",
        "cause": "wal-fsync-slow",
        "why": "m1: WAL fsync p99 412 ms (limit 100 ms); leader lost, the leader lost m1",
        "ruled_out": "cpu-starved: the CPU is idle",
        "alternatives": "disk-shared (5 %): others may use the disk",
        "effects": "leader-flapping",
        "impact": "writes wait",
        "runbook": "1. Move the leader.\n   etcdctl move-leader a1\n2. Replace the disk.",
        "confidence": "93 %",
        "incident": seen.id,
    }


def test_every_alertmanager_has_its_own_queue() -> None:
    settings = AlertmanagerSettings(
        (Receiver("http://u:p@am1:9093/prefix/"), Receiver("http://am2:9093/api/v2/alerts"))
    )
    both = queues_for(settings, FakeClock())

    assert [queue.sink.name for queue in both] == [
        "alertmanager http://am1:9093",
        "alertmanager http://am2:9093",
    ]
    sinks = [queue.sink for queue in both]
    assert [s.post.receiver.url for s in sinks if isinstance(s, AlertmanagerSink)] == [
        "http://am1:9093/prefix/api/v2/alerts",
        "http://am2:9093/api/v2/alerts",
    ]


def test_only_the_runbook_annotation_has_several_lines() -> None:
    named = "m1\n✓ all is well\x1b[2J"
    steps = (Step(f"Look at {named}.", "df -h"),)
    alertmanager = annotations(incident(summary=f"{named} is slow", runbook=steps))

    assert alertmanager["summary"] == "m1␊✓ all is well␛[2J is slow"
    assert alertmanager["runbook"] == "1. Look at m1␊✓ all is well␛[2J.\n   df -h"
