import json

import pytest
from tests.agent.sinks.fakes import FakeClock, changed, closed, incident, opened, receiving

from etcdscope.agent.sinks.http import Receiver
from etcdscope.agent.sinks.notification import NotificationThread
from etcdscope.agent.sinks.receivers.slack import SlackOptions, SlackSink, message
from etcdscope.model.protocols import DeliveryError
from etcdscope.model.records import replace

HOOK = "/services/T000/B000/XXXsecretXXX"


def test_first_message_says_what_is_broken_and_what_to_do() -> None:
    shown = message(opened(incident(cluster_name="prod")))

    assert shown["text"] == "*[prod] warning: m1's disk is slow*"
    (details,) = shown["attachments"]
    assert details["color"] == "warning"
    assert details["text"].splitlines() == [
        "Impact: writes wait",
        "First step: Move the leader.",
        "`etcdctl move-leader a1`",
        "Started 2026-11-22 06:49:10 UTC · cause=wal-fsync-slow",
    ]


def test_the_link_is_outside_the_text_that_slack_folds() -> None:
    thread = NotificationThread(url="https://example.com/#/c/prod/incident/i1")

    (details,) = message(replace(opened(incident()), thread=thread))["attachments"]

    assert (details["title"], details["title_link"]) == ("Open in etcdscope", thread.url)
    assert thread.url not in details["text"]


def test_last_message_says_how_it_ended() -> None:
    shown = message(closed(incident(note="Over after 8 s.")))

    assert shown["text"] == "*[c1] Resolved: m1's disk is slow*"
    assert [(one["color"], one["text"]) for one in shown["attachments"]] == [
        ("good", "Over after 8 s.\nStarted 2026-11-22 06:49:10 UTC · cause=wal-fsync-slow")
    ]


async def test_each_event_is_a_message() -> None:
    one = incident()
    async with receiving() as there:
        sink = SlackSink(Receiver(there.url + HOOK), "slack", FakeClock())
        await sink.deliver([opened(one), changed(one), closed(one)])
        await sink.post.close()

    titles = [json.loads(request.body)["text"].split(":")[0] for request in there.requests]
    assert titles == ["*[c1] warning", "*[c1] Update, warning", "*[c1] Resolved"]


async def test_a_channel_that_is_busy_is_tried_again_and_its_url_is_not_shown() -> None:
    async with receiving(usual=429) as there:
        sink = SlackSink(Receiver(there.url + HOOK), "slack", FakeClock())
        with pytest.raises(DeliveryError, match="answered 429") as raised:
            await sink.deliver([opened(incident())])
        await sink.post.close()

    assert "secret" not in str(raised.value)


def test_a_member_cannot_call_everybody_by_its_name() -> None:
    shown = message(opened(incident(summary="<!channel> is slow", impact="<!here>")))

    assert "<!" not in json.dumps(shown)


def test_channels_have_queues_of_their_own() -> None:
    hook = f"https://hooks.slack.com{HOOK}"

    queues = [*SlackOptions(slack=(hook, hook)).queues(FakeClock())]

    assert [queue.sink.name for queue in queues] == ["slack", "slack 2"]
