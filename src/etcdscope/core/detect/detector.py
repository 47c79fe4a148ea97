"""A detector: a pure function over a window, and what it declares about its findings."""

import inspect
from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import cached_property
from typing import Any, Final, Literal, TypedDict, TypeVar, Unpack

from msgspec import Struct, field

from etcdscope.core.detect.causality import Relation
from etcdscope.core.detect.inquiry import Inquiry
from etcdscope.core.detect.traits import Trait
from etcdscope.model.cluster import Member
from etcdscope.model.finding import BlindSpot, Finding, Limits, Subject
from etcdscope.model.incident import Step
from etcdscope.model.knowledge.behaviours import Behaviour
from etcdscope.model.records import replace
from etcdscope.model.signal import Signal
from etcdscope.model.source import (
    DEFAULT_SCRAPE_SECONDS,
    FREQUENT_SOURCES,
    MEASURING_SOURCES,
    SourceName,
)
from etcdscope.model.timeseries.versions import holds
from etcdscope.model.timeseries.window import Window, cached_per_window
from etcdscope.model.vitals import VitalName

T = TypeVar("T")
DetectorFunction = Callable[[Window, Limits], Iterator[Finding | BlindSpot]]
# Yields the time by which the detector will know, for each sign of its fault that is too new.
Undecided = Callable[[Inquiry], Iterator[float]]
# Yields the times at which the detector's result changes without any new reading.
Deadlines = Callable[[Window, Limits], Iterable[float]]
# The period of a detector that looks back so briefly that its result changes between readings.
EVERY_EVALUATION: Final = 0.0
# The periods of a rate that must last for seconds, and of a setting or a trend over minutes.
RATE_PERIOD_SECONDS: Final = DEFAULT_SCRAPE_SECONDS
SLOW_PERIOD_SECONDS: Final = 30.0
_AVAILABILITY_TRAITS: Final = (
    Trait.ABSENT | Trait.UNREACHABLE | Trait.ISOLATED | Trait.OUTAGE | Trait.STOPS_WRITES
)
# What a fault of etcd means for Kubernetes; ``core/diagnose/impact.py`` has a sentence for each.
KubernetesImpact = Literal[
    "",
    "writes stop",
    "writes are slow",
    "one API server",
    "no margin",
    "quota fills up",
    "data differ",
    "reads wait",
    "overload",
    "informers relist",
    "no membership changes",
    "certificates",
    "no backup",
]


Situation = Literal["the cluster serves", "it leads", "it follows"]


class Advice(Struct, frozen=True):
    """The whole impact, also on Kubernetes, and the runbook for one kind of finding."""

    impact: str
    runbook: tuple[Step, ...]


