"""What `check` lacks because it has no history: when it must look longer, and what it cannot know.

tests/scenarios/test_check.py keeps the causes below in step with the detectors.
"""

from collections.abc import Iterator, Mapping
from math import inf
from typing import Final

from etcdscope.detect.facts.apiserver_storage import awaits_members
from etcdscope.detect.facts.liveness import is_up
from etcdscope.detect.facts.nodes import apiservers
from etcdscope.detect.families.agent.unseen import vital_sign_unknown
from etcdscope.detect.families.kubernetes.apiserver_cache import cached_revision
from etcdscope.diagnose.step import State
from etcdscope.diagnose.verdict import voters_agree
from etcdscope.model.cluster import MemberList
from etcdscope.model.finding import CLUSTER, BlindSpot, Finding, Severity
from etcdscope.model.incident import needing_attention
from etcdscope.model.signal import (
    LINEARIZABLE_OK,
    LINEARIZABLE_SECONDS,
    MEMBER_LIST,
    RAFT_APPLIED,
    RAFT_COMMIT,
    REVISION,
    SERIALIZABLE_SECONDS,
)
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.window import Window
from etcdscope.scheduling.readings import MAX_UNAPPLIED_ENTRIES

# The causes that one look may miss, by the seconds of observation that show them.
NEED_SECONDS: Final[Mapping[float, tuple[str, ...]]] = {
    30.0: (
        *("wal-fsync-slow", "cpu-starved", "link-lossy"),
        *("backend-commit-slow", "disk-hung", "disk-shared", "storage-stalled-together"),
        *("auth-diverged", "errors-rising", "member-unreachable", "proposals-piling"),
        *("read-index-slow", "request-too-large", "watchers-slow"),
    ),
    120.0: ("data-diverged",),
    # These compare the present with the time before the fault, or follow a trend.
    inf: (
        *("leader-flapping", "member-restarting", "quota-forecast", "compaction-stalled"),
        *("data-dir-empty", "forced-single-voter", "keys-deleted", "revision-rewound"),
        *("learner-stuck", "link-saturated", "memory-exhausted", "read-transaction-long"),
        *("link-slow", "snapshot-storm", "watchers-leaking"),
    ),
}
KUBERNETES_NEED_SECONDS: Final[Mapping[float, tuple[str, ...]]] = {
    120.0: (
        *("apiserver-decryption-failing", "apiserver-etcd-slow", "apiserver-lists-failing"),
        *("apiserver-writes-failing", "node-leases-stale", "storage-override-sick"),
        "watch-cache-lagging",
    ),
}
# Disks and links are judged on the scrapes of 7 s, and member lists on three polls.
SYMPTOM_TIMEOUT, MEMBER_LISTS_TIMEOUT = 12.0, 20.0
# Longer than a round trip between continents.
_SLOW_CONSENSUS_SECONDS: Final = 0.25
# More revisions than Kubernetes writes between the first polls of a member and of an API server.
_FAR_AHEAD_REVISIONS: Final = 1000.0


def symptom_timeout(state: State) -> float | None:
    """Return how long to look for the cause of a symptom that the polls so far show, if any."""
    window = state.window
    voters = [voter.id for voter in window.voters if is_up(window, voter.id)]
    named = {cause for one in state.incidents for cause in (one.cause, *one.effects)}
    explained = named & {"member-list-stale", "membership-diverged", "cluster-id-mixed"}
    if not explained and voters_agree(window) and _member_lists_differ(window, voters):
        return MEMBER_LISTS_TIMEOUT
    if any(awaits_members(window, endpoint) for endpoint in apiservers(window)):
        return SYMPTOM_TIMEOUT
    if needing_attention(state.incidents):
        return None
    is_slow = any(_reads_wait(window, voter) or _applies_nothing(window, voter) for voter in voters)
    return SYMPTOM_TIMEOUT if is_slow or _cache_is_ahead(window, voters) else None


def _member_lists_differ(window: Window, voters: list[str]) -> bool:
    points = filter(None, (window.last(voter, MEMBER_LIST) for voter in voters))
    lists = (point.value for point in points if isinstance(point.value, MemberList))
    return len({frozenset(member.id for member in one.members) for one in lists}) > 1


def _reads_wait(window: Window, member: str) -> bool:
    """Return whether no linearizable read has been quick, apart from the way to the member."""
    local = min(window.numbers(member, SERIALIZABLE_SECONDS, over=inf), default=inf)
    failed = window.number(member, LINEARIZABLE_OK) == 0
    reads = window.numbers(member, LINEARIZABLE_SECONDS, over=inf)
    return min(reads, default=inf if failed else 0.0) > local + _SLOW_CONSENSUS_SECONDS


def _applies_nothing(window: Window, member: str) -> bool:
    applied = set(window.numbers(member, RAFT_APPLIED, over=inf))
    committed = window.number(member, RAFT_COMMIT) or 0.0
    return len(applied) == 1 and committed > max(applied) + MAX_UNAPPLIED_ENTRIES


def _cache_is_ahead(window: Window, voters: list[str]) -> bool:
    revision = max((n for m in voters for n in window.numbers(m, REVISION, over=inf)), default=inf)
    cached = (point.value for e in apiservers(window) if (point := cached_revision(window, e)))
    return any(isinstance(one, float) and one > revision + _FAR_AHEAD_REVISIONS for one in cached)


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


def missing_history(state: State, seconds: float) -> Iterator[BlindSpot]:
    """Yield what a check that has observed for so many seconds cannot know."""
    named = {cause for one in state.incidents for cause in (one.cause, *one.effects)}
    for finding in unconfirmed_findings(state):
        if finding.detector not in named:
            why, hides = f"seen, but not confirmed: {finding.summary}", (finding.detector,)
            yield BlindSpot(SourceName.HISTORY, finding.subject, why, "raise --for", hides)
    of_etcd = NEED_SECONDS if state.window.members else {}
    of_kubernetes = KUBERNETES_NEED_SECONDS if apiservers(state.window) else {}
    hidden = {
        cause: needed
        for needed, causes in (*of_etcd.items(), *of_kubernetes.items())
        for cause in causes
        if needed > seconds and cause not in named
    }
    if hidden:
        needed = min(hidden.values())
        remedy = "use watch" if needed == inf else f"use --for {needed:.0f}s, or watch"
        yield BlindSpot(SourceName.HISTORY, CLUSTER, "check has none", remedy, tuple(hidden))
