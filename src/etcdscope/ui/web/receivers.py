"""Routes for the health of the receivers, for testing them, and for who was notified."""

import asyncio
from collections.abc import Iterator
from typing import Annotated, Final, Protocol

from msgspec import Meta, Struct
from msgspec.structs import asdict

from etcdscope.agent.sinks.deliver import Delivery, ReceiverQueue
from etcdscope.agent.sinks.outbox import Outbox
from etcdscope.agent.sinks.receipts import Receipt
from etcdscope.agent.sinks.trial import ReceiverReply, receivers_called, try_receiver
from etcdscope.inputs.errors import SettingsError
from etcdscope.ui.web.answers import Refusal
from etcdscope.ui.web.routes import Call, NoQuery, Route, json_body

MAX_TEST_SECONDS: Final = 600


class ReceiverObject(Struct, frozen=True, kw_only=True):
    """A receiver. ``delivered`` and ``delivered_at`` cover the time since the agent started.

    ``removed``: it is no longer configured, and only gets the ends of its open incidents.
    ``agent``: the one behind this agent that has it.
    """

    name: str
    matchers: tuple[str, ...]
    gets_incidents: bool
    removed: bool
    delivered: int
    delivered_at: float | None
    pending: int
    dropped: int
    failing_since: float | None
    last_error: str | None
    agent: str | None = None


class ReceiversObject(Struct, frozen=True, kw_only=True):
    """All receivers. ``failures``: of agents behind this one."""

    receivers: tuple[ReceiverObject, ...]
    failures: tuple[str, ...] = ()


