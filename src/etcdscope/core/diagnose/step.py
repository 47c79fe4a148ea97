"""One evaluation: readings in, events out. Live watching, ``check`` and replays all use it."""

from collections.abc import Callable, Collection, Hashable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import partial
from math import inf

from msgspec import Struct, field

from etcdscope.core.detect.catalog import unknown_internals, unknown_metrics
from etcdscope.core.detect.detector import Detector
from etcdscope.core.detect.facts.agent_lag import lacks_cpu, may_poll_less, punctual_seconds
from etcdscope.core.detect.facts.apiservers import any_apiserver_ready
from etcdscope.core.detect.facts.health import missing_evidence
from etcdscope.core.detect.facts.scrapes import unscraped_members
from etcdscope.core.detect.families.agent.unseen import cluster_unobserved
from etcdscope.core.detect.scrape_catalog import scrape_detectors
from etcdscope.core.detect.service.record import advanced_record
from etcdscope.core.detect.status.cluster import failing_voters
from etcdscope.core.detect.status.links import network
from etcdscope.core.detect.status.members import statuses
from etcdscope.core.diagnose.accepting import mark_accepted, unapplied_acceptances
from etcdscope.core.diagnose.causes import LOSSY, OUTAGE
from etcdscope.core.diagnose.closures import close_incidents, updated_closures, without_closed
from etcdscope.core.diagnose.description import Context, RunbookRenderer, render_plain_steps
from etcdscope.core.diagnose.due import DetectorRuns, run_due_detectors
from etcdscope.core.diagnose.endings import with_endings
from etcdscope.core.diagnose.fillers import updated_fillers
from etcdscope.core.diagnose.holding.rules import present_faults
from etcdscope.core.diagnose.holding.wrong_data import members_with_wrong_data
from etcdscope.core.diagnose.impact import record_needed_since
from etcdscope.core.diagnose.kept_runbooks import KeptRunbooks
from etcdscope.core.diagnose.lifecycle.episodes import fault_age
from etcdscope.core.diagnose.lifecycle.follow import follow
from etcdscope.core.diagnose.lifecycle.grace import updated_grace
from etcdscope.core.diagnose.lifecycle.phases import Phase
from etcdscope.core.diagnose.lifecycle.state import OpenIncident, Tracking
from etcdscope.core.diagnose.load import with_load
from etcdscope.core.diagnose.member_state import statuses_of
from etcdscope.core.diagnose.news import News, news_since
from etcdscope.core.diagnose.persist import persist
from etcdscope.core.diagnose.placeholders import placeholder_values
from etcdscope.core.diagnose.ranking import FindTest, no_test
from etcdscope.core.diagnose.risks import redundancy, risks
from etcdscope.core.diagnose.runner import joined, run_detector
from etcdscope.core.diagnose.service_level import undecided_voters
from etcdscope.core.diagnose.triage import rationing_blind_spot
from etcdscope.core.diagnose.unserved import without_repetition
from etcdscope.core.diagnose.verdict import cluster_id, is_unobserved, unpolled_members, verdict
from etcdscope.model.acceptance import AcceptedCauses
from etcdscope.model.cluster import tolerance
from etcdscope.model.evaluation import Depth, EvaluationScope, TargetKey
from etcdscope.model.finding import BlindSpot, Finding, Limits, Severity, Subject
from etcdscope.model.incident import (
    DetectionResult,
    Event,
    EventKind,
    Incident,
    Level,
    Step,
    Verdict,
    warnings_and_critical,
)
from etcdscope.model.persisted import PersistedState
from etcdscope.model.reading import Reading
from etcdscope.model.records import replace
from etcdscope.model.signal import PERSISTED
from etcdscope.model.timeseries.sliding import slide
from etcdscope.model.timeseries.window import Window

