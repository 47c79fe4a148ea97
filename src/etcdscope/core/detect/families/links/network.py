"""Reports the links that their status shows to lose packets, or the member that they share."""

from collections import Counter
from collections.abc import Collection, Iterator, Sequence

from etcdscope.core.detect.causality import (
    GENERAL_SYMPTOMS,
    on_member_or_its_links,
)
from etcdscope.core.detect.detector import detector
from etcdscope.core.detect.facts.disk import has_slow_fsyncs
from etcdscope.core.detect.facts.leader import leader
from etcdscope.core.detect.facts.links import LOSSY_RETRANSMIT_RATIO, RUNBOOK, retransmit_share
from etcdscope.core.detect.facts.liveness import responds
from etcdscope.core.detect.facts.raft_loop import blocked_raft_loop
from etcdscope.core.detect.facts.replication import (
    BURST_LOOKBACK_SECONDS,
    late_arrivals,
    replication_lag,
)
from etcdscope.core.detect.inquiry import DIAGNOSIS_SECONDS
from etcdscope.core.detect.status.delays import stalls_of
from etcdscope.core.detect.status.links import direction_evidence, network
from etcdscope.core.detect.status.loss import MIN_BURSTS, MIN_LEADER_LOSSES
from etcdscope.core.detect.status.transitions import MAX_TCP_BACKOFF_SECONDS
from etcdscope.core.detect.traits import Trait
from etcdscope.model.finding import (
    Alternative,
    Evidence,
    Finding,
    Limits,
    RuledOut,
    Severity,
    Subject,
)
from etcdscope.model.links import Link, LinkLoss, LinkSign, LinkState, LossSign, link_of
from etcdscope.model.records import replace
from etcdscope.model.signal import (
    LINEARIZABLE_OK,
    PEER_RECEIVED_BYTES,
    PROGRESS_MATCH,
    RAFT_LEAD,
    WAL_FSYNC,
    Unit,
)
from etcdscope.model.text.formatting import share
from etcdscope.model.timeseries.window import Window

_RULED_OUT_CAUSES = (
    RuledOut("wal-fsync-slow", "its fsyncs are fast"),
    RuledOut("cpu-starved", "its answers from memory are fast"),
    RuledOut("link-one-way", "some packets still arrive"),
)
_SATURATION_ALTERNATIVE = (Alternative("link-saturated", 0.12, "a full link also drops packets"),)
# For each sign, the threshold for its count, and the signal and name of its evidence.
_COUNTS = {
    LossSign.FALLS_BEHIND: ("falls", PROGRESS_MATCH, "fell_behind"),
    LossSign.LOSES_LEADER: ("flips", RAFT_LEAD, "lost_sight_of_leader"),
    LossSign.STAYS_BEHIND: ("", PROGRESS_MATCH, "behind"),
    LossSign.READS_WAIT: ("", LINEARIZABLE_OK, "bad_reads"),
}
# What the links may suffer from, by the variant of the finding.
_OR_FULL, _OR_REPAIRED = "or-full", "or-repaired"
_CANDIDATES = {
    "": "loses packets",
    _OR_FULL: "loses packets, or is saturated",
    _OR_REPAIRED: "loses packets, is saturated, or still recovers from a cut",
}
# A disk that stalls can look like loss for less than this, until a scrape shows it.
MIN_LOSS_BEFORE_STALL_SECONDS = 5.0
# So many lossy links of one member are its fault, even if it has more.
MAX_LINKS_OF_ONE_FAULT = 3


