"""What `check` lacks because it has no history: what it cannot know, and how it says so.

tests/scenarios/test_check.py keeps the causes below in step with the detectors.
"""

from collections.abc import Iterator, Mapping
from math import inf
from typing import Final

from etcdscope.core.detect.facts.answers import is_fault_of_etcd
from etcdscope.core.detect.facts.hashes import is_cheap_to_compare, present_data_agrees
from etcdscope.core.detect.facts.nodes import apiservers
from etcdscope.core.detect.inquiry import LOOK_SECONDS
from etcdscope.core.detect.status.members import status
from etcdscope.core.diagnose.sentence import HEALTHY
from etcdscope.core.diagnose.step import State
from etcdscope.core.diagnose.undecided import unconfirmed_findings
from etcdscope.model.disruption import Disruption, Harm, Witness
from etcdscope.model.finding import CLUSTER, BlindSpot
from etcdscope.model.impact import harmful
from etcdscope.model.incident import Level, Verdict
from etcdscope.model.records import replace
from etcdscope.model.signal import (
    PROCESS_START,
    WAL_FSYNC,
)
from etcdscope.model.source import SourceName
from etcdscope.model.text.formatting import elapsed
from etcdscope.model.text.impact import impact_text
from etcdscope.model.timeseries.window import Window

NO_HISTORY: Final = "check has none"
_NOT_EXAMINED: Final = "slow disks, packet loss, CPU shortage and cut links were not examined"
_IDLE: Final = " Nothing was written meanwhile, so the disks were not timed."
_NOT_COMPARED: Final = " The database is large, so only --for 30s compares the members' data."
_RECENT_START_SECONDS, _TOGETHER_SECONDS = 300.0, 10.0
# The causes that one look may miss, by the seconds of observation that show them.
NEED_SECONDS: Final[Mapping[float, tuple[str, ...]]] = {
    LOOK_SECONDS: ("wal-fsync-slow", "disk-hung", "cpu-starved", "member-slow", "link-lossy"),
    30.0: (
        *("backend-commit-slow", "disk-shared", "memory-shared", "storage-stalled-together"),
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
# A disk is judged on two scrapes, and the next confirms it.
_SCRAPES: Final = 3


def has_looked(window: Window) -> bool:
    """Return whether each member whose metrics can be read was scraped often enough to compare."""
    scrapes = (
        len(window.points(member.id, WAL_FSYNC))
        for member in window.members
        if status(window, member.id).responds and not window.through_pod(member.id)
    )
    return not any(0 < count < _SCRAPES for count in scrapes)


def with_caveat(verdict: Verdict, window: Window, seconds: float, *, by_default: bool) -> Verdict:
    """Return a verdict that says what else the look showed or could not, if it found no fault."""
    if verdict.level is not Level.OK or not verdict.members:
        return verdict
    if failed := impact_text(_failed_requests(window)):
        state = verdict.sentence.removeprefix(HEALTHY)
        sentence = f"Requests failed during this check. {failed} {state}"
        verdict = replace(verdict, sentence=sentence, proves_health=False)
    verdict = replace(verdict, sentence=verdict.sentence + _recent_starts(window))
    if seconds >= LOOK_SECONDS:
        is_large = by_default and len(window.voters) > 1 and not is_cheap_to_compare(window)
        caveats = _IDLE * _wrote_nothing(window) + _NOT_COMPARED * is_large
        return replace(verdict, sentence=verdict.sentence + caveats)
    when = f"in {seconds:g} s" if seconds else "in a single poll"
    if verdict.proves_health:
        state = verdict.sentence.removeprefix(HEALTHY)
        sentence = f"No fault found {when}; {_NOT_EXAMINED}. {state}"
        return replace(verdict, sentence=sentence, proves_health=False)
    return replace(verdict, sentence=f"{verdict.sentence} {when.capitalize()}, {_NOT_EXAMINED}.")


def _failed_requests(window: Window) -> list[Disruption]:
    """Return what the service record has of requests that failed by etcd's fault."""
    return [
        one
        for one in harmful(window.persisted.record.disruptions)
        if one.harm in (Harm.FAILING, Harm.PARTLY_FAILING)
        and one.affected.kind in (CLUSTER.kind, "member")
        and (one.witness is not Witness.COUNTERS or is_fault_of_etcd(one.reason))
    ]


def _recent_starts(window: Window) -> str:
    """A member that keeps crashing looks healthy in between. New members start together."""
    ages = {
        member.id: max(window.now - start, 0.0)
        for member in window.members
        if (start := window.number(member.id, PROCESS_START))
        and window.now - start <= _RECENT_START_SECONDS
    }
    groups: list[list[str]] = []
    for member in sorted(ages, key=ages.__getitem__):
        if not groups or ages[member] - ages[groups[-1][0]] >= _TOGETHER_SECONDS:
            groups.append([])
        groups[-1].append(member)
    said = "".join(f" {window.labels(g)} started {elapsed(ages[g[0]])} ago." for g in groups)
    in_turn = len(groups) > 1 and len(ages) == len(window.members)
    return said + " Unless you restarted or added them, they may be crashing in turn." * in_turn


def _wrote_nothing(window: Window) -> bool:
    """Return whether the scrapes show that no member has synced its WAL meanwhile."""
    scrapes = (window.values(member.id, WAL_FSYNC, over=inf) for member in window.members)
    unchanged = [fsyncs[0] == fsyncs[-1] for fsyncs in scrapes if len(fsyncs) > 1]
    return bool(unchanged) and all(unchanged)


def missing_history(state: State, seconds: float) -> Iterator[BlindSpot]:
    """Yield what a check that has observed for so many seconds cannot know."""
    named = {cause for one in state.incidents for cause in (one.cause, *one.effects)}
    for finding in unconfirmed_findings(state):
        if finding.detector not in named:
            why, hides = f"seen, but not confirmed: {finding.summary}", (finding.detector,)
            yield BlindSpot(SourceName.HISTORY, finding.subject, why, "raise --for", hides)
    if present_data_agrees(state.window):
        named.add("data-diverged")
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
        yield BlindSpot(SourceName.HISTORY, CLUSTER, NO_HISTORY, remedy, tuple(hidden))