class Detector(Struct, frozen=True, dict=True):
    """One kind of fault, and how to detect it.

    ``needs``: the signals without which a member cannot be evaluated.
    ``relies_on``: the behaviours of etcd from which it infers. For a member whose version lacks
        one, or is not known to have it, there is a blind spot instead of findings.
    ``concerns``: the members for which that matters. By default, all.
    ``depends_on``: the sources without which the end of the fault cannot be seen. By default, this
        is the source of the first needed signal.
    ``vital_sign``: the sign that is bad during the fault, and must be good for it to resolve.
    ``opens_after``: the seconds that a finding must last to open an incident. Symptoms wait longer,
        so that their cause is found first.
    ``closes_after``: the seconds without the finding until it counts as resolved.
    ``momentary``: the detector reports a past event, which does not keep an incident open.
    ``planned``: the detector reports planned work, whose effects do not page.
    ``hysteresis``: a factor for each threshold name, applied while a finding exists. With 0.9, a
        finding that began above 100 ends only below 90.
    ``explains``: the possible effects of the fault.
    ``explained_by``: the possible causes of the fault.
    ``independent_fault``: the finding is a fault in itself, not just a symptom. If it begins after
        another cause has ended, it is not treated as an effect of that cause.
    ``one_incident_per_cluster``: findings on several members share one incident that names all.
    ``traits``: how the incident lifecycle treats the findings.
    ``impact``: what is true in every state of the cluster. ``etcd_impact``: the same without its
        part about Kubernetes, if it has one. ``impact_if``: what holds only in one situation.
    ``advice_by_subject``: replaces the impact and the runbook, by the kind of a finding's subject.
    ``advice_by_variant``: the same by a finding's variant, for those that do less harm.
    ``runbook_variants``: for the findings for which the usual steps cannot work.
    ``undecided``: until when a `check` must go on observing before this fault is ruled out.
    ``period``: the seconds between two runs while another fault is being followed. Without one, the
        detector runs on each new input, and at least every five seconds.
    ``deadlines``: the times at which it must run anyway, such as the end of a certificate.
    """

    id: str
    function: DetectorFunction
    family: str
    needs: tuple[Signal, ...] = ()
    limits: Limits = field(default_factory=Limits)
    opens_after: float = 0.0
    closes_after: float = 3.0
    momentary: bool = False
    planned: bool = False
    impact: str = ""
    runbook: tuple[Step, ...] = ()
    hysteresis: Mapping[str, float] = field(default_factory=dict)
    explains: tuple[Relation, ...] = ()
    explained_by: tuple[Relation, ...] = ()
    independent_fault: bool = False
    one_incident_per_cluster: bool = False
    kubernetes: KubernetesImpact = ""
    traits: Trait = Trait.NONE
    etcd_impact: str = ""
    impact_if: Mapping[Situation, str] = field(default_factory=dict)
    advice_by_subject: Mapping[str, Advice] = field(default_factory=dict)
    advice_by_variant: Mapping[str, Advice] = field(default_factory=dict)
    depends_on: tuple[SourceName, ...] = ()
    vital_sign: VitalName | None = None
    runbook_variants: Mapping[str, tuple[Step, ...]] = field(default_factory=dict)
    undecided: Undecided | None = None
    period: float | None = None
    deadlines: Deadlines | None = None
    relies_on: tuple[Behaviour[Any], ...] = ()
    concerns: Callable[[Member], bool] = lambda _: True

    @cached_property
    def reports_availability(self) -> bool:
        """Return whether it reports liveness or quorum. Such a detector is never skipped."""
        return bool(self.traits & _AVAILABILITY_TRAITS)

    @cached_property
    def inputs(self) -> frozenset[SourceName]:
        """Return the sources whose new readings make it run before its period is over."""
        declared = {*self.depends_on, *(one for signal in self.needs for one in signal.sources)}
        sources = frozenset(declared or set(SourceName) - FREQUENT_SOURCES)
        # Most detectors read more than they need, so each scrape counts for all without a period.
        return (
            sources | {SourceName.METRICS} if self.period is None else sources - MEASURING_SOURCES
        )

    def due_at(self, window: Window, limits: Limits | None = None) -> float:
        """Return by when it must run again, if it has run now and gets no new input."""
        after_period = window.now + (DEFAULT_SCRAPE_SECONDS if self.period is None else self.period)
        if self.deadlines is None:
            return after_period
        deadlines = self.deadlines(self.evaluable(window), limits or self.limits)
        return min([after_period, *(at for at in deadlines if at > window.now)])

    def about(self, subject: Subject, variant: str = "") -> "Detector":
        """Return the detector with the impact and the runbook that apply to such a finding."""
        own = self.advice_by_variant.get(variant) or self.advice_by_subject.get(subject.kind)
        if own is None:
            return self
        general = replace(self, etcd_impact="", kubernetes="", impact_if={})
        return replace(general, impact=own.impact, runbook=own.runbook)

    @property
    def all_runbooks(self) -> tuple[tuple[Step, ...], ...]:
        advice = (*self.advice_by_subject.values(), *self.advice_by_variant.values())
        return (self.runbook, *self.runbook_variants.values(), *(one.runbook for one in advice))

    def hysteresis_limits(self, limits: Limits | None) -> Limits:
        """Return the thresholds below which an existing finding ends."""
        values = (limits or self.limits).values
        return Limits(
            {n: value * self.hysteresis.get(n, 1.0) for n, value in values.items()},
            hysteresis_applied=True,
        )

    @property
    def general_impact(self) -> str:
        """Return the impact for readers who do not know the state of the cluster."""
        cases = (f"If {when}: {text}" for when, text in self.impact_if.items())
        return " ".join((self.impact, *cases))

    @property
    def manual(self) -> str:
        """Return the manual page: the function's docstring."""
        return inspect.getdoc(self.function) or ""

    def evaluate(
        self, window: Window, limits: Limits | None = None
    ) -> Iterator[Finding | BlindSpot]:
        """Evaluate the members that have fresh values of all needed signals."""
        for result in self.function(self.evaluable(window), limits or self.limits):
            if not (self.relies_on and _involves(result.subject, self.unsupported(window))):
                yield replace(result, detector=self.id)

    def unsupported(self, window: Window) -> dict[str, Behaviour[Any]]:
        """Return by member id what the detector relies on, but cannot on that member."""
        return {
            member.id: behaviour
            for member in filter(self.concerns, window.members)
            for behaviour in self.relies_on
            if not holds(window, member.id, behaviour)
        }

    def evaluable(self, window: Window) -> Window:
        """Return the window as the detector's function gets it."""
        return _with_evaluable_members(window, self.needs)

    def __call__(self, window: Window, limits: Limits | None = None) -> list[Finding]:
        """Return the findings without the blind spots."""
        return [result for result in self.evaluate(window, limits) if isinstance(result, Finding)]


