"""The outbox: queues every event for the receivers that want it, and delivers in the background."""

import asyncio
import logging
from collections.abc import Iterable, Mapping, Sequence
from itertools import count
from pathlib import Path
from typing import Final

from etcdscope.agent.sinks.compression import compress
from etcdscope.agent.sinks.deliver import Delivery, ReceiverQueue, SinkHealth
from etcdscope.agent.sinks.pair.pairing import Pairing
from etcdscope.agent.sinks.pair.partner import PartnerClient
from etcdscope.agent.sinks.queue import Bounds, Queue
from etcdscope.agent.sinks.queue_upgrade import open_upgraded
from etcdscope.agent.sinks.receipts import ReceiptStore
from etcdscope.agent.sinks.routing import Router
from etcdscope.agent.sinks.succession import fingerprint, successors
from etcdscope.agent.sinks.tracking import ClusterLabels
from etcdscope.agent.sinks.uptime import AgentPresence, Uptime
from etcdscope.model.closure import ClusterClosure
from etcdscope.model.incident import Event, Incident
from etcdscope.model.protocols import Clock
from etcdscope.model.records import replace

log = logging.getLogger(__name__)

# How long a clean stop waits for receivers.
FLUSH_SECONDS: Final = 2.0
# An incident is sent within this time after its silence has ended.
TICK_SECONDS: Final = 0.5
# A removed receiver that fails for this long does not get the ends that it is owed.
RETIRED_FAILING_SECONDS: Final = 3600.0
_RECORD: Final = "receivers"
_POLL_SECONDS: Final = 0.02


