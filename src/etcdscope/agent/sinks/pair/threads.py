"""Matches this agent's threads with those in the chat, and finds messages that it already has."""

from collections.abc import Collection, Sequence
from itertools import zip_longest
from typing import Final

from msgspec import Struct

from etcdscope.agent.sinks.notification import Notification
from etcdscope.agent.sinks.pair.content import RESOLVED, MessageContent, content_of
from etcdscope.agent.sinks.pair.log import ChatThread, LoggedMessage, NotificationLog
from etcdscope.agent.sinks.pair.partner import Partner
from etcdscope.agent.sinks.queue import Queue
from etcdscope.model.incident import EventKind
from etcdscope.model.records import replace

# A reminder is needless if the partner has posted within this share of its interval.
REMINDER_SHARE: Final = 0.9
_RECORD: Final = "pair-thread"


class Outgoing(Struct, frozen=True):
    """A queued message. ``thread``: the one that it would have without a partner."""

    message: Notification
    thread: ChatThread
    content: MessageContent

    @classmethod
    def of(cls, message: Notification, receiver: str) -> "Outgoing":
        return cls(message, ChatThread.of(message, receiver), content_of(message))


class _Link(Struct, frozen=True):
    """The chat's thread for one of ours. ``shown_at``: when it got our latest message."""

    thread: ChatThread
    shown_at: float = 0.0


class SharedThreads:
    """The open threads of this agent, each linked to the thread that either agent has begun."""

    def __init__(self, queue: Queue, log: NotificationLog, partner: Partner) -> None:
        self._queue = queue
        self._log = log
        self._partner = partner
        self._links = queue.load_records(_RECORD, _Link)

    @property
    def open(self) -> frozenset[str]:
        return frozenset(link.thread.id for link in self._links.values())

    def keep_only(self, own: Collection[str]) -> None:
        """Forget the threads whose end was dropped, or whose receiver was removed."""
        for key in [key for key in self._links if key not in own]:
            self._set(key, None)

    def last_message(self, own: ChatThread) -> LoggedMessage | None:
        link = self._links.get(own.id)
        messages = self._log.of_thread(link.thread) if link else ()
        return messages[-1] if messages else None

    def skip_if_shown(self, outgoing: Outgoing, repeat_seconds: float) -> bool:
        """Return whether the chat has this message. Call it in the order of the thread."""
        message, link = outgoing.message, self._links.get(outgoing.thread.id)
        for one in [link] if link else map(_Link, self._threads_of_problem(outgoing)):
            messages = self._log.of_thread(one.thread)
            if message.reminder:
                recent = message.at - REMINDER_SHARE * repeat_seconds
                messages = [logged for logged in messages[-1:] if logged.at > recent]
            shown_at = _shown_at(messages, outgoing, max(_as_of(message), one.shown_at))
            if shown_at is not None:
                self._advance(outgoing, _Link(one.thread, shown_at))
                return True
        return False

    def as_reply(self, outgoing: Outgoing) -> Notification:
        """Return the message as a part of the chat's thread, if the partner has begun one."""
        message, link = outgoing.message, self._links.get(outgoing.thread.id)
        thread = link.thread if link else self._thread_to_join(outgoing)
        if thread == outgoing.thread:
            return message
        self._set(outgoing.thread.id, link or _Link(thread))
        return replace(
            message,
            kind=EventKind.CHANGED if message.kind is EventKind.OPENED else message.kind,
            incident=replace(message.about, id=thread.incident),
            thread=replace(message.thread, key=thread.key, summary=thread.summary, at=thread.at),
        )

    def delivered(self, outgoing: Outgoing) -> None:
        thread = self._links.get(outgoing.thread.id, _Link(outgoing.thread)).thread
        self._advance(outgoing, _Link(thread, self._log.append(thread, outgoing.content).at))

    def _thread_to_join(self, outgoing: Outgoing) -> ChatThread:
        """A milder diagnosis gets its own thread, where nobody takes it for an improvement."""
        for thread in self._threads_of_problem(outgoing):
            if RESOLVED < self._log.of_thread(thread)[-1].content.level <= outgoing.content.level:
                return thread
        return outgoing.thread

    def _threads_of_problem(self, outgoing: Outgoing) -> list[ChatThread]:
        """Return the threads that a first message may belong to, and that none of ours has."""
        if outgoing.message.kind is not EventKind.OPENED:
            return []
        return [
            thread
            for thread, messages in self._log.threads(outgoing.thread.scope).items()
            if self._is_same_occurrence(messages[-1], outgoing.message)
            and any(one.content.problems & outgoing.content.problems for one in messages)
            and not any(link.thread == thread for link in self._links.values())
        ]

    def _is_same_occurrence(self, last: LoggedMessage, message: Notification) -> bool:
        """A thread that a dead partner has left open may be about an earlier fault."""
        if last.content.level == RESOLVED:
            return last.at >= _as_of(message) and not last.own
        status, episode = self._partner.status, message.about.episode
        began = episode.span.since if episode else message.about.since
        is_open = status is not None and last.thread.id in status.open_threads
        return is_open and self._partner.heard_at >= began

    def _advance(self, outgoing: Outgoing, link: _Link) -> None:
        self._set(outgoing.thread.id, None if outgoing.content.level == RESOLVED else link)

    def _set(self, key: str, link: _Link | None) -> None:
        if link:
            self._links[key] = link
        else:
            self._links.pop(key, None)
        self._queue.save_record(_RECORD, key, link)


def _as_of(message: Notification) -> float:
    """Return the time that a message is about. A first one may report a fault that is over."""
    episode = message.about.episode
    is_past = message.kind is EventKind.OPENED and message.state.past
    return episode.span.seen_at if is_past and episode else message.at


def _shown_at(messages: Sequence[LoggedMessage], outgoing: Outgoing, since: float) -> float | None:
    """Return the first time from ``since`` on at which a thread said all that a message says."""
    known, from_partner = MessageContent(RESOLVED), False
    for one, following in zip_longest(messages, messages[1:]):
        from_partner = not one.own or (from_partner and one.content.level == known.level)
        known = known.followed_by(one.content)
        is_current = following is None or following.at > since
        if is_current and from_partner and known.includes(outgoing.content):
            return max(one.at, since)
    return None
