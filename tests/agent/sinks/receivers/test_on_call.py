"""PagerDuty, Teams, e-mail, Apprise and heartbeats, through an outbox to local servers."""

import json
import sys

import pytest
from tests.agent.sinks.fakes import AT, FakeClock, changed, closed, incident, opened, receiving
from tests.agent.sinks.services import (
    AIOSMTPD_WARNING,
    PASSWORD,
    ROUTING_KEY,
    any_json,
    card_lines,
    mail_server,
    pagerduty,
    teams,
)
from tests.agent.sinks.test_paging import emptied

from etcdscope.agent.sinks.outbox import Outbox
from etcdscope.agent.sinks.receivers.alertmanager import AlertmanagerOptions
from etcdscope.agent.sinks.receivers.apprise import AppriseOptions
from etcdscope.agent.sinks.receivers.google_chat import GoogleChatOptions
from etcdscope.agent.sinks.receivers.heartbeat import HeartbeatOptions
from etcdscope.agent.sinks.receivers.mail import EmailOptions
from etcdscope.agent.sinks.receivers.ntfy import NtfyOptions
from etcdscope.agent.sinks.receivers.pagerduty import PagerDutyOptions
from etcdscope.agent.sinks.receivers.slack import SlackOptions
from etcdscope.agent.sinks.receivers.teams import TeamsOptions
from etcdscope.agent.sinks.receivers.webhook import WebhookOptions
from etcdscope.agent.sinks.tracking import ClusterLabels
from etcdscope.inputs.errors import SettingsError
from etcdscope.model.finding import Severity
from etcdscope.model.incident import Step

pytestmark = pytest.mark.filterwarnings(AIOSMTPD_WARNING, "ignore:'imghdr' is deprecated")

SLOW, WORSE = incident(1), incident(1, cause="disk-hung", severity=Severity.CRITICAL)
STORY = [opened(SLOW), changed(WORSE, AT + 1), closed(WORSE, AT + 2)]
LINK = "https://example.com/etcd/#/c/prod/incident/i1"
FACTS = ("wal-fsync-slow", "writes wait", "Move the leader.", "storage-team", LINK)
NAME = "m1\r\nBcc: x@example.com <at>all</at> @everyone [a](b) =?utf-8?q?=0ABcc:_y?="
MARKUP = [opened(incident(summary=NAME, impact=NAME))]
LONG = "😀" * 9_000
HUGE = [opened(incident(summary=LONG, impact=LONG, runbook=(Step(LONG, LONG),) * 50))]


async def deliver(options, events):
    outbox = Outbox(options.queues(FakeClock()), FakeClock())
    outbox.describe(ClusterLabels("prod", {"on-call": "storage-team"}, alone=True))
    outbox.router.external_url = "https://example.com/etcd"
    outbox.put(events)
    await emptied(outbox)
    return outbox.health()[0]


def to_pagerduty(url, key=ROUTING_KEY):
    return PagerDutyOptions(pagerduty_url=url, pagerduty_key=key)


def to_teams(url):
    return TeamsOptions(teams=(url,))


def to_apprise(url):
    return AppriseOptions(apprise=(url.replace("http", "json"),))


def to_mailbox(mailbox, **options):
    login = {"smtp_user": "agent", "smtp_password": PASSWORD}
    sender = "Überwachung <agent@example.com>"
    return EmailOptions(
        email=("a@example.com",), email_from=sender, smtp=mailbox.url, **login | options
    )


@pytest.mark.parametrize(
    "options",
    [
        to_pagerduty,
        to_teams,
        to_apprise,
        lambda url: SlackOptions(slack=(url,)),
        lambda url: GoogleChatOptions(google_chat=(url,)),
        lambda url: NtfyOptions(ntfy=(f"{url}/etcd",)),
        lambda url: WebhookOptions(webhook=(url,)),
        lambda url: AlertmanagerOptions(alertmanager=(url,)),
    ],
)
@pytest.mark.exhaustive_sampled
async def test_a_message_has_cause_impact_step_labels_and_link(options):
    async with receiving() as there:
        await deliver(options(there.url), STORY[:1])

    (request,) = there.requests
    assert [fact for fact in FACTS if fact not in f"{request.body} {request.headers}"] == []