# Once members respond, the detectors find an ongoing fault again within this time.
REDETECT_SECONDS = 5.0
# A late agent scrapes so rarely that it needs this much time in which it is punctual.
LATE_REDETECT_SECONDS = 30.0
# A cluster that has not responded at all is reported as unknown after this time.
FIRST_VERDICT_SECONDS = 2.0
# An unknown state is reported only after this time, by which an election has either finished or
# opened an incident.
UNKNOWN_GRACE_SECONDS = 6.0
# A blind spot is reported once it has lasted this long.
BLIND_SPOT_DELAY_SECONDS = 2.0
# A problem without an incident is reported after this time, in which most causes are named. A bad
# vital sign that fails no member's clients, such as failing requests, needs several scrapes.
UNSERVED_GRACE_SECONDS, UNEXPLAINED_GRACE_SECONDS = 0.7, 12.0
FULL_SCOPE = EvaluationScope()

# Renders a runbook for the cluster in a window, given its placeholders' values and all faults.
ClusterRunbookRenderer = Callable[
    [Window, tuple[Step, ...], Mapping[str, str], Collection[tuple[str, Subject]]], tuple[Step, ...]
]
# By source and subject: the blind spot, its start time, and whether it was reported.
TrackedBlindSpots = Mapping[tuple[str, Subject], tuple[BlindSpot, float, bool]]


class State(Struct, frozen=True):
    """The state of one cluster that is kept between evaluations.

    ``name``: the cluster's name until its id is known.
    ``unexplained_since``: since when the verdict shows a problem that no incident reports.
    ``fit_to``: adapts runbooks to the platform on which etcd runs.
    ``polled_at``: when Prometheus was last polled. The window lags behind this time if scrapes are
        infrequent or arrive late.
    ``news``, ``runs`` and ``runbooks``: these let an evaluation skip unchanged work.
    """

    detectors: tuple[Detector, ...]
    limits: Mapping[str, Limits] = field(default_factory=dict)
    window: Window = field(default_factory=Window)
    tracking: Tracking = field(default_factory=Tracking)
    judged: DetectionResult = field(default_factory=DetectionResult)
    blind: TrackedBlindSpots = field(default_factory=dict)
    verdict: Verdict | None = None
    reported: Verdict | None = None
    name: str = "unknown"
    unexplained_since: float = inf
    context: Context = field(default_factory=lambda: Context("unknown", {}))
    fit_to: ClusterRunbookRenderer = lambda _, steps, values, __: render_plain_steps(steps, values)
    find_test: FindTest = no_test  # looks up how to distinguish two causes
    polled_at: float = 0.0
    accepted: AcceptedCauses = field(default_factory=AcceptedCauses)
    news: News = field(default_factory=News)
    runs: DetectorRuns = field(default_factory=DetectorRuns)
    runbooks: KeptRunbooks = field(default_factory=KeptRunbooks)

    @property
    def evaluated_at(self) -> float:
        """Return the time of the last evaluation by the agent's clock."""
        return max(self.window.now, self.polled_at)

    @property
    def incidents(self) -> tuple[Incident, ...]:
        """Return the open incidents, the most urgent first."""
        return self.tracking.shown

    @property
    def notices(self) -> tuple[str, ...]:
        """Return what the user should know about the configuration, given the open incidents."""
        return tuple(unapplied_acceptances(self.tracking, self.accepted, self.verdict))

    def without_targets(self, dropped: Collection[TargetKey]) -> "State":
        """Return the state without the health of targets that are no longer polled."""
        if not dropped:
            return self
        targets = {key: one for key, one in self.window.targets.items() if key not in dropped}
        return replace(self, window=replace(self.window, targets=targets))

    def resumed(self, incidents: Sequence[Incident], now: float) -> "State":
        """Return the state with the open and the recently closed incidents of the previous run."""
        closed = (*self.tracking.closed, *(one for one in incidents if not one.open))
        incidents = [incident for incident in incidents if incident.open]
        # The stored impact is that of another moment. The detector's risk holds in every state.
        general = {detector.id: detector.impact for detector in self.detectors}
        with_risks = ((one, general.get(one.cause, one.impact)) for one in incidents)
        restored = tuple(
            OpenIncident.restored(replace(one, impact=risk, risk=risk), now)
            for one, risk in with_risks
        )
        threshold = self.limits.get(cluster_unobserved.id, cluster_unobserved.limits)["warning"]
        unknown = [i.since - threshold for i in incidents if i.cause == cluster_unobserved.id]
        window = replace(
            self.window, unknown_since=min(unknown, default=None), statuses=statuses_of(incidents)
        )
        return replace(
            self, window=window, tracking=replace(self.tracking, open=restored, closed=closed)
        )


