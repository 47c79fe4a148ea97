"""Fills in an incident's title, evidence, effects, alternatives, impact and runbook."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field

from etcdscope.core.detect.detector import Detector
from etcdscope.core.detect.traits import Trait
from etcdscope.core.diagnose.causes import DISTURBING, UNREACHABLE
from etcdscope.core.diagnose.culprit_steps import first_steps, step_values, writer_step
from etcdscope.core.diagnose.impact import can_harm_clients, with_impact
from etcdscope.core.diagnose.load import FILLS_QUOTA, LOUDEST_WRITER, WRITTEN_KEY, WRITTEN_PREFIX
from etcdscope.core.diagnose.placeholders import (
    Values,
    evidence_values,
    fill_step,
    subject_values,
)
from etcdscope.core.diagnose.ranking import FindTest, no_test, rank_alternatives
from etcdscope.core.diagnose.risks import Redundancy
from etcdscope.core.diagnose.titles.wording import title_of
from etcdscope.core.diagnose.tracks import Group, detector_of
from etcdscope.model.changes.wording import UNKNOWN_WRITER
from etcdscope.model.disruption import ServiceRecord
from etcdscope.model.finding import BlindSpot, Finding, Severity
from etcdscope.model.incident import Incident, Step
from etcdscope.model.records import replace
from etcdscope.model.remedy import Remedy
from etcdscope.model.text.formatting import join_with_and, member_name

_CERTIFICATES = frozenset({"certificate-expired", "certificate-expiring"})
# Their steps are for the next time, or for the consequences, and do not end the incident.
_NOT_ENDED_BY_STEPS = frozenset(
    {"defrag-blocking", "forced-single-voter", "identity-changed", "monitoring-gap"}
)

# Renders a detector's runbook, given the values of its placeholders.
RunbookRenderer = Callable[[tuple[Step, ...], Values], tuple[Step, ...]]


def render_plain_steps(steps: tuple[Step, ...], values: Values) -> tuple[Step, ...]:
    """Fill the placeholders and omit the procedures, for callers that print no runbook."""
    return tuple(fill_step(step, values) for step in steps if not isinstance(step, Remedy))


@dataclass(frozen=True, slots=True)
class Context:
    """The cluster, member names and placeholder values that are needed to describe an incident."""

    cluster: str
    names: Mapping[str, str]
    # Returns the placeholder values by member id; "" is the cluster.
    blanks: Callable[[], Mapping[str, Values]] = field(default=dict, compare=False)
    unseen: tuple[BlindSpot, ...] = ()  # the data that could not be read
    interval: float = 0.0  # the scrape interval in seconds, if the data comes from Prometheus
    wrong_data: tuple[str, ...] = ()  # the names of the members whose data is known to be wrong
    record: ServiceRecord = field(default_factory=ServiceRecord)
    has_critical: bool = False  # some incident was critical at the last evaluation
    is_late: bool = False  # the agent lacks CPU, and polls this cluster less often
    # Returns what a cause can do now, given its finding and its effects.
    risks: Callable[[Detector, Finding, Sequence[str]], str] = field(
        default=lambda detector, *_: detector.impact, compare=False
    )
    redundancy: Callable[[], Redundancy] = field(default=Redundancy, compare=False)
    render: RunbookRenderer = field(default=render_plain_steps, compare=False)
    find_test: FindTest = field(default=no_test, compare=False)
    # Returns for how many seconds the fault of a finding is known to have existed.
    fault_age: Callable[[Finding], float] = field(default=lambda _: 0.0, compare=False)


def describe_incident(
    incident: Incident, group: Group, catalog: Mapping[str, Detector], context: Context
) -> Incident:
    """Return the incident with title, evidence, effects, alternatives, impact and runbook."""
    root = group.root.finding
    detector = detector_of(group.root, catalog).about(root.subject, root.variant)
    values = subject_values(root.subject, context.blanks())
    values.update(evidence_values(root.evidence))
    if root.shortage:
        values.update(step_values(root.shortage, member_name(root.shortage.member, context.names)))
    others = [t.finding for t in group.tracks.values() if t.finding.key != root.key]
    ranking = rank_alternatives(root, others, context.unseen, context.find_test)
    test = ranking.test and replace(ranking.test, run=_command(ranking.test.run, values, context))
    runbook = first_steps(root.shortage)
    runbook += detector.runbook_variants.get(root.variant, detector.runbook)
    runbook += _verification(detector) if runbook else ()
    effects = tuple(sorted({f.detector for f in others}))
    described = replace(
        incident,
        cause_summary=root.summary,
        evidence=(*root.evidence, *ranking.against),
        effects=effects,
        ruled_out=root.ruled_out,
        next_test=_next_test(root, values, context) or (str(test) if test else ""),
        alternatives=ranking.alternatives,
        test=test,
        risk=context.risks(detector, root, effects),
        runbook=(
            *_wrong_data_warning(detector, context),
            *_with_writer(context.render(runbook, values), root),
            *_how_to_close(detector, root),
        ),
        # Members that were removed meanwhile keep their names.
        names={**incident.names, **context.names},
    )
    title = title_of(described, context.redundancy(), root.variant)
    return measured(replace(described, title_parts=title, impact=described.risk), context)


def measured(incident: Incident, context: Context) -> Incident:
    """Return the incident with what the service record holds now."""
    if not can_harm_clients(incident):
        return incident
    return with_impact(
        incident, context.record, context.redundancy(), beside_critical=context.has_critical
    )


def _command(written: str, values: Values, context: Context) -> str:
    """Return a single command as a runbook would have it."""
    return context.render((Step("", written),), values)[-1].run if written else ""


def _next_test(root: Finding, values: Values, context: Context) -> str:
    is_command = root.next_test.startswith("etcdscope ")
    return _command(root.next_test, values, context) if is_command else root.next_test


def _verification(detector: Detector) -> tuple[Step, ...]:
    """Return how to see that the steps have worked. Nothing undoes the report of a past event."""
    if (
        detector.momentary
        or Trait.PAST_EVENT in detector.traits
        or detector.id in _NOT_ENDED_BY_STEPS
    ):
        return ()
    say = f"It has worked when etcdscope no longer reports {detector.id}."
    # Other causes take minutes of observation, or sources that only an agent has.
    in_check = detector.vital_sign or detector.id in DISTURBING | UNREACHABLE | _CERTIFICATES
    return (
        Step(say, "etcdscope check --endpoints {endpoints}" if in_check else "", verifies=True),
    )


def _with_writer(steps: tuple[Step, ...], root: Finding) -> tuple[Step, ...]:
    """Begin the steps for a full database with the writer that fills it, if it is known."""
    first = {one.signal: one.value for one in reversed(root.evidence)}
    if root.writer is None or root.detector not in FILLS_QUOTA:
        return steps
    if (writer := first.get(LOUDEST_WRITER, UNKNOWN_WRITER)) != UNKNOWN_WRITER:
        who = str(writer)
    elif key := first.get(WRITTEN_KEY):
        who = f"the client that writes keys such as {key}"
    elif prefix := first.get(WRITTEN_PREFIX):
        who = f"the client that writes keys under {prefix}"
    else:
        who = "the busiest writer"
    return (writer_step(root.writer, who), *steps)


def _how_to_close(detector: Detector, root: Finding) -> tuple[Step, ...]:
    """The step has no command to run, so that nobody pastes it together with the repair."""
    if Trait.PAST_EVENT not in detector.traits or root.severity is Severity.INFO:
        return ()
    return (
        Step(
            "If this was intended, close the incident in the agent's web UI, or with"
            f" `etcdscope silence close {detector.id} --comment REASON`."
        ),
    )


def _wrong_data_warning(detector: Detector, context: Context) -> tuple[Step, ...]:
    """Return the step that keeps a recovery from spreading wrong data, if one is needed."""
    if not context.wrong_data or Trait.NEEDS_MEMBERS_BACK not in detector.traits:
        return ()
    names = join_with_and(context.wrong_data)
    return (
        Step(
            f"The data of {names} differs from the majority's, so bring back the other members."
            f" Do not start {names} or rebuild the cluster from that data, even if a later step"
            " says so, unless no other data directory and no backup is left."
        ),
    )
