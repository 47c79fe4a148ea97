"""What must hold in every simulation. Each rule compares the agent's statements with the truth."""

import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from itertools import pairwise, zip_longest
from math import inf

from tests.simulation.agent import Shown
from tests.simulation.candidates import names_it_as_a_candidate
from tests.simulation.causes import ABSENT, BAD_THROUGH, HIDDEN_BY, right_causes
from tests.simulation.impact_rules import IMPACT_RULES
from tests.simulation.message_rules import Observable, message_violations
from tests.simulation.pages import (
    RESTART_LOOP_STOPS,
    SHUTDOWN_GRACE_SECONDS,
    SPACE,
    START_GRACE_SECONDS,
    Thread,
    blamed_members,
    is_planned,
    is_stop_of_the_only_voter,
    names,
    problems_of,
    threads_of,
    unaccounted,
)
from tests.simulation.report import line
from tests.simulation.run import Run
from tests.simulation.truth import OF_NODES, Fault, Kind, Lack
from tests.simulation.verdict_rules import UNSERVING, contradictions, understatements

from etcdscope.model.incident import Level
from etcdscope.model.records import replace

# Polls show these within seconds. The others need several scrapes.
HARD = (Kind.CRASHED, Kind.FROZEN, Kind.HOST_LOST, Kind.ISOLATED, Kind.HIDDEN, Kind.NO_QUORUM)
# These show only while the cluster commits writes.
NEED_WRITES = (Kind.HUNG_DISK, Kind.SLOW_DISK, Kind.SLOW_LINK, Kind.LOSSY_LINK, Kind.REQUESTS_FAIL)
# A documented blind spot of `--prometheus`.
NOT_IN_METRICS = (Kind.STARVED, Kind.SLOW_PROCESS, Kind.SLOW_LINK, Kind.LOSSY_LINK, Kind.SLOW_READS)
NEVER_HEALTHY = (
    *HARD,
    *SPACE,
    Kind.HUNG_DISK,
    Kind.NEVER_STARTED,
    Kind.REQUESTS_FAIL,
    Kind.SLOW_READS,
    Kind.UNOBSERVED,
    Kind.APISERVER_DOWN,
    Kind.APISERVER_CUT,
    Kind.UNDECRYPTABLE,
)
# Seconds in which the agent can observe a fault, until its page and until a verdict that shows it.
HARD_PAGE_SECONDS, SOFT_PAGE_SECONDS, VERDICT_SECONDS = 15.0, 30.0, 8.0
# It takes three reads to show that they are slow.
SLOW_READS_VERDICT_SECONDS = 15.0
# Prometheus' scrape timeout, and the agent's longest pause between two queries.
PROMETHEUS_DELAY_SECONDS = 20.0
CLOSE_SECONDS = 60.0
# The grace of each fault of a node, or the time that Kubernetes takes to show it, and a poll.
NODE_PAGE_SECONDS = {
    Kind.APISERVER_DOWN: 140.0,
    Kind.APISERVER_CUT: 50.0,
    Kind.UNDECRYPTABLE: 40.0,
    Kind.KUBELET_STOPPED: 65.0,
}
# For so long after a fault, the API servers' counters and the nodes may still show it.
KUBERNETES_LAG_SECONDS = 60.0
FALSE_HEALTHY = "false-healthy"
CLAIMS_WRITES = re.compile(r"not affected|have a quorum|other members still work")


@dataclass(frozen=True)
class Violation:
    """``kind`` is the same for failures that probably share their reason."""

    kind: str
    text: str


Rule = Callable[[Run], Iterator[tuple[str, str]]]


def violations(run: Run, rules: Sequence[Rule] = ()) -> list[Violation]:
    suffix = " under-prometheus" if _is_scraped(run) else ""
    suffix += " without-a-source" if run.truth.lacks else ""
    return [Violation(kind + suffix, text) for rule in rules or RULES for kind, text in rule(run)]


