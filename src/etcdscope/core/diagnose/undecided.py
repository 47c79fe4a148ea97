"""Until when the diagnosis is undecided, which is how long a `check` waits.

Each detector answers for the signs of its own fault. This module adds the symptoms that any of many
causes can explain.
"""

from collections.abc import Iterator
from typing import Final

from etcdscope.core.detect.facts.apiservers import (
    any_apiserver_ready,
)
from etcdscope.core.detect.facts.health import missing_evidence
from etcdscope.core.detect.facts.leader import leader, leader_reported_by
from etcdscope.core.detect.facts.nodes import apiservers
from etcdscope.core.detect.facts.out_of_reach import awaits_keepalives, is_out_of_reach
from etcdscope.core.detect.facts.replication import late_arrivals, replication_lag
from etcdscope.core.detect.facts.unreadable import missing_from_etcd
from etcdscope.core.detect.families.agent.unseen import vital_sign_unknown
from etcdscope.core.detect.inquiry import DIAGNOSIS_SECONDS, LOOK_SECONDS, Inquiry
from etcdscope.core.detect.status.cluster import no_member_serves
from etcdscope.core.detect.status.links import network
from etcdscope.core.detect.status.members import PLANNED, status
from etcdscope.core.detect.status.service import latest_reads
from etcdscope.core.detect.status.voters import voters
from etcdscope.core.diagnose.causes import DISTURBING, LOSSY, NETWORK, SYMPTOMS
from etcdscope.core.diagnose.step import State
from etcdscope.core.diagnose.verdict import is_unobserved
from etcdscope.model.finding import CLUSTER, Finding, Severity, Subject
from etcdscope.model.incident import needing_attention
from etcdscope.model.knowledge.thresholds import FSYNC_SLOW_SECONDS, SLOW_REQUEST_SECONDS
from etcdscope.model.links import Link, link_of
from etcdscope.model.reading import Failure
from etcdscope.model.signal import (
    LINEARIZABLE_OK,
    PROPOSALS_PENDING,
    WAL_FSYNC,
)
from etcdscope.model.signal_kubernetes import APISERVER_START, KUBE_LEASES, KUBERNETES
from etcdscope.model.source import SourceName
from etcdscope.model.status import Condition
from etcdscope.model.timeseries.measurements import Measurements
from etcdscope.model.timeseries.window import Window

# Packet loss comes in bursts, and a follower must fall behind several times.
UNSERVED_SECONDS: Final = 25.0
# A cut between followers shows after four keepalives, and beside another fault after more.
_KEEPALIVES_SECONDS: Final = 16.0
# An idle API server writes every 10 s, and is scraped every 5 s until two writes show.
_TWO_WRITES_SECONDS: Final = 27.0
# A refused connection to an API server is tried again within this time.
_RECONNECT_SECONDS: Final = 10.0
# One slow read may be chance.
_SLOW_READS: Final = 2


def undecided_until(state: State, inquiry: Inquiry) -> Iterator[float]:
    """Yield the time by which each open question will be answered, or else be given up."""
    for detector in state.detectors:
        yield from detector.undecided(inquiry) if detector.undecided else ()
    yield from map(inquiry.after, _seconds_for_symptoms(state, inquiry))


def _seconds_for_symptoms(state: State, inquiry: Inquiry) -> Iterator[float]:
    window = state.window
    if inquiry.seconds >= LOOK_SECONDS and (seconds := _seconds_to_explain(state)):
        yield seconds
    if _member_list_is_late(window):
        yield UNSERVED_SECONDS
    if _link_in_doubt(state):
        has_stalled = any(one.delays for one in network(window).directions.values())
        yield UNSERVED_SECONDS if has_stalled else _KEEPALIVES_SECONDS
    if not inquiry.has_critical and _awaits_peers(state):
        yield _KEEPALIVES_SECONDS
    if _awaits_a_write(state):
        yield _TWO_WRITES_SECONDS
    if "apiservers" in unexplained_signs(state):
        yield _RECONNECT_SECONDS


def _link_in_doubt(state: State) -> bool:
    """Return whether keepalives or messages are missing, and no incident says where and why.

    A link on which something still arrives may be lossy, although it has been called cut.
    """
    links = network(state.window)
    troubled = {
        link_of(*direction)
        for direction, one in links.directions.items()
        if one.is_silent or one.delays
    }

    def is_named(link: Link) -> bool:
        causes = NETWORK if links.blame.cuts(link) else LOSSY
        return any(one.cause in causes and _is_about(one.subject, link) for one in state.incidents)

    return bool(links.short_of_peers or links.blame.candidates) or not all(map(is_named, troubled))


def _is_about(subject: Subject, link: Link) -> bool:
    return all(map(subject.touches, link)) if subject.to else subject.name in link


