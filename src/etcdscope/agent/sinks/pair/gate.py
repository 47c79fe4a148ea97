"""Holds back the messages for one chat while the partner may still send them."""

from collections.abc import Sequence
from contextlib import suppress
from typing import Final

from etcdscope.agent.sinks.bursts import MAX_CRITICAL_WAIT_SECONDS, WAITS_SECONDS
from etcdscope.agent.sinks.deliver import Delivery
from etcdscope.agent.sinks.notification import Notification
from etcdscope.agent.sinks.pair.content import LEVELS, digest
from etcdscope.agent.sinks.pair.partner import Partner
from etcdscope.agent.sinks.pair.threads import Outgoing, SharedThreads
from etcdscope.agent.sinks.queue_file import QueueEntry
from etcdscope.agent.sinks.succession import fingerprint
from etcdscope.model.finding import Severity

# The first agent's head start. Two agents find a fault due within a few seconds of each other.
SECOND_WAITS_SECONDS: Final = 5.0


class PairGate:
    def __init__(self, delivery: Delivery, partner: Partner, threads: SharedThreads) -> None:
        self._delivery = delivery
        self._partner = partner
        self._threads = threads
        self._decoded: dict[tuple[str, int], Outgoing | None] = {}

    async def release(self, *, stopping: bool) -> int:
        """Skip the messages that the chat has, and return the last ``seq`` that may be sent now."""
        delivery, partner = self._delivery, self._partner
        if delivery.entries and not (stopping or partner.is_away):
            await partner.refresh()
        chat, now = chat_id(delivery), delivery.clock.now()
        self.skip_shown()
        due = (
            entry.seq
            for entry in delivery.entries
            if stopping or not 0 <= now - entry.at < self._wait(chat, entry)
        )
        return max(due, default=0)

    def as_reply(self, message: Notification) -> Notification:
        if not _is_shared(message):
            return message
        return self._threads.as_reply(Outgoing.of(message, chat_id(self._delivery)))

    def delivered(self, entries: Sequence[QueueEntry]) -> None:
        # A reload may have changed the chat's id since these were released.
        sent = {entry.seq for entry in entries}
        for (_, seq), outgoing in self._decoded.items():
            if outgoing and seq in sent:
                self._threads.delivered(outgoing)

    def skip_shown(self) -> None:
        """Remove the queued messages that the partner has delivered. Not during a delivery."""
        delivery, shown, unsent_threads = self._delivery, [], set()
        chat = chat_id(delivery)
        self._decoded = {(chat, one.seq): self._decode(chat, one) for one in delivery.entries}
        for entry in delivery.entries:
            outgoing = self._decoded[chat, entry.seq]
            if outgoing is None or outgoing.thread in unsent_threads:
                continue
            if self._threads.skip_if_shown(outgoing, delivery.receiver.repeat_seconds):
                shown.append(entry)
            else:
                unsent_threads.add(outgoing.thread)
        if shown:
            delivery.skip(shown)
            if not delivery.entries:
                delivery.failing_since = None  # it may never try this receiver again

    def _wait(self, chat: str, entry: QueueEntry) -> float:
        """Return for how long after it was queued a message is left to the partner."""
        partner, outgoing = self._partner, self._decoded[chat, entry.seq]
        if partner.is_away:
            return 0.0
        if partner.status is None and entry.at < partner.started_at:
            # The partner may have sent it while this agent was down, and may be starting too.
            return partner.started_at - entry.at + SECOND_WAITS_SECONDS
        if outgoing and partner.is_about_to_send(chat):
            # The partner may be collecting a summary.
            is_critical = outgoing.content.level == LEVELS[Severity.CRITICAL]
            longest = MAX_CRITICAL_WAIT_SECONDS if is_critical else max(WAITS_SECONDS)
            return longest + SECOND_WAITS_SECONDS
        return SECOND_WAITS_SECONDS if partner.goes_first else 0.0

    def _decode(self, chat: str, entry: QueueEntry) -> Outgoing | None:
        if (chat, entry.seq) in self._decoded:
            return self._decoded[chat, entry.seq]
        with suppress(ValueError):  # its delivery reports the error
            if _is_shared(message := self._delivery.receiver.decode(entry.body)):
                return Outgoing.of(message, chat)
        return None


def chat_id(delivery: Delivery) -> str:
    """Return what identifies a receiver at both agents, and reveals no secret."""
    return digest(delivery.receiver.group, fingerprint(delivery.receiver))


def _is_shared(message: Notification) -> bool:
    """Each agent reports its own failures."""
    return not message.thread.agent