def faults_that_must_page(run: Run) -> Iterator[tuple[Fault, float]]:
    """Yield each fault that outlasts the deadline of its page, and that deadline."""
    for fault in _observable_faults(run):
        if (due := _page_due(run, fault)) < min(fault.end, run.scenario.end):
            yield fault, due


def lasting_faults_page_in_time(run: Run) -> Iterator[tuple[str, str]]:
    threads = threads_of(run.notifications)
    for fault, due in faults_that_must_page(run):
        pages = [one for t in threads for one in t.between(fault.start, due) if names(one, fault)]
        named = {cause for page in pages for cause in (page.cause, *page.effects)}
        if not pages:
            yield f"no-page {fault.kind}", f"No page names {fault} by {due:.0f}s."
        elif not named & _right_causes(run, fault, due):
            yield f"not-named {fault.kind}", f"By {due:.0f}s, {fault} is only {sorted(named)}."


def every_page_has_a_right_cause(run: Run) -> Iterator[tuple[str, str]]:
    """A page without any fault is left to the rules on false pages."""
    problems, lookback = problems_of(run.truth), _lookback_seconds(run)
    for thread in threads_of(run.notifications):
        since = thread.updates[0][0] - lookback
        for at, incident in thread.updates:
            faults = [p.episodes[0] for p in problems if p.accounts_for(incident, since, at)]
            if names_it_as_a_candidate(run, incident, since, at):
                continue
            if faults and not any(incident.cause in _right_causes(run, f, at) for f in faults):
                real = " and ".join(map(str, faults))
                yield (
                    f"wrong-cause {incident.cause}",
                    f"The fault is {real}: {at:.0f}s {incident.cause}: {incident.summary}",
                )
                break


def _right_causes(run: Run, fault: Fault, at: float) -> set[str]:
    kinds = [fault.kind]
    if fault.kind is Kind.NO_QUORUM:  # hung disks, or the fault of the only member, say more
        reasons = run.truth.of(Kind.HUNG_DISK, *(ABSENT if run.truth.has_one_voter else ()))
        kinds += [one.kind for one in reasons if one.start == fault.start]
    if fault.kind is Kind.CUT_LINK and any(_has_no_link(run, m, at) for m in fault.members):
        kinds.append(Kind.ISOLATED)
    if fault.kind is Kind.ISOLATED and _has_one_peer(run, fault, at):  # it is cut off from that one
        kinds.append(Kind.CUT_LINK)
    # A hidden member is a lacking source about its peers, until it has been scraped again.
    recently = at - _scrape_seconds(run), at
    hidden = any(one.overlaps(*recently) for one in run.truth.of(Kind.HIDDEN) if one != fault)
    # So is lag for small delays, which may prove a symptom before they prove its cause.
    late = fault.kind not in HARD and run.truth.after_running(at - 1, 1) > at
    scraped, lacking = _is_scraped(run), hidden or late or _is_lacking(run, at)
    sources = {"scraped": scraped, "lacking": lacking, "hosts": "hosts" in run.scenario.flags}
    causes = {one for kind in kinds for one in right_causes(kind, **sources)}
    exits = [one for one in run.truth.of(*ABSENT) if fault.members <= one.members]
    return causes if len(exits) > 1 else causes - {"member-restarting", "liveness-kill-loop"}


def _has_one_peer(run: Run, fault: Fault, at: float) -> bool:
    absent = (one for one in run.truth.of(*ABSENT) if one.overlaps(at - _scrape_seconds(run), at))
    return len(run.scenario.members) - len(fault.members.union(*(a.members for a in absent))) == 1


def _has_no_link(run: Run, member: str, at: float) -> bool:
    """Return whether each peer of the member is gone, or behind a cut link."""
    faults = run.truth.of(Kind.CUT_LINK, Kind.ISOLATED, *ABSENT)
    present = (one for one in faults if one.overlaps(at - CLOSE_SECONDS, at))
    lost = (
        one.members for one in present if one.kind is not Kind.CUT_LINK or member in one.members
    )
    return len({member}.union(*lost)) >= len(run.scenario.members)