def _seconds_to_explain(state: State) -> float | None:
    """Return how long to look if a member has symptoms that no incident explains."""
    window = state.window
    if is_sure_of_outage(state):
        return None
    unexplained = [voter.id for voter in window.voters if not _is_explained(state, voter.id)]
    if any(status(window, m).fails_clients or _pauses(state, m) for m in unexplained):
        has_no_clue = no_member_serves(window) and not unconfirmed_findings(state)
        return DIAGNOSIS_SECONDS if has_no_clue else UNSERVED_SECONDS
    return DIAGNOSIS_SECONDS if any(_stalls(window, member) for member in unexplained) else None


def _is_explained(state: State, member: str) -> bool:
    """Return whether an incident names a fault of the member, or one that slows down all."""
    window, one = state.window, status(state.window, member)
    if one.condition in PLANNED or _pauses(state, member):
        return one.condition in PLANNED
    follows = (
        one.condition is Condition.SERVING and leader_reported_by(window, leader(window)) != ""
    )
    suffers = follows and not _stalls_alone(window, member)
    concerned = (member, leader(window)) if suffers else (member,)
    return any(
        incident.cause in DISTURBING - SYMPTOMS
        and (incident.subject == CLUSTER or any(map(incident.subject.touches, concerned)))
        and (incident.severity > Severity.INFO or incident.subject.touches(member))
        for incident in state.incidents
    ) or any(member in incident.failed_together for incident in state.incidents)


def _pauses(state: State, member: str) -> bool:
    """A member that seems frozen, but has responded meanwhile, more probably lacks CPU."""
    seems_frozen = ("member-frozen", Subject.member(member)) in (i.fault for i in state.incidents)
    return seems_frozen and state.window.last_response_at(member) is not None


def _stalls(window: Window, member: str) -> bool:
    """Return whether reads through the member were delayed repeatedly, or it has fallen behind."""
    if window.through_pod(member) and _waits_for_disk(window, member):
        return True
    delayed = sum(read.seconds >= SLOW_REQUEST_SECONDS for read in latest_reads(window, member))
    failed = window.numbers(member, LINEARIZABLE_OK, over=DIAGNOSIS_SECONDS).count(0.0)
    leader_id = leader(window)
    behind = replication_lag(window, leader_id, member) or late_arrivals(window, leader_id, member)
    return bool(failed or behind) or delayed >= _SLOW_READS


def _waits_for_disk(window: Window, member: str) -> bool:
    """Where no read can be timed, the first sign is a slow fsync, or a write that waits for one."""
    if slowest := Measurements(window, member).quantile(WAL_FSYNC, 0.99, over=DIAGNOSIS_SECONDS):
        return slowest.value > FSYNC_SLOW_SECONDS
    return bool(window.number(member, PROPOSALS_PENDING))


def _stalls_alone(window: Window, member: str) -> bool:
    return _stalls(window, member) and not _stalls(window, leader(window))


def is_sure_of_outage(state: State) -> bool:
    """Return whether so many voters are gone that a longer look at the others adds nothing."""
    window = state.window
    gone = [member for member in voters(window).unavailable if not status(window, member).responds]
    return len(window.voters) - len(gone) < window.quorum and bool(
        needing_attention(state.incidents)
    )


def _member_list_is_late(window: Window) -> bool:
    """Return whether etcd has responded, but too slowly to say who its members are."""
    return not window.members and any(
        target.source is SourceName.MEMBERS and target.member and target.failure is Failure.TIMEOUT
        for target in window.targets.values()
    )


def unconfirmed_findings(state: State) -> list[Finding]:
    """Return the serious findings that have not lasted long enough for an incident."""
    opened = {(incident.cause, incident.subject) for incident in state.incidents}
    explained = {effect for incident in state.incidents for effect in incident.effects}
    return [
        finding
        for finding in state.judged.findings
        if finding.severity > Severity.INFO
        and finding.key not in opened
        and finding.detector not in {*explained, vital_sign_unknown.id}
    ]


def _awaits_peers(state: State) -> bool:
    """Return whether a member that only its peers can see is still being measured or diagnosed."""
    window = state.window
    undiagnosed = "voters" in unexplained_signs(state)
    return awaits_keepalives(window) or (
        undiagnosed and any(is_out_of_reach(window, voter.id) for voter in window.voters)
    )


def _awaits_a_write(state: State) -> bool:
    """Return whether only API servers are visible, and their next writes will decide."""
    window = state.window
    if (
        window.members
        or not any_apiserver_ready(window)
        or not is_unobserved(window, state.incidents)
        or missing_evidence(window) == missing_from_etcd(window)  # a write has been seen
    ):
        return False
    scraped = any(window.fresh(endpoint, APISERVER_START) for endpoint in apiservers(window))
    return scraped or window.fresh(KUBERNETES, KUBE_LEASES)


def unexplained_signs(state: State) -> list[str]:
    """Return the bad vital signs, unless an incident reports a fault or planned work."""
    planned = {detector.id for detector in state.detectors if detector.planned}
    explained = any(i.severity > Severity.INFO or i.cause in planned for i in state.incidents)
    signs = state.verdict.vital_signs if state.verdict and not explained else ()
    return [sign.name for sign in signs if sign.state == "bad"]
