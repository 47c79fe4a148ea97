"""Routes for charts, raft roles over time, incidents, and past states."""

import asyncio
from collections import OrderedDict
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass
from dataclasses import field as field_
from functools import partial
from typing import Annotated, Final, Literal

import msgspec
from msgspec import Meta, Struct, field

from etcdscope.agent.store.settings import StoreSettings
from etcdscope.agent.views import chart_data, roles, story, time_travel
from etcdscope.agent.views.cause_chart import listed_charts
from etcdscope.agent.views.charts import BY_ID, CHARTS, Chart, limit
from etcdscope.agent.views.course import picture_object, picture_span, read_course, read_picture
from etcdscope.agent.views.incident_history import IncidentHistory
from etcdscope.agent.views.incident_lines import incident_line
from etcdscope.agent.views.period_lines import NO_LINES, read_lines
from etcdscope.agent.views.shapes import (
    ChartObject,
    ChartsObject,
    ClusterView,
    CropObject,
    FindingObject,
    FindingsObject,
    IncidentsObject,
    LanesObject,
    LogObject,
    PictureObject,
    RangeObject,
    RangesObject,
    StoryObject,
)
from etcdscope.core.diagnose.impact import record_needed_since
from etcdscope.core.diagnose.period.answer import around, period_answer
from etcdscope.core.diagnose.period.facts import RECORD_MARGIN_SECONDS, Stored, without
from etcdscope.inputs.errors import SettingsError
from etcdscope.inputs.zones import parse_zone
from etcdscope.model.disruption import ServiceRecord
from etcdscope.model.incident import Incident
from etcdscope.model.public.contract import evidence_object, subject_object
from etcdscope.model.public.period import PeriodAnswer
from etcdscope.model.public.reshaping import reshape
from etcdscope.model.records import replace
from etcdscope.model.source import SourceName
from etcdscope.model.text.formatting import format_evidence
from etcdscope.ui.web.answers import Refusal
from etcdscope.ui.web.handle import ClusterHandle
from etcdscope.ui.web.other_clusters import watched_others
from etcdscope.ui.web.presenter import ClusterPresenter, incident_lines
from etcdscope.ui.web.routes import Call, Moment, NoQuery, Presenters, Route, find_cluster

DAY: Final = 86_400.0
# More points than a screen has columns.
MAX_POINTS: Final = 2_000
DEFAULT_POINTS: Final = 300
# The history keeps samples for thirty days, incidents for a year.
MAX_SPAN_SECONDS: Final = 31 * DAY
HOUR: Final = 3_600.0
# Seconds that charts show before and after an incident.
CROP_BEFORE, CROP_AFTER = 60.0, 60.0
YEAR: Final = 366 * DAY
# Past states in the cache, for moving the time slider.
MAX_CACHED_STATES: Final = 64
# Expensive requests that wait for their turn.
MAX_WAITING_REQUESTS: Final = 32


class SpanQuery(Struct, frozen=True, forbid_unknown_fields=True):
    """``from`` and ``to``: unix seconds. Default: the last hour."""

    from_: Moment | None = field(default=None, name="from")
    to: Moment | None = None

    def span(self, now: float, max_seconds: float = MAX_SPAN_SECONDS) -> tuple[float, float]:
        """Return (begin, end). Errors: Refusal."""
        end = now if self.to is None else self.to
        begin = max(end - HOUR, 0.0) if self.from_ is None else self.from_
        if begin >= end:
            raise Refusal(400, f"from ({begin:.0f}) must be before to ({end:.0f}).")
        if end - begin > max_seconds:
            raise Refusal(400, f"from and to must be at most {max_seconds / DAY:.0f} days apart.")
        return begin, end


class RangeQuery(SpanQuery, frozen=True, forbid_unknown_fields=True):
    """``step``: seconds between points; longer if there would be too many points."""

    step: Annotated[float, Meta(ge=1, le=7 * DAY)] | None = None

    def chart_span(self, now: float, *, has_history: bool) -> chart_data.TimeSpan:
        """Return the range of the chart. Errors: Refusal."""
        longest = StoreSettings().summaries_seconds if has_history else MAX_SPAN_SECONDS
        begin, end = self.span(now, longest)
        step = self.step or chart_data.usual_step(end - begin, DEFAULT_POINTS)
        step = max(step, (end - begin) / MAX_POINTS)
        if has_history and max(now, end) - begin > MAX_SPAN_SECONDS:  # only summaries are that old
            step = chart_data.in_whole_hours(step)
        return chart_data.TimeSpan(begin, end, step)


class RangesQuery(RangeQuery, frozen=True, forbid_unknown_fields=True):
    """``charts``: ids, separated by commas. Default: all."""

    charts: Annotated[str, Meta(max_length=2_000, pattern="^[a-z0-9,-]*$")] = ""