class NotificationsQuery(Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """``cluster``: its key. ``incident``: its id."""

    cluster: Annotated[str, Meta(max_length=300)]
    incident: Annotated[str, Meta(max_length=2_000)]


class NotificationObject(Struct, frozen=True, kw_only=True):
    """When a receiver accepted the first message about an incident, and its end.

    ``in_summary``: the first one was a summary of several incidents. ``error``: why the ``pending``
    messages wait, if the receiver fails.
    """

    receiver: str
    notified_at: float | None
    resolved_at: float | None
    in_summary: bool
    pending: int
    dropped: int
    error: str | None


class WithheldObject(Struct, frozen=True, kw_only=True):
    """Why a receiver has no message about an incident; without ``receiver``, why none has.

    ``reported_in``: the id of the incident whose messages cover this one.
    """

    receiver: str | None
    rule: str
    reason: str
    reported_in: str | None


class NotificationsObject(Struct, frozen=True, kw_only=True):
    """The receivers of one incident."""

    notifications: tuple[NotificationObject, ...]
    withheld: tuple[WithheldObject, ...] = ()


class ReceiverTest(Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """``name``: of a receiver, or a type such as slack; all by default.

    ``seconds``: how long the test incident stays open.
    """

    name: Annotated[str, Meta(max_length=300)] | None = None
    seconds: Annotated[float, Meta(ge=0, le=MAX_TEST_SECONDS)] = 0.0


class RepliesObject(Struct, frozen=True, kw_only=True):
    """What the receivers have replied to a test."""

    replies: tuple[ReceiverReply, ...]


class ReceiverBackend(Protocol):
    """Who notifies: this agent, or the agents behind it. Errors: ``Refusal``."""

    async def all(self) -> ReceiversObject: ...
    async def notifications(self, query: NotificationsQuery) -> NotificationsObject: ...
    async def test(self, test: ReceiverTest) -> RepliesObject: ...


def routes(backend: ReceiverBackend) -> Iterator[Route]:
    async def list_receivers(_: Call[NoQuery]) -> ReceiversObject:
        return await backend.all()

    async def notifications(call: Call[NotificationsQuery]) -> NotificationsObject:
        return await backend.notifications(call.query)

    async def send_test(call: Call[NoQuery]) -> RepliesObject:
        return await backend.test(await json_body(call.request, ReceiverTest))

    yield Route("/receivers", "All receivers and their health.", list_receivers, ReceiversObject)
    yield Route(
        "/receivers/test",
        "Sends the start and the end of a test incident, and returns the receivers' replies.",
        send_test,
        RepliesObject,
        body="application/json",
        accepts=ReceiverTest,
        writes=True,
        conflict="Another test is running, or this agent has no receivers of its own.",
    )
    yield Route(
        "/notifications",
        "Which receivers were notified of an incident, and why others were not.",
        notifications,
        NotificationsObject,
        NotificationsQuery,
    )


class LocalReceivers:
    """The receivers of this agent. A process without an outbox, such as a worker, has none."""

    def __init__(self, outbox: Outbox | None) -> None:
        self._outbox = outbox
        self._testing = asyncio.Lock()

    async def all(self) -> ReceiversObject:
        deliveries = self._outbox.deliveries if self._outbox else []
        return ReceiversObject(receivers=tuple(map(_receiver, deliveries)))

    async def notifications(self, query: NotificationsQuery) -> NotificationsObject:
        if self._outbox is None:
            return NotificationsObject(notifications=())
        found = tuple(_notifications(self._outbox, query))
        reasons = self._outbox.receipts.withheld(query.cluster, query.incident)
        withheld = tuple(
            WithheldObject(receiver=name or None, **asdict(reasons[name]))
            for name in sorted(reasons.keys() - {one.receiver for one in found})
        )
        return NotificationsObject(notifications=found, withheld=withheld)

    async def test(self, test: ReceiverTest) -> RepliesObject:
        """Use the running receivers. New ones would read files that changed since the start."""
        outbox = self._outbox
        queues = [one.receiver for one in outbox.deliveries] if outbox else []
        queues = [queue for queue in queues if not queue.retired]
        if outbox is None or not queues:
            raise Refusal(409, "This agent has no receiver.")
        try:
            chosen = receivers_called(test.name, queues)
        except SettingsError as error:
            raise Refusal(400, str(error)) from None
        if self._testing.locked():
            raise Refusal(409, "Another test of the receivers is running.")
        async with self._testing, asyncio.TaskGroup() as group:
            tasks = [group.create_task(_replies(outbox, queue, test.seconds)) for queue in chosen]
        return RepliesObject(replies=tuple(reply for task in tasks for reply in task.result()))


async def _replies(outbox: Outbox, receiver: ReceiverQueue, seconds: float) -> list[ReceiverReply]:
    replies: list[ReceiverReply] = []
    link = outbox.router.external_url
    try:
        await try_receiver(receiver, outbox.queue.clock, link, seconds, replies.append)
    finally:
        if all(delivery.receiver.sink is not receiver.sink for delivery in outbox.deliveries):
            await receiver.close()  # a reload has replaced it meanwhile
    return replies


def _receiver(delivery: Delivery) -> ReceiverObject:
    health, receiver = delivery.health(), delivery.receiver
    return ReceiverObject(
        name=health.name,
        matchers=tuple(map(str, receiver.matchers)),
        gets_incidents=bool(receiver.wants),
        removed=receiver.retired,
        delivered=health.delivered,
        delivered_at=receiver.accepted_at() or delivery.delivered_at,
        pending=health.pending,
        dropped=health.dropped,
        failing_since=delivery.failing_since,
        last_error=health.last_error or None,
    )


def _notifications(outbox: Outbox, query: NotificationsQuery) -> Iterator[NotificationObject]:
    receipts = outbox.receipts.of_incident(query.cluster, query.incident)
    deliveries = {one.name: one for one in outbox.deliveries if one.receiver.wants}
    for name in sorted({*receipts, *deliveries}):
        pending, error = 0, None
        if delivery := deliveries.get(name):
            pending = outbox.receipts.pending(name, query.cluster, query.incident)
            if pending and delivery.failing_since is not None:
                error = delivery.last_error
        if pending or name in receipts:
            receipt = asdict(receipts.get(name, Receipt()))
            yield NotificationObject(receiver=name, pending=pending, error=error, **receipt)
