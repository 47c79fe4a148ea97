"""Sends a marked example to a receiver, without a queue and without retries."""

import asyncio
from collections.abc import Callable, Sequence

from msgspec import Struct

from etcdscope.model.finding import CLUSTER, Severity
from etcdscope.model.incident import EventKind, Incident, Step
from etcdscope.model.protocols import Clock, DeliveryError
from etcdscope.model.records import replace
from etcdscope.sinks.alert_keys import AlertKeys
from etcdscope.sinks.deliver import ReceiverQueue
from etcdscope.sinks.notification import Notification, NotificationThread


class ReceiverReply(Struct, frozen=True):
    """``sent``: start, end, heartbeat or samples. ``reply``: the response, or the error."""

    receiver: str
    sent: str
    ok: bool
    reply: str


async def try_receiver(
    receiver: ReceiverQueue,
    clock: Clock,
    url: str,
    open_for: float,
    report: Callable[[ReceiverReply], None],
) -> None:
    """Send the start of an example, and its end after ``open_for`` seconds or an interruption."""
    try:
        if receiver.history:
            report(await _send(receiver, "samples", [b""]))  # a valid request without series
        elif receiver.evaluated:
            receiver.evaluated()
            report(await _send(receiver, "heartbeat", []))
        else:
            start = _start(clock.now(), url)
            report(reply := await _send(receiver, "start", [start]))
            if reply.ok:
                try:
                    await clock.sleep(open_for)
                finally:
                    report(await _send(receiver, "end", [_end(start, clock.now())]))
    finally:
        await receiver.close()


async def _send(receiver: ReceiverQueue, sent: str, messages: Sequence[object]) -> ReceiverReply:
    try:
        async with asyncio.timeout(receiver.timeout):
            await receiver.sink.deliver(messages)
    except TimeoutError:
        return ReceiverReply(receiver.name, sent, False, f"no reply in {receiver.timeout:g} s")
    except DeliveryError as error:
        return ReceiverReply(receiver.name, sent, False, str(error))
    return ReceiverReply(receiver.name, sent, True, receiver.reply() or "accepted")


def _end(start: Notification, now: float) -> Notification:
    ended = replace(start.about, closed_at=now, note="The test is over.")
    return replace(start, kind=EventKind.CLOSED, at=now, incident=ended)


def _start(now: float, url: str) -> Notification:
    incident = Incident(
        id=f"receiver-test/example/cluster/{round(now * 1000)}",
        cluster="example",
        cause="receiver-test",
        subject=CLUSTER,
        severity=Severity.WARNING,
        summary="[TEST] This is a test notification from etcdscope",
        confidence=1.0,
        since=now,
        opened_at=now,
        impact="No cluster is affected.",
        runbook=(Step("No action is needed."),),
    )
    thread = NotificationThread(
        incident.id, incident.cluster, incident.summary, now, {"test": "true"}, url
    )
    return Notification(
        EventKind.OPENED,
        now,
        incident.cluster,
        incident,
        thread=thread,
        keys=AlertKeys(incident.id),
    )
