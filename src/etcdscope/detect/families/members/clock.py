"""Clocks that differ from the majority of all clocks that etcdscope can read."""

from collections.abc import Iterator, Mapping

from etcdscope.detect.detector import detector
from etcdscope.model.finding import (
    CLUSTER,
    SELF,
    Evidence,
    Finding,
    Limits,
    RuledOut,
    Severity,
    Subject,
)
from etcdscope.model.formatting import listed
from etcdscope.model.incident import Step
from etcdscope.model.signal import CLOCK_OFFSET, CLOCK_SYNCED, HOST_VIEW
from etcdscope.model.window import Window

# etcdscope's own clock, among those of the members.
OURS = ""
# The Date header has whole seconds.
AGREE = 1.0
# Clocks are polled every five seconds.
FRESH = 12.0


@detector(
    "clock-skewed",
    needs=(CLOCK_OFFSET,),
    # etcd's own prober warns from one second (rafthttp/probing_status.go). A working time service
    # never leaves two.
    limits={"info": 1.0, "warning": 2.0},
    opens_after=4.0,
    closes_after=12.0,
    impact="None for raft. New certificates may be rejected as not yet valid, and tokens as"
    " expired. Logs and Kubernetes events show wrong times.",
    runbook=(
        Step("Check clock synchronisation.", "timedatectl; chronyc tracking"),
        Step("Repair the time service. On a running member slew the clock, do not step it."),
    ),
)
def clock_skewed(window: Window, limits: Limits) -> Iterator[Finding]:
    """The clock of a member is wrong.

    Signal:  the smallest clock offset that is consistent with the Date header of the member's
             responses. The reference is the majority of clocks that agree, including etcdscope's
             own.
    Source:  HTTP Date of /version (whole seconds, narrowed down over a minute); adjtimex.
    Means:   Time synchronisation is broken, or a virtual machine resumed with an old clock.
    """
    polled = {m.id: window.number(m.id, CLOCK_OFFSET, within=FRESH) for m in window.members}
    known = {m: offset for m, offset in polled.items() if offset is not None}
    clocks = {OURS: 0.0, **known}
    right = majority(clocks)
    if right is None:
        yield from _undecided(window, known, limits)
        return
    middle = sum(clocks[clock] for clock in right) / len(right)
    for clock, offset in clocks.items():
        severity = limits.graded(abs(offset - middle))
        if clock not in right and severity:
            yield _wrong(window, clock, offset - middle, right, severity)


def majority(clocks: Mapping[str, float]) -> frozenset[str] | None:
    """Return the clocks that agree with each other, if they are more than half of all."""
    best: frozenset[str] = frozenset()
    for start in clocks.values():
        near = frozenset(clock for clock, at in clocks.items() if start <= at <= start + AGREE)
        best = max(best, near, key=len)
    return best if 2 * len(best) > len(clocks) else None


def _wrong(
    window: Window, clock: str, off: float, right: frozenset[str], severity: Severity
) -> Finding:
    names = sorted(window.label(m) for m in right if m != OURS)
    if OURS in right:
        names.append("etcdscope")
    way = f"{'ahead of' if off > 0 else 'behind'} {listed(names)}"
    if clock == OURS:
        return Finding(
            SELF,
            Severity.INFO,  # the cluster is not affected
            f"etcdscope's own clock is {abs(off):.1f} s {way}",
            (Evidence("clock_offset", round(off, 2), "s", AGREE, CLOCK_OFFSET.source),),
            ruled_out=(RuledOut("clock-skewed of a member", "the members agree with each other"),),
            confidence=0.9,
        )
    return Finding(
        Subject.member(clock),
        severity,
        f"Clock of {window.label(clock)} is at least {abs(off):.1f} s {way}",
        (
            window.evidence(
                clock, CLOCK_OFFSET, round(off, 2), limit=AGREE, says="from the majority"
            ),
            *_unsynced(window, clock),
        ),
        ruled_out=(RuledOut("link-lossy", "the Date header does not depend on latency"),),
        confidence=0.9 if len(right) > 2 else 0.75,
    )


def _unsynced(window: Window, member: str) -> tuple[Evidence, ...]:
    synced = window.number(member, CLOCK_SYNCED)
    if synced is None:
        return ()
    says = f"according to its kernel, the clock is {'' if synced else 'not '}synchronised"
    return (window.evidence(member, CLOCK_SYNCED, synced, for_=not synced, says=says),)


def _undecided(window: Window, known: Mapping[str, float], limits: Limits) -> Iterator[Finding]:
    """Report clocks that differ without a majority."""
    off = {m: o for m, o in known.items() if abs(o) > limits["warning"]}
    if not off:
        return
    here = [m for m in off if window.word(m, HOST_VIEW) == "proc"]
    if (
        here
    ):  # the member runs on etcdscope's machine: the clock was stepped, and not yet read again
        yield _wrong(window, OURS, -off[here[0]], frozenset(here), Severity.INFO)
        return
    alone = len(known) == 1
    worst = max(off, key=lambda m: abs(off[m]))
    way = "ahead of" if off[worst] > 0 else "behind"
    yield Finding(
        Subject.member(worst) if alone else CLUSTER,
        Severity.WARNING,
        f"Clock of {window.label(worst)} is at least {abs(off[worst]):.1f} s {way} etcdscope's;"
        " either may be wrong",
        tuple(
            evidence
            for m, o in off.items()
            for evidence in (
                window.evidence(m, CLOCK_OFFSET, round(o, 2), limit=AGREE, says="from etcdscope's"),
                *_unsynced(window, m),
            )
        ),
        confidence=0.5,
        next_test="Run chronyc tracking on both hosts.",
    )
