"""What people must and must not receive. Each rule compares a run's chat with the truth."""

import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from itertools import combinations

from tests.simulation.candidates import names_it_as_a_candidate
from tests.simulation.chat import chat_line
from tests.simulation.pages import Thread, is_planned, names, threads_of
from tests.simulation.run import Run
from tests.simulation.service import KUBERNETES
from tests.simulation.truth import Fault, Kind

from etcdscope.agent.sinks.chat_text import fitting_lines, heading_of
from etcdscope.model.incident import EventKind, Incident

# The documented waits. The detectors of the last two have already waited for a minute.
WARNING_WAIT_SECONDS = 60.0
WAIT_SECONDS = {
    Kind.NOSPACE: 0.0,
    Kind.NO_QUORUM: 10.0,
    Kind.REQUESTS_FAIL: 10.0,
    Kind.UNDECRYPTABLE: 10.0,
    Kind.NEVER_STARTED: 0.0,
    Kind.UNOBSERVED: 0.0,
}
# A fault is short if it takes less than this share of its wait. An election may take the rest.
SHORT_SHARE = 0.6
# After a critical fault, a warning is sent this much later.
DOWNGRADE_SECONDS = 30.0
# From the end of the last incident to that of its thread, and to that of one that may return.
END_SECONDS, LONGEST_END_SECONDS = 45.0, 1800.0
MEMBER_MISSING = ("member-down", "member-frozen", "member-isolated", "quorum-lost")

Violations = Iterator[tuple[str, str]]


@dataclass(frozen=True)
class Observable:
    """The faults that the agent can see.

    ``due``: returns by when it has detected one, and has then seen it for so many seconds.
    """

    faults: Sequence[Fault]
    due: Callable[[Fault, float], float]


def message_violations(run: Run, observable: Observable) -> Violations:
    yield from a_short_fault_alone_sends_nothing(run)
    yield from lasting_faults_are_sent_in_time(run, observable)
    yield from no_end_comes_during_the_fault(run, observable)
    yield from one_outage_is_one_thread(run)
    yield from threads_begin_once_and_never_repeat(run)
    yield from threads_end(run)


def a_short_fault_alone_sends_nothing(run: Run) -> Violations:
    """Three episodes are a problem, and so are two exits in a row, which begin a crash loop.

    So is a short fault that has ended a controller, or that is an outage of Kubernetes.
    """
    for thread in threads_of(run.chat):
        at, incident = thread.updates[0]
        # What cannot be told from an outage is sent as one.
        may_be_outage = incident.severity.name == "CRITICAL" and names_it_as_a_candidate(
            run, incident, at - WARNING_WAIT_SECONDS, at
        )
        if may_be_outage or _has_harmed_kubernetes(run, at):
            continue
        so_far = [f for f in run.truth.faults if f.start <= at and f.kind is not Kind.AGENT_PAUSED]
        unplanned = [fault for fault in so_far if not is_planned(fault, run.truth)]
        # Another fault ends the grace of planned work.
        lasted = bool(unplanned) and not all(_is_short(fault, at) for fault in so_far)
        if not lasted and not any(_has_returned(fault, so_far) for fault in unplanned):
            message = f"{at:.0f}s {incident.summary}"
            yield f"needless-message {incident.cause}", f"No fault has lasted: {message}"


def lasting_faults_are_sent_in_time(run: Run, observable: Observable) -> Violations:
    for fault in observable.faults:
        due = _deadline(run, fault, observable)
        if due < min(fault.end, run.scenario.end) and not _is_known(run, fault, due):
            yield f"no-message {fault.kind}", f"The chat does not know of {fault} by {due:.0f}s."


def no_end_comes_during_the_fault(run: Run, observable: Observable) -> Violations:
    for thread in threads_of(run.chat):
        at = thread.closed_at
        for fault in observable.faults:
            ongoing = _deadline(run, fault, observable) < at < fault.end - 1
            if ongoing and _names(thread, fault, at) and not _is_known(run, fault, at + 1):
                yield f"early-end {fault.kind}", f"The chat gets an end at {at:.0f}s: {fault}."