class IncidentsQuery(SpanQuery, frozen=True, forbid_unknown_fields=True):
    """``state`` and ``cause``: filters. ``from`` defaults to a week ago."""

    state: Literal["open", "closed", "all"] = "all"
    cause: Annotated[str, Meta(max_length=100, pattern="^[a-z0-9-]*$")] = ""


class MomentQuery(Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """``time``: unix seconds."""

    time: Moment


class PeriodQuery(SpanQuery, frozen=True, forbid_unknown_fields=True):
    """``time``: asks about the minutes around it. ``timezone``: that of the sentences."""

    time: Moment | None = None
    timezone: Annotated[str, Meta(max_length=100)] = "UTC"

    def period(self, now: float) -> tuple[float, float]:
        """Errors: Refusal."""
        if self.time is None:
            return self.span(now, MAX_SPAN_SECONDS + HOUR)  # a month in which summer time ends
        if self.from_ is not None or self.to is not None:
            raise Refusal(400, "Give either time, or from and to.")
        return around(self.time)


@dataclass(frozen=True, slots=True)
class HistoryHandlers:
    """The handlers of these routes, for all clusters."""

    presenters: Presenters
    histories: Mapping[str, IncidentHistory]
    now: Callable[[], float]
    state_cache: OrderedDict[tuple[str, float], bytes] = field_(default_factory=OrderedDict)
    lock: asyncio.Semaphore = field_(default_factory=lambda: asyncio.Semaphore(1))
    waiting: set[object] = field_(default_factory=set)

    @asynccontextmanager
    async def _exclusive(self) -> AsyncIterator[None]:
        """Wait until no other expensive request runs. Errors: Refusal, if too many wait.

        They take CPU time from the evaluation, and keep all others from reading the history.
        """
        if len(self.waiting) >= MAX_WAITING_REQUESTS:
            raise Refusal(503, "Too many requests for the history. Try again in a second.")
        ticket = object()
        self.waiting.add(ticket)
        try:
            async with self.lock:
                yield
        finally:
            self.waiting.discard(ticket)

    # --- charts ----------------------------------------------------------------------------------

    async def charts(self, call: Call[NoQuery]) -> ChartsObject:
        state = find_cluster(self.presenters, call.names["cluster"]).watched.state()
        return ChartsObject(
            charts=tuple(
                reshape(ChartObject, chart, limit=limit(chart, state), kind="line")
                for chart in CHARTS
            )
        )

    async def chart(self, call: Call[RangeQuery]) -> bytes:
        presenter = find_cluster(self.presenters, call.names["cluster"])
        drawn = await self._draw(presenter, [_chart(call.names["chart"])], call.query)
        return await _encoded(lambda: chart_data.shown(drawn[0], presenter.watched.state()))

    async def ranges(self, call: Call[RangesQuery]) -> bytes:
        presenter = find_cluster(self.presenters, call.names["cluster"])
        ids = [one for one in call.query.charts.split(",") if one]
        charts = [_chart(one) for one in dict.fromkeys(ids)] or CHARTS
        drawn = await self._draw(presenter, charts, call.query)
        return await _encoded(
            lambda: RangesObject(
                ranges=tuple(chart_data.shown(d, presenter.watched.state()) for d in drawn)
            )
        )

    async def _draw(
        self,
        presenter: ClusterPresenter,
        charts: Sequence[Chart],
        query: RangeQuery,
    ) -> tuple[chart_data.Drawn, ...]:
        span = query.chart_span(self.now(), has_history=presenter.watched.archive is not None)
        return await self._draw_span(presenter, charts, span)

    async def _draw_span(
        self, presenter: ClusterPresenter, charts: Sequence[Chart], span: chart_data.TimeSpan
    ) -> tuple[chart_data.Drawn, ...]:
        watched = presenter.watched
        async with self._exclusive():
            return await chart_data.draw(
                charts, span, watched.state(), watched.archive, watched.stored_as()
            )

    async def lanes(self, call: Call[SpanQuery]) -> LanesObject:
        watched = find_cluster(self.presenters, call.names["cluster"]).watched
        span = call.query.span(self.now())
        history = self.histories[watched.key]
        incidents = await history.incidents(*span)
        verdicts = await history.verdicts(*span)
        async with self._exclusive():
            absences = (await history.record(chart_data.TimeSpan(*span, 1.0))).absences
            state, stored_as = watched.state(), watched.stored_as()
            return await roles.lanes(
                state, watched.archive, stored_as, incidents, verdicts, span, absences=absences
            )

    # --- incidents -------------------------------------------------------------------------------

    async def incidents(self, call: Call[IncidentsQuery]) -> bytes:
        key = find_cluster(self.presenters, call.names["cluster"]).watched.key
        query = call.query
        now = self.now()
        if query.from_ is None:
            begin = max((now if query.to is None else query.to) - 7 * DAY, 0.0)
            query = replace(query, from_=begin)
        found = await self.histories[key].incidents(*query.span(now + 1.0, 2 * YEAR))
        chosen = [
            one
            for one in reversed(found)
            if query.cause in ("", one.cause)
            and (query.state == "all" or one.open is (query.state == "open"))
        ]
        return await _encoded(lambda: IncidentsObject(incidents=incident_lines(chosen)))

    async def incident(self, call: Call[NoQuery]) -> StoryObject:
        presenter, history, incident = await self._find_incident(call)
        now = self.now()
        end = incident.closed_at or now
        span = picture_span(incident, now)
        course = await read_course(
            incident,
            await history.events_of(incident),
            await history.service(incident, span),
            await history.verdicts_since(span),
            now,
            partial(self._draw_span, presenter),
        )
        before = await history.incidents(max(incident.opened_at - YEAR, 0.0), incident.opened_at)
        logs = await _logs(presenter, incident)
        return StoryObject(
            incident=incident_line(incident),
            story=course.moments,
            charts=tuple(
                CropObject(chart=one, from_=incident.since - CROP_BEFORE, to=end + CROP_AFTER)
                for one in listed_charts(incident)
            ),
            logs=logs or (),
            logs_read=logs is not None,
            similar=story.similar(incident, before),
            ended_by=course.ended_by,
            evidence_text=tuple(format_evidence(e, incident.names) for e in incident.evidence),
        )

    async def picture(self, call: Call[NoQuery]) -> PictureObject:
        presenter, history, incident = await self._find_incident(call)
        span = picture_span(incident, self.now())
        record, service = await history.record(span), await history.service(incident, span)
        draw = partial(self._draw_span, presenter)
        found = await read_picture(incident, record, service, span, draw)
        return picture_object(found, presenter.watched.state())

    async def _find_incident(
        self, call: Call[NoQuery]
    ) -> tuple[ClusterPresenter, IncidentHistory, Incident]:
        presenter = find_cluster(self.presenters, call.names["cluster"])
        history = self.histories[presenter.watched.key]
        incident = await history.incident(call.names["incident"])
        if incident is None:
            raise Refusal(404, "Unknown incident. The history has none with that id.")
        return presenter, history, incident

    async def findings(self, call: Call[NoQuery]) -> FindingsObject:
        state = find_cluster(self.presenters, call.names["cluster"]).watched.state()
        names = {m.id: m.label for m in state.window.members}
        return FindingsObject(
            at=state.window.now,
            findings=tuple(
                reshape(
                    FindingObject,
                    f,
                    severity=str(f.severity),
                    subject=subject_object(f.subject, names),
                    confidence=round(f.confidence, 3),
                    evidence=tuple(evidence_object(e, names) for e in f.evidence),
                )
                for f in state.judged.findings
            ),
        )

    # --- past states -----------------------------------------------------------------------------

    async def period(self, call: Call[PeriodQuery]) -> PeriodAnswer:
        watched = find_cluster(self.presenters, call.names["cluster"]).watched
        now, query = self.now(), call.query
        begin, end = period = query.period(now)
        try:
            zone = parse_zone(query.timezone, "The time zone")
        except SettingsError as error:
            raise Refusal(400, str(error)) from None
        history = self.histories[watched.key]
        wider = chart_data.TimeSpan(begin - RECORD_MARGIN_SECONDS, end + RECORD_MARGIN_SECONDS, 1.0)
        async with self._exclusive():
            record, lines = await history.record(wider), NO_LINES
            if watched.archive:
                names = chart_data.names_of(watched.state())
                lines = await read_lines(watched.archive, watched.stored_as(), names, period)
            stored = Stored(record, lines, await history.incidents(*period))
            answer = partial(period_answer, now=now, zone=zone, about=query.time)
            return await asyncio.to_thread(answer, watched.name, period, stored)

    async def at(self, call: Call[MomentQuery]) -> bytes:
        presenter = find_cluster(self.presenters, call.names["cluster"])
        when = round(call.query.time, 1)
        if when > self.now():
            raise Refusal(400, "time is in the future.")
        cache_key = (presenter.watched.key, when)
        if cache_key in self.state_cache:
            self.state_cache.move_to_end(cache_key)
            return self.state_cache[cache_key]
        async with self._exclusive():
            body = await self._rebuilt(presenter, when)
        if self.now() - when > time_travel.GAP:  # newer readings may not be written yet
            self.state_cache[cache_key] = body
        if len(self.state_cache) > MAX_CACHED_STATES:
            self.state_cache.popitem(last=False)
        return body

    async def _rebuilt(self, presenter: ClusterPresenter, when: float) -> bytes:
        watched = presenter.watched
        archive = watched.archive
        if archive is None:
            raise Refusal(404, "There is no history: the agent runs without one.")
        start, stored_as = watched.state(), watched.stored_as()
        history = self.histories[watched.key]
        incidents = await time_travel.incidents_at(history, when)
        since = min(when, record_needed_since(incidents))
        record = await history.record(chart_data.TimeSpan(since, when, 1.0))
        if any(began < when < until for began, until in record.absences):
            raise await _no_data(watched, record, when, "The agent was not running.")
        interval = start.window.interval
        if recorded := await time_travel.recorded_before(archive, stored_as, when, interval):
            state = await asyncio.to_thread(time_travel.rebuilt, start, recorded, incidents)
            state = time_travel.with_impact_until(state, record, when)
            state = await time_travel.with_reported_backup(state, archive, stored_as)
            return msgspec.json.encode(presenter.whole(state, as_of=when, rebuilt_from="sweeps"))
        samples = await time_travel.sampled(archive, stored_as, when, start.window)
        if not samples:
            why = "The agent was not running, or the history has expired."
            raise await _no_data(watched, record, when, why)
        state = time_travel.from_samples(start, samples, incidents, when)
        state = time_travel.with_impact_until(state, record, when)
        state = await time_travel.with_reported_backup(state, archive, stored_as)
        return msgspec.json.encode(presenter.whole(state, as_of=when, rebuilt_from="samples"))


_UNKNOWN_CHART: Final = "Unknown chart."
_NO_DATA: Final = "No data for this time."


async def _no_data(watched: ClusterHandle, record: ServiceRecord, when: float, why: str) -> Refusal:
    """``why``: the reason, unless the agent watched only other clusters at that time."""
    is_recorded = any(a <= when <= b for a, b in without(record.spans, record.absences))
    if not is_recorded and await watched_others(watched, (when, when + 0.1)):
        why = "The agent was watching another cluster, but not this one."
    return Refusal(404, f"{_NO_DATA} {why}")


def _chart(name: str) -> Chart:
    found = BY_ID.get(name)
    if found is None:
        raise Refusal(404, _UNKNOWN_CHART)
    return found


async def _encoded(make: Callable[[], Struct]) -> bytes:
    """Create and encode a large response outside the event loop."""
    return await asyncio.to_thread(lambda: msgspec.json.encode(make()))


async def _logs(presenter: ClusterPresenter, incident: Incident) -> tuple[LogObject, ...] | None:
    """Return the log lines around an incident; None if no log was read at that time."""
    archive = presenter.watched.archive
    if archive is None:
        return None
    span = story.logs_span(incident)
    found: list[LogObject] = []
    read = False
    for name in presenter.watched.stored_as():
        async for evaluation in archive.evaluations(name, span[0], span[1] + 5.0):
            read = read or any(reading.source is SourceName.LOGS for reading in evaluation.readings)
            found += story.log_lines((evaluation,), span, incident.names)
            if len(found) >= story.MOST_LINES:
                break
    found.sort(key=lambda one: one.at)
    return tuple(found[: story.MOST_LINES]) if read else None


def routes(
    presenters: Presenters, histories: Mapping[str, IncidentHistory], now: Callable[[], float]
) -> tuple[Route, ...]:
    handlers = HistoryHandlers(presenters, histories, now)
    prefix = "/clusters/{cluster}"
    return (
        Route(f"{prefix}/at", "The cluster at a past time.", handlers.at, ClusterView, MomentQuery,
              missing=_NO_DATA),
        Route(f"{prefix}/period", "Whether etcd disturbed its clients at a time or in a period.",
              handlers.period, PeriodAnswer, PeriodQuery),
        Route(f"{prefix}/incidents", "Incidents, the newest first.",
              handlers.incidents, IncidentsObject, IncidentsQuery),
        Route(f"{prefix}/incidents/{{incident}}", "One incident with its timeline.",
              handlers.incident, StoryObject, missing="Unknown incident.", wildcard="incident"),
        Route(f"{prefix}/pictures/{{incident}}",
              "The chart of an incident's cause, and when each member served clients.",
              handlers.picture, PictureObject, missing="Unknown incident.", wildcard="incident"),
        Route(f"{prefix}/findings", "All current findings.", handlers.findings, FindingsObject),
        Route(f"{prefix}/charts", "All charts, with their thresholds.",
              handlers.charts, ChartsObject),
        Route(f"{prefix}/charts/{{chart}}", "The data of one chart.", handlers.chart, RangeObject,
              RangeQuery, missing=_UNKNOWN_CHART),
        Route(f"{prefix}/ranges", "The data of several charts.", handlers.ranges, RangesObject,
              RangesQuery, missing=_UNKNOWN_CHART),
        Route(f"{prefix}/lanes",
              "Raft roles over time, with elections, incidents and planned work.",
              handlers.lanes, LanesObject, SpanQuery),
    )  # fmt: skip