def step(
    state: State, readings: Sequence[Reading], now: float, scope: EvaluationScope = FULL_SCOPE
) -> tuple[State, list[Event]]:
    """Evaluate once. The function is pure: the same inputs always give the same outputs.

    ``readings`` are all readings since the last step, in order of arrival. ``now`` is a Unix time.
    """
    with advanced(state, readings, now, scope.dropped) as window:
        return diagnose(state, window, readings, scope)


@contextmanager
def advanced(
    state: State, readings: Sequence[Reading], now: float, dropped: Collection[TargetKey]
) -> Iterator[Window]:
    """Yield the window with the new readings. Within the block it computes each fact only once."""
    memo: dict[Hashable, object] = {}
    try:
        yield replace(slide(state.without_targets(dropped).window, readings, now), memo=memo)
    finally:
        memo.clear()  # breaks the reference cycle between the memo and its cached windows


def diagnose(
    state: State, window: Window, readings: Sequence[Reading], scope: EvaluationScope
) -> tuple[State, list[Event]]:
    """Do the rest of ``step``, for a caller that needs the window to choose the scope."""
    if not scope.depth.runs_detectors:
        if scope.depth is Depth.VERDICT:
            window = replace(window, statuses=statuses(window), network=network(window))
            state = replace(state, verdict=verdict(window, state.incidents, state.limits))
        return replace(state, window=replace(window, memo=None)), []
    persisted = persist(_restored_state(readings) or window.persisted, window)
    grace = updated_grace(window, state.tracking, state.limits)
    window = replace(window, persisted=persisted, grace=grace)
    fillers, closures = updated_fillers(window, state.tracking), updated_closures(window)
    if (fillers, closures) != (persisted.fillers, persisted.closures):
        window = replace(window, persisted=replace(persisted, fillers=fillers, closures=closures))
    since = unknown_since(state, window)
    window = replace(window, statuses=statuses(window), network=network(window))
    window = replace(window, unknown_since=since)
    record = advanced_record(window, record_needed_since(o.incident for o in state.tracking.open))
    window = replace(window, persisted=replace(window.persisted, record=record))
    return _evaluate(state, window, scope)


def unknown_since(state: State, window: Window) -> float | None:
    if not is_unobserved(window, state.incidents):
        return None
    return window.now if window.unknown_since is None else window.unknown_since


def _open_findings(state: State, now: float) -> list[Finding]:
    """Return the findings of open incidents, to which hysteresis applies.

    A lossy link works between its stalls, so its finding is included for as long as it is tracked.
    """
    keys = {key for incident in state.tracking.open for key in incident.keys}
    held = (t.finding for t in state.tracking.tracks.values() if t.present(now))
    lossy = (finding for finding in held if finding.detector in LOSSY)
    return [finding for finding in (*lossy, *state.judged.findings) if finding.key in keys]


def _detect(
    state: State, window: Window, detectors: Sequence[Detector], news: News, scope: EvaluationScope
) -> tuple[DetectorRuns, DetectionResult]:
    runs = run_due_detectors(
        detectors,
        state.runs,
        news,
        scope.depth,
        partial(run_detector, detectors, window, state.limits, _open_findings(state, window.now)),
        tracking=state.tracking,
        reported_blind_spots={key for key, (_, _, reported) in state.blind.items() if reported},
    )
    unseen = () if window.through_prometheus else unknown_metrics(window)
    unseen += unknown_internals(window, detectors)
    unseen += (rationing_blind_spot(detectors),) if scope.sparse else ()
    return runs, joined((*runs.results.values(), DetectionResult((), unseen)))