@detector(
    "link-lossy",
    traits=Trait.NETWORK | Trait.LOSSY | Trait.DURING_RECOVERY,
    needs=(RAFT_LEAD,),
    limits={
        "flips": MIN_LEADER_LOSSES,  # how often the follower lost its leader
        "backlogs": 2,  # how often messages arrived in a late burst
        "falls": MIN_BURSTS,  # how often the follower fell behind and caught up
    },
    hysteresis={"falls": 2 / 3},
    opens_after=0.5,
    # Packet loss is intermittent.
    closes_after=15.0,
    independent_fault=True,
    explains=(
        GENERAL_SYMPTOMS,
        on_member_or_its_links("apply-lag", "link-one-way", "member-isolated", within=15),
    ),
    kubernetes="one API server",
    impact="Write latency can vary. The follower can lag, and may lose its leader.",
    runbook=RUNBOOK,
)
def link_lossy(window: Window, limits: Limits) -> Iterator[Finding]:
    """A link between two members loses packets.

    Signal:  the link's status. Its messages stall and arrive in a burst, again and again, or stall
             on only one of its two connections. Or the follower on it falls behind and catches up,
             or loses its leader, again and again; TCP retransmits make fewer times enough. Or the
             follower lags while its host has retransmitted for half a minute, or its reads stall
             while its host alone retransmits. Neither end is slow in itself.
    Source:  etcd_network_peer_received_bytes_total; progress at /debug/vars of the leader; TCP
             retransmits on monitored hosts.
    Means:   A bad cable or port, an overloaded switch, or a wrong MTU. etcd's log may blame "clock
             drift", which is wrong. A full link stalls as well, so the finding names both unless a
             follower's host is seen to retransmit. If the link was bad from etcdscope's first polls
             on, the recovery from a cut is a third candidate for two minutes.
    Not:     a follower that catches up after a restart, whose lag shrinks; or the stall of some
             seconds after an unreachable member was removed.
    """
    lossy = {**_stalling_links(window, limits), **_lagging_links(window, limits)}
    hidden = _hidden_by_disks(window) if limits.hysteresis_applied else {}
    lossy = hidden | lossy
    blocked = network(window).blame.port_blocked
    lossy = {link: evidence for link, evidence in lossy.items() if blocked not in link}
    members = [m.id for m in window.members if _loses_on_all_links(window, m.id, lossy, limits)]
    for member in members:
        own = [evidence for link, evidence in lossy.items() if member in link]
        if member != leader(window):
            name, note = window.label(member), "messages on its links arrive in late bursts"
        else:
            all_lag = len(own) == len(_peers(window, member))
            name = f"leader {window.label(member)}"
            note = "all followers lag" if all_lag else "not all followers keep up"
        variant = _variant(window, [link for link in lossy if member in link])
        summary = f"Network of {name} {_CANDIDATES[variant]}: {note}"
        yield _finding(Subject.member(member), summary, own, variant)
    # For an existing finding, also yield each link, so that the runner can keep whichever subject
    # it has already reported.
    for link, evidence in lossy.items():
        if limits.hysteresis_applied or set(link).isdisjoint(members):
            first, second = sorted(link, key=lambda end: (end != leader(window), window.label(end)))
            others = {end for other in lossy for end in other} - {*link} if not members else ()
            variant = _variant(window, [link])
            finding = _finding(
                Subject.link(first, second),
                f"Link between {window.label(first)} and {window.label(second)}"
                f" {_CANDIDATES[variant]}:"
                f" {evidence.says}{f' (also {window.labels(others)})' if others else ''}",
                [evidence],
                variant,
            )
            yield replace(finding, not_caused_by=_excluded_causes(window, first, second))


def _variant(window: Window, links: Collection[Link]) -> str:
    """On a link that is full of the leader's entries, only the leader retransmits."""
    since = min(network(window).lossy_during.get(link, (window.now,))[0] for link in links)
    may_await_retry = window.now < window.began + MAX_TCP_BACKOFF_SECONDS
    if may_await_retry and since < window.began + DIAGNOSIS_SECONDS:
        return _OR_REPAIRED
    followers = tuple({end for link in links for end in link} - {leader(window)})
    shares = (
        retransmit_share(window, followers),
        retransmit_share(window, followers, BURST_LOOKBACK_SECONDS),
    )
    return "" if max(shares) >= LOSSY_RETRANSMIT_RATIO else _OR_FULL


