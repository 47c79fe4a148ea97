"""What is said about clients must be what they got. `service.py` has the truth about that."""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from math import inf

from tests.simulation.candidates import all_scrapes_fail
from tests.simulation.pages import is_planned
from tests.simulation.run import Run
from tests.simulation.service import CLIENT_TIMEOUT_SECONDS, ETCD, KUBERNETES
from tests.simulation.truth import Kind
from tests.virtual_time import T0

from etcdscope.agent.sinks import wording
from etcdscope.model.disruption import KUBERNETES_API, Disruption
from etcdscope.model.finding import CLUSTER, Severity
from etcdscope.model.impact import Total, outages, within
from etcdscope.model.incident import EventKind, Incident

# How exact the times of an outage are if the members are polled directly.
EXACT_SECONDS, EXACT_SHARE = 3.0, 0.1
# Prometheus' scrape timeout, and the agent's longest pause between two queries.
PROMETHEUS_DELAY_SECONDS = 20.0
# API servers are polled this rarely, and so are the members of a fleet whose polls are rationed.
SLOW_POLL_SECONDS = 15.0
# After this time without a write, clients have given up, and that is no longer a mere risk.
OUTAGE_SECONDS = 8.0
LATE_SECONDS = 60.0
ROUNDING_SECONDS = 1.0
# Failures of requests are counted, and it takes so many of them in several scrapes.
COUNTED_FAILURES, COUNTING_SECONDS = 10, 40.0
# From the exit of a controller to its message: a successor, a poll, and the other controller.
CONTROLLER_MESSAGE_SECONDS = 60.0
# A stall that Raft absorbs is no longer than an election, or leaves a quorum.
ABSORBED_SECONDS = 5.0
SLOWING = (
    Kind.SLOW_DISK,
    Kind.STARVED,
    Kind.SLOW_PROCESS,
    Kind.SLOW_LINK,
    Kind.LOSSY_LINK,
    Kind.SLOW_READS,
)
BLINDING = (Kind.AGENT_PAUSED, Kind.UNOBSERVED, Kind.HIDDEN)
SERVICES = {CLUSTER: ETCD, KUBERNETES_API: KUBERNETES}

_UNITS = {"s": 1, "min": 60, "h": 3600, "d": 86_400}
_LENGTH = r"(\d+ (?:s|min|h|d)\b(?: \d+ (?:s|min|h)\b)?)"
_NAME = r"(?:m|cp-)\d+"
OUTAGE = re.compile(
    rf"(etcd|Kubernetes) (?:has been unable to|could not) save changes for {_LENGTH}"
)
STOPPED = re.compile(
    rf"((?:{_NAME}(?:, | and )?)+) (?:has |have )?(?:served no request|completed no write)"
    rf" for (?:at least )?{_LENGTH}"
)
ERRORS = re.compile(r"\d+ % of the [\w -]+ failed for")
SLOW = re.compile(r"typically (took|taken)|(is|was) slow to save changes")
SLOW_FOR = re.compile(rf"or more for {_LENGTH}")
LOST = re.compile(r"(scheduler|controller manager)(?= (?:and the controller manager )?lost)")
UNAFFECTED = re.compile(r"not affected|unaffected")
CANNOT_SAVE = re.compile(r"(etcd|Kubernetes) cannot save changes")
MERE_RISK = re.compile(r"one failure away|fewer failures")

Violations = Iterator[tuple[str, str]]


@dataclass(frozen=True)
class Statement:
    """An event or a message of the chat. ``at``: when people got it."""

    at: float
    incident: Incident
    title: str
    text: str

    @property
    def since(self) -> float:
        return self.incident.since - T0

    def __str__(self) -> str:
        return f"{self.at:.0f}s {self.title} / {self.text}"


def sentences_state_what_happened(run: Run) -> Violations:
    found: dict[str, str] = {}
    for said in (*_events(run), *_messages(run)):
        for kind in _false_claims(run, said):
            found.setdefault(f"false-sentence {kind}", str(said))
    yield from found.items()


def _false_claims(run: Run, said: Statement) -> Iterator[str]:
    truth, text = run.truth, f"{said.title}. {said.text}"
    span = said.since - COUNTING_SECONDS - _delay(run, said.since, said.at), said.at

    def exceeds(length: str, name: str) -> bool:
        real, times = truth.service.seconds(name, *span), len(truth.service.during(name, *span))
        real += _removed_seconds(run, name, said.at)
        return not times or _seconds(length) > real + times * _tolerance(run, *span, real)

    if UNAFFECTED.search(text):
        yield "not-affected"
    if any(exceeds(length, service) for service, length in OUTAGE.findall(text)):
        yield "outage"
    for names, length in STOPPED.findall(text):
        if any(exceeds(length, name) for name in re.findall(_NAME, names)):
            yield "no-write"
    has_stopped = any(truth.service.during(name, *span) for name in [*truth.service.stops])
    if ERRORS.search(text) and not (has_stopped or _had(run, span, Kind.REQUESTS_FAIL)):
        yield "errors"
    if SLOW.search(text) and not (_had(run, span, *SLOWING) or _were_held_up(run, span, text)):
        yield "slow"
    exited = {name for at, name in truth.service.exits if at <= said.at}
    if {f"kube-{name.replace(' ', '-')}" for name in LOST.findall(text)} - exited:
        yield "leadership"