def _evaluate(state: State, window: Window, scope: EvaluationScope) -> tuple[State, list[Event]]:
    """Run the detectors, and advance incidents, blind spots and the verdict."""
    now = window.now
    detectors = scrape_detectors(window.interval) if window.through_prometheus else state.detectors
    news = news_since(state.news, window, state.limits)
    runs, results = _detect(state, window, detectors, news, scope)
    runbooks, render = _renderer(window, state, results.findings, news, scope.depth)
    context = _context(window, state, render)
    catalog = {d.id: d for d in detectors}
    before = (
        state.tracking if _can_redetect(window) else _hold_restored_incidents(state.tracking, now)
    )
    before, closed = close_incidents(window, before)
    found = with_load(window, before.tracks, without_closed(window, results.findings))
    findings, blind, recovering = present_faults(window, before, found, catalog)
    findings = without_repetition(window, findings, blind, before, catalog)
    kept = {finding.key for finding in findings}
    results = replace(results, findings=tuple(f for f in results.findings if f.key in kept))
    tracking, events = follow(before, findings, now, catalog, context, blind, recovering)
    tracking, events = with_endings(before, tracking, events, window, catalog, state.limits)
    tracking, events = mark_accepted(tracking, events, state.accepted, state.verdict)
    unseen = (*_still_unreadable(state.blind, window), *results.blind_spots)
    spots, blind_spot_events = _blind_spots(state.blind, unseen, now, context)
    new = replace(
        state,
        window=replace(window, memo=None),
        tracking=tracking,
        judged=results,
        news=news,
        runs=runs,
        runbooks=runbooks,
        context=context,
        blind=spots,
    )
    current = verdict(window, new.incidents, state.limits)
    since = min(state.unexplained_since, now) if _is_unexplained(new, current, catalog) else inf
    new = replace(new, verdict=current, unexplained_since=since)
    has_returned = _has_outage(state) and not _has_outage(new)  # the headline no longer holds
    if has_returned or _should_report(new, window, current):
        new = replace(new, reported=current)
        events.append(
            Event(EventKind.VERDICT, now, context.cluster, verdict=current, names=context.names)
        )
    return new, closed + events + blind_spot_events


def _can_redetect(window: Window) -> bool:
    """Return whether a member has responded, and a late agent has had time for its scrapes."""
    if may_poll_less(window) and punctual_seconds(window, window.began) < LATE_REDETECT_SECONDS:
        return False
    return bool(window.members) or not missing_evidence(window)


def _hold_restored_incidents(tracking: Tracking, now: float) -> Tracking:
    """Keep the incidents of the previous run open until the detectors can find them again."""
    held = (
        replace(incident, hold_until=max(incident.hold_until, now + REDETECT_SECONDS))
        if incident.phase is Phase.RESTORED
        else incident
        for incident in tracking.open
    )
    return replace(tracking, open=tuple(held))


def _restored_state(readings: Sequence[Reading]) -> PersistedState | None:
    """Return the previous run's state, which arrives as a reading so that replays include it."""
    for reading in readings:
        for observation in reading.observations:
            if observation.signal is PERSISTED and isinstance(observation.value, PersistedState):
                return observation.value
    return None


def _is_unexplained(state: State, current: Verdict, catalog: Mapping[str, Detector]) -> bool:
    """Return whether members fail or are silent, and no fault or planned work is reported."""
    planned = any((d := catalog.get(i.cause)) and d.planned for i in state.incidents)
    if planned or warnings_and_critical(state.incidents):
        return False
    reduced = current.margin is not None and current.margin < tolerance(current.voters)
    return reduced or current.level in (Level.WARNING, Level.CRITICAL)


def _has_outage(state: State) -> bool:
    return any(o.incident.cause in OUTAGE and not o.cause_is_over for o in state.tracking.open)


def _should_report(state: State, window: Window, current: Verdict) -> bool:
    """Return whether the state of the cluster, and not only its numbers, has changed."""
    grace = UNSERVED_GRACE_SECONDS if failing_voters(window) else UNEXPLAINED_GRACE_SECONDS
    if 0 <= window.now - state.unexplained_since < grace + 3 * window.interval:
        # Either an incident is about to open or the problem is transient, so report the verdict
        # only if scrapes are missing.
        previous = state.reported
        return _lacks_scrapes(state) and (previous is None or _differ(previous, current))
    if current.level is Level.UNKNOWN and _may_be_transient(state, window, current):
        return False
    if state.reported is None:
        complete = bool(current.members) and not unpolled_members(window)
        return complete or window.now - window.began > FIRST_VERDICT_SECONDS
    return _differ(state.reported, current)


