"""The evidence that a cluster needs to be called healthy, however it is observed.

The absence of findings is not enough, because detectors also report nothing when they lack data.
"""

from collections import Counter

from etcdscope.core.detect.facts.agent_lag import READ_MAX_AGE_SECONDS, max_read_age, may_poll_less
from etcdscope.core.detect.facts.apiservers import any_apiserver_ready, kubernetes_only_reasons
from etcdscope.core.detect.facts.leader import leader_reported_by
from etcdscope.core.detect.facts.liveness import responds
from etcdscope.core.detect.facts.sources import DENIED
from etcdscope.core.detect.facts.storage_writes import (
    WRITE_MAX_AGE_SECONDS,
    last_write,
    writes_since_success,
)
from etcdscope.core.detect.facts.unreadable import missing_from_etcd
from etcdscope.model.signal import HAS_LEADER, LEADER, LINEARIZABLE_OK
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.window import Window, cached_per_window


@cached_per_window
def missing_evidence(window: Window) -> str:
    """Return what is missing to show that the cluster works; empty if nothing is.

    That takes a leader and a quorum or, where Kubernetes shows no etcd, writes that succeed.
    """
    return (
        _missing_from_members(window)
        if kubernetes_only_reasons(window) is None
        else _missing_from_apiservers(window)
    )


def _missing_from_members(window: Window) -> str:
    up = [m.id for m in window.voters if responds(window, m.id)]
    if not up:
        return "no member answers"
    if _reads_fail(window, up):
        return _why_no_read(window, up)
    reported = {member: _leader_seen_by(window, member) for member in up}
    # The leader confirms every linearizable read with a quorum, which etcdscope need not reach.
    if any(reported[m] != "" and last_read_succeeded(window, m) for m in up):
        return ""
    # Followers keep reporting a leader that has stepped down until their election timeout.
    votes = Counter(
        leader_id
        for leader_id in reported.values()
        if leader_id and reported.get(leader_id) in (leader_id, None)
    )
    with_unknown_leader = [
        m
        for m in up
        if reported[m] is None and window.number(m, HAS_LEADER, within=READ_MAX_AGE_SECONDS)
    ]
    following = max(votes.values(), default=0) + len(with_unknown_leader)
    if following >= window.quorum:
        return ""
    return f"{following} of {len(window.voters)} voters confirm a leader, which is not a quorum"


def last_read_succeeded(window: Window, member: str) -> bool:
    """Return whether a linearizable read succeeded as recently as the agent's pace allows."""
    result = window.number(member, LINEARIZABLE_OK)
    if result is None:
        result = window.number(member, LINEARIZABLE_OK, within=max_read_age(window))
    return result == 1


def _leader_seen_by(window: Window, member: str) -> str | None:
    reported = leader_reported_by(window, member)
    return window.string(member, LEADER) if reported is None else reported


def _reads_fail(window: Window, members: list[str]) -> bool:
    """Return whether linearizable reads fail. A stalled raft loop still reports its old leader."""
    series = (window.points(m, LINEARIZABLE_OK) for m in members if _may_read(window, m))
    reads = [points[-1] for points in series if points]
    since = max((read.at - READ_MAX_AGE_SECONDS for read in reads if read.value == 0), default=0.0)
    since = max(since, window.now - max_read_age(window))
    return bool(reads) and not any(read.value == 1 and read.at > since for read in reads)


def _why_no_read(window: Window, members: list[str]) -> str:
    """A late agent may only have sent none."""
    failed = any(window.columns(m, LINEARIZABLE_OK).newest.value == 0 for m in members)
    if failed or not may_poll_less(window):
        return "no member completes a linearizable read"
    return "etcdscope itself runs late, and has no recent read through any member"


def _may_read(window: Window, member: str) -> bool:
    probe = window.targets_of(member).get(SourceName.PROBE)
    return probe is None or probe.failure not in DENIED


def _missing_from_apiservers(window: Window) -> str:
    if not any_apiserver_ready(window):
        return "no API server is ready"
    if (writes := writes_since_success(window)) and writes.failed:
        total = writes.failed + writes.succeeded
        return f"{writes.failed:.0f} of the last {total:.0f} writes to etcd failed"
    if window.now - last_write(window) > WRITE_MAX_AGE_SECONDS:
        return "neither node leases nor the API servers' metrics show a recent write"
    return missing_from_etcd(window)
