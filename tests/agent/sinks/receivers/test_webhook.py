import hashlib
import hmac
import json
from pathlib import Path

import msgspec
import pytest
from jsonschema import Draft202012Validator
from tests.agent.sinks.fakes import AT, FakeClock, closed, incident, opened, receiving

from etcdscope.agent.sinks.deliver import Delivery, encode_event
from etcdscope.agent.sinks.http import Receiver, Secret
from etcdscope.agent.sinks.notification import Notification
from etcdscope.agent.sinks.queue import Queue
from etcdscope.agent.sinks.receivers.webhook import (
    WebhookSettings,
    identity,
    queue_for,
    request,
)
from etcdscope.model.finding import CLUSTER, BlindSpot
from etcdscope.model.incident import Event, EventKind, Level, Verdict
from etcdscope.model.protocols import DeliveryError
from etcdscope.model.public.contract import IncidentLine, line
from etcdscope.model.records import replace

ROOT = Path(__file__).parents[4]
SETTINGS = WebhookSettings(Receiver("http://there"), agent="agent-1")
EFFECTS = [
    opened(incident()),
    closed(incident(), AT + 60),
    Notification(
        EventKind.BLIND_SPOT, AT, "c1", blind_spot=BlindSpot("metrics", CLUSTER, "refused")
    ),
    Notification(EventKind.VERDICT, AT, "c1", verdict=Verdict(Level.OK, "fine")),
]


@pytest.mark.parametrize("event", EFFECTS, ids=lambda event: event.kind)
def test_the_body_is_a_watch_line_in_an_envelope(event: Event) -> None:
    body, headers = request(event, SETTINGS)

    reported = json.loads(body)
    schema = json.loads((ROOT / "schemas" / "webhook.schema.json").read_text())
    Draft202012Validator(schema).validate(reported)
    assert list(reported) == ["version", "id", "at", "agent", "event"]
    assert reported["event"] == json.loads(line(event))
    assert headers == {"Idempotency-Key": reported["id"]}


@pytest.mark.parametrize("event", EFFECTS, ids=lambda event: event.kind)
def test_an_event_names_its_cluster_if_there_are_several(event: Event) -> None:
    body, _ = request(replace(event, cluster_name="prod"), SETTINGS)
    alone, _ = request(event, SETTINGS)

    schema = json.loads((ROOT / "schemas" / "webhook.schema.json").read_text())
    Draft202012Validator(schema).validate(json.loads(body))
    assert json.loads(body)["event"]["cluster_name"] == "prod"
    assert "cluster_name" not in json.loads(alone)["event"]


def test_a_retry_has_the_same_event_id() -> None:
    ids = {identity(event, "agent-1") for event in EFFECTS}

    assert len(ids) == len(EFFECTS)
    assert identity(opened(incident()), "agent-1") in ids
    assert identity(opened(incident()), "agent-2") not in ids
    assert request(EFFECTS[0], SETTINGS) == request(opened(incident()), SETTINGS)


def test_the_body_is_signed_with_the_secret() -> None:
    signed = WebhookSettings(Receiver("http://there"), secret=Secret(text="hunter2"), agent="a")

    body, headers = request(opened(incident()), signed)

    expected = hmac.new(b"hunter2", body, hashlib.sha256).hexdigest()
    assert headers["X-Etcdscope-Signature-256"] == f"sha256={expected}"
    assert "hunter2" not in repr(signed)


async def test_each_event_is_one_request_and_is_retried_on_failure() -> None:
    clock = FakeClock()
    async with receiving(usual=500) as there:
        settings = WebhookSettings(Receiver(f"{there.url}/hook"), events=frozenset(EventKind))
        way = queue_for(settings, clock)
        queue = Queue(clock)
        for event in EFFECTS:
            queue.put(way.sink.name, encode_event(event))
        delivery = Delivery(way, queue, clock)
        await delivery.deliver_once()
        there.usual = 204
        for _ in EFFECTS:
            await delivery.deliver_once()
        await way.close()

    reported = [json.loads(request.body) for request in there.requests]
    assert [t["event"]["event"] for t in reported] == [
        "opened", "opened", "closed", "blind-spot", "verdict",
    ]  # fmt: skip
    assert reported[0] == reported[1]
    assert there.requests[1].headers["Idempotency-Key"] == reported[1]["id"]
    assert delivery.health().delivered == 4


def test_verdicts_and_blind_spots_are_not_posted_by_default() -> None:
    assert queue_for(SETTINGS, FakeClock()).wants == {"opened", "changed", "closed"}


def test_a_missing_secret_is_reported_and_retried() -> None:
    settings = WebhookSettings(Receiver("http://there"), secret=Secret(file=Path("/nowhere")))

    with pytest.raises(DeliveryError, match="cannot read the secret"):
        request(opened(incident()), settings)


def test_the_example_in_the_documentation_is_valid() -> None:
    page = (ROOT / "docs" / "receivers.md").read_text()
    example = page.split("```json\n")[1].split("```")[0]

    reported = json.loads(example)
    schema = json.loads((ROOT / "schemas" / "webhook.schema.json").read_text())
    Draft202012Validator(schema).validate(reported)
    assert msgspec.convert(reported["event"], IncidentLine).event == "opened"
    for name in ("Idempotency-Key", "X-Etcdscope-Signature-256"):
        assert name in page