def _excluded_causes(window: Window, first: str, second: str) -> tuple[tuple[str, Subject], ...]:
    """The leader's disk delays all followers alike, so it is no reason if another one keeps up."""
    keeps_up = first == leader(window) and any(
        not late_arrivals(window, first, other) and replication_lag(window, first, other) is None
        for other in _peers(window, first)
        if other != second
    )
    falls_behind = len(late_arrivals(window, first, second)) > 1
    return (("wal-fsync-slow", Subject.member(first)),) if keeps_up and falls_behind else ()


def _finding(subject: Subject, summary: str, evidence: Sequence[Evidence], variant: str) -> Finding:
    return Finding(
        subject,
        Severity.WARNING,
        summary,
        tuple(evidence),
        ruled_out=_RULED_OUT_CAUSES,
        confidence=0.8,
        alternatives=_SATURATION_ALTERNATIVE,
        variant=variant,
    )


def _peers(window: Window, member: str) -> list[str]:
    """Return the voters that respond, and whose link to the member is not cut."""
    cut = network(window).cut
    others = (m.id for m in window.voters if m.id != member and responds(window, m.id))
    return [peer for peer in others if link_of(member, peer) not in cut]


def _loses_on_all_links(
    window: Window, member: str, lossy: Collection[Link], limits: Limits
) -> bool:
    """Return whether one member explains the lossy links better than as many faults would."""
    counts = Counter(end for link in lossy for end in link)
    own = counts.pop(member, 0)
    if limits.hysteresis_applied:
        return own > 0
    needed = max(min(len(_peers(window, member)), MAX_LINKS_OF_ONE_FAULT), 2)
    return own >= needed and own > max(counts.values())


def _stalling_links(window: Window, limits: Limits) -> dict[Link, Evidence]:
    """Return the links that their status shows to be lossy."""
    links = network(window)
    late = {direction: one.delays for direction, one in links.directions.items()}
    stalls = {link: len(stalls_of(late, link)) for link in sorted(links.links_in(LinkState.LOSSY))}
    bursts = {
        link: window.evidence(
            link[0],
            PEER_RECEIVED_BYTES,
            float(count),
            limit=limits["backlogs"],
            name="late_bursts",
            unit=Unit.COUNT,
            says=f"messages between {window.labels(link)} arrived in {count} late bursts",
        )
        for link, count in stalls.items()
        if count >= limits["backlogs"]
    }
    stalled = (d for d, one in links.directions.items() if one.sign is LinkSign.ONE_STREAM_STALLS)
    return {link_of(*d): direction_evidence(window, *d) for d in stalled} | bursts


def _lagging_links(window: Window, limits: Limits) -> dict[Link, Evidence]:
    """Return the leader's links on which replication shows loss."""
    return {
        link: _loss_evidence(window, loss, limit)
        for link, loss in network(window).losses.items()
        for limit in (limits.values.get(_COUNTS[loss.sign][0]),)
        if loss.is_confirmed or loss.times >= (limit or 0)
    }


def _hidden_by_disks(window: Window) -> dict[Link, Evidence]:
    """Return the links that were lossy before a disk stalled. That is no sign of their repair."""
    says = "it was so until a disk stalled, which hides whether it still is"
    return {
        link: window.evidence(end, WAL_FSYNC, "yes", name="hides_the_link", says=says)
        for link, (since, until) in network(window).lossy_during.items()
        for end in link
        if until - since >= MIN_LOSS_BEFORE_STALL_SECONDS
        and (has_slow_fsyncs(window, end, BURST_LOOKBACK_SECONDS) or blocked_raft_loop(window, end))
    }


def _loss_evidence(window: Window, loss: LinkLoss, limit: float | None) -> Evidence:
    _, signal, name = _COUNTS[loss.sign]
    says = loss.sign.value.format(follower=window.label(loss.follower))
    if loss.resent:
        says += f", with {share(loss.resent, 1)} TCP retransmits"
    value = float(loss.times) if loss.times else "yes"
    limit = None if loss.is_confirmed else limit
    return window.evidence(
        loss.follower, signal, value, limit=limit, name=name, unit=Unit.COUNT, says=says
    )
