"""The route that the other agent of a pair reads."""

from typing import Final

from etcdscope.agent.sinks.outbox import Outbox
from etcdscope.agent.sinks.pair.status import PairCursor, PairStatus
from etcdscope.ui.web.answers import Refusal
from etcdscope.ui.web.routes import Call, Route

NO_PARTNER: Final = "The agent that was asked has no partner. Start both with --partner."


def route(outbox: Outbox | None) -> Route:
    async def status(call: Call[PairCursor]) -> PairStatus:
        if outbox is None or outbox.pairing is None:
            raise Refusal(404, NO_PARTNER)
        return outbox.pairing.status(call.query)

    summary = "Delivered messages and silences, for the other agent of a pair."
    return Route("/pair", summary, status, PairStatus, PairCursor, missing=NO_PARTNER)
