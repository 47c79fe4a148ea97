"""`check`: observes every member until it is sure, and returns the verdict."""

import asyncio
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress

from msgspec import Struct

from etcdscope.agent.monitoring.engine import Engine
from etcdscope.agent.wiring.auxiliary import read_logs
from etcdscope.agent.wiring.overrides import override_notices
from etcdscope.agent.wiring.settings import Settings
from etcdscope.agent.wiring.watching import open_engine
from etcdscope.clients.etcd.settings import DEFAULT_ENDPOINTS
from etcdscope.core.detect.facts.apiservers import (
    all_apiservers_lost_etcd,
    any_apiserver_ready,
    kubernetes_only_reasons,
)
from etcdscope.core.detect.facts.disk import has_fsync_samples
from etcdscope.core.detect.facts.hashes import (
    is_cheap_to_compare,
)
from etcdscope.core.detect.facts.health import missing_evidence
from etcdscope.core.detect.facts.nodes import nodes
from etcdscope.core.detect.facts.place import detect_platform
from etcdscope.core.detect.facts.sources import DENIED
from etcdscope.core.detect.facts.total_silence import (
    UNREACHABLE_AFTER_SECONDS,
    outage_undecided_until,
)
from etcdscope.core.detect.families.consensus.quorum import cluster_unreachable
from etcdscope.core.detect.families.kubernetes.apiservers import apiserver_unready
from etcdscope.core.detect.inquiry import LOOK_SECONDS, Inquiry
from etcdscope.core.detect.status.cluster import voters_agree
from etcdscope.core.detect.status.members import status, statuses
from etcdscope.core.diagnose.culprit import members_in_doubt
from etcdscope.core.diagnose.service_level import undecided_voters
from etcdscope.core.diagnose.step import State
from etcdscope.core.diagnose.undecided import (
    is_sure_of_outage,
    unconfirmed_findings,
    undecided_until,
    unexplained_signs,
)
from etcdscope.core.diagnose.verdict import unpolled_members
from etcdscope.core.diagnose.verdict import verdict as verdict_of
from etcdscope.core.scheduling.profile import CHECK, FLEET_CHECK
from etcdscope.model.changes.summary import CHANGES_ENDPOINT
from etcdscope.model.culprit import ShortageReason
from etcdscope.model.finding import BlindSpot, Limits, Subject
from etcdscope.model.incident import Event, Incident, Level, MemberState, Verdict
from etcdscope.model.protocols import Evaluation
from etcdscope.model.reading import CONNECTION_FAILURES, Failure
from etcdscope.model.records import replace
from etcdscope.model.signal import NEIGHBOURS_UNSEEN
from etcdscope.model.signal_kubernetes import KUBERNETES
from etcdscope.model.source import FAST_POLL_SOURCES, SourceName
from etcdscope.model.timeseries.window import Window
from etcdscope.runtime.clock import SystemClock
from etcdscope.tools.check.short_check import has_looked, missing_history, with_caveat

# Nothing that is undecided keeps `check` for longer. The slowest evidence is a rate from cAdvisor,
# which takes two samples up to 20 s apart, after the fault has been found.
DEADLINE = 45.0
# After the planned time, polls get so long to end or to be repeated, and findings to be confirmed.
# Through an API server every answer takes twice as long.
SETTLE_SECONDS = 5.0
# A poll of a host that has timed out is repeated twice within this time.
AWAITED_SECONDS = 15.0
# On a machine that lacks CPU it may take so much longer.
MOST_DELAY = 10.0
# Beside a longer response time the delay by our own start does not matter.
TIMED_AGAIN = 0.05
# Whether it is sure is asked often at first, and later after this time.
MAX_PAUSE = 0.1
# An evaluation that began within this time is not repeated for the verdict.
RECENT = 0.05


class Checked(Struct, frozen=True):
    """The result of `check`. ``seconds``: from the start to the verdict."""

    verdict: Verdict
    incidents: tuple[Incident, ...]
    blind_spots: tuple[BlindSpot, ...]
    notices: tuple[str, ...]
    at: float
    seconds: float