def _may_be_transient(state: State, window: Window, current: Verdict) -> bool:
    """Return whether an unknown state is so new that an incident or a recovery may follow."""
    since = window.unknown_since
    grace_seconds = UNKNOWN_GRACE_SECONDS + (0.0 if _lacks_scrapes(state) else 2 * window.interval)
    if since is not None and window.now - since >= grace_seconds:
        return False
    pending = any(f.severity > Severity.INFO for f in state.judged.findings)
    responsive = any(m.reachable for m in current.members) or any_apiserver_ready(window)
    return pending or (responsive and not (unpolled_members(window) or undecided_voters(window)))


def _lacks_scrapes(state: State) -> bool:
    return state.window.through_prometheus and bool(unscraped_members(state.window))


def _differ(first: Verdict, second: Verdict) -> bool:
    if first.backup != second.backup:  # the history has it only from the verdicts that are reported
        return True
    return (outline(first), _service(first)) != (outline(second), _service(second))


def _service(v: Verdict) -> tuple[object, ...]:
    """Return what clients get. The history has it only from the verdicts that are reported."""
    return () if v.level is Level.OK else (v.under_alarm, *(m.serves for m in v.members))


def outline(v: Verdict) -> tuple[object, ...]:
    """Return the level, the quorum and the roles, without any measurement."""
    members = tuple((m.id, m.role, m.reachable, m.is_learner) for m in v.members)
    signs = [sign.name for sign in v.vital_signs if sign.state != "good" and v.level is Level.OK]
    return v.level, v.cluster, v.margin, v.leader, v.voters, members, signs


def _still_unreadable(before: TrackedBlindSpots, window: Window) -> Iterator[BlindSpot]:
    """Yield the reported blind spots whose polls still fail. A member's outage ends none."""
    failing = {
        (t.source.value, Subject.member(t.member)) for t in window.targets.values() if t.failure
    }
    return (spot for spot, _, reported in before.values() if reported and spot.key in failing)


def _blind_spots(
    before: TrackedBlindSpots, spots: Sequence[BlindSpot], now: float, context: Context
) -> tuple[TrackedBlindSpots, list[Event]]:
    """Return the current blind spots, and events for those that appeared or disappeared."""
    changed: list[tuple[EventKind, BlindSpot]] = []
    after: dict[tuple[str, Subject], tuple[BlindSpot, float, bool]] = {}
    for spot in spots:
        _, since, reported = before.get(spot.key, (spot, now, False))
        if not reported and now - since >= BLIND_SPOT_DELAY_SECONDS:
            reported = True
            changed.append((EventKind.BLIND_SPOT, spot))
        after[spot.key] = (spot, since, reported)
    changed.extend(
        (EventKind.SIGHTED, spot)
        for key, (spot, _, reported) in before.items()
        if reported and key not in after
    )
    cluster, names = context.cluster, context.names
    return after, [Event(kind, now, cluster, blind_spot=s, names=names) for kind, s in changed]


def _renderer(
    window: Window, state: State, findings: Sequence[Finding], news: News, depth: Depth
) -> tuple[KeptRunbooks, RunbookRenderer]:
    faults = frozenset((*(one.key for one in findings), *(o.cause for o in state.tracking.open)))
    fit_to = state.fit_to  # a closure over the state would keep every earlier one alive
    kept = state.runbooks
    if depth is Depth.ALL or not kept.still_valid(news, faults):
        kept = KeptRunbooks(window.now, faults)
    return kept.continued(window, lambda steps, values: fit_to(window, steps, values, faults))


def _context(window: Window, state: State, render: RunbookRenderer) -> Context:
    return Context(
        cluster_id(window) or window.persisted.cluster or state.name,
        {m.id: m.label for m in window.members},
        partial(placeholder_values, window),
        state.judged.blind_spots,
        interval=window.interval,
        wrong_data=members_with_wrong_data(window, state.tracking),
        record=window.persisted.record,
        has_critical=any(o.incident.severity is Severity.CRITICAL for o in state.tracking.open),
        is_late=lacks_cpu(window),
        risks=partial(risks, window),
        redundancy=partial(redundancy, window),
        render=render,
        find_test=state.find_test,
        fault_age=partial(fault_age, window),
    )
