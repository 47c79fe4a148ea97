"""A running outbox in virtual time, with a chat that records what it shows."""

import asyncio
from contextlib import asynccontextmanager
from functools import wraps

from tests.agent.sinks.fakes import incident
from tests.agent.sinks.test_outbox import running
from tests.virtual_time import VirtualClock, VirtualLoop

from etcdscope.agent.sinks.chat_text import fitting_lines, heading_of
from etcdscope.agent.sinks.deliver import ReceiverQueue
from etcdscope.agent.sinks.notification import Summary
from etcdscope.agent.sinks.outbox import Outbox
from etcdscope.agent.sinks.tracking import ClusterLabels
from etcdscope.model.records import replace

NAMES = [f"prod-{number:02}" for number in range(60)]


def simulated(test):
    @wraps(test)
    def run(**fixtures):
        with asyncio.Runner(loop_factory=VirtualLoop) as runner:
            runner.run(test(**fixtures))

    return run


class Chat:
    """``error``: returns the exception with which it answers a message, if any."""

    name = "chat"

    def __init__(self, error=lambda _: None):
        self.error, self.requests = error, 0
        self.messages, self.times = [], []

    async def deliver(self, messages):
        (message,) = messages
        self.requests += 1
        await asyncio.sleep(0)
        if error := self.error(message):
            raise error
        self.messages.append(message)
        self.times.append(round(asyncio.get_running_loop().time()))

    @property
    def titles(self):
        return [heading_of(one).title for one in self.messages]

    @property
    def reported(self):
        return [f"{one.kind} {one.cluster_name}" for sent in self.messages for one in parts(sent)]

    def lines(self, position):
        return fitting_lines(self.messages[position], lambda _: True)


def parts(message):
    return message.notifications if isinstance(message, Summary) else (message,)


def event(kind, cluster, **changes):
    """Return an event of this moment. ``kind``: opened, changed or closed of the fakes."""
    made = kind(incident(cluster_name=cluster, **changes), VirtualClock().now())
    return replace(made, cluster_name=cluster)


@asynccontextmanager
async def notifying(chat, **options):
    """Run an outbox, and afterwards give it ten minutes to deliver the rest."""
    receiver = ReceiverQueue(chat, **{"pages": True, "summarizes": True} | options)
    outbox = Outbox([receiver], VirtualClock())
    for number, name in enumerate(NAMES):
        labels = {"zone": "eu-1b" if number < 58 else "eu-1c", "team": f"t{number % 5}"}
        outbox.describe(ClusterLabels(name, labels))
    async with running(outbox):
        yield outbox
        await asyncio.sleep(600)
