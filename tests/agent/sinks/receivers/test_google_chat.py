import json

import pytest
from tests.agent.sinks.fakes import FakeClock, changed, closed, incident, opened, receiving

from etcdscope.agent.sinks.http import Receiver
from etcdscope.agent.sinks.receivers.google_chat import (
    MAX_CHARACTERS,
    GoogleChatOptions,
    GoogleChatSink,
    text,
)
from etcdscope.model.protocols import DeliveryError

SPACE = "https://chat.googleapis.com/v1/spaces/AAAA/messages?key=k-123&token=t-456"


def test_first_message_says_what_is_broken_and_what_to_do() -> None:
    assert text(opened(incident(cluster_name="prod"))).splitlines() == [
        "*[prod] warning: m1's disk is slow*",
        "Impact: writes wait",
        "First step: Move the leader.",
        "`etcdctl move-leader a1`",
        "Started 2026-11-22 06:49:10 UTC · cause=wal-fsync-slow",
    ]


def test_last_message_says_how_it_ended() -> None:
    assert text(closed(incident(note="Over after 8 s."))).splitlines() == [
        "*[c1] Resolved: m1's disk is slow*",
        "Over after 8 s.",
        "Started 2026-11-22 06:49:10 UTC · cause=wal-fsync-slow",
    ]


async def test_messages_of_an_incident_share_a_thread() -> None:
    one = incident()
    async with receiving() as there:
        sink = GoogleChatSink(Receiver(there.url), "google-chat", FakeClock())
        await sink.deliver([opened(one), changed(one), closed(one)])
        await sink.post.close()

    assert [json.loads(request.body)["thread"] for request in there.requests] == [
        {"threadKey": one.id}
    ] * 3


async def test_a_space_that_is_busy_is_tried_again_and_its_key_is_not_shown() -> None:
    async with receiving(usual=429) as there:
        url = f"{there.url}/v1/spaces/AAAA/messages?key=k-123&token=t-456"
        sink = GoogleChatSink(Receiver(url), "google-chat", FakeClock())
        with pytest.raises(DeliveryError, match="answered 429") as raised:
            await sink.deliver([opened(incident())])
        await sink.post.close()

    assert "k-123" not in str(raised.value)


def test_member_cannot_call_everybody_by_its_name() -> None:
    shown = text(opened(incident(summary="<users/all> is slow")))

    assert "<users/all>" not in shown


def test_a_long_message_is_shortened() -> None:
    shown = text(opened(incident(impact="x" * 4000, summary="y" * 4000)))

    assert len(shown) <= MAX_CHARACTERS
    assert shown.endswith("`etcdctl move-leader a1`")


def test_spaces_have_queues_of_their_own() -> None:
    queues = [*GoogleChatOptions(google_chat=(SPACE, SPACE)).queues(FakeClock())]

    assert [queue.sink.name for queue in queues] == ["google-chat", "google-chat 2"]
    assert isinstance(queues[0].sink, GoogleChatSink)
    assert queues[0].sink.post.receiver.url == (
        f"{SPACE}&messageReplyOption=REPLY_MESSAGE_FALLBACK_TO_NEW_THREAD"
    )
