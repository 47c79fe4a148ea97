"""Detects leases that accumulate, and many leases that expire at the same time."""

from collections.abc import Iterator

from etcdscope.core.detect.detector import SLOW_PERIOD_SECONDS, detector
from etcdscope.core.detect.observed import observed
from etcdscope.model.finding import CLUSTER, Finding, Limits, Severity
from etcdscope.model.incident import Step
from etcdscope.model.signal import (
    KEYS,
    LEASES_EXPIRED,
    LEASES_GRANTED,
    LEASES_REVOKED,
)
from etcdscope.model.timeseries.window import Window


@detector(
    "leases-piling",
    period=SLOW_PERIOD_SECONDS,
    needs=(LEASES_GRANTED, LEASES_REVOKED, KEYS),
    # More leases than keys means that leases without a key are accumulating. With 50,000 or more,
    # an election takes seconds longer, because the new leader extends and sorts all of them.
    limits={
        "leases": 2_000,
        "warning": 50_000,
        "a_second": 5.0,  # leases per second
    },
    opens_after=1.0,
    closes_after=6.0,
    kubernetes="overload",
    impact="Memory grows on every member, and each election takes longer.",
    runbook=(
        Step("Count the leases.", "etcdctl --endpoints {endpoints} lease list | wc -l"),
        Step(
            "Check one: its keys and its time to live.",
            "etcdctl --endpoints {endpoints} lease timetolive LEASE --keys",
        ),
        Step("Make the client reuse one lease, revoke it when done, or choose a shorter one."),
    ),
)
def leases_piling(window: Window, limits: Limits) -> Iterator[Finding]:
    """Clients create leases faster than they end, and there are more leases than keys.

    Signal:  granted leases minus those revoked or expired since the process started, growing in
             every scrape of the last seven seconds or more; the number of live keys.
    Source:  etcd_debugging_lease_granted_total, etcd_debugging_lease_revoked_total.
    Means:   Clients create leases and forget them: most of these leases have no key. Info until
             there are 50,000.
    Not:     many clients with a session each, where the number of keys grows too.
    Next:    etcdscope does not see who creates the leases, nor leases from before the last restart
             of the member.
    """
    stats_by_member = {
        m: stats for m in window.evaluable_members if (stats := _lease_count_and_growth(window, m))
    }
    if not stats_by_member:
        return
    member = max(stats_by_member, key=lambda m: stats_by_member[m])
    leases, rate = stats_by_member[member]
    keys = window.number(member, KEYS) or 0.0
    if leases < max(limits["leases"], keys) or rate < limits["a_second"]:
        return
    yield Finding(
        CLUSTER,
        Severity.WARNING if leases > limits["warning"] else Severity.INFO,
        f"At least {leases:.0f} leases for {keys:.0f} keys, growing by {rate:.0f}/s: most hold no"
        " key",
        (
            window.evidence(
                member, LEASES_GRANTED, leases, limit=limits["leases"], name="leases_alive"
            ),
            window.evidence(member, KEYS, keys),
        ),
        confidence=0.85,
    )


def _lease_count_and_growth(window: Window, member: str) -> tuple[float, float] | None:
    """Return the number of live leases, and its lowest recent growth rate per second."""
    granted, revoked = (window.number(member, s) for s in (LEASES_GRANTED, LEASES_REVOKED))
    grants, revocations = (
        observed(window, member).recent_steps(s) for s in (LEASES_GRANTED, LEASES_REVOKED)
    )
    if granted is None or revoked is None or not grants or not revocations:
        return None
    return granted - revoked, min(
        g.rate - r.rate for g, r in zip(grants, revocations, strict=False)
    )


@detector(
    "lease-expiry-storm",
    needs=(LEASES_EXPIRED,),
    momentary=True,
    # etcd revokes at most 16 leases at a time (maxPendingRevokes in server/etcdserver/server.go),
    # so 300 expired leases keep Raft busy for seconds.
    limits={
        "expired": 300,
        "a_second": 50.0,  # leases per second
    },
    closes_after=10.0,
    kubernetes="overload",
    impact="Writes can compete with the revocations for some seconds. etcd deletes all keys of"
    " these leases at once and notifies every watcher.",
    runbook=(
        Step("Vary the time to live by 10 % for leases that are granted together."),
        Step("Check whether their clients died, or could not renew because no leader existed."),
    ),
)
def lease_expiry_storm(window: Window, limits: Limits) -> Iterator[Finding]:
    """Very many leases expired at the same time.

    Signal:  leases that expired on the leader between the last two scrapes.
    Source:  etcd_debugging_server_lease_expired_total.
    Means:   They were created together with the same time to live, or their clients disappeared
             together.
    Not:     leases that clients revoke; only expired ones count.
    Next:    Look for a peak of lease grants one TTL before they expired.
    """
    for member in window.evaluable_members:
        if not (burst := observed(window, member).burst(LEASES_EXPIRED)):
            continue
        newest = burst.growth
        if newest.increase < limits["expired"] or burst.peak_rate < limits["a_second"]:
            continue
        yield Finding(
            CLUSTER,
            Severity.INFO,
            f"{newest.increase:.0f} leases expired within {newest.seconds:.0f} s",
            (
                window.evidence(
                    member,
                    LEASES_EXPIRED,
                    newest.increase,
                    limit=limits["expired"],
                    says=f"in {newest.seconds:.0f} s",
                ),
            ),
            confidence=0.95,
        )