def restart_loops_page(run: Run) -> Iterator[tuple[str, str]]:
    threads, stops = threads_of(run.notifications), run.truth.of(Kind.STOPPED)
    for members in dict.fromkeys(stop.members for stop in stops):
        loop = [stop for stop in stops if stop.members == members]
        # The agent may miss one stop, and Prometheus all of them. A new process counts from 0.
        restarted_at = max((process.started_at for process in run.processes), default=0.0)
        loop = [stop for stop in loop if stop.start > restarted_at]
        if len(loop) > RESTART_LOOP_STOPS + 1 and not (_is_scraped(run) or _hiding(run, loop[0])):
            due = loop[-1].end + HARD_PAGE_SECONDS
            if not _is_paged(threads, loop[0], loop[0].start, due):
                yield "no-page restart-loop", f"No page names the {len(loop)} stops of {loop[0]}."


def crash_loops_are_named(run: Run) -> Iterator[tuple[str, str]]:
    """Unless another fault or a pause of the agent hides some of the crashes."""
    crashes = run.truth.of(Kind.CRASHED)
    alone = len({(fault.kind, fault.members) for fault in run.truth.faults}) == 1
    if alone and len(crashes) > 2 and not (_is_scraped(run) or _hiding(run, crashes[0])):
        causes = {notification.about.cause for _, notification in run.notifications}
        if "member-restarting" not in causes:
            yield "loop-not-named", f"No page names the loop of {len(crashes)} crashes."


def frozen_members_stay_frozen(run: Run) -> Iterator[tuple[str, str]]:
    for thread in threads_of(run.notifications):
        for (_, before), (at, after) in pairwise(thread.updates):
            changes = (before.cause, after.cause) == ("member-frozen", "member-down")
            for fault in run.truth.of(Kind.FROZEN) if changes else ():
                if fault.overlaps(at, at) and names(after, fault):
                    yield "cause-lost frozen", f"During {fault}: {at:.0f}s {after.summary}"


def the_impact_follows_from_the_quorum(run: Run) -> Iterator[tuple[str, str]]:
    for fault in run.truth.of(Kind.NO_QUORUM, Kind.NOSPACE):
        due = _page_due(run, fault)
        for shown in (one for one in run.shown if due < one.at < fault.end):
            if impact := next(filter(CLAIMS_WRITES.search, shown.impacts), None):
                yield f"false-impact {fault.kind}", f"During {fault}: {shown.at:.0f}s {impact}"
                break


def each_problem_pages_once(run: Run) -> Iterator[tuple[str, str]]:
    """A recurring fault pages at most twice, and planned work not at all."""
    pages = sorted(
        (page for thread in threads_of(run.notifications) for page in thread.pages()),
        key=lambda page: page[0],
    )
    problems, lookback = problems_of(run.truth), _lookback_seconds(run)
    candidates = [
        [problem for problem in problems if problem.accounts_for(incident, at - lookback, at)]
        for at, incident in pages
    ]
    for number in unaccounted(candidates):
        at, incident = pages[number]
        page = f"{at:.0f}s {incident.cause}: {incident.summary}"
        if any(problem.allowed_pages for problem in candidates[number]):
            yield f"pages-again {incident.cause}", f"One page too many: {page}"
        elif names_it_as_a_candidate(run, incident, at - lookback, at):
            continue
        elif candidates[number]:
            yield f"planned-work-pages {incident.cause}", f"Planned work pages: {page}"
        elif not blamed_members(incident):
            yield f"false-page {incident.cause}", f"No such fault exists: {page}"


