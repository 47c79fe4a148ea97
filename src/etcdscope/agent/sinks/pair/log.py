"""The notification log: the messages that chats have accepted from either agent."""

from bisect import insort
from collections.abc import Iterable, Mapping, Sequence
from itertools import islice
from typing import Final

from msgspec import Struct

from etcdscope.agent.sinks.notification import Notification
from etcdscope.agent.sinks.pair.content import MessageContent, digest
from etcdscope.agent.sinks.queue import Queue
from etcdscope.model.records import replace

# A start and an end for 1,000 clusters in two chats. A forgotten message may be sent again.
MAX_MESSAGES: Final = 4_000
_RECORD: Final = "pair-message"


class ChatThread(Struct, frozen=True):
    """The first message of a thread, to which replies refer.

    ``scope``: a hash of the receiver and the cluster.
    """

    scope: str
    key: str
    incident: str
    summary: str
    at: float

    @classmethod
    def of(cls, message: Notification, receiver: str) -> "ChatThread":
        thread = message.thread
        scope = digest(receiver, thread.cluster)
        return cls(scope, thread.key, message.about.id, thread.summary, thread.at)

    @property
    def id(self) -> str:
        return digest(self.scope, self.key, self.at)


class LoggedMessage(Struct, frozen=True):
    """A delivered message. ``at``: on this agent's clock. ``own``: this agent has sent it."""

    id: str
    thread: ChatThread
    content: MessageContent
    at: float
    own: bool


class NotificationLog:
    """It is saved with the queue. ``count``: the messages that this process has loaded or added."""

    def __init__(self, queue: Queue) -> None:
        self.count = 0
        self._queue = queue
        self._messages: dict[str, LoggedMessage] = {}
        self._scopes: dict[str, dict[ChatThread, list[LoggedMessage]]] = {}
        for message in sorted(queue.load_records(_RECORD, LoggedMessage).values(), key=_time):
            self._index(message)

    def threads(self, scope: str) -> Mapping[ChatThread, Sequence[LoggedMessage]]:
        return self._scopes.get(scope, {})

    def of_thread(self, thread: ChatThread) -> Sequence[LoggedMessage]:
        """Return its messages, oldest first."""
        return self.threads(thread.scope).get(thread, ())

    def after(self, count: int) -> tuple[LoggedMessage, ...]:
        """Return at least the messages that were added since the log had this ``count``."""
        return tuple(islice(reversed(self._messages.values()), max(self.count - count, 0)))

    def append(self, thread: ChatThread, content: MessageContent) -> LoggedMessage:
        """Log a delivery. It is the last of its thread, even if a clock was set back."""
        at = max([self._queue.clock.now(), *(one.at + 0.001 for one in self.of_thread(thread))])
        message = LoggedMessage(digest(thread.id, at), thread, content, at, own=True)
        self._add(message)
        return message

    def merge(self, messages: Iterable[LoggedMessage], clock_offset: float) -> None:
        for message in sorted(messages, key=_time):
            if message.id not in self._messages:
                self._add(replace(message, at=message.at + clock_offset, own=False))

    def _add(self, message: LoggedMessage) -> None:
        self._index(message)
        self._queue.save_record(_RECORD, message.id, message)
        if len(self._messages) > MAX_MESSAGES:
            self._forget_first_of(next(iter(self._messages.values())).thread)

    def _index(self, message: LoggedMessage) -> None:
        self.count += 1
        self._messages[message.id] = message
        threads = self._scopes.setdefault(message.thread.scope, {})
        insort(threads.setdefault(message.thread, []), message, key=_time)

    def _forget_first_of(self, thread: ChatThread) -> None:
        threads = self._scopes[thread.scope]
        message = threads[thread].pop(0)
        del self._messages[message.id]
        self._queue.save_record(_RECORD, message.id, None)
        if not threads[thread]:
            del threads[thread]
        if not threads:
            del self._scopes[thread.scope]


def _time(message: LoggedMessage) -> float:
    return message.at
