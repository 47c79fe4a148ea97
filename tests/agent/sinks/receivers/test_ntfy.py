from pathlib import Path

import pytest
from tests.agent.sinks.fakes import FakeClock, changed, closed, incident, opened, receiving

from etcdscope.agent.sinks.http import Receiver
from etcdscope.agent.sinks.receivers.ntfy import MAX_BYTES, NtfyOptions, NtfySink, headers_for, text
from etcdscope.clients.etcd.errors import SettingsError
from etcdscope.model.finding import Severity
from etcdscope.model.incident import EventKind
from etcdscope.model.protocols import DeliveryError
from etcdscope.model.records import replace

TOPIC = "https://ntfy.sh/etcd-s3cr3t"


def test_first_message_says_what_is_broken_and_what_to_do() -> None:
    assert text(opened(incident(cluster_name="prod"))).splitlines() == [
        "Impact: writes wait",
        "First step: Move the leader.",
        "etcdctl move-leader a1",
        "Started 2026-11-22 06:49:10 UTC · cause=wal-fsync-slow",
    ]


def test_last_message_says_how_it_ended() -> None:
    ended = incident(note="Over after 8 s.")

    assert text(closed(ended)).splitlines() == [
        "Over after 8 s.",
        "Started 2026-11-22 06:49:10 UTC · cause=wal-fsync-slow",
    ]


@pytest.mark.parametrize(
    ("kind", "severity", "title", "priority"),
    [
        pytest.param(
            EventKind.OPENED,
            Severity.CRITICAL,
            "[c1] critical: m1's disk is slow",
            "5",
            id="critical",
        ),
        pytest.param(
            EventKind.CHANGED,
            Severity.WARNING,
            "[c1] Update, warning: m1's disk is slow",
            "4",
            id="warning",
        ),
        pytest.param(
            EventKind.CLOSED, Severity.CRITICAL, "[c1] Resolved: m1's disk is slow", "3", id="over"
        ),
    ],
)
def test_phone_rings_while_something_is_wrong(
    kind: EventKind, severity: Severity, title: str, priority: str
) -> None:
    headers = headers_for(replace(opened(incident(severity=severity)), kind=kind))

    assert (headers["Title"], headers["Priority"]) == (title, priority)


async def test_events_are_posted_to_the_topic() -> None:
    one = incident(summary="m1 → m2 is slow")
    async with receiving() as there:
        sink = NtfySink(Receiver(f"{there.url}/etcd"), "ntfy", FakeClock())
        await sink.deliver([opened(one), changed(one), closed(one)])
        await sink.post.close()

    assert [request.path for request in there.requests] == ["/etcd"] * 3
    assert there.requests[0].headers["Title"] == "[c1] warning: m1 → m2 is slow"


async def test_a_long_message_does_not_become_an_attachment() -> None:
    long = incident(impact="é" * 3000)
    async with receiving() as there:
        sink = NtfySink(Receiver(f"{there.url}/etcd"), "ntfy", FakeClock())
        await sink.deliver([opened(long)])
        await sink.post.close()

    (request,) = there.requests
    assert len(request.body) <= MAX_BYTES
    assert request.body.decode().endswith("etcdctl move-leader a1")


async def test_topic_is_not_shown_in_errors() -> None:
    async with receiving(usual=429) as there:
        sink = NtfySink(Receiver(f"{there.url}/etcd-s3cr3t"), "ntfy", FakeClock())
        with pytest.raises(DeliveryError, match="answered 429") as raised:
            await sink.deliver([opened(incident())])
        await sink.post.close()

    assert "s3cr3t" not in str(raised.value)


def test_topics_have_queues_of_their_own(tmp_path: Path) -> None:
    token = tmp_path / "token"
    token.write_text("tk_1")

    queues = [*NtfyOptions(ntfy=(TOPIC, TOPIC), ntfy_token_file=token).queues(FakeClock())]

    assert [queue.sink.name for queue in queues] == ["ntfy", "ntfy 2"]


def test_url_without_a_topic_is_refused() -> None:
    with pytest.raises(SettingsError, match=r"https://ntfy\.sh/TOPIC"):
        list(NtfyOptions(ntfy=("https://ntfy.sh",)).queues(FakeClock()))
