"""What a detector is: a pure function over a window, with what must be known about it beside it."""

from collections.abc import Callable, Iterator, Mapping
from typing import Literal, TypedDict, TypeVar, Unpack

from msgspec import Struct, field

from etcdscope.detect.causality import Relation
from etcdscope.model.finding import BlindSpot, Finding, Limits
from etcdscope.model.incident import Step
from etcdscope.model.records import replace
from etcdscope.model.signal import Signal
from etcdscope.model.window import Window, once

T = TypeVar("T")
Judge = Callable[[Window, Limits], Iterator[Finding | BlindSpot]]
# What a fault of etcd means for Kubernetes; ``diagnose/impact.py`` has a sentence for each.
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


class Detector(Struct, frozen=True):
    """One way in which a cluster can be in trouble, and how to see it.

    ``needs``: signals without which a member cannot be judged. ``over``: seconds of history before
    it can speak. ``opens_after``: seconds a finding must hold before it makes an incident; longer
    for symptoms, so that their cause can speak first. ``closes_after``: seconds of absence before
    it is over. ``momentary``: an event that was, which keeps no incident open. ``planned``: work
    that somebody does on purpose; what it explains is only info. ``eases``: by what limits are
    multiplied for a finding that stands, so that it does not come and go at the edge.
    ``explains`` and ``explained_by``: its effects and its causes. ``fault``: a fault in its own
    right, so that one which begins after another cause is over is no effect of that cause.
    ``single``: a cluster has one incident of it at a time, whichever members show it; it names
    them all.
    """

    id: str
    judge: Judge
    family: str
    needs: tuple[Signal, ...] = ()
    over: float = 0.0
    limits: Limits = field(default_factory=Limits)
    opens_after: float = 0.0
    closes_after: float = 3.0
    momentary: bool = False
    planned: bool = False
    impact: str = ""
    runbook: tuple[Step, ...] = ()
    eases: Mapping[str, float] = field(default_factory=dict)
    explains: tuple[Relation, ...] = ()
    explained_by: tuple[Relation, ...] = ()
    fault: bool = False
    single: bool = False
    kubernetes: KubernetesImpact = ""

    def eased(self, limits: Limits | None) -> Limits:
        """Return the limits at which a finding that stands is over."""
        values = (limits or self.limits).values
        return Limits(
            {n: value * self.eases.get(n, 1.0) for n, value in values.items()}, eased=True
        )

    @property
    def manual(self) -> str:
        """Return the manual page: the judge's docstring."""
        return self.judge.__doc__ or ""

    def evaluate(
        self, window: Window, limits: Limits | None = None
    ) -> Iterator[Finding | BlindSpot]:
        """Judge the members of which all that is needed was seen."""
        for found in self.judge(_judgeable(window, self.needs), limits or self.limits):
            yield replace(found, detector=self.id)

    def __call__(self, window: Window, limits: Limits | None = None) -> list[Finding]:
        """Return the findings alone."""
        return [found for found in self.evaluate(window, limits) if isinstance(found, Finding)]


@once
def _judgeable(window: Window, needs: tuple[Signal, ...]) -> Window:
    """Return the window as a detector gets it: with who can be judged by what it needs."""
    able = [m.id for m in window.members]
    for signal in needs:
        able = [member for member in able if window.fresh(member, signal)]
    return _limited_to(window, tuple(able))


@once
def _limited_to(window: Window, able: tuple[str, ...]) -> Window:
    return replace(window, judgeable=able)


class Declared(TypedDict, total=False):
    """What ``@detector`` takes beside the id and the limits; ``Detector`` says what each means."""

    needs: tuple[Signal, ...]
    over: float
    opens_after: float
    closes_after: float
    momentary: bool
    planned: bool
    impact: str
    runbook: tuple[Step, ...]
    eases: Mapping[str, float]
    explains: tuple[Relation, ...]
    explained_by: tuple[Relation, ...]
    fault: bool
    single: bool
    kubernetes: KubernetesImpact


def detector(
    ident: str, *, limits: Mapping[str, float] | None = None, **declared: Unpack[Declared]
) -> Callable[[Judge], Detector]:
    """Turn a judge into a detector; its family is the file it stands in."""

    def wrap(judge: Judge) -> Detector:
        family = judge.__module__.rsplit(".", 1)[-1]
        return Detector(ident, judge, family, limits=Limits(limits or {}), **declared)

    return wrap


def present(*facts: T | None) -> tuple[T, ...]:
    """Return the evidence, or what is ruled out, without what was not seen this time."""
    return tuple(fact for fact in facts if fact is not None)