def _removed_seconds(run: Run, name: str, at: float) -> float:
    """A removed member serves nobody either, and counts until the agent reads the next list."""
    removals = (
        e.at
        for e in run.scenario.events
        if e.verb == "removed" and e.at < at and name in e.who.split(",")
    )
    return min(at - max(removals, default=at), SLOW_POLL_SECONDS)


def _were_held_up(run: Run, span: tuple[float, float], text: str) -> bool:
    """Writes outlast a stop that is shorter than their timeout, and are then slow for so long."""
    stops = (end - start for start, end in run.truth.service.during(ETCD, *span))
    brief = [seconds for seconds in stops if seconds < CLIENT_TIMEOUT_SECONDS]
    said = [_seconds(length) for length in SLOW_FOR.findall(text)]
    return bool(said) and max(said) <= sum(brief) + ROUNDING_SECONDS * len(brief)


def outages_have_their_true_times(run: Run) -> Violations:
    """Each outage that the agent could see is in the events, and in the history if that is read."""
    versions = {d.key: d for said in _events(run) for d in said.incident.disruptions}
    records = {"events": [*versions.values()]}
    if run.stored is not None:
        records["history"] = [*run.stored.disruptions]
    for start, end, subject in _visible_outages(run):
        tolerance = _tolerance(run, start, end, end - start)
        stops = (one for one in run.truth.of(Kind.STOPPED) if one.overlaps(start, end))
        is_note = any(is_planned(one, run.truth) for one in stops)
        for where, disruptions in records.items():
            if is_note and where == "events":  # the note on planned work has no impact
                continue
            parts = [d for d in _outages(disruptions, start, end) if d.affected == subject]
            real = f"{SERVICES[subject]} could not write from {start:.1f}s to {end:.1f}s"
            if not parts:
                yield f"outage-missing {where}", f"{real}."
                continue
            began, until = min(d.began for d in parts) - T0, max(d.until for d in parts) - T0
            if max(abs(began - start), abs(until - began - (end - start))) > tolerance:
                yield f"outage-times {where}", f"{real}, not from {began:.1f}s to {until:.1f}s."


def an_outage_is_the_same_everywhere(run: Run) -> Violations:
    """Once it is over, events and messages give the times and the length that the history has."""
    if run.stored is None:
        return
    ends = (said for said in (*_events(run), *_messages(run)) if not said.incident.open)
    for said in ends:
        since = said.since - EXACT_SECONDS
        stored = outages(_outages(run.stored.disruptions, since, said.at)).parts
        began, ended = said.incident.outage_began_at, said.incident.outage_ended_at
        if not (began and ended):
            continue
        if began not in {d.began for d in stored} or ended not in {d.until for d in stored}:
            yield "outage-differs", f"No outage lasted from {began - T0:.1f}s to {ended - T0:.1f}s."
        for _, length in OUTAGE.findall(said.text) if " outages" not in said.text else ():
            seconds = Total.of(within(stored, (began, ended))).seconds
            if abs(_seconds(length) - seconds) > ROUNDING_SECONDS:
                yield "outage-differs", f"The history has {seconds:.1f} s: {said}"


def titles_fit_their_delivery(run: Run) -> Violations:
    service = run.truth.service
    for at, message in run.chat:
        if at - (message.at - T0) >= LATE_SECONDS and "delayed by" not in wording.title(message):
            yield "late-unsaid", f"{at:.0f}s {wording.title(message)}"
    for said in _messages(run):
        start = said.at - EXACT_SECONDS - _delay(run, said.at - SLOW_POLL_SECONDS, said.at)
        for name in CANNOT_SAVE.findall(said.title):
            if not service.during(name, start, said.at):
                yield "title-outdated", f"Writes succeed: {said}"
        span = start - OUTAGE_SECONDS, said.at
        is_down = any(a <= span[0] and said.at < b for a, b in service.stops[_service(run)])
        if MERE_RISK.search(said.title) and is_down and _is_visible(run, *span):
            yield "title-understates", f"No write succeeds: {said}"


def healthy_is_never_said_while_requests_fail(run: Run) -> Violations:
    """Whatever the agent's own reads get, and however few requests the clients send."""
    rate = run.scenario.amount("writes", "50/s")
    failing = [(a, b, OUTAGE_SECONDS) for a, b in run.truth.service.stops[_service(run)]]
    if rate:
        seconds = COUNTING_SECONDS + 2 * COUNTED_FAILURES / rate
        failing += [(one.start, one.end, seconds) for one in run.truth.of(Kind.REQUESTS_FAIL)]
    healthy = [one for one in run.shown if one.verdict.sentence.startswith("Healthy")]
    for start, end, seconds in failing:
        for shown in healthy:
            due = start + seconds + _delay(run, start, shown.at)
            if due < shown.at < end and _is_visible(run, start, shown.at):
                said = f"{shown.at:.0f}s {shown.verdict.sentence}"
                yield "healthy-while-failing", f"Requests fail from {start:.0f}s on: {said}"
                break


