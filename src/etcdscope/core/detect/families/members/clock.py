"""Detects clock skew by comparing each clock with the majority, including etcdscope's own."""

from collections.abc import Iterator, Mapping

from etcdscope.core.detect.detector import RATE_PERIOD_SECONDS, detector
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
from etcdscope.model.incident import Step
from etcdscope.model.signal import CLOCK_OFFSET, CLOCK_SYNCED, HOST_VIEW
from etcdscope.model.text.formatting import join_with_and
from etcdscope.model.timeseries.window import Window

# The key of etcdscope's own clock in mappings that are keyed by member id.
AGENT_CLOCK = ""
# The HTTP Date header has a resolution of one second.
TOLERANCE_SECONDS = 1.0
# Clocks are polled every 5 s, and every 30 s while a heartbeat covers their member.
MAX_SAMPLE_AGE_SECONDS = 42.0


@detector(
    "clock-skewed",
    period=RATE_PERIOD_SECONDS,
    needs=(CLOCK_OFFSET,),
    # etcd's own prober warns at a skew of one second (rafthttp/probing_status.go). A working time
    # service keeps the skew well below two seconds.
    limits={"info": 1.0, "warning": 2.0},
    opens_after=4.0,
    closes_after=12.0,
    impact="None for etcd itself. New certificates may be rejected as not yet valid, and tokens as"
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
    polled = {
        m.id: window.number(m.id, CLOCK_OFFSET, within=MAX_SAMPLE_AGE_SECONDS)
        for m in window.members
    }
    member_offsets = {m: offset for m, offset in polled.items() if offset is not None}
    clocks = {AGENT_CLOCK: 0.0, **member_offsets}
    reference_clocks = majority_clocks(clocks)
    if reference_clocks is None:
        yield from _check_without_majority(window, member_offsets, limits)
        return
    reference_offset = sum(clocks[clock] for clock in reference_clocks) / len(reference_clocks)
    for clock, offset in clocks.items():
        severity = limits.severity_for(abs(offset - reference_offset))
        if clock not in reference_clocks and severity:
            yield _skew_finding(
                window, clock, offset - reference_offset, reference_clocks, severity
            )


def majority_clocks(clocks: Mapping[str, float]) -> frozenset[str] | None:
    """Return the clocks that agree with each other, if they are more than half of all."""
    largest: frozenset[str] = frozenset()
    for start in clocks.values():
        agreeing = frozenset(
            clock
            for clock, offset in clocks.items()
            if start <= offset <= start + TOLERANCE_SECONDS
        )
        largest = max(largest, agreeing, key=len)
    return largest if 2 * len(largest) > len(clocks) else None


def _skew_finding(
    window: Window, clock: str, offset: float, reference_clocks: frozenset[str], severity: Severity
) -> Finding:
    names = sorted(window.label(m) for m in reference_clocks if m != AGENT_CLOCK)
    if AGENT_CLOCK in reference_clocks:
        names.append("etcdscope")
    direction = f"{'ahead of' if offset > 0 else 'behind'} {join_with_and(names)}"
    if clock == AGENT_CLOCK:
        return Finding(
            SELF,
            Severity.INFO,  # the cluster is not affected
            f"etcdscope's own clock is {abs(offset):.1f} s {direction}",
            (
                Evidence(
                    "clock_offset", round(offset, 2), "s", TOLERANCE_SECONDS, CLOCK_OFFSET.source
                ),
            ),
            ruled_out=(RuledOut("clock-skewed of a member", "the members agree with each other"),),
            confidence=0.9,
        )
    return Finding(
        Subject.member(clock),
        severity,
        f"Clock of {window.label(clock)} is at least {abs(offset):.1f} s {direction}",
        (
            window.evidence(
                clock,
                CLOCK_OFFSET,
                round(offset, 2),
                limit=TOLERANCE_SECONDS,
                says="from the majority",
            ),
            *_sync_evidence(window, clock),
        ),
        ruled_out=(RuledOut("link-lossy", "the Date header does not depend on latency"),),
        confidence=0.9 if len(reference_clocks) > 2 else 0.75,
    )


def _sync_evidence(window: Window, member: str) -> tuple[Evidence, ...]:
    synced = window.number(member, CLOCK_SYNCED)
    if synced is None:
        return ()
    description = f"according to its kernel, the clock is {'' if synced else 'not '}synchronised"
    return (window.evidence(member, CLOCK_SYNCED, synced, for_=not synced, says=description),)


def _check_without_majority(
    window: Window, member_offsets: Mapping[str, float], limits: Limits
) -> Iterator[Finding]:
    """Report skew when no majority of clocks agrees, so that it is unclear which one is wrong."""
    skewed = {m: offset for m, offset in member_offsets.items() if abs(offset) > limits["warning"]}
    if not skewed:
        return
    local_members = [m for m in skewed if window.string(m, HOST_VIEW) == "proc"]
    if local_members:
        # The member shares etcdscope's clock, so that clock was stepped since the last poll.
        yield _skew_finding(
            window, AGENT_CLOCK, -skewed[local_members[0]], frozenset(local_members), Severity.INFO
        )
        return
    single_member = len(member_offsets) == 1
    worst = max(skewed, key=lambda m: abs(skewed[m]))
    direction = "ahead of" if skewed[worst] > 0 else "behind"
    yield Finding(
        Subject.member(worst) if single_member else CLUSTER,
        Severity.WARNING,
        f"Clock of {window.label(worst)} is at least {abs(skewed[worst]):.1f} s"
        f" {direction} etcdscope's;"
        " either may be wrong",
        tuple(
            evidence
            for m, offset in skewed.items()
            for evidence in (
                window.evidence(
                    m,
                    CLOCK_OFFSET,
                    round(offset, 2),
                    limit=TOLERANCE_SECONDS,
                    says="from etcdscope's",
                ),
                *_sync_evidence(window, m),
            )
        ),
        confidence=0.5,
        next_test="Run chronyc tracking on both hosts.",
    )
