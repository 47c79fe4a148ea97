"""Reports what clients get, for as long as no other finding says why."""

from collections.abc import Iterator
from math import inf

from etcdscope.core.detect.causality import (
    NOT_SERVED,
    SLOW_REQUESTS,
    UNLIMITED_SECONDS,
    on_any_subject,
    on_contained_subject,
)
from etcdscope.core.detect.detector import Advice, detector
from etcdscope.core.detect.facts.flags import election_timeout
from etcdscope.core.detect.facts.logins import seconds_without_login
from etcdscope.core.detect.facts.scrapes import diagnosis_delay
from etcdscope.core.detect.inquiry import Inquiry
from etcdscope.core.detect.status.cluster import (
    failing_voters,
    no_member_serves_well,
    outage_since,
)
from etcdscope.core.detect.status.members import PLANNED, status
from etcdscope.core.detect.status.service import latest_reads
from etcdscope.core.detect.status.wording import (
    NO_MEMBER_SERVES,
    NO_MEMBER_SERVES_WELL,
    describe,
)
from etcdscope.core.detect.traits import Trait
from etcdscope.model.disruption import KUBERNETES_API, Requests, Witness
from etcdscope.model.finding import CLUSTER, Evidence, Finding, Limits, Severity, Subject
from etcdscope.model.incident import Step
from etcdscope.model.signal import LINEARIZABLE_OK, PROPOSALS_PENDING, Unit
from etcdscope.model.timeseries.window import Window

# Followers campaign after one to two election timeouts, and a split vote adds one more.
ELECTION_TIMEOUTS = 3.0
_NO_MEMBER_WRITES = "No member completes writes"
_NO_APISERVER_WRITES = "No API server completes writes"
_STATUS = Step(
    "Compare the members: their leaders, their Raft indexes and their errors.",
    "etcdctl --endpoints {endpoints} endpoint status -w table",
)


def _awaits_login(inquiry: Inquiry) -> Iterator[float]:
    if not inquiry.has_fault and seconds_without_login(inquiry.window) is not None:
        yield inquiry.after(
            16.0
        )  # on slow disks a login takes seconds, and it is tried three times


@detector(
    NOT_SERVED,
    undecided=_awaits_login,
    traits=Trait.SYMPTOM | Trait.OUTAGE | Trait.SPREADS,
    # In this time the other detectors name most causes.
    limits={
        "failing": 25.0,  # seconds for which a member has not served well
        "outage": 4.0,  # seconds without any completed request; at least three election timeouts
        "login": 8.0,  # seconds for which no login finishes; etcd gives up on a write after 7
    },
    closes_after=5.0,
    explains=(
        on_contained_subject(*SLOW_REQUESTS, "proposals-failing", before=UNLIMITED_SECONDS),
        on_any_subject("quorum-margin-zero", before=UNLIMITED_SECONDS),
    ),
    kubernetes="one API server",
    impact="Requests through this member can stall or fail.",
    runbook=(
        _STATUS,
        Step(
            "On the host of {member}, look for lost packets on the way to the other members.",
            "ping -c 20 OTHER_MEMBER",
        ),
        Step("There, read etcd's log.", "journalctl -u etcd -n 200 | etcdscope explain"),
    ),
    advice_by_subject={
        CLUSTER.kind: Advice(
            "Writes and most reads can stall or fail, whichever member a client uses.",
            (
                _STATUS,
                Step(
                    "On each member's host, look for lost packets on the way to the others.",
                    "ping -c 20 OTHER_MEMBER",
                ),
                Step("There, read etcd's log.", "journalctl -u etcd -n 200 | etcdscope explain"),
            ),
        )
    },
)
def clients_not_served(window: Window, limits: Limits) -> Iterator[Finding]:
    """A member, or the whole cluster, fails its clients, and no other cause explains that yet.

    Signal:  the members' status. A member does not serve if it is down, frozen, cut off or without
             a leader, or if its last two linearizable reads have failed. It serves badly if three
             of its last ten have failed or stalled, and not all in one past event. A read has
             stalled if it took 0.2 s longer than the fastest one, or half a second. Where the
             members cannot be listed without a login, it counts that no login finishes. It also
             counts that writes are pending for 5 s while none is applied. If all API servers use
             only members that do not serve, it is critical.
    Source:  etcdscope's reads; all sources of the status.
    Means:   Clients get timeouts. Faults that overlap, and heavy packet loss, can hide their own
             signs. The incident takes the cause as soon as a detector finds it.
    Not:     an ordinary election, or a member that is stopped gracefully.
    """
    if (seconds := seconds_without_login(window)) and seconds >= limits["login"]:
        effect = f"New clients cannot log in: no login has finished for {seconds:.0f} s"
        waited = Evidence("login_seconds", seconds, "s", limits["login"], "Authenticate")
        yield _finding(CLUSTER, Severity.CRITICAL, effect, waited)
    if not (failing := failing_voters(window)):
        yield from _hung_writes(window)
        return
    delay = diagnosis_delay(window)
    election = ELECTION_TIMEOUTS * max(election_timeout(window, m)[0] for m in failing)
    lasting = [
        member
        for member in failing
        if (one := status(window, member)).condition not in PLANNED
        and window.now - one.impaired_since >= limits["failing"] + delay
    ]
    planned = all(status(window, member).condition in PLANNED for member in failing)
    too_long = inf if planned else max(limits["outage"], election) + delay
    if window.now - outage_since(window) >= too_long:
        yield _of_cluster(window, Severity.CRITICAL, NO_MEMBER_SERVES)
    elif _seconds_without_writes(window) >= too_long:
        yield _of_cluster(window, Severity.CRITICAL, _NO_MEMBER_WRITES)
    elif _kubernetes_outage_seconds(window) >= too_long:
        yield _of_cluster(window, Severity.CRITICAL, _NO_APISERVER_WRITES)
    elif lasting and no_member_serves_well(window):
        yield _of_cluster(window, Severity.WARNING, NO_MEMBER_SERVES_WELL)
    else:
        for member in lasting:
            (effect,) = describe(window, [member])
            yield _finding(
                Subject.member(member), Severity.WARNING, effect, _evidence(window, member)
            )


