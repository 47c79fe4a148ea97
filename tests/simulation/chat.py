"""A chat with the default notification policy."""

import asyncio
from collections.abc import Sequence

from etcdscope.agent.sinks.deliver import ReceiverQueue
from etcdscope.agent.sinks.notification import Message, Notification, Summary


class Chat:
    """``received``: each notification, also of a summary, with its second of arrival."""

    name = "chat"

    def __init__(self) -> None:
        self.received: list[tuple[float, Notification]] = []

    def queues(self, clock):
        yield ReceiverQueue(self, pages=True, summarizes=True)

    async def deliver(self, messages: Sequence[Message]) -> None:
        now = asyncio.get_running_loop().time()
        for message in messages:
            parts = message.notifications if isinstance(message, Summary) else (message,)
            self.received += [(now, part) for part in parts]


def chat_line(at: float, message: Notification) -> str:
    incident = message.about
    return f"{at:.0f}s {message.kind} {incident.cause} {incident.severity}: {incident.summary}"