def no_healthy_member_is_blamed(run: Run) -> Iterator[tuple[str, str]]:
    problems, lookback = problems_of(run.truth), _lookback_seconds(run)
    for thread in threads_of(run.notifications):
        since = thread.updates[0][0] - lookback
        for at, incident in thread.updates:
            if blamed_members(incident) and not any(
                problem.accounts_for(incident, since, at) for problem in problems
            ):
                yield (
                    f"blames-healthy {incident.cause}",
                    f"A healthy member is blamed: {at:.0f}s {incident.cause}: {incident.summary}",
                )
                break


def both_ends_of_a_blamed_link_are_right(run: Run) -> Iterator[tuple[str, str]]:
    """The link itself is cut, or one end has a fault of its own. Two other cuts do not count."""
    lookback = _lookback_seconds(run)
    for thread in threads_of(run.notifications):
        since = thread.updates[0][0] - lookback
        for at, incident in thread.updates:
            ends = {incident.subject.name, incident.subject.to}
            faults = (fault for fault in run.truth.faults if fault.overlaps(since, at))
            if incident.subject.to and not any(f.members and f.members <= ends for f in faults):
                yield "blames-link", f"A healthy link is blamed: {at:.0f}s {incident.summary}"
                break


def healthy_is_said_only_on_evidence(run: Run) -> Iterator[tuple[str, str]]:
    """With all sources, the verdict shows a fault."""
    ok = [s for s in run.shown if s.verdict.level is Level.OK and not _is_lacking(run, s.at)]
    for fault, said in _during_faults(run, ok):
        yield f"healthy-during {fault.kind}", f"The verdict is ok despite {fault}: {said}"


def less_access_is_never_healthier(run: Run) -> Iterator[tuple[str, str]]:
    """Without a source, the verdict may be "No fault found, but …", and no more.

    The rules on false pages, wrong causes and early ends also hold whatever is lacking.
    """
    healthy = [shown for shown in run.shown if shown.verdict.sentence.startswith("Healthy")]
    for fault, said in _during_faults(run, healthy):
        yield f"{FALSE_HEALTHY} {fault.kind}", f"Despite {fault}: {said}"


def _during_faults(run: Run, verdicts: Sequence[Shown]) -> Iterator[tuple[Fault, str]]:
    """Yield each fault that affects a vital sign, with the first of these verdicts during it."""
    for fault in _observable_faults(run):
        is_hidden = bool(_hiding(run, fault))
        # A member that the agent never dials is not worse off if it could not be reached.
        if fault.kind not in NEVER_HEALTHY or (is_hidden and fault.kind is Kind.HIDDEN):
            continue
        polled = fault.kind in (*HARD, Kind.UNOBSERVED) and not (_is_scraped(run) or is_hidden)
        seconds = VERDICT_SECONDS if polled else _page_seconds(run, fault)
        if fault.kind is Kind.SLOW_READS:
            seconds = SLOW_READS_VERDICT_SECONDS
        due = _after(run, run.truth.of(Kind.AGENT_PAUSED), fault.start, seconds)
        if shown := next((one for one in verdicts if due < one.at < fault.end), None):
            yield fault, f"{shown.at:.0f}s {shown.verdict.sentence}"


def no_verdict_contradicts_itself(run: Run) -> Iterator[tuple[str, str]]:
    found: dict[str, str] = {}
    for shown in run.shown:
        for kind, text in contradictions(shown.verdict):
            found.setdefault(kind, f"{shown.at:.1f}s {text}")
    yield from found.items()