def _seconds_without_writes(window: Window) -> float:
    """Return for how long writes have hung through those members whose reads still work."""
    outages = (one for one in window.persisted.record.ongoing if one.is_outage)
    series = CLUSTER, Requests.ALL, Witness.MEMBERS
    return max((one.seconds for one in outages if one.series == series), default=0.0)


def _kubernetes_outage_seconds(window: Window) -> float:
    """Return for how long all API servers have failed with the members that they use."""
    ongoing = [one for one in window.persisted.record.ongoing if one.stops_writes]
    witnesses = {one.witness for one in ongoing if one.affected.kind == "apiserver"}
    if Witness.MEMBERS not in witnesses or any(one.affected == CLUSTER for one in ongoing):
        return 0.0
    return max((one.seconds for one in ongoing if one.affected == KUBERNETES_API), default=0.0)


def _hung_writes(window: Window) -> Iterator[Finding]:
    """Report the members through which writes hang, although reads work."""
    ongoing = window.persisted.record.ongoing
    hung = [one for one in ongoing if one.witness is Witness.PENDING]
    of_all = any(one.is_outage and one.affected == CLUSTER for one in ongoing)
    for one in hung[:1] if of_all else hung:
        member, through = one.affected.name, "" if of_all else f" through {one.name}"
        pending = window.number(member, PROPOSALS_PENDING) or 0.0
        says = f"and none was applied for {one.seconds:.0f} s"
        yield _finding(
            CLUSTER if of_all else one.affected,
            Severity.CRITICAL if of_all else Severity.WARNING,
            f"Writes{through} hang, although reads work",
            window.evidence(member, PROPOSALS_PENDING, pending, says=says),
        )


def _of_cluster(window: Window, severity: Severity, effect: str) -> Finding:
    evidence = (_evidence(window, member) for member in failing_voters(window))
    return _finding(CLUSTER, severity, effect, *evidence)


def _finding(subject: Subject, severity: Severity, effect: str, *evidence: Evidence) -> Finding:
    summary = f"{effect}; the cause is not known yet"
    return Finding(subject, severity, summary, evidence, clients_get=effect)


def _evidence(window: Window, member: str) -> Evidence:
    one, reads = status(window, member), latest_reads(window, member)
    if bad := sum(read.bad for read in reads):
        says = f"of the last {len(reads)} reads through {window.label(member)} stalled or failed"
        return window.evidence(
            member, LINEARIZABLE_OK, float(bad), name="bad_reads", unit=Unit.COUNT, says=says
        )
    return Evidence(
        "condition",
        one.condition.value,
        source="all sources",
        member=member,
        says=one.indication.value,
    )
