"""The evidence that a cluster needs to be called healthy, however it is observed.

That no detector finds a fault is not enough, because detectors are also silent without data.
"""

from collections import Counter

from etcdscope.detect.facts.apiservers import serving, unreadable
from etcdscope.detect.facts.leader import follows
from etcdscope.detect.facts.liveness import is_up
from etcdscope.detect.facts.sources import DENIED
from etcdscope.detect.facts.storage_writes import WRITE_FRESH, last_write, writes_since_success
from etcdscope.model.signal import HAS_LEADER, LEADER, LINEARIZABLE_OK, LOOP_LAG
from etcdscope.model.source import SourceName
from etcdscope.model.window import SILENT, Window, once

# Every member gets a linearizable read once a second, and every 6 s from an overloaded agent.
OVERLOADED_READ_FRESH = 8.0
# It counts as overloaded if its event loop was late for so many of the last so many seconds.
LATE_FOR, LATE_WITHIN = 1.0, 30.0


@once
def missing_evidence(window: Window) -> str:
    """Return what is missing to show that the cluster works; empty if nothing is.

    That takes a leader and a quorum or, where only API servers are visible, writes that succeed.
    """
    return _of_members(window) if unreadable(window) is None else _of_api_servers(window)


def _of_members(window: Window) -> str:
    up = [m.id for m in window.voters if is_up(window, m.id)]
    if not up:
        return "no member answers"
    if _reads_fail(window, up):
        return "no member completes a linearizable read"
    named = {member: _named_leader(window, member) for member in up}
    # The leader confirms every linearizable read with a quorum, which etcdscope need not reach.
    if any(named[m] != "" and window.number(m, LINEARIZABLE_OK) == 1 for m in up):
        return ""
    # Followers go on naming a leader that has stepped down until their election timeout.
    votes = Counter(lead for lead in named.values() if lead and named.get(lead) in (lead, None))
    unnamed = [m for m in up if named[m] is None and window.number(m, HAS_LEADER, within=SILENT)]
    following = max(votes.values(), default=0) + len(unnamed)
    if following >= window.quorum:
        return ""
    return f"{following} of {len(window.voters)} voters confirm a leader, which is not a quorum"


def _named_leader(window: Window, member: str) -> str | None:
    named = follows(window, member)
    return window.word(member, LEADER) if named is None else named


def _reads_fail(window: Window, members: list[str]) -> bool:
    """Return whether reads contradict the members: a stalled raft loop still names its leader."""
    series = (window.points(m, LINEARIZABLE_OK) for m in members if _may_read(window, m))
    reads = [points[-1] for points in series if points]
    since = max((read.at - SILENT for read in reads if read.value == 0), default=0.0)
    overloaded = sum(window.numbers("", LOOP_LAG, over=LATE_WITHIN)) > LATE_FOR
    since = max(since, window.now - (OVERLOADED_READ_FRESH if overloaded else SILENT))
    return bool(reads) and not any(read.value == 1 and read.at > since for read in reads)


def _may_read(window: Window, member: str) -> bool:
    probe = window.targets_of(member).get(SourceName.PROBE)
    return probe is None or probe.failure not in DENIED


def _of_api_servers(window: Window) -> str:
    if not serving(window):
        return "no API server is ready"
    if (writes := writes_since_success(window)) and writes.failed:
        total = writes.failed + writes.succeeded
        return f"{writes.failed:.0f} of the last {total:.0f} writes to etcd failed"
    if window.now - last_write(window) > WRITE_FRESH:
        return "neither node leases nor the API servers' metrics show a recent write"
    return ""
