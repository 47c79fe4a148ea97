"""`replay --data-dir`: chooses a cluster and a period in a history, and evaluates them again."""

from collections.abc import Mapping, Sequence
from contextlib import aclosing
from dataclasses import dataclass
from math import inf

from etcdscope.agent.monitoring.fleet import Publish
from etcdscope.agent.store.archive import Archive
from etcdscope.agent.store.stored_clusters import UNKNOWN, StoredCluster, stored_clusters
from etcdscope.inputs.errors import SettingsError
from etcdscope.model.finding import Limits
from etcdscope.model.incident import Event, EventKind, Incident
from etcdscope.model.protocols import StoreError
from etcdscope.model.records import replace
from etcdscope.model.text.formatting import join_with_and
from etcdscope.tools.replay.excerpt import Excerpt, incident_period
from etcdscope.tools.replay.recorded import Replayer
from etcdscope.tools.report.history import events_of
from etcdscope.tools.report.postmortem import find_incident


@dataclass(frozen=True)
class StoredPeriod:
    cluster: StoredCluster
    begin: float
    end: float
    incident: Incident | None = None


async def choose_period(
    archive: Archive, cluster: str | None, incident: str | None, span: tuple[float, float]
) -> StoredPeriod:
    """Return the period of the incident, or else the span. Errors: SettingsError, StoreError."""
    stored = await _clusters(archive)
    if not stored:
        raise StoreError("the history has no cluster yet.")
    names = join_with_and(one.name for one in stored)
    chosen = [one for one in stored if cluster in (None, one.name, *one.keys)]
    if not chosen:
        raise SettingsError(f"--cluster {cluster}: the history has only {names}.")
    if incident is None:
        if len(chosen) > 1:
            raise SettingsError(f"the history has {names}; choose one with --cluster.")
        return StoredPeriod(chosen[0], *span)
    if not (found := await find_incident(archive, chosen, incident, span[1])):
        raise SettingsError(f"the history has no incident {incident!r}. `report` lists them.")
    latest, owner = found
    events = await events_of(archive, owner, latest)
    return StoredPeriod(owner, *incident_period(latest, events, span[1]), latest)


async def _clusters(archive: Archive) -> list[StoredCluster]:
    """Return those of a report, and those that have neither a saved state nor an incident."""
    clusters = await stored_clusters(archive)
    taken = {key for one in clusters for key in one.keys}
    for key in await archive.clusters():
        if key not in taken and await archive.events(key, 0.0, inf, 1):
            clusters.append(StoredCluster(key, (key,), {}))
    named = [one for one in clusters if one.name != UNKNOWN]
    if len(named) == 1:  # a single cluster has no name until a member answers
        return [replace(named[0], keys=(*named[0].keys, UNKNOWN))]
    return sorted(clusters, key=lambda one: one.name)


async def replay_excerpt(
    excerpt: Excerpt, publish: Publish, limits: Mapping[str, Limits] | None
) -> None:
    """Publish the events of the period, after those that describe the state at its start."""
    replayer = Replayer(limits)
    lead_in: list[Event] | None = []
    async with aclosing(excerpt.evaluations()) as evaluations:
        async for evaluation in evaluations:
            if lead_in is not None and evaluation.now >= excerpt.begin:
                publish(_still_valid(lead_in, replayer.state.incidents), replayer.state)
                lead_in = None
            events = replayer.evaluate(evaluation)
            if lead_in is None:
                publish(events, replayer.state)
            else:
                lead_in += events


def _still_valid(events: Sequence[Event], incidents: Sequence[Incident]) -> list[Event]:
    """Return the events of the open incidents and blind spots, and the last verdict."""
    ids = {one.id for one in incidents}
    of_incidents = [event for event in events if event.incident and event.incident.id in ids]
    announced = {event.incident.id for event in of_incidents if event.incident}
    older = [
        Event(EventKind.OPENED, one.opened_at, one.cluster, incident=one, names=one.names)
        for one in incidents
        if one.id not in announced
    ]
    spots = {event.blind_spot.key: event for event in events if event.blind_spot}
    blind = [event for event in spots.values() if event.kind is EventKind.BLIND_SPOT]
    verdicts = [event for event in events if event.kind is EventKind.VERDICT]
    return sorted((*older, *of_incidents, *verdicts[-1:], *blind), key=lambda event: event.at)