def the_level_follows_the_service(run: Run) -> Iterator[tuple[str, str]]:
    """This holds for planned work too, which only keeps people from being notified."""
    found: dict[str, str] = {}
    for fault in run.truth.of(Kind.NO_QUORUM, *UNSERVING):
        if _hiding(run, fault) or (fault.kind in NEED_WRITES and _is_idle(run)):
            continue
        polled = not (_is_scraped(run) or run.truth.lacks)
        seconds = (
            VERDICT_SECONDS if polled else _page_seconds(run, replace(fault, kind=Kind.CRASHED))
        )
        blind = run.truth.of(Kind.AGENT_PAUSED, Kind.UNOBSERVED, Kind.HIDDEN)
        seconds = run.truth.after_running(fault.start, seconds) - fault.start
        for shown in (one for one in run.shown if fault.start + seconds < one.at < fault.end):
            if not any(pause.overlaps(shown.at - seconds, shown.at) for pause in blind):
                for kind, text in understatements(shown.verdict, fault):
                    found.setdefault(kind, f"{shown.at:.1f}s {text}")
    yield from found.items()


def no_vital_sign_is_bad_without_a_fault(run: Run) -> Iterator[tuple[str, str]]:
    lookback, false = _lookback_seconds(run) + CLOSE_SECONDS, {}
    for shown in run.shown:
        for sign in shown.verdict.vital_signs:
            if sign.state == "bad" and sign.name in BAD_THROUGH:
                faults = run.truth.of(*BAD_THROUGH[sign.name])
                if not any(f.overlaps(shown.evaluated_at - lookback, shown.at) for f in faults):
                    false.setdefault(sign.name, f"{shown.at:.0f}s {sign.reason}")
    for name, said in false.items():
        yield f"false-sign {name}", f"No fault makes this sign bad: {said}"


def incidents_outlast_their_fault(run: Run) -> Iterator[tuple[str, str]]:
    threads = threads_of(run.notifications)
    for thread in threads:
        at, last = thread.closed_at, thread.updates[-1][1]
        for fault in _observable_faults(run):
            # The page may be about an earlier episode, whose end the agent reports late.
            ongoing = _due(run, fault, _page_seconds(run, fault)) < at < fault.end - 1
            if ongoing and names(last, fault) and not _is_paged(threads, fault, at, at + 1):
                yield (
                    f"closed-early {fault.kind}",
                    f"{last.cause} is closed at {at:.0f}s, during {fault}.",
                )


def incidents_close(run: Run) -> Iterator[tuple[str, str]]:
    """The incident of a recurring fault may wait for twice its period, as the agent has seen it."""
    pauses = run.truth.of(Kind.AGENT_PAUSED)

    def is_seen(episode: Fault) -> bool:
        return not any(one.start <= episode.start and episode.end <= one.end for one in pauses)

    periods = [
        after.start - before.start
        for problem in problems_of(run.truth)
        for episodes in (problem.episodes, filter(is_seen, problem.episodes))
        for before, after in pairwise(episodes)
    ]
    quiet_from = max((fault.end for fault in run.truth.faults), default=0.0)
    due = quiet_from + CLOSE_SECONDS + 3 * _scrape_seconds(run) + 2 * max(periods, default=0.0)
    due += KUBERNETES_LAG_SECONDS * ("kubernetes" in run.scenario.flags)
    for thread in threads_of(run.notifications):
        # Without the source that showed a fault, its end may stay unknown.
        lost_source = any(lack.start > thread.updates[0][0] for lack in run.truth.lacks)
        if due < min(thread.closed_at, run.scenario.end) and not lost_source:
            cause = thread.updates[-1][1].cause
            yield f"stays-open {cause}", f"{cause} is still open at {due:.0f}s."


def people_get_what_matters(run: Run) -> Iterator[tuple[str, str]]:
    def due(fault: Fault, wait: float) -> float:
        return _due(run, fault, _page_seconds(run, fault) + wait, _hiding(run, fault))

    return message_violations(run, Observable([*_observable_faults(run)], due))


