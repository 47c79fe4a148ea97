"""Where the tools get their data: from a running agent, or from the clusters themselves."""

import asyncio
import time
from collections.abc import Sequence
from http import HTTPStatus
from typing import Final, Protocol, TypeVar
from urllib.parse import quote, urlencode

import msgspec
from msgspec import Struct

from etcdscope.agent.views.shapes import ClustersObject, IncidentsObject, StoryObject
from etcdscope.agent.wiring.settings import Settings
from etcdscope.api import check_settings
from etcdscope.clients.etcd.errors import EtcdError, SettingsError
from etcdscope.model.cluster_facts import distinct_versions
from etcdscope.model.public.contract import BackupObject, CheckObject, IncidentLine, VerdictWord
from etcdscope.model.public.period import PeriodAnswer
from etcdscope.model.public.reshaping import reshape
from etcdscope.ui.top.attached import AgentClient, AgentError
from etcdscope.ui.web.handle import ONLY
from etcdscope.ui.web.same_version import UNLIKE_THIS_VERSION

# More checks at once would delay each other, and a tool call must return within seconds.
_MAX_CHECKED: Final = 20
_YEAR_SECONDS: Final = 366 * 86_400.0
_UNKNOWN_INCIDENT: Final = "The agent has no such incident; pass an ID from list_incidents."
_Shape = TypeVar("_Shape")


class ClusterListing(Struct, frozen=True):
    """One line of the list of clusters."""

    key: str
    level: VerdictWord
    headline: str
    labels: dict[str, str]
    versions: tuple[str, ...] = ()
    backup: BackupObject | None = None


class _Refusal(Struct):
    error: str


class ClusterProvider(Protocol):
    """Errors: AgentError, EtcdError, SettingsError, OSError."""

    async def listings(self) -> Sequence[ClusterListing]: ...

    async def check(self, cluster: str) -> CheckObject: ...


class AgentClusters:
    """The clusters of a running agent. All requests are GET."""

    def __init__(self, client: AgentClient) -> None:
        self._client = client

    async def listings(self) -> Sequence[ClusterListing]:
        listed = await self._get("/clusters", ClustersObject)
        return [reshape(ClusterListing, one) for one in listed.clusters]

    async def check(self, cluster: str) -> CheckObject:
        return await self._get(f"{await self._path(cluster)}/check", CheckObject)

    async def incidents(self, cluster: str, seconds: float) -> Sequence[IncidentLine]:
        query = f"state=all&from={max(time.time() - seconds, 0):.0f}"
        path = f"{await self._path(cluster)}/incidents?{query}"
        return (await self._get(path, IncidentsObject)).incidents

    async def period(
        self, cluster: str, begin: float, end: float | None, timezone: str
    ) -> PeriodAnswer:
        """Without an ``end``, the answer covers the minutes around ``begin``."""
        times = {"time": begin} if end is None else {"from": begin, "to": end}
        path = f"{await self._path(cluster)}/period?{urlencode({**times, 'timezone': timezone})}"
        return await self._get(path, PeriodAnswer)

    async def story(self, cluster: str, incident: str) -> StoryObject:
        """``incident``: as in `report`, an id, a cause for its latest incident, or "last"."""
        if "/" not in incident:
            recent = await self.incidents(cluster, _YEAR_SECONDS)
            matching = [one for one in recent if _is_selected(one, incident)]
            if not matching:
                raise SettingsError(_UNKNOWN_INCIDENT)
            incident = max(matching, key=lambda one: one.since).incident
        path = f"{await self._path(cluster)}/incidents/{quote(incident, safe='')}"
        return await self._get(path, StoryObject, not_found=_UNKNOWN_INCIDENT)

    async def _path(self, cluster: str) -> str:
        key = _chosen(cluster, [one.key for one in await self.listings()])
        return f"/clusters/{quote(key, safe='')}"

    async def _get(self, path: str, shape: type[_Shape], not_found: str = "") -> _Shape:
        url = self._client.url
        try:
            answer = await self._client.get(path)
            if answer.status == HTTPStatus.OK:
                return msgspec.json.decode(answer.body, type=shape)
            if answer.status == HTTPStatus.NOT_FOUND and not_found:
                raise AgentError(not_found)
            reason = msgspec.json.decode(answer.body, type=_Refusal).error
        except EtcdError as error:
            reason = f"The etcdscope agent at {url} is unreachable ({error.failure.value})."
            reason += " The state of etcd is unknown."
        except msgspec.DecodeError:
            reason = f"{url} {UNLIKE_THIS_VERSION}."
        raise AgentError(reason)


class PolledClusters:
    """Clusters that are checked whenever a tool asks for them."""

    def __init__(self, settings: Settings) -> None:
        self._clusters = {one.name or ONLY: one for one in settings.clusters}

    async def listings(self) -> Sequence[ClusterListing]:
        return await asyncio.gather(*map(self._listing, self._clusters))

    async def check(self, cluster: str) -> CheckObject:
        settings = self._clusters[_chosen(cluster, list(self._clusters))]
        return await check_settings(settings, observe=None)

    async def _listing(self, key: str) -> ClusterListing:
        labels = dict(self._clusters[key].labels)
        if len(self._clusters) > _MAX_CHECKED:
            return ClusterListing(key, "unknown", "Not checked; call check_cluster.", labels)
        try:
            found = await self.check(key)
        except (SettingsError, EtcdError, OSError) as error:
            return ClusterListing(key, "unknown", str(error), labels)
        versions = distinct_versions(member.version for member in found.members)
        backup = found.cluster.backup
        return ClusterListing(key, found.verdict, found.summary, labels, versions, backup)


def _is_selected(incident: IncidentLine, word: str) -> bool:
    return incident.severity != "info" if word == "last" else incident.cause == word


def _chosen(name: str, known: Sequence[str]) -> str:
    if name in known or (not name and len(known) == 1):
        return name or known[0]
    problem = f"No cluster is named {name!r}" if name else f"There are {len(known)} clusters"
    raise SettingsError(f"{problem}; pass a name from list_clusters.")