@pytest.mark.parametrize(
    ("options", "field", "line"),
    [(to_apprise, "message", 0), (lambda url: GoogleChatOptions(google_chat=(url,)), "text", 1)],
)
async def test_the_link_comes_right_after_the_title(options, field, line):
    async with receiving() as there:
        await deliver(options(there.url), STORY[:1])

    assert json.loads(there.requests[0].body)[field].splitlines()[line] == LINK


async def test_pagerduty_gets_one_alert_although_the_cause_changes():
    other = incident(1, cause="cpu-starved")
    async with pagerduty() as service:
        await deliver(to_pagerduty(service.url), [opened(SLOW), changed(other), closed(other)])

    assert [one["event_action"] for one in service.accepted] == ["trigger", "trigger", "resolve"]
    assert len({one["dedup_key"] for one in service.accepted}) == 1


async def test_a_page_waits_while_the_integration_key_is_wrong():
    async with pagerduty() as service:
        health = await deliver(to_pagerduty(service.url, "x" * 32), STORY)

    assert (health.pending, health.dropped) == (3, 0)
    assert health.last_error.endswith("rejects the integration key")


@pytest.mark.parametrize("events", [STORY, HUGE, MARKUP], ids=["usual", "huge", "markup"])
@pytest.mark.parametrize(("server", "options"), [(pagerduty, to_pagerduty), (teams, to_teams)])
async def test_messages_fit_the_schema_and_the_size_limit(server, options, events):
    async with server() as service:
        health = await deliver(options(service.url), events)

    replaced_alerts = server is pagerduty and events is STORY
    assert (health.last_error, len(service.accepted)) == ("", len(events) + replaced_alerts)


async def test_a_name_stays_text_in_a_card():
    async with teams() as service:
        await deliver(to_teams(service.url), MARKUP)

    assert "m1␍␊Bcc: x@example.com < at>all< /at>" in card_lines(service.accepted[0])[1]


@pytest.mark.exhaustive
async def test_a_name_stays_text_in_any_service_of_apprise():
    async with any_json() as service:
        await deliver(to_apprise(service.url), MARKUP)

    (sent,) = service.accepted
    assert "< /at> @ everyone [a] (b)" in sent["message"]


async def test_a_name_stays_text_in_a_title():
    events = [opened(incident(summary="<at>all</at> @everyone [a](b)"))]
    async with any_json() as service, teams() as channel:
        await deliver(to_apprise(service.url), events)
        await deliver(to_teams(channel.url), events)

    assert "< /at> @ everyone [a] (b)" in service.accepted[0]["title"]
    assert "< at>all< /at>" in card_lines(channel.accepted[0])[0]


async def test_a_failure_in_apprise_is_retried_and_reported_without_its_url():
    async with receiving(usual=500) as there:
        health = await deliver(to_apprise(f"{there.url}/s3cret"), STORY)

    assert (health.pending, "500" in health.last_error) == (3, True)
    assert "s3cret" not in health.last_error


def test_without_the_extra_apprise_says_how_to_get_it(monkeypatch):
    monkeypatch.setitem(sys.modules, "apprise", None)

    with pytest.raises(SettingsError, match=r"needs the extra apprise\. Install it"):
        [*to_apprise("http://127.0.0.1:1").queues(FakeClock())]