async def check(
    settings: Settings,
    *,
    observe: float | None = 0.0,
    watched: Callable[[State], None] | None = None,
    awaits: Callable[[Window], bool] = lambda _: False,
) -> Checked:
    """Poll every member once, or for ``observe`` seconds if asked to, and return the verdict.

    With None it observes for ``LOOK_SECONDS``, unless it is sure of an outage sooner. Where
    something is suspect it goes on while the diagnosis is undecided, at most until ``DEADLINE``.
    ``awaits``: whether the caller needs data that is still missing; see ``AWAITED_SECONDS``.
    """
    settings = _without_restart_grace(settings)
    clock = SystemClock()
    began = clock.now()
    profile = FLEET_CHECK if settings.in_fleet and observe != 0 else CHECK

    def publish(_: Evaluation, __: Sequence[Event]) -> None:
        if watched:
            watched(engine.state)

    def overtime() -> None:
        nonlocal profile
        profile = CHECK

    overrides: list[str] = []
    logs = read_logs(settings, lambda: engine.state.window) if settings.logs else None
    async with open_engine(
        settings,
        clock,
        publish,
        profile=lambda: profile,
        liveness=False,
        hashes=is_cheap_to_compare if observe is None else lambda _: bool(observe),
        writers=observe != 0,
        logs=logs,
        routed=lambda route: overrides.extend(override_notices(route)),
    ) as engine:
        await _run_until_sure(engine, clock, observe, awaits, overtime)
        state = engine.state
        seconds = _seconds_to_observe(state, observe)
        incidents = _incidents(engine, seconds)
        verdict = await _final_verdict(engine, incidents, clock.now())
        history = () if verdict.level is Level.UNKNOWN else missing_history(state, seconds)
        hints = _other_ways(settings, state.window)
        if observe is None and not (hints or settings.in_fleet):
            hints = _way_to_recovery(state.window, incidents)
        return Checked(
            with_caveat(verdict, state.window, seconds, by_default=observe is None),
            incidents,
            (*state.judged.blind_spots, *_unfinished_polls(engine), *history),
            (*engine.notices, *state.notices, *overrides, *hints),
            clock.now(),
            clock.now() - began,
        )


def not_checked(reason: str) -> Checked:
    """Return the result for a cluster that could not be observed at all."""
    unknown = replace(verdict_of(Window(), ()), sentence=f"Cluster state unknown: {reason}")
    return Checked(unknown, (), (), (), time.time(), 0.0)


def _seconds_to_observe(state: State, observe: float | None) -> float:
    """Without a member that responds there is nothing to look at."""
    if observe is not None:
        return observe
    responding = any(one.responds for one in statuses(state.window).values())
    return LOOK_SECONDS if responding and not is_sure_of_outage(state) else 0.0


def _without_restart_grace(settings: Settings) -> Settings:
    """Report an unready API server at once: `check` cannot know for how long it has been so."""
    at_once = Limits(dict.fromkeys(apiserver_unready.limits.values, 0.0))
    return replace(settings, limits={**settings.limits, apiserver_unready.id: at_once})


def _unfinished_polls(engine: Engine) -> Iterator[BlindSpot]:
    """Yield the sources of responding members whose first poll has not ended."""
    window = engine.state.window
    for source, endpoint in engine.unread:
        if (member := window.endpoints.get(endpoint)) and status(window, member).responds:
            yield BlindSpot(source, Subject.member(member), "no answer yet", "add --for 10s")


def _incidents(engine: Engine, observe: float) -> tuple[Incident, ...]:
    """Return the incidents, but for one that only shows how long `check` itself took.

    A short check that reaches nobody could not judge, also if a lack of CPU made it a long one.
    It can under Kubernetes, where no ready API server contradicts an outage.
    """
    state = engine.state
    if observe > UNREACHABLE_AFTER_SECONDS or state.window.members or _has_kubernetes(engine):
        return state.incidents
    return tuple(i for i in state.incidents if i.cause != cluster_unreachable.id)


async def _final_verdict(engine: Engine, incidents: tuple[Incident, ...], now: float) -> Verdict:
    state = engine.state
    verdict = (
        state.verdict
        if incidents == state.incidents
        else verdict_of(state.window, incidents, state.limits)
    )
    assert verdict is not None
    if verdict.level is Level.OK and not incidents and not voters_agree(state.window):
        verdict = replace(verdict, level=Level.UNKNOWN)  # the time was too short to say why
    if _through_kubernetes(state.window):
        return verdict
    return await _timed_again(verdict, engine, now)


