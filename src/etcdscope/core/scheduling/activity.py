"""What the scheduler remembers of a cluster's evaluations: when they ran, and what they found."""

from collections.abc import Hashable, Iterator, Mapping
from math import inf
from typing import Final

from msgspec import Struct, field

from etcdscope.core.detect.facts.answers import requests_may_fail
from etcdscope.core.detect.facts.apiservers import any_apiserver_ready
from etcdscope.core.detect.facts.leader import leader
from etcdscope.core.detect.facts.liveness import PortState, port_state, responds
from etcdscope.core.detect.facts.reachability import not_following
from etcdscope.core.detect.status.voters import voters
from etcdscope.core.diagnose.anomalies import anomalies
from etcdscope.core.diagnose.causes import HARM_CLIENTS
from etcdscope.core.diagnose.step import State
from etcdscope.core.diagnose.triage import is_unexplained
from etcdscope.core.scheduling.impaired import impaired_endpoints
from etcdscope.core.scheduling.profile import CHECK, FLEET, Profile
from etcdscope.model.evaluation import Depth
from etcdscope.model.finding import SELF, Finding, Severity, Subject
from etcdscope.model.incident import Incident
from etcdscope.model.reading import Failure
from etcdscope.model.records import replace
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.window import Window

# A trigger expires. A certificate that ends next month, or a member that is down overnight, needs
# no fast polling.
TRIGGER_LIFETIME_SECONDS: Final = 600.0
# For this long after a member has lost its leader, only its peers' metrics show why.
LEADER_LOSS_SECONDS: Final = 5.0
# A healthy cluster has answered the first polls of `check` within this time.
FIRST_POLLS_SECONDS: Final = 0.5


class Activity(Struct, frozen=True, kw_only=True):
    """``triggers``: the reasons for fast polling, each with its start.

    ``triggered``: one of them has not expired. ``unexplained``: a problem has no named cause.
    ``changed_at``: when a trigger, finding or blind spot last began or ended.
    ``faults_changed_at``: when a finding did that is no symptom of a fault that goes on.
    ``rationed_since``: the first of the consecutive detector runs in a rationed cluster.
    ``members``: how many the cluster has.
    ``has_problem``: the polls show a sign of a fault, or a warning is open that is no mere risk.
    ``impaired``: in a rationed cluster, the endpoints that ``impaired_endpoints`` has returned.
    ``without_raft_status``: in a rationed cluster, the endpoints that are not known to serve it.
    """

    verdict_at: float = -inf
    detectors_ran_at: float = -inf
    changed_at: float = -inf
    findings_changed_at: float = -inf
    faults_changed_at: float = -inf
    rationed_since: float = inf
    triggers: Mapping[Hashable, float] = field(default_factory=dict)
    triggered: bool = False
    unexplained: bool = False
    needs_peer_metrics: bool = False
    members: int = 0
    has_problem: bool = False
    impaired: frozenset[str] = frozenset()
    without_raft_status: frozenset[str] = frozenset()

    def unchanged_since(self, profile: Profile) -> float:
        """In a fleet some response is always late, so only findings count there."""
        return self.findings_changed_at if profile is FLEET else self.changed_at

    def after(
        self, depth: Depth, before: State, state: State, profile: Profile, *, rationed: bool
    ) -> "Activity":
        """Return the activity after an evaluation that has led from ``before`` to ``state``."""
        now = state.window.now
        if not depth.runs_detectors:
            return replace(self, verdict_at=now) if depth is Depth.VERDICT else self
        signs = [*_signs(state, profile)]
        triggers = {key: self.triggers.get(key, now) for key in (*signs, *_warnings(state))}
        triggered = any(now - since < TRIGGER_LIFETIME_SECONDS for since in triggers.values())
        changed = _watched_keys(before, profile) ^ _watched_keys(state, profile)
        findings_changed = bool(changed)
        faults_changed = bool(changed - _symptom_keys(before) - _symptom_keys(state))
        unexplained = is_unexplained(state.tracking, state.judged.findings, suspected=triggered)
        others_changed = (
            triggers.keys() != self.triggers.keys() or state.blind.keys() != before.blind.keys()
        )
        return Activity(
            verdict_at=now,
            detectors_ran_at=now,
            changed_at=now if findings_changed or others_changed else self.changed_at,
            findings_changed_at=now if findings_changed else self.findings_changed_at,
            faults_changed_at=now if faults_changed else self.faults_changed_at,
            rationed_since=min(self.rationed_since, now) if rationed else inf,
            triggers=triggers,
            triggered=triggered,
            unexplained=unexplained,
            needs_peer_metrics=rationed
            and _needs_peer_metrics(state.window, unexplained=unexplained),
            members=len(state.window.members),
            has_problem=bool(signs) or _has_more_than_risks(state, profile),
            impaired=impaired_endpoints(state) if rationed else frozenset(),
            without_raft_status=_without_raft_status(state.window) if rationed else frozenset(),
        )


