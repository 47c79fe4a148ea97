"""Whoever got a page gets its end, whatever the incident has become meanwhile."""

import json
from collections.abc import Callable, Sequence

import pytest
from tests.agent.sinks.fakes import FakeClock, Request, changed, closed, incident, opened, receiving

from etcdscope.agent.sinks.outbox import Outbox
from etcdscope.agent.sinks.receivers import ReceiverOptions
from etcdscope.agent.sinks.receivers.google_chat import GoogleChatOptions
from etcdscope.agent.sinks.receivers.ntfy import NtfyOptions
from etcdscope.agent.sinks.receivers.slack import SlackOptions
from etcdscope.agent.sinks.receivers.webhook import WebhookOptions
from etcdscope.model.finding import Severity
from etcdscope.model.incident import Event, Incident

PAGE = incident()
WORSE = incident(severity=Severity.CRITICAL)
NOTE = incident(severity=Severity.INFO, cause="member-stopped", summary="m1 restarts")
Options = Callable[[str], ReceiverOptions]
CHATS = [
    pytest.param(lambda url: SlackOptions(slack=(url,)), id="slack"),
    pytest.param(lambda url: GoogleChatOptions(google_chat=(url,)), id="google-chat"),
    pytest.param(lambda url: NtfyOptions(ntfy=(f"{url}/etcd",)), id="ntfy"),
]


async def sent(
    options: Options, events: Sequence[Event], resumed: Sequence[Incident] = ()
) -> list[Request]:
    async with receiving() as there:
        outbox = Outbox(options(there.url).queues(FakeClock()), FakeClock())
        outbox.resume(resumed)
        outbox.put(events)
        await emptied(outbox)
    return there.requests


async def emptied(outbox: Outbox) -> None:
    for delivery in outbox.deliveries:
        while not delivery.idle:
            await delivery.deliver_once()
        await delivery.close()


def title(request: Request) -> str:
    return request.headers.get("Title") or str(json.loads(request.body)["text"]).split("*")[1]


@pytest.mark.parametrize("options", CHATS)
async def test_a_page_is_over_when_only_a_note_is_left(options: Options) -> None:
    requests = await sent(options, [opened(PAGE), changed(NOTE), changed(NOTE), closed(NOTE)])

    assert [*map(title, requests)] == [
        "[c1] warning: m1's disk is slow",
        "[c1] Resolved: m1's disk is slow",
    ]
    assert b"Only a note is left: m1 restarts." in requests[-1].body


@pytest.mark.parametrize("options", CHATS)
async def test_a_merged_incident_is_not_called_resolved(options: Options) -> None:
    requests = await sent(options, [opened(PAGE), closed(incident(merged_into="other"))])

    assert title(requests[-1]) == "[c1] Continues in another incident: m1's disk is slow"


@pytest.mark.parametrize("options", CHATS)
async def test_a_note_that_becomes_a_page_says_what_to_do(options: Options) -> None:
    requests = await sent(options, [opened(NOTE), changed(PAGE), changed(WORSE), closed(WORSE)])

    assert [title(one).split(":")[0] for one in requests] == [
        "[c1] warning",
        "[c1] Update, critical",
        "[c1] Resolved",
    ]
    assert [b"move-leader" in one.body for one in requests] == [True, True, False]


@pytest.mark.parametrize(
    ("resumed", "events", "expected"),
    [
        pytest.param([], [opened(NOTE), changed(NOTE), closed(NOTE)], "", id="never a page"),
        pytest.param([], [opened(PAGE), changed(NOTE), changed(WORSE), closed(WORSE)],
                     "warning Resolved critical Resolved", id="a page again"),
        pytest.param([PAGE], [changed(NOTE), closed(NOTE)], "Resolved", id="sent before a restart"),
        pytest.param([NOTE], [closed(NOTE)], "", id="over before a restart"),
        pytest.param([], [closed(PAGE)], "Resolved", id="its start is not known"),
    ],
)  # fmt: skip
async def test_every_page_ends_once(
    resumed: list[Incident], events: list[Event], expected: str
) -> None:
    requests = await sent(lambda url: SlackOptions(slack=(url,)), events, resumed)

    assert [title(one).split(":")[0] for one in requests] == [
        f"[c1] {word}" for word in expected.split()
    ]


async def test_a_webhook_gets_the_events_as_they_are() -> None:
    events = [opened(PAGE), changed(NOTE), closed(NOTE)]

    requests = await sent(lambda url: WebhookOptions(webhook=(url,)), events)

    lines = [json.loads(one.body)["event"] for one in requests]
    assert [(line["event"], line["severity"], line["incident"]) for line in lines] == [
        ("opened", "warning", PAGE.id),
        ("changed", "info", PAGE.id),
        ("closed", "info", PAGE.id),
    ]