def _other_ways(settings: Settings, window: Window) -> tuple[str, ...]:
    """Return how to name a cluster, if nobody did and none answers on this machine."""
    default = settings.access.endpoints == (f"http://{DEFAULT_ENDPOINTS}",)
    refused = any(target.failure is Failure.REFUSED for target in window.targets.values())
    if not default or not refused or window.members or settings.kubernetes:
        return ()
    if detect_platform(window):  # this node's etcd has been found, and is down
        return ()
    return ("For the etcd of a Kubernetes cluster add --kubernetes; for another, --endpoints.",)


def _way_to_recovery(window: Window, incidents: Sequence[Incident]) -> tuple[str, ...]:
    if not _is_unexplained_silence(window, incidents) or _through_kubernetes(window):
        return ()
    return ("If etcd is down, add --for 8s to get the steps, from a start to a restore.",)


def _has_kubernetes(engine: Engine) -> bool:
    polled = (*engine.unread, *engine.state.window.targets)
    return any(endpoint == KUBERNETES for _, endpoint in polled)


def _is_unexplained_silence(window: Window, incidents: Sequence[Incident]) -> bool:
    is_reported = any(cluster_unreachable.id in (i.cause, *i.effects) for i in incidents)
    return _is_silent(window) and not (window.members or is_reported or any_apiserver_ready(window))


def _is_silent(window: Window) -> bool:
    polls = [t for t in window.targets.values() if t.source is SourceName.STATUS]
    return bool(polls) and all(t.failure in CONNECTION_FAILURES for t in polls)


async def _run_until_sure(
    engine: Engine,
    clock: SystemClock,
    observe: float | None,
    awaits: Callable[[Window], bool],
    overtime: Callable[[], None],
) -> None:
    """``overtime`` is called when the planned time has passed without a verdict."""
    began, late = clock.now(), clock.late()  # to find etcd may have taken a while

    def finished() -> bool:
        passed, seconds = clock.now() - began, _seconds_to_observe(engine.state, observe)
        if passed < seconds:
            return False
        if seconds and engine.schedule.profile is FLEET_CHECK:  # its last evaluation is old
            engine.evaluate(clock.now())
        # The seconds in which `check` itself waited for CPU do not count toward any wait.
        elapsed = max(passed - min(clock.late() - late, MOST_DELAY), seconds)
        is_awaited = elapsed < AWAITED_SECONDS and awaits(engine.state.window)
        is_sure = not is_awaited and _sure(engine, elapsed, seconds, is_single_poll=observe == 0)
        if seconds and not is_sure:
            overtime()
        return is_sure

    running = asyncio.create_task(engine.run())
    try:
        while not running.done() and engine.connecting:  # the user has raised the timeouts
            await clock.sleep(CHECK.tick)
            began, late = clock.now(), clock.late()
        while not running.done() and not finished():
            await clock.sleep(max(CHECK.tick / 2, min((clock.now() - began) / 20, MAX_PAUSE)))
        if running.done():
            await running
        if clock.now() - engine.state.window.now > RECENT:
            engine.evaluate(clock.now())
    finally:
        running.cancel()
        await asyncio.gather(running, return_exceptions=True)


def _awaits_culprit(engine: Engine) -> bool:
    """Return whether a kubelet or an API server is being read, and has named nobody so far."""
    state, window = engine.state, engine.state.window
    # The finding of a disk that is slow most of the time is missing from some evaluations.
    findings = [one.finding for one in state.tracking.tracks.values() if one.present(window.now)]
    # cAdvisor samples each pod at its own moment, so the culprit may show after the node's total.
    if any(one.shortage and one.shortage.reason is not ShortageReason.NOBODY for one in findings):
        return False
    if any(source is SourceName.NEIGHBOURS for source, _ in engine.unread):
        return True
    read = (t.member for t in window.targets.values() if t.source is SourceName.NEIGHBOURS)
    doubted = members_in_doubt(window, findings).intersection(read)
    return any(not window.string(member, NEIGHBOURS_UNSEEN) for member in doubted)


