"""The clusters of all agents, as their event streams describe them."""

from collections.abc import Callable, Sequence
from itertools import count
from typing import Final

import msgspec

from etcdscope.agent.views.shapes import ClustersObject, LiveObject, SummaryObject
from etcdscope.core.diagnose.step import State
from etcdscope.model.public.reshaping import reshape
from etcdscope.model.records import replace
from etcdscope.ui.federation.agent import CLUSTERS, LOST, RemoteAgent
from etcdscope.ui.web.events import Hub
from etcdscope.ui.web.handle import ONLY, ClusterHandle
from etcdscope.ui.web.presenter import ClusterPresenter

# Events that each agent sends about itself.
_OWN: Final = ("hello", "tour")
_versions: Final = count(1)
# An agent that sends new names all the time fills no memory.
MOST_CLUSTERS: Final = 5_000


class _Keyed(msgspec.Struct):
    key: str


class RemoteCluster:
    """One cluster of another agent. ``own_key``: its key there."""

    def __init__(self, agent: RemoteAgent, own_key: str, summary: SummaryObject) -> None:
        self.agent = agent
        self.own_key = own_key
        self.version = float(next(_versions))
        self.former_names = summary.former_names
        self._summary = summary

    def summary(self) -> SummaryObject:
        """Return the last summary; while the agent does not respond, with the reason."""
        if not (why := self.agent.trouble):
            return self._summary
        return replace(
            self._summary, level="unknown", headline=why, margin=None, headline_incident=None
        )

    def live(self) -> LiveObject:
        return reshape(LiveObject, self.summary(), members=(), links=())

    def changed(self) -> None:
        self.version = float(next(_versions))


class Federation:
    """All clusters by key, and their events in one stream.

    Agents that call a cluster by the same name are taken for a pair: the first one that responds is
    shown. A cluster without a name is called after its agent.
    """

    def __init__(self, agents: Sequence[RemoteAgent], now: Callable[[], float]) -> None:
        self.agents = agents
        self.clusters: dict[str, RemoteCluster] = {}
        self.hub = Hub(self.clusters, now)
        for agent in agents:
            for name in agent.address.clusters or (agent.address.name,):
                self.clusters[name] = RemoteCluster(agent, name, _unknown(name))

    def take(self, agent: RemoteAgent, name: str, data: bytes) -> None:
        """Take one event of an agent. Errors: ``MALFORMED``."""
        if name == CLUSTERS:
            listed = msgspec.json.decode(data, type=ClustersObject).clusters
            self._list(agent, listed[:MOST_CLUSTERS])
        elif name == LOST:
            self._lose(agent)
        elif name == "cluster":
            summary = msgspec.json.decode(data, type=SummaryObject)
            if self.key(agent, summary.key) in self.clusters or len(self.of(agent)) < MOST_CLUSTERS:
                self._show(agent, summary)
        elif name == "reset":
            self.hub.relay("", name, data)
        elif name not in _OWN and name.isprintable():
            own = msgspec.json.decode(data, type=_Keyed).key
            key = self.key(agent, own)
            if key in self.clusters and self._shows(agent, key):
                self.hub.relay(key, name, renamed(data, own, key))

    def drop(self, agent: RemoteAgent) -> None:
        """Remove the clusters of an agent that is no longer followed."""
        self._list(agent, ())

    def key(self, agent: RemoteAgent, own: str) -> str:
        """Return the key of an agent's cluster among all."""
        return agent.address.name if own == ONLY else own

    def of(self, agent: RemoteAgent) -> list[str]:
        return [key for key, cluster in self.clusters.items() if cluster.agent is agent]

    def _shows(self, agent: RemoteAgent, key: str) -> bool:
        return key not in self.clusters or self.clusters[key].agent is agent

    def _list(self, agent: RemoteAgent, listed: Sequence[SummaryObject]) -> None:
        gone = {*self.of(agent)} - {self.key(agent, one.key) for one in listed}
        for key in gone:
            del self.clusters[key]
        for one in listed:
            self._show(agent, one)
            self.hub.disconnect(self.key(agent, one.key))  # its agent streams the details again
        if gone:
            self.hub.forget(gone)

    def _show(self, agent: RemoteAgent, summary: SummaryObject) -> None:
        key = self.key(agent, summary.key)
        if self._shows(agent, key) or self.clusters[key].agent.trouble:
            name = key if summary.key == ONLY else summary.name
            shown = replace(summary, key=key, name=name)
            self.clusters[key] = RemoteCluster(agent, summary.key, shown)

    def _lose(self, agent: RemoteAgent) -> None:
        """Report the agent's clusters as not observed; without any, the agent itself."""
        own = self.of(agent)
        for key in own:
            self.clusters[key].changed()
        name = agent.address.name
        if not own and name not in self.clusters:
            self.clusters[name] = RemoteCluster(agent, name, _unknown(name))


def renamed(data: bytes, own: str, key: str) -> bytes:
    """Return the JSON of a cluster or event with another key."""
    if own == key:
        return data
    old, new = (msgspec.json.encode(name) for name in (own, key))
    data = data.replace(b'"key":' + old, b'"key":' + new, 1)
    return data.replace(b'"name":' + old, b'"name":' + new, 1)


def _unknown(name: str) -> SummaryObject:
    nothing = State(())
    return ClusterPresenter(ClusterHandle(name, lambda: nothing, name=name)).summary()