def the_past_is_what_was_shown(run: Run) -> Iterator[tuple[str, str]]:
    for past in run.past:
        # Under Prometheus, a restarted agent evaluates the last minutes again.
        until = min((p.started_at for p in run.processes if p.started_at > past.at), default=inf)
        live_then = (shown for shown in run.shown if shown.at < until)
        earlier = [shown for shown in live_then if shown.evaluated_at <= past.at + 0.001]
        was_not_reached = not any(s.at < until and s.evaluated_at >= past.at for s in run.shown)
        if _is_scraped(run) and until < inf and was_not_reached:
            yield from _members_missing_without_a_fault(run, past)
        elif earlier and _picture(past) != _picture(live := earlier[-1]):
            stored = f"its history shows {_picture(past)}: {past.verdict.sentence}"
            yield "false-past", f"At {past.at}s the agent showed {_picture(live)}; {stored}"


def _members_missing_without_a_fault(run: Run, past: Shown) -> Iterator[tuple[str, str]]:
    """Judge a moment that only the next process has evaluated, from Prometheus, by the truth."""
    since = past.at - _scrape_seconds(run) - PROMETHEUS_DELAY_SECONDS
    faults = run.truth.of(*ABSENT, Kind.HIDDEN, Kind.UNOBSERVED)
    recent = [fault for fault in faults if fault.overlaps(since, past.at)]
    for member in (one for one in past.verdict.members if not one.reachable):
        if not any(not fault.members or member.id in fault.members for fault in recent):
            yield "false-past", f"At {past.at}s the history lacks {member.name}, which was up."


def recordings_replay_to_the_same_events(run: Run) -> Iterator[tuple[str, str]]:
    for process, replayed in run.replayed:
        for live, again in zip_longest(process.events, replayed):
            if live != again:
                kind = "replay-differs" + (" after-restart" if process.started_at else "")
                both = [repr(line(one).strip()) if one else "nothing" for one in (live, again)]
                yield kind, f"The agent reported {both[0]}; its replay reports {both[1]}."
                break


def the_agent_logs_no_error(run: Run) -> Iterator[tuple[str, str]]:
    for error in run.errors[:1]:
        yield "error-logged", error


DIAGNOSIS_RULES: Sequence[Rule] = (
    lasting_faults_page_in_time,
    every_page_has_a_right_cause,
    restart_loops_page,
    crash_loops_are_named,
    frozen_members_stay_frozen,
    the_impact_follows_from_the_quorum,
    each_problem_pages_once,
    no_healthy_member_is_blamed,
    both_ends_of_a_blamed_link_are_right,
    healthy_is_said_only_on_evidence,
    less_access_is_never_healthier,
    no_verdict_contradicts_itself,
    the_level_follows_the_service,
    no_vital_sign_is_bad_without_a_fault,
    incidents_outlast_their_fault,
    incidents_close,
    the_past_is_what_was_shown,
    recordings_replay_to_the_same_events,
    the_agent_logs_no_error,
)
RULES = (*DIAGNOSIS_RULES, people_get_what_matters, *IMPACT_RULES)


def _is_scraped(run: Run) -> bool:
    return "scraped" in run.scenario.settings


def _scrape_seconds(run: Run) -> float:
    scenario = run.scenario
    usual = 10.0 if "fleet" in scenario.settings else 5.0
    return scenario.amount("scraped") or scenario.amount("scrape-interval") or usual


def _page_seconds(run: Run, fault: Fault) -> float:
    if fault.kind in OF_NODES:
        return NODE_PAGE_SECONDS[fault.kind]
    grace = START_GRACE_SECONDS if fault.kind in (Kind.NEVER_STARTED, Kind.UNOBSERVED) else 0.0
    if fault.kind is Kind.STOPPED:
        grace = SHUTDOWN_GRACE_SECONDS
    if is_stop_of_the_only_voter(fault, run.truth):
        grace = START_GRACE_SECONDS * (1 + ("kubernetes" in run.scenario.flags))
    if _is_scraped(run):
        return grace + PROMETHEUS_DELAY_SECONDS + 3 * _scrape_seconds(run)
    if grace or fault.kind in (*HARD, Kind.NOSPACE):
        return grace + HARD_PAGE_SECONDS
    return SOFT_PAGE_SECONDS + 2 * _scrape_seconds(run)