def _without_raft_status(window: Window) -> frozenset[str]:
    return frozenset(
        endpoint
        for (source, endpoint), poll in window.targets.items()
        if source is SourceName.RAFTVARS
        if poll.last_ok is None or poll.failure is Failure.UNSUPPORTED
    )


def finding_keys(state: State) -> set[Hashable]:
    return {finding.key for finding in state.judged.findings}


def _watched_keys(state: State, profile: Profile) -> set[Hashable]:
    return {one.key for one in state.judged.findings if _concerns_cluster(one.subject, profile)}


def _concerns_cluster(subject: Subject, profile: Profile) -> bool:
    """A problem of a fleet's agent, such as its lag, must not add work to all clusters at once."""
    return profile is not FLEET or subject.kind != SELF.kind


def _symptom_keys(state: State) -> set[Hashable]:
    """Return the findings that belong to an incident whose cause is still found."""
    found = finding_keys(state)
    lasting = (entry for entry in state.tracking.open if entry.cause in found)
    return {key for entry in lasting for key in entry.keys if key != entry.cause}


def _has_more_than_risks(state: State, profile: Profile) -> bool:
    """A risk, such as a certificate that expires next week, needs no more polls than health."""
    of_findings = (one.key for one in state.judged.findings if _warns(one))
    of_incidents = ((i.cause, i.subject) for i in state.incidents if i.severity > Severity.INFO)
    return any(
        _concerns_cluster(subject, profile) and (cause in HARM_CLIENTS or subject.kind == SELF.kind)
        for cause, subject in (*of_findings, *of_incidents)
    )


def _signs(state: State, profile: Profile) -> Iterator[Hashable]:
    """Yield the triggers that the polls show, whether or not a detector names them."""
    yield from anomalies(state.window)
    if state.window.unknown_since is not None and any_apiserver_ready(state.window):
        yield "no write seen"  # observing a write takes two scrapes of an API server
    if requests_may_fail(state.window, unless_known=profile.is_check):
        yield "requests fail"
    if profile is CHECK and _is_observing(state.window):
        yield "check observes"


def _warnings(state: State) -> Iterator[Hashable]:
    """Yield the other triggers. A change of severity counts as a new one."""
    yield from ((one.key, one.severity) for one in state.judged.findings if _warns(one))
    yield from ((one.id, one.cause, one.severity) for one in state.incidents if _warns(one))


def _warns(one: Finding | Incident) -> bool:
    """The agent's own problems are excluded, because fast polling does not help with them."""
    return one.severity > Severity.INFO and one.subject.kind != SELF.kind


def _is_observing(window: Window) -> bool:
    """A `check` that outlasts its first polls has only seconds for the scrapes that it compares."""
    relayed = any(window.through_pod(member.id) for member in window.members)
    return window.now - window.began > FIRST_POLLS_SECONDS and not relayed


def _needs_peer_metrics(window: Window, *, unexplained: bool) -> bool:
    """Return whether only the peers' traffic can show the cause.

    It distinguishes a dead host from a blocked path, and an isolated member from one cut link.
    The ports of a member that responds are rarely probed, so they count only until it has a cause.
    """
    unsure = (m for m in voters(window).unsure if unexplained or not responds(window, m))
    if any(port_state(window, member) is not PortState.OPEN for member in unsure):
        return True
    leader_id = leader(window)
    losses = (not_following(window, voter.id, leader_id) for voter in window.voters if leader_id)
    return any(loss and loss.seconds < LEADER_LOSS_SECONDS for loss in losses)