class Outbox:
    """Delivers events to all receivers, each through a queue of its own.

    ``path``: the queue's file (``queue.db`` in the data directory); None keeps it in memory.
    Errors: ``QueueFileError`` if the file cannot be opened, ``ValueError`` if two receivers have
    the same name.
    """

    def __init__(
        self,
        receivers: Iterable[ReceiverQueue],
        clock: Clock,
        path: Path | None = None,
        bounds: Bounds | None = None,
    ) -> None:
        by_name = _by_name(receivers)
        file = open_upgraded(path, by_name) if path else None
        self.queue = Queue(clock, bounds, file, _size_limits(by_name))
        self.durable = path is not None
        self.receipts = ReceiptStore(self.queue)
        self.router = Router(self.queue, self.receipts)
        self.deliveries = [*map(self._delivery, by_name.values())]
        self.uptime: Uptime | None = None
        self.pairing: Pairing | None = None
        self._failed_names: set[str] = set()
        self._wakeup = asyncio.Event()
        saved_fingerprints = self.queue.load_records(_RECORD, dict[str, str]).get("", {})
        fingerprints = {name: fingerprint(receiver) for name, receiver in by_name.items()}
        renamed = successors(saved_fingerprints, fingerprints, saved_fingerprints)
        self._route(renamed, previous_names=saved_fingerprints)

    def serve(self, partner: PartnerClient | None) -> None:
        """Work for an agent, which should always run, alone or in a pair; call before ``run``."""
        self.uptime = Uptime(self.queue)
        if partner:
            self.pairing = Pairing(partner, self.queue, self.router, self.deliveries, self.uptime)

    def presence(self) -> AgentPresence:
        source = self.pairing or self.uptime
        return source.presence() if source else AgentPresence()

    def closures(self) -> tuple[ClusterClosure, ...]:
        """Return what people have recently closed at either agent of a pair."""
        return self.pairing.closures.all() if self.pairing else ()

    def _delivery(self, receiver: ReceiverQueue) -> Delivery:
        return Delivery(receiver, self.queue, self.queue.clock, receipts=self.receipts)

    def reconfigure(self, receivers: Iterable[ReceiverQueue]) -> None:
        """Change the receivers while ``run`` runs. Queues and open incidents are kept."""
        by_name = _by_name(receivers)
        failing = {one.name for one in self.deliveries if one.failing_since is not None}
        self._failed_names |= failing
        renamed = successors(
            {delivery.name: fingerprint(delivery.receiver) for delivery in self.deliveries},
            {name: fingerprint(receiver) for name, receiver in by_name.items()},
            failing,
        )
        self.queue.max_bytes = _size_limits(by_name)
        for delivery in self.deliveries:
            if delivery.name in renamed:
                delivery.continue_with(by_name.pop(renamed[delivery.name]))
            elif not delivery.receiver.retired:
                old_name = delivery.name
                self._retire(delivery)
                renamed[old_name] = delivery.name
        self.deliveries += map(self._delivery, by_name.values())
        self._route(renamed)
        self._resume_receivers()
        self._wakeup.set()

    def _retire(self, delivery: Delivery) -> None:
        used_names = {other.name for other in self.deliveries}
        names = (f"{delivery.name} (removed {number})" for number in count(1))
        delivery.name = next(name for name in names if name not in used_names)
        delivery.receiver = replace(delivery.receiver, retired=True, history=False, evaluated=None)

    def _route(self, renamed: Mapping[str, str], previous_names: Iterable[str] = ()) -> None:
        """Apply new queue names. ``previous_names`` without a successor are freed."""
        moves = {name: f"{name} (gone)" for name in previous_names if name in renamed.values()}
        moves = {old: new for old, new in {**moves, **renamed}.items() if old != new}
        receivers = {delivery.name: delivery.receiver for delivery in self.deliveries}
        self.queue.rename(moves)
        self.queue.save_record(_RECORD, "", {name: fingerprint(r) for name, r in receivers.items()})
        self.router.configure(receivers, moves)

    def resume(self, incidents: Sequence[Incident], *, complete: bool = True) -> None:
        """Pass on the incidents that are still open since the previous run; call before ``run``.

        If the list is ``complete``, the other incidents of that run are ended.
        """
        self.router.resume(incidents, complete=complete)
        self._resume_receivers()

    def _resume_receivers(self) -> None:
        for delivery in self.deliveries:
            if delivery.receiver.resume:
                delivery.receiver.resume(self.router.sent_to(delivery.name))

    def describe(self, cluster: ClusterLabels) -> None:
        self.router.describe(cluster)
        self.receipts.former_names[cluster.name] = cluster.former_names

    def put(self, events: Iterable[Event]) -> None:
        """Queue events without waiting."""
        events = [*events]
        for event in events:  # a verdict follows the incidents, whose messages quote it
            self.router.note_verdict(event)
        for event in events:
            self.router.follow(event)
            if self.pairing:
                self.pairing.closures.follow(event)
            self._wakeup.set()

    def refresh(self, incidents: Sequence[Incident]) -> None:
        """Take the open incidents of a cluster."""
        self.router.refresh(incidents)
        if incidents:
            self._wakeup.set()

    def evaluated(self, incidents: Sequence[Incident]) -> None:
        """Take the open incidents of a cluster, which also proves that evaluation works."""
        self.refresh(incidents)
        if self.uptime:
            self.uptime.evaluated()
            if not self.pairing:
                self.uptime.measure_gap()
        for delivery in self.deliveries:
            if delivery.receiver.evaluated:
                delivery.receiver.evaluated()

    @property
    def wants_history(self) -> bool:
        return any(delivery.receiver.history for delivery in self.deliveries)

    def put_history(self, request: bytes) -> None:
        """Queue a part of the history, for the receivers that want it."""
        body = compress(request)
        for delivery in self.deliveries:
            if delivery.receiver.history:
                self.queue.put(delivery.name, body)

    async def run(self) -> None:
        """Deliver until cancelled. Undelivered messages are then on disk."""
        tasks: dict[Delivery, asyncio.Task[None]] = {}
        try:
            async with asyncio.TaskGroup() as group:
                group.create_task(self.queue.run_writer())
                if self.pairing:
                    group.create_task(self.pairing.run())
                while True:
                    for delivery in self.deliveries:
                        if delivery not in tasks:
                            tasks[delivery] = group.create_task(self._run_delivery(delivery))
                    if finished := next(filter(self._is_finished, self.deliveries), None):
                        tasks.pop(finished).cancel()
                        await self._remove(finished)
                    await self._next_tick()
                    self.router.catch_up()
        finally:
            for delivery in self.deliveries:
                await delivery.close()

    async def _run_delivery(self, delivery: Delivery) -> None:
        if self.pairing:
            self.pairing.attach(delivery)
        await delivery.run()

    async def _next_tick(self) -> None:
        """Wait for a moment; without incidents and removed receivers, until something happens."""
        idle = self.router.is_idle and not any(one.receiver.retired for one in self.deliveries)
        if idle:
            await self._wakeup.wait()
        await asyncio.sleep(TICK_SECONDS)
        self._wakeup.clear()

    def _is_finished(self, delivery: Delivery) -> bool:
        if not delivery.receiver.retired:
            return False
        since = delivery.failing_since
        if since is not None and self.queue.clock.now() - since > RETIRED_FAILING_SECONDS:
            return True
        return not (self.queue[delivery.name].entries or self.router.sent_to(delivery.name))

    async def _remove(self, delivery: Delivery) -> None:
        self.deliveries.remove(delivery)
        if lost := [*self.queue[delivery.name].entries]:
            log.warning("%s: %d undelivered messages were dropped", delivery.name, len(lost))
            self.queue.remove(delivery.name, lost)
        self._route({})
        await delivery.close()

    async def flush(self, seconds: float = FLUSH_SECONDS) -> bool:
        """Wait until everything is delivered while ``run`` still runs; return whether it was.

        Waits no longer than ``seconds``, and not for a receiver that fails: its messages stay in
        the queue or, without a data directory, are lost, which is logged.
        """
        for delivery in self.deliveries:
            delivery.stop_pacing()
        if self.uptime:
            self.uptime.stop()
        try:
            async with asyncio.timeout(seconds):
                while not all(delivery.idle for delivery in self.deliveries):  # noqa: ASYNC110  # once, at the end
                    await asyncio.sleep(_POLL_SECONDS)
                await self.queue.saved()
        except TimeoutError:
            pass
        backlogged = [health for health in self.health() if health.pending]
        for health in backlogged:
            outcome = "wait on disk" if self.durable else "are lost: there is no data directory"
            log.warning(
                "%s: %d messages were not delivered and %s", health.name, health.pending, outcome
            )
        return not backlogged

    def health(self) -> tuple[SinkHealth, ...]:
        """Return the state of each receiver. A name that a reload has freed no longer fails."""
        present = {one.name: one.health() for one in self.deliveries}
        return (*present.values(), *map(SinkHealth, self._failed_names - present.keys()))


def _by_name(receivers: Iterable[ReceiverQueue]) -> dict[str, ReceiverQueue]:
    by_name = {}
    for receiver in receivers:
        if receiver.name in by_name:
            raise ValueError(f"two receivers are called {receiver.name!r}: rename one of them")
        by_name[receiver.name] = receiver
    return by_name


def _size_limits(receivers: Mapping[str, ReceiverQueue]) -> dict[str, int]:
    return {name: one.max_bytes for name, one in receivers.items() if one.max_bytes}
