"""Connects an agent's outbox with its partner."""

import logging
import socket
from collections.abc import Sequence
from itertools import chain
from typing import Final

from etcdscope.agent.sinks.deliver import Delivery
from etcdscope.agent.sinks.pair.absence import Absence
from etcdscope.agent.sinks.pair.closures import SharedClosures
from etcdscope.agent.sinks.pair.content import LEVELS
from etcdscope.agent.sinks.pair.gate import PairGate, chat_id
from etcdscope.agent.sinks.pair.log import ChatThread, NotificationLog
from etcdscope.agent.sinks.pair.partner import Partner, PartnerClient
from etcdscope.agent.sinks.pair.status import PairCursor, PairStatus
from etcdscope.agent.sinks.pair.threads import SharedThreads
from etcdscope.agent.sinks.queue import Queue
from etcdscope.agent.sinks.routing import Router
from etcdscope.agent.sinks.uptime import AgentPresence, Uptime
from etcdscope.core.diagnose.policy.starting import present_severity
from etcdscope.model.records import replace

log = logging.getLogger(__name__)

POLL_SECONDS: Final = 2.0
# The agents may see the end of a fault this far apart without contradicting each other.
DISAGREEMENT_SECONDS: Final = 30.0
# After a reboot, the pod network may come up this much later than the agent.
FIRST_CONTACT_SECONDS: Final = 60.0
# Of two agents that begin to observe within this time, the one that sends first reports the gap.
SAME_START_SECONDS: Final = 3.0


class Pairing:
    """``deliveries``: those of the outbox, which a reload changes in place."""

    def __init__(
        self,
        client: PartnerClient,
        queue: Queue,
        router: Router,
        deliveries: Sequence[Delivery],
        uptime: Uptime,
    ) -> None:
        self._clock = queue.clock
        self._router = router
        self._deliveries = deliveries
        self._uptime = uptime
        self._log = NotificationLog(queue)
        self.partner = Partner(client, queue.clock, self._log, router.silences)
        self._threads = SharedThreads(queue, self._log, self.partner)
        self._absence = Absence(queue)
        self.closures = SharedClosures(queue)
        self._contradicted: set[str] = set()  # ids of the partner's messages
        self._unshared: list[str] = []  # names of the chats that the partner lacks

    @property
    def _chats(self) -> list[Delivery]:
        return [one for one in self._deliveries if one.receiver.summarizes]

    def attach(self, delivery: Delivery) -> None:
        """PagerDuty and Alertmanager deduplicate by themselves, and programs get every event."""
        if delivery.receiver.summarizes:
            delivery.gate = PairGate(delivery, self.partner, self._threads)

    def status(self, known: PairCursor) -> PairStatus:
        partner, silences = self.partner, self._router.silences
        is_new = known.process != partner.process
        working = [one for one in self._chats if not one.failures]
        shared = silences.shared() if is_new or known.silences != silences.changes else []
        return PairStatus(
            host=socket.gethostname(),
            now=self._clock.now(),
            started_at=partner.started_at,
            partner_responds=partner.responds,
            cursor=PairCursor(
                process=partner.process, messages=self._log.count, silences=silences.changes
            ),
            observed=self._uptime.periods,
            open_threads=self._threads.open,
            queued=frozenset(chat_id(one) for one in working if one.entries),
            sending=frozenset(chat_id(one) for one in working if one.busy),
            messages=self._log.after(0 if is_new else known.messages),
            silences=tuple(shared),
            chats=frozenset(map(chat_id, self._chats)),
            closures=self.closures.all(),
        )

    def presence(self) -> AgentPresence:
        return replace(
            self._uptime.presence(),
            partner=self.partner.client.name,
            partner_absent=self._absence.seconds,
            unexplained=self._absence.unexplained,
        )

    async def run(self) -> None:
        """Follow the partner until cancelled."""
        try:
            while True:
                await self.partner.refresh()
                self.closures.merge(self.partner.status.closures if self.partner.status else ())
                self._measure_presence()
                self._compare_chats()
                self._relieve_failing_chats()
                self._review_threads()
                await self._clock.sleep(POLL_SECONDS)
        finally:
            await self.partner.client.close()

    def _compare_chats(self) -> None:
        """Warn once of chats that the partner does not have under the same name and address."""
        status = self.partner.status
        if status is None:
            return
        chats = (chat for chat in self._chats if not chat.receiver.retired)
        unshared = [chat.name for chat in chats if chat_id(chat) not in status.chats]
        if unshared and unshared != self._unshared:
            log.warning(
                "the partner has no receiver with the same name and address as %s. If it has that"
                " chat under another name, the chat gets every message twice.",
                ", ".join(unshared),
            )
        self._unshared = unshared

    def _relieve_failing_chats(self) -> None:
        """A chat that waits for its next try would notice the partner's delivery only then."""
        for chat in self._chats:
            if chat.failures and not chat.busy and isinstance(chat.gate, PairGate):
                chat.gate.skip_shown()

    def _measure_presence(self) -> None:
        partner, incidents = self.partner, self._router.open_incidents().values()
        observed_at = max((one.until for one in partner.observed), default=None)
        self._absence.update(observed_at, chain.from_iterable(incidents))
        if partner.status:
            self._measure_shared_gap()
        elif self._clock.now() - partner.started_at >= FIRST_CONTACT_SECONDS:
            self._uptime.measure_gap(unasked=partner.client.name)

    def _measure_shared_gap(self) -> None:
        """Leave the gap to a partner that has ended it. An older response may not show that yet."""
        partner, start = self.partner, self._uptime.observing_since
        if start is None:
            return
        cutoff = start + (SAME_START_SECONDS if partner.goes_first else -SAME_START_SECONDS)
        if partner.heard_at >= cutoff or partner.is_away:
            self._uptime.measure_gap(one for one in partner.observed if one.since < cutoff)

    def _review_threads(self) -> None:
        idle = [chat for chat in self._chats if not chat.entries]
        if len(idle) == len(self._chats):
            sent = ((chat_id(chat), self._router.sent_to(chat.name)) for chat in idle)
            self._threads.keep_only(
                {ChatThread.of(one, chat).id for chat, messages in sent for one in messages}
            )
        for chat in idle:
            self._contradict(chat)

    def _contradict(self, chat: Delivery) -> None:
        """Repeat each fault that goes on, although the partner has called it over or milder."""
        now, receiver = self._clock.now(), chat_id(chat)
        for tracked in self._router.lasting(chat.name):
            told = tracked.sent[chat.name]
            last = self._threads.last_message(ChatThread.of(told, receiver))
            if last is None or last.own or last.id in self._contradicted:
                continue
            level = LEVELS[min(told.about.severity, present_severity(tracked.incident))]
            if last.content.level < level and now - last.at >= DISAGREEMENT_SECONDS:
                self._contradicted.add(last.id)
                self._router.remind(tracked, chat.name, now)