def one_outage_is_one_thread(run: Run) -> Violations:
    outages = [thread for thread in threads_of(run.chat) if _is_lasting_outage(thread)]
    for first, second in combinations(outages, 2):
        at, incident = second.updates[0]
        if at < first.closed_at:
            yield f"second-thread {incident.cause}", f"{at:.0f}s {incident.summary}"


def threads_begin_once_and_never_repeat(run: Run) -> Violations:
    texts: dict[str, set[object]] = {}  # of the open threads
    for at, message in run.chat:
        key, line = message.thread.key, chat_line(at, message)
        if (message.kind is EventKind.OPENED) == (key in texts):
            yield "broken-thread", f"A thread has no start, or two: {line}"
        text = heading_of(message).title, *fitting_lines(message, lambda _: True)
        if text in texts.setdefault(key, set()):
            yield "same-text", f"The chat gets the same text again: {line}"
        texts[key].add(text)
        if message.kind is EventKind.CLOSED:
            del texts[key]


def threads_end(run: Run) -> Violations:
    last = max((thread.closed_at for thread in threads_of(run.notifications)), default=0.0)
    # What was over when it was reported gets no end, unless it has returned.
    over = {message.about.id: message.state.past for _, message in run.chat}
    for thread in threads_of(run.chat):
        if over[thread.updates[-1][1].id]:
            continue
        due = last + (END_SECONDS if _is_lasting_outage(thread) else LONGEST_END_SECONDS)
        if due < min(thread.closed_at, run.scenario.end):
            cause = thread.updates[-1][1].cause
            yield f"no-end {cause}", f"The chat has no end of {cause} by {due:.0f}s."


def wait_seconds(fault: Fault) -> float:
    return WAIT_SECONDS.get(fault.kind, WARNING_WAIT_SECONDS)


def _is_short(fault: Fault, now: float) -> bool:
    return min(fault.end, now) - fault.start < SHORT_SHARE * wait_seconds(fault)


def _has_harmed_kubernetes(run: Run, now: float) -> bool:
    service, shortest = run.truth.service, SHORT_SHARE * WAIT_SECONDS[Kind.NO_QUORUM]
    has_stopped = any(end - start >= shortest for start, end in service.during(KUBERNETES, 0, now))
    return has_stopped or any(at <= now for at, _ in service.exits)


def _has_returned(fault: Fault, faults: Sequence[Fault]) -> bool:
    same = [one for one in faults if one.members == fault.members or one.members & fault.members]
    return len(same) >= 3 or sum(one.kind in (Kind.CRASHED, Kind.STOPPED) for one in same) >= 2


def _deadline(run: Run, fault: Fault, observable: Observable) -> float:
    due = observable.due(fault, wait_seconds(fault))
    outages = run.truth.of(Kind.NO_QUORUM) if fault.members else []
    return due + DOWNGRADE_SECONDS * any(one.overlaps(fault.start, due) for one in outages)


def _is_known(run: Run, fault: Fault, at: float) -> bool:
    return any(at <= one.closed_at and _names(one, fault, at) for one in threads_of(run.chat))


def _names(thread: Thread, fault: Fault, until: float) -> bool:
    return any(mentions(incident, fault) for at, incident in thread.updates if at <= until)


def mentions(incident: Incident, fault: Fault) -> bool:
    _, _, others = incident.summary.partition("Also:")
    also = any(re.search(rf"\b{name}\b", others) for name in fault.member_names)
    return also or names(incident, fault)


def _is_lasting_outage(thread: Thread) -> bool:
    told = (incident for _, incident in thread.updates)
    return all(one.cause in MEMBER_MISSING and "times in" not in one.summary for one in told)