def _lookback_seconds(run: Run) -> float:
    """Return for how long after a fault its page may still arrive."""
    pauses = sum(pause.end - pause.start for pause in run.truth.of(Kind.AGENT_PAUSED))
    return SOFT_PAGE_SECONDS + 2 * _scrape_seconds(run) + pauses


def _is_idle(run: Run) -> bool:
    return not run.scenario.amount("writes", "50/s")


def _observable_faults(run: Run) -> Iterator[Fault]:
    idle = _is_idle(run)
    for fault in run.truth.faults:
        if not (
            fault.kind is Kind.AGENT_PAUSED
            or is_planned(fault, run.truth)
            or (idle and fault.kind in NEED_WRITES)
            or (_is_scraped(run) and fault.kind in NOT_IN_METRICS)
        ):
            yield fault


def _hiding(run: Run, fault: Fault) -> list[Fault]:
    """Return the times without a source that a page for this fault needs."""
    lacks = run.truth.lacks
    little_is_left = {Lack.STATUS, Lack.METRICS} <= {lack.kind for lack in lacks}
    return [lack for lack in lacks if little_is_left or fault.kind in HIDDEN_BY[lack.kind]]


def _is_lacking(run: Run, at: float) -> bool:
    return any(lack.overlaps(at - _scrape_seconds(run), at) for lack in run.truth.lacks)


def _page_due(run: Run, fault: Fault) -> float:
    return _due(run, fault, _page_seconds(run, fault), _hiding(run, fault))


def _due(run: Run, fault: Fault, seconds: float, lacks: Sequence[Fault] = ()) -> float:
    """Return when the agent has been able to observe a fault for so many seconds in a row."""
    hiding = [Kind.AGENT_PAUSED, Kind.UNOBSERVED, Kind.NO_QUORUM]
    masks = [other for other in run.truth.of(*hiding) if other.kind is not fault.kind]
    if fault.kind is Kind.NO_QUORUM:  # a hidden majority might be working
        masks += run.truth.of(Kind.HIDDEN)
    elif fault.kind in OF_NODES:  # it counts as an effect of any fault of etcd
        of_etcd = run.truth.of(*set(Kind) - {*OF_NODES, Kind.AGENT_PAUSED, Kind.NEARLY_FULL})
        masks += [replace(one, end=one.end + KUBERNETES_LAG_SECONDS) for one in of_etcd]
    elif fault.kind not in HARD:
        absent = run.truth.of(*HARD, Kind.STOPPED)
        masks += [one for one in absent if one.members & fault.members and one is not fault]
    if any(lack.kind is Lack.ADDRESSES for lack in run.truth.lacks):
        local = run.scenario.settings.get("beside")
        silent = run.truth.of(*ABSENT, Kind.HIDDEN)
        masks += [one for one in silent if local in one.member_names and one is not fault]
    return _after(run, [*masks, *lacks], fault.start, seconds)


def _after(run: Run, interruptions: Sequence[Fault], start: float, seconds: float) -> float:
    for interruption in sorted(interruptions, key=lambda one: one.start):
        if interruption.overlaps(start, run.truth.after_running(start, seconds)):
            start = interruption.end
    return run.truth.after_running(start, seconds)


def _is_paged(threads: Sequence[Thread], fault: Fault, start: float, end: float) -> bool:
    return any(names(one, fault) for thread in threads for one in thread.between(start, end))


def _picture(shown: Shown) -> str:
    verdict = shown.verdict
    up = ",".join(member.name for member in verdict.members_by_name if member.reachable)
    leader = verdict.names.get(verdict.leader, "none")
    incidents = ",".join(shown.incidents) or "none"
    return f"{verdict.level} (up {up}, leader {leader}, margin {verdict.margin}, open {incidents})"