def _involves(subject: Subject, members: Iterable[str]) -> bool:
    """A finding about the whole cluster may rest on any member."""
    return any(subject.kind == "cluster" or subject.touches(member) for member in members)


@cached_per_window
def _with_evaluable_members(window: Window, needs: tuple[Signal, ...]) -> Window:
    """Return the window, limited to the members that have the needed signals."""
    member_ids = [m.id for m in window.members]
    for signal in needs:
        member_ids = [member for member in member_ids if window.fresh(member, signal)]
    return _limited_to(window, tuple(member_ids))


@cached_per_window
def _limited_to(window: Window, member_ids: tuple[str, ...]) -> Window:
    return replace(window, evaluable_members=member_ids)


class DetectorOptions(TypedDict, total=False):
    """The optional arguments of ``@detector``, which are documented on ``Detector``."""

    needs: tuple[Signal, ...]
    depends_on: tuple[SourceName, ...]
    vital_sign: VitalName
    opens_after: float
    closes_after: float
    momentary: bool
    planned: bool
    impact: str
    runbook: tuple[Step, ...]
    hysteresis: Mapping[str, float]
    explains: tuple[Relation, ...]
    explained_by: tuple[Relation, ...]
    independent_fault: bool
    one_incident_per_cluster: bool
    kubernetes: KubernetesImpact
    traits: Trait
    etcd_impact: str
    impact_if: Mapping[Situation, str]
    advice_by_subject: Mapping[str, Advice]
    advice_by_variant: Mapping[str, Advice]
    runbook_variants: Mapping[str, tuple[Step, ...]]
    undecided: Undecided
    period: float
    deadlines: Deadlines
    relies_on: tuple[Behaviour[Any], ...]
    concerns: Callable[[Member], bool]


def detector(
    detector_id: str,
    *,
    limits: Mapping[str, float] | None = None,
    **options: Unpack[DetectorOptions],
) -> Callable[[DetectorFunction], Detector]:
    """Turn a function into a detector. Its family is the name of its module."""

    def wrap(function: DetectorFunction) -> Detector:
        family = function.__module__.rsplit(".", 1)[-1]
        return Detector(detector_id, function, family, limits=Limits(limits or {}), **options)

    return wrap


def without_none(*values: T | None) -> tuple[T, ...]:
    """Return the arguments that are not None, to build a finding from optional evidence."""
    return tuple(value for value in values if value is not None)
