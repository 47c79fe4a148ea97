"""Silences over several agents. Each agent notifies by itself, so each gets every silence."""

import asyncio
from http import HTTPStatus
from urllib.parse import quote
from uuid import uuid4

from etcdscope.model.records import replace
from etcdscope.ui.federation.agent import RemoteAgent
from etcdscope.ui.federation.clusters import Federation
from etcdscope.ui.web.answers import Refusal
from etcdscope.ui.web.silences import NewSilence, SilenceObject, SilencesObject


class FederatedSilences:
    """A request succeeds if one agent accepts it. The response names the agents that did not."""

    def __init__(self, federation: Federation) -> None:
        self._federation = federation

    async def all(self) -> SilencesObject:
        return await self._ask_all("GET", "/silences")

    async def add(self, new: NewSilence) -> SilencesObject:
        return await self._ask_all("POST", "/silences", replace(new, id=new.id or str(uuid4())))

    async def expire(self, silence_id: str) -> SilencesObject:
        return await self._ask_all("DELETE", f"/silences/{quote(silence_id, safe='')}")

    async def _ask_all(self, method: str, path: str, body: object = None) -> SilencesObject:
        agents = self._federation.agents
        results = await asyncio.gather(*(_ask(agent, method, path, body) for agent in agents))
        merged: dict[str, SilenceObject] = {}
        for agent, result in zip(agents, results, strict=True):
            for silence in () if isinstance(result, Refusal) else result.silences:
                merged[silence.id] = self._joined(merged.get(silence.id), silence, agent)
        refusals = [one for one in results if isinstance(one, Refusal)]
        # An agent that never had the silence need not expire it.
        failures = [r for r in refusals if (method, r.status) != ("DELETE", HTTPStatus.NOT_FOUND)]
        if len(refusals) == len(results):
            raise (failures or refusals)[0]
        return SilencesObject(
            silences=tuple(sorted(merged.values(), key=lambda one: (one.ends_at, one.id))),
            durable=all(one.durable for one in results if isinstance(one, SilencesObject)),
            failures=tuple(map(str, failures)),
        )

    def _joined(
        self, known: SilenceObject | None, silence: SilenceObject, agent: RemoteAgent
    ) -> SilenceObject:
        """Merge an agent's copy. A silence has expired only when it has on every agent."""
        key = self._federation.key
        incidents = [replace(one, cluster=key(agent, one.cluster)) for one in silence.incidents]
        if known is None:
            return replace(silence, incidents=tuple(incidents))
        return replace(
            max(known, silence, key=lambda one: one.ends_at),
            selects_cluster=known.selects_cluster or silence.selects_cluster,
            incidents=(*known.incidents, *incidents),
        )


async def _ask(
    agent: RemoteAgent, method: str, path: str, body: object
) -> SilencesObject | Refusal:
    try:
        return await agent.call(method, path, body, SilencesObject)
    except Refusal as refusal:
        name = agent.address.name
        if refusal.status == HTTPStatus.FORBIDDEN:
            return Refusal(
                503, f"{name} refuses changes. Put its write token into --agents-token-file."
            )
        return (
            Refusal(404, f"{name}: {refusal}")
            if refusal.status == HTTPStatus.NOT_FOUND
            else refusal
        )