def _awaits_changes(engine: Engine) -> bool:
    """Return whether the writes that have exhausted the quota are still being read."""
    return (SourceName.CHANGES, CHANGES_ENDPOINT) in engine.unread


async def _timed_again(verdict: Verdict, engine: Engine, now: float) -> Verdict:
    """Return the verdict with response times of now: the first responses waited for our start."""
    status = next(source for source in engine.sources if source.name is SourceName.STATUS)
    took: dict[str, float] = {}

    async def ask(endpoint: str) -> None:
        reading = await engine.read(status, endpoint, now)
        if reading.failure is None:
            took[reading.member] = reading.took

    def timed(member: MemberState) -> MemberState:
        before = member.answer_seconds
        return replace(member, answer_seconds=before and min(before, took.get(member.id, before)))

    with suppress(TimeoutError):
        async with asyncio.timeout(TIMED_AGAIN), asyncio.TaskGroup() as group:
            for target in engine.state.window.targets.values():
                if target.source is status.name and target.failure is None:
                    group.create_task(ask(target.endpoint))
    return replace(verdict, members=tuple(map(timed, verdict.members)))


def _through_kubernetes(window: Window) -> bool:
    """Return whether the members are asked through their pods, as far as that is known."""
    asked = any(window.through_pod(m.id) for m in window.members)
    return asked or (nodes(window) is not None and not window.members)


def _sure(engine: Engine, elapsed: float, observe: float, *, is_single_poll: bool) -> bool:
    """Return whether to end, now that the planned ``observe`` seconds have passed."""
    state, window = engine.state, engine.state.window
    if _has_lost_all_access(window):
        return True
    if elapsed < DEADLINE:
        if not is_single_poll and (_awaits_changes(engine) or _awaits_culprit(engine)):
            return False
        inquiry = Inquiry(window, state.incidents, observe, is_single_poll, _has_kubernetes(engine))
        if any(window.began + elapsed <= until for until in undecided_until(state, inquiry)):
            return False
    settling = SETTLE_SECONDS * (2 if _through_kubernetes(window) else 1)
    return elapsed > observe + settling or _has_settled(engine, observe)


def _has_lost_all_access(window: Window) -> bool:
    """Return whether no API server can use etcd, so that no pod can be reached either."""
    return (
        bool(nodes(window))
        and kubernetes_only_reasons(window) is not None
        and all_apiservers_lost_etcd(window)
        and not outage_undecided_until(window)
    )


def _has_settled(engine: Engine, observe: float) -> bool:
    """Return whether all polls have ended, and the last evaluation has left nothing half done."""
    state, window = engine.state, engine.state.window
    too_few_scrapes = observe >= LOOK_SECONDS and not has_looked(window)
    if not engine.complete or unpolled_members(window) or too_few_scrapes:
        return False
    polled_through_pods = (m.id for m in window.members if window.through_pod(m.id))
    if not all(has_fsync_samples(window, member) for member in polled_through_pods):
        return False
    pending = unconfirmed_findings(state)
    named = {i.subject.name for i in state.incidents}
    lone = any(
        target.failure is not None
        and target.failures < 2
        and target.source in FAST_POLL_SOURCES
        and target.failure not in DENIED
        and window.endpoints.get(target.endpoint) not in named
        for target in state.window.targets.values()
    )
    # Where members disagree about the leader, a detector needs seconds to say why.
    doubt = (not state.incidents and _in_doubt(window)) or unexplained_signs(state)
    # A cause that has come and gone so quickly may return, as a disk that hangs for each fsync.
    may_return = any(incident.recovering for incident in state.incidents)
    unproven = window.unknown_since is not None and bool(missing_evidence(window))
    answers = any(status(window, m.id).responds for m in window.members)
    return not (pending or lone or doubt or may_return or (unproven and answers))


def _in_doubt(window: Window) -> bool:
    """Return whether voters disagree on the leader, or a member is silent or could not be timed."""
    asked = (m.id for m in window.members if window.targets_of(m.id))
    is_silent = not all(status(window, member).responds for member in asked)
    return not voters_agree(window) or is_silent or bool(undecided_voters(window))
