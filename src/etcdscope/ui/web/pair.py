"""The route that the other agent of a pair reads."""

from typing import Final

from etcdscope import __version__
from etcdscope.agent.sinks.outbox import Outbox
from etcdscope.agent.sinks.pair.status import PairQuery, PairStatus
from etcdscope.ui.web.answers import Refusal
from etcdscope.ui.web.routes import Call, Route

NO_PARTNER: Final = "The agent that was asked has no partner. Start both with --partner."
OTHER_VERSION: Final = "The agents of the pair run different versions. Upgrade both agents."


def route(outbox: Outbox | None) -> Route:
    async def status(call: Call[PairQuery]) -> PairStatus:
        if outbox is None or outbox.pairing is None:
            raise Refusal(404, NO_PARTNER)
        # A partner always sends parameters. A person may look without any.
        if call.request.query and call.query.version != __version__:
            raise Refusal(409, OTHER_VERSION)
        return outbox.pairing.status(call.query)

    summary = "Delivered messages and silences, for the other agent of a pair."
    return Route(
        "/pair", summary, status, PairStatus, PairQuery, missing=NO_PARTNER, conflict=OTHER_VERSION
    )
