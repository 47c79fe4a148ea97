"""Connects the outboxes of two agents in one process."""

import asyncio

import msgspec

from etcdscope.agent.sinks.pair.partner import PartnerError
from etcdscope.agent.sinks.pair.status import PairStatus

OTHER = {"a": "b", "b": "a"}


class Network:
    """``outboxes``: of the running agents. ``hidden``: those that their partner cannot reach."""

    def __init__(self):
        self.outboxes, self.hidden = {}, set()


class SimPartner:
    def __init__(self, network, name, token=""):
        self._network, self.name = network, name

    async def status(self, cursor):
        await asyncio.sleep(0.01)
        if self.name in self._network.hidden:
            await asyncio.Event().wait()
        if self.name not in self._network.outboxes:
            raise PartnerError("connection refused")
        body = msgspec.json.encode(self._network.outboxes[self.name].pairing.status(cursor))
        await asyncio.sleep(0.01)
        return msgspec.json.decode(body, type=PairStatus)

    async def close(self):
        """It has no connection."""