@pytest.mark.parametrize("security", ["starttls", "tls", "none"])
async def test_an_incident_is_one_mail_thread(security, tmp_path, monkeypatch):
    relay = {"smtp_plaintext": True, "smtp_user": None, "smtp_password": None}
    async with mail_server(tmp_path, security) as mailbox:
        monkeypatch.setenv("SSL_CERT_FILE", mailbox.ca)
        await deliver(to_mailbox(mailbox, **relay if security == "none" else {}), STORY)

    start, change, end = mailbox.accepted
    assert change["In-Reply-To"] == end["References"] == start["Message-ID"] != end["Message-ID"]
    assert end["Subject"] == f"Re: {start['Subject']}" == "Re: [etcd prod] m1's disk is slow"
    assert all(fact in start.get_content() for fact in FACTS)


async def test_a_name_stays_text_in_the_subject(tmp_path, monkeypatch):
    async with mail_server(tmp_path) as mailbox:
        monkeypatch.setenv("SSL_CERT_FILE", mailbox.ca)
        await deliver(to_mailbox(mailbox), MARKUP)

    (mail,) = mailbox.accepted
    assert (mail["Bcc"], mail["Subject"].isprintable()) == (None, True)


@pytest.mark.parametrize(
    ("security", "password", "reply", "error", "pending"),
    [
        ("none", PASSWORD, "250 ok", "STARTTLS", 1),
        ("starttls", "wrong password", "250 ok", "535", 1),
        ("starttls", PASSWORD, "451 later", "later", 1),
        ("starttls", PASSWORD, "554 spam", "dropped", 0),
    ],
)
async def test_mail_waits_unless_the_message_itself_is_refused(
    security, password, reply, error, pending, tmp_path, monkeypatch
):
    async with mail_server(tmp_path, security) as mailbox:
        monkeypatch.setenv("SSL_CERT_FILE", mailbox.ca)
        mailbox.reply = reply
        health = await deliver(to_mailbox(mailbox, smtp_password=password), STORY[:1])

    assert error in health.last_error
    assert (health.pending, mailbox.accepted) == (pending, [])


async def test_mail_is_not_sent_to_a_server_with_an_untrusted_certificate(tmp_path):
    async with mail_server(tmp_path, "tls") as mailbox:
        health = await deliver(to_mailbox(mailbox), STORY)

    assert "certificate verify failed" in health.last_error


async def test_heartbeats_stop_when_evaluation_does():
    clock, counts = FakeClock(), []
    async with receiving() as there:
        outbox = Outbox(HeartbeatOptions(heartbeat=(there.url,)).queues(clock), clock)
        (delivery,) = outbox.deliveries
        for evaluates in (False, True, True, True, False, False, False):
            clock.advance(30)
            if evaluates:
                outbox.evaluated([])
            await delivery.deliver_once()
            counts.append(len(there.requests))
        await delivery.close()

    assert counts == [0, 1, 1, 2, 2, 2, 2]


async def test_a_short_interval_of_heartbeats_holds_between_two_steady_rounds():
    clock = FakeClock()
    async with receiving() as there:
        options = HeartbeatOptions(heartbeat=(there.url,), heartbeat_interval="5s")
        outbox = Outbox(options.queues(clock), clock)
        (delivery,) = outbox.deliveries
        outbox.evaluated([])
        for _ in range(10):
            await delivery.deliver_once()
            clock.advance(5)
        await delivery.close()

    assert len(there.requests) == 4


@pytest.mark.parametrize(("method", "expected"), [(None, ("POST", b"{}")), ("get", ("GET", b""))])
async def test_a_heartbeat_uses_the_configured_method(method, expected):
    async with receiving() as there:
        options = HeartbeatOptions(heartbeat=(there.url,), heartbeat_method=method)
        (queue,) = options.queues(FakeClock())
        queue.evaluated()
        await queue.sink.deliver([])
        await queue.close()

    assert [(one.method, one.body) for one in there.requests] == [expected]


def test_an_unknown_heartbeat_method_is_refused():
    with pytest.raises(SettingsError, match="POST or GET"):
        [*HeartbeatOptions(heartbeat_method="DELETE").queues(FakeClock())]
