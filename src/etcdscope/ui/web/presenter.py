"""One cluster for the API: summary, live data, everything."""

from collections import Counter
from collections.abc import Iterable
from typing import Any

from etcdscope.agent.views.incident_lines import incident_line
from etcdscope.agent.views.leadership import Leadership, leadership
from etcdscope.agent.views.members import chips, links, members
from etcdscope.agent.views.roles import PLANNED
from etcdscope.agent.views.shapes import (
    AgentFailureObject,
    ClusterView,
    CountsObject,
    ForecastObject,
    HeadlineIncidentObject,
    LiveObject,
    QuotaFullObject,
    Rebuilt,
    SummaryObject,
    TrafficObject,
)
from etcdscope.agent.views.traffic import traffic
from etcdscope.core.detect.facts.database import (
    forecast_by_days,
    forecast_by_trend,
    is_within_usual_peak,
)
from etcdscope.core.diagnose.sentence import headline_incident
from etcdscope.core.diagnose.step import State
from etcdscope.model.cluster_facts import versions_of
from etcdscope.model.finding import BlindSpot
from etcdscope.model.incident import Incident, MemberState, Verdict, needing_attention
from etcdscope.model.incident_labels import AGENT_CAUSES, of_the_cluster
from etcdscope.model.public.contract import (
    BlindSpotLine,
    IncidentLine,
    backup_object,
    blind_spot_line,
    data_agreed,
)
from etcdscope.model.public.reshaping import reshape
from etcdscope.model.public.retrospect import present_outage_since
from etcdscope.model.signal import (
    LINEARIZABLE_SECONDS,
)
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.bench import BenchRecord
from etcdscope.model.vitals import VitalSign
from etcdscope.ui.web.handle import ClusterHandle

SLOTS = 60
SLOT_SECONDS = 2.0
# Seconds between two forecasts: they look back half a day and change slowly.
FORECAST_EVERY = 30.0