def a_stall_is_sent_if_it_ended_a_controller(run: Run) -> Violations:
    """A stall that is the only fault, and too short for a message of its own."""
    truth, messages = run.truth, [*_messages(run)]
    stalls = truth.of(Kind.FROZEN, Kind.HUNG_DISK)
    others = [one for one in truth.faults if one not in stalls and one.kind is not Kind.NO_QUORUM]
    if others or len({one.start for one in stalls}) != 1:
        return
    seconds = max(one.end for one in stalls) - stalls[0].start
    outage = max(truth.service.seconds(name, 0.0, inf) for name in (ETCD, KUBERNETES))
    if not truth.service.exits:
        if messages and seconds < LATE_SECONDS / 2 and outage < ABSORBED_SECONDS:
            yield "absorbed-stall-sent", str(messages[0])
        return
    if truth.service.exits[-1][0] + seconds + CONTROLLER_MESSAGE_SECONDS > run.scenario.end:
        return
    names = {name.removeprefix("kube-").replace("-", " ") for _, name in truth.service.exits}
    if not any(names == {*LOST.findall(f"{one.title}. {one.text}")} for one in messages):
        yield "controller-unreported", f"No message names the end of {sorted(names)}."
    elif len(messages) > 1 and seconds < LATE_SECONDS / 2 and outage < ABSORBED_SECONDS:
        yield "controller-sent-again", str(messages[1])


IMPACT_RULES = (
    sentences_state_what_happened,
    outages_have_their_true_times,
    an_outage_is_the_same_everywhere,
    titles_fit_their_delivery,
    healthy_is_never_said_while_requests_fail,
    a_stall_is_sent_if_it_ended_a_controller,
)


def _events(run: Run) -> Iterator[Statement]:
    for event in run.events:
        if (one := event.incident) and (one.severity > Severity.INFO or one.disruptions):
            title = "" if event.kind is EventKind.CLOSED else one.title
            yield Statement(event.at - T0, one, title, one.impact)


def _messages(run: Run) -> Iterator[Statement]:
    for at, message in run.chat:
        text = " ".join(wording.brief_details(message))
        yield Statement(at, message.about, wording.title(message), text)


def _seconds(length: str) -> float:
    return sum(int(number) * _UNITS[unit] for number, unit in re.findall(r"(\d+) (\w+)", length))


def _service(run: Run) -> str:
    return KUBERNETES if "kubernetes" in run.scenario.flags else ETCD


def _had(run: Run, span: tuple[float, float], *kinds: Kind) -> bool:
    return any(fault.overlaps(*span) for fault in run.truth.of(*kinds))


def _outages(disruptions, start: float, end: float) -> list[Disruption]:
    return [d for d in disruptions if d.is_outage and d.began - T0 < end and start < d.until - T0]


def _visible_outages(run: Run):
    """Yield the outages that have ended, and that the agent could see at both ends."""
    for subject, name in SERVICES.items():
        stops = run.truth.service.stops[name]
        for start, end in stops:
            margin = OUTAGE_SECONDS + _tolerance(run, start, start, 0.0)
            is_alone = len(run.truth.service.during(name, start - margin, end + margin)) == 1
            has_lasted = start + margin < end < run.scenario.end - COUNTING_SECONDS - margin
            edges = ((at - margin, at + margin) for at in (start, end))
            if is_alone and has_lasted and all(_is_visible(run, *edge) for edge in edges):
                yield start, end, subject


def _is_visible(run: Run, start: float, end: float) -> bool:
    is_lacking = any(lack.overlaps(start, end) for lack in run.truth.lacks)
    is_lacking |= all_scrapes_fail(run, start, end)
    return not (is_lacking or _had(run, (start, end), *BLINDING))


def _paused_seconds(run: Run, start: float, end: float) -> float:
    pauses = run.truth.of(Kind.AGENT_PAUSED)
    return sum(max(one.end - one.start, 1.0) for one in pauses if one.overlaps(start, end))


def _delay(run: Run, start: float, end: float) -> float:
    """Return by how much the agent's view of a span may be later than with direct polls."""
    scenario = run.scenario
    delay = 2 * max((b - a for a, b in run.truth.lags), default=0.0)
    delay += _paused_seconds(run, start, end)
    if scraped := scenario.amount("scraped"):
        return delay + PROMETHEUS_DELAY_SECONDS + 2 * scraped
    of_apiservers = run.truth.of(Kind.APISERVER_DOWN, Kind.APISERVER_CUT)
    is_rare = scenario.amount("failing") or of_apiservers or run.truth.lacks
    return delay + SLOW_POLL_SECONDS * bool(is_rare)


def _tolerance(run: Run, start: float, end: float, seconds: float) -> float:
    return max(EXACT_SECONDS, EXACT_SHARE * seconds) + _delay(run, start, end)
