"""Sends a marked example to receivers, without a queue and without retries."""

import asyncio
from collections.abc import Callable, Sequence

from msgspec import Struct

from etcdscope.agent.sinks.alert_identity import AlertIdentity
from etcdscope.agent.sinks.alert_keys import AlertKeys
from etcdscope.agent.sinks.deliver import ReceiverQueue
from etcdscope.agent.sinks.notification import Notification, NotificationThread
from etcdscope.inputs.errors import SettingsError
from etcdscope.model.finding import CLUSTER, Severity
from etcdscope.model.incident import EventKind, Incident, Step
from etcdscope.model.protocols import Clock, DeliveryError
from etcdscope.model.records import replace


class ReceiverReply(Struct, frozen=True):
    """``sent``: start, end, heartbeat or samples. ``reply``: the response, or the error."""

    receiver: str
    sent: str
    ok: bool
    reply: str


def receivers_called(name: str | None, queues: Sequence[ReceiverQueue]) -> Sequence[ReceiverQueue]:
    """Return the receivers of this name or kind; all without a name. Errors: SettingsError."""
    if name is None:
        return queues
    named = [queue for queue in queues if queue.group == name]
    of_kind = [q for q in queues if f"{q.sink.name} ".startswith(f"{name} ") or q.name == name]
    if not (named or of_kind):
        names = ", ".join(dict.fromkeys(queue.group or queue.name for queue in queues))
        raise SettingsError(f"There is no receiver {name}. The receivers are: {names}.")
    return named or of_kind


async def try_receiver(
    receiver: ReceiverQueue,
    clock: Clock,
    url: str,
    open_for: float,
    report: Callable[[ReceiverReply], None],
) -> None:
    """Send the start of an example, and its end after ``open_for`` seconds or an interruption.

    The receiver may be that of a running agent, which goes on delivering meanwhile.
    """
    if receiver.history or receiver.evaluated:
        # To remote write, this is a valid request without series.
        report(await _send(receiver, "samples" if receiver.history else "heartbeat", b""))
        return
    start, reply = _start(clock.now(), url), None
    try:
        report(reply := await _send(receiver, "start", start))
        if reply.ok:
            await clock.sleep(open_for)
    finally:
        if reply is None or reply.ok:
            report(await _send(receiver, "end", _end(start, clock.now())))
        elif receiver.resend_seconds:  # or it would repeat the example with the real incidents
            await _send(receiver, "end", _end(start, clock.now()))


async def _send(receiver: ReceiverQueue, sent: str, message: object) -> ReceiverReply:
    try:
        async with receiver.in_use, asyncio.timeout(receiver.timeout):
            await receiver.sink.deliver([message])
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
        alert=AlertIdentity.of(incident),
        keys=AlertKeys(incident.id),
    )