class ClusterPresenter:
    """Converts the state of one cluster for the API, and caches slow parts."""

    def __init__(self, watched: ClusterHandle) -> None:
        self.watched = watched
        self._leadership: Leadership | None = None
        self._forecast_at = 0.0
        self._basis = 0, False
        self._forecast: ForecastObject | None = None
        self._latency: tuple[float | None, ...] = ()
        self._slot = 0

    @property
    def former_names(self) -> tuple[str, ...]:
        return self.watched.former_names

    @property
    def version(self) -> float:
        """Return the time of the last evaluation."""
        return self.watched.state().window.now

    def summary(self, state: State | None = None) -> SummaryObject:
        state = state or self.watched.state()
        return SummaryObject(
            **self._common(state),
            members=chips(state.verdict),
            incidents=counts(state.incidents),
            blind_spots=len(state.judged.blind_spots),
            audit=() if self.watched.trouble() else self.watched.audit_sections(),
        )

    def traffic(self) -> TrafficObject:
        return TrafficObject() if self.watched.trouble() else traffic(self.watched.state())

    def live(self) -> LiveObject:
        state = self.watched.state()
        return LiveObject(
            **self._common(state),
            members=members(state, sources=False),
            links=links(state),
            traffic=self.traffic(),
            vital_signs=self._vital_signs(state),
            incidents=counts(state.incidents),
            blind_spots=len(state.judged.blind_spots),
        )

    def whole(
        self,
        state: State | None = None,
        *,
        as_of: float | None = None,
        rebuilt_from: Rebuilt | None = None,
    ) -> ClusterView:
        """Return all data of the cluster, now or ``as_of`` a past time."""
        state = state or self.watched.state()
        return ClusterView(
            **self._common(state, past=as_of is not None),
            members=members(state),
            links=links(state),
            traffic=self.traffic() if as_of is None else traffic(state),
            vital_signs=self._vital_signs(state, past=as_of is not None),
            data_agreed=data_agreed(state.verdict),
            counts=counts(state.incidents),
            incidents=incident_lines(i for i in state.incidents if i.cause not in PLANNED),
            planned=incident_lines(i for i in state.incidents if i.cause in PLANNED),
            blind_spots=blind_spot_lines(state),
            bench=self._bench(state.verdict, as_of),
            forecast=forecast(state) if as_of is not None else self._forecast,
            quorum_say=quorum_say(state.verdict),
            as_of=as_of,
            rebuilt_from=rebuilt_from,
        )

    def _bench(self, verdict: Verdict | None, as_of: float | None) -> BenchRecord | None:
        """Return the published result, unless it is of another cluster id or a later time."""
        record = self.watched.bench_records.get(self.watched.key)
        if record is None or verdict is None or record.cluster_id != verdict.cluster:
            return None
        return record if as_of is None or record.at <= as_of else None

    def _vital_signs(self, state: State, *, past: bool = False) -> tuple[VitalSign, ...]:
        signs = state.verdict.vital_signs if state.verdict else ()
        if past or not self.watched.trouble():
            return signs
        return tuple(VitalSign(sign.name, "unknown", "no current data") for sign in signs)

    def _common(self, state: State, *, past: bool = False) -> dict[str, Any]:
        """Return the fields that all three objects share."""
        verdict, window = state.verdict, state.window
        members = verdict.members if verdict else ()
        largest = max(members, key=lambda s: s.db_bytes or 0, default=None)
        if past:
            full, leads = forecast(state), leadership(state)
        else:
            self._leadership = leadership(state, self._leadership)
            full, leads = self._cached_forecast(state), self._leadership
        trouble = "" if past else self.watched.trouble()
        serious = [] if trouble else needing_attention(of_the_cluster(state.incidents))
        return {
            "key": self.watched.key,
            "name": self.watched.name or self.watched.key,
            "former_names": self.former_names,
            "labels": dict(self.watched.labels),
            "cluster_id": (verdict.cluster if verdict else "") or window.persisted.home or None,
            "level": verdict.level.value if verdict and not trouble else "unknown",
            "headline": trouble or (verdict.sentence if verdict else "No data yet."),
            "headline_incident": _headline_object(headline_incident(serious)) if serious else None,
            "agent_failures": tuple(
                reshape(AgentFailureObject, one)
                for one in needing_attention(state.incidents)
                if one.cause in AGENT_CAUSES
            ),
            "margin": verdict.margin if verdict and not trouble else None,
            "voters": verdict.voters if verdict else 0,
            "quorum": verdict.quorum if verdict else 0,
            "leader": (verdict.leader if verdict else "") or None,
            "leader_since": leads and leads.since,
            "election_observed": bool(leads and leads.election_observed),
            "term": verdict.term if verdict else None,
            "versions": versions_of(verdict),
            "backup": None if trouble else backup_object(verdict),
            "db_size": largest.db_bytes if largest else None,
            "db_in_use": largest.db_in_use_bytes if largest else None,
            "quota": largest.quota_bytes if largest else None,
            "quota_full": full
            and QuotaFullObject(early=full.early, likely=full.likely, late=full.late),
            "latency": latency(window) if past else self._cached_latency(window),
            "judged_at": window.now or None,
        }

    def _cached_latency(self, window: Window) -> tuple[float | None, ...]:
        slot = int(window.now / SLOT_SECONDS)
        if slot != self._slot or not self._latency:
            self._latency, self._slot = latency(window), slot
        return self._latency

    def _cached_forecast(self, state: State) -> ForecastObject | None:
        """Return a forecast that fits the size of now, to a twentieth of the quota."""
        members = state.verdict.members if state.verdict else ()
        fill = [20 * m.db_bytes // m.quota_bytes for m in members if m.db_bytes and m.quota_bytes]
        basis = max(fill, default=0), _is_full(state)
        if basis != self._basis or not 0 <= state.window.now - self._forecast_at < FORECAST_EVERY:
            self._forecast, self._forecast_at = forecast(state), state.window.now
            self._basis = basis
        return self._forecast


def forecast(state: State) -> ForecastObject | None:
    """Return the forecast of the member that reaches its quota first, None without growth."""
    members = state.verdict.members if state.verdict and not _is_full(state) else ()
    forecasts = (_forecast(state.window, member) for member in members)
    return min((f for f in forecasts if f), key=lambda f: f.likely, default=None)


def _is_full(state: State) -> bool:
    return any(one.cause == "quota-exhausted" for one in state.incidents)


def _forecast(window: Window, member: MemberState) -> ForecastObject | None:
    if not member.quota_bytes or not member.db_bytes:
        return None
    usual = is_within_usual_peak(window, member.id)
    soon = None if usual else forecast_by_trend(window, member.id, member.quota_bytes)
    ahead = soon or forecast_by_days(window, member.id)
    if ahead is None:
        return None
    return ForecastObject(
        member=member.id,
        at=window.now,
        size=member.db_bytes,
        quota=member.quota_bytes,
        early=window.now + ahead.soonest,
        likely=window.now + ahead.likely,
        late=window.now + ahead.latest,
        rate=ahead.rate,
        looked_back=ahead.looked_back,
    )


def latency(window: Window) -> tuple[float | None, ...]:
    """Return the slowest linearizable read of any member per ``SLOT_SECONDS``, oldest first."""
    slots: list[float | None] = [None] * SLOTS
    last = int(window.now / SLOT_SECONDS)
    for member in window.members:
        for at, value in window.points(member.id, LINEARIZABLE_SECONDS, over=SLOTS * SLOT_SECONDS):
            place = SLOTS - 1 - (last - int(at / SLOT_SECONDS))
            if 0 <= place < SLOTS and isinstance(value, float):
                slots[place] = max(slots[place] or 0.0, round(value, 6))
    return tuple(slots)


def counts(incidents: Iterable[Incident]) -> CountsObject:
    found = Counter("accepted" if one.accepted else str(one.severity) for one in incidents)
    return CountsObject(
        critical=found["critical"],
        warning=found["warning"],
        info=found["info"],
        accepted=found["accepted"],
    )


def incident_lines(incidents: Iterable[Incident]) -> tuple[IncidentLine, ...]:
    return tuple(map(incident_line, incidents))


def blind_spot_lines(state: State) -> tuple[BlindSpotLine, ...]:
    names = {m.id: m.label for m in state.window.members}
    cluster = state.verdict.cluster if state.verdict else ""

    def since(spot: BlindSpot) -> float:
        return state.blind[spot.key][1] if spot.key in state.blind else state.window.now

    return tuple(blind_spot_line(s, since(s), cluster, names) for s in state.judged.blind_spots)


def quorum_say(verdict: Verdict | None) -> str:
    if verdict is None or not verdict.voters:
        return "The number of members is unknown."
    if verdict.margin is None:
        return f"Quorum: {verdict.quorum} of {verdict.voters} voters. Their health is unknown."
    healthy = f"{max(verdict.quorum + verdict.margin, 0)} of {verdict.voters} voters healthy"
    if verdict.margin < 0:
        return f"Quorum lost: {healthy}, {verdict.quorum} needed."
    more = f"{verdict.margin or 'no'} more failure{'' if verdict.margin <= 1 else 's'}"
    if verdict.quorum + verdict.margin < sum(
        m.reachable and not m.is_learner for m in verdict.members
    ):
        # A cut link lowers the margin too, so it does not give the number of healthy voters.
        return f"Quorum: {verdict.quorum} of {verdict.voters} voters. Tolerates {more}."
    return f"Quorum: {healthy}, {verdict.quorum} needed. Tolerates {more}."


def _headline_object(incident: Incident) -> HeadlineIncidentObject:
    return reshape(HeadlineIncidentObject, incident, outage_since=present_outage_since(incident))
