"""Detects from scrapes that a member is down, frozen, isolated or restarting."""

from collections.abc import Iterator
from itertools import pairwise

from etcdscope.core.detect.facts.leader import leader
from etcdscope.core.detect.facts.liveness import loss_severity, others_responding
from etcdscope.core.detect.facts.restart_loops import SHORT_LIFE_SECONDS
from etcdscope.core.detect.facts.scrapes import (
    RESTART_GRACE_SECONDS,
    failing_target,
    lacks_witnesses,
    peer_disconnect_count,
    receives_from_any_peer,
    scrape_failure_seconds,
    seconds_unreached,
    sent_while_scrapes_failed,
)
from etcdscope.core.detect.facts.shutdown import process_restarts
from etcdscope.core.detect.families.members.member import HOST_SILENT, still_frozen
from etcdscope.core.detect.scrapes.elections import FLAP_LOOKBACK_SECONDS, returns_to_leader
from etcdscope.core.detect.scrapes.evidence import failed_scrape, peer_links
from etcdscope.core.detect.scrapes.links import cuts_between_followers
from etcdscope.core.detect.status.members import status
from etcdscope.core.detect.status.scraped import needs_leader_metrics
from etcdscope.core.detect.status.voters import voters
from etcdscope.core.detect.status.wording import UNCONFIRMED
from etcdscope.model.finding import (
    Alternative,
    Evidence,
    Finding,
    Limits,
    RuledOut,
    Severity,
    Subject,
)
from etcdscope.model.reading import Failure
from etcdscope.model.signal import (
    DISCONNECTED_PEERS,
    HAS_LEADER,
    LEADER_CHANGES,
    PEER_RECEIVED_BYTES,
    PROCESS_START,
    RAFT_LEAD,
    Unit,
)
from etcdscope.model.status import Condition, Indication
from etcdscope.model.text.formatting import duration
from etcdscope.model.timeseries.window import Window

# A member that has found its leader again so often is cut off intermittently.
MIN_RETURNS = 3
# A restart and its effects count as planned work for this long.
PLANNED_RESTART_SECONDS = 90.0
# In a rolling restart, a member may miss its scrapes for this long, and may miss two in any case.
ROLLOUT_GRACE_SECONDS = 30.0
# With a short scrape interval, the lookback must still span two restarts of a crash loop.
CRASH_LOOP_LOOKBACK_SECONDS = 60.0
_SEND_NOTHING = (Condition.DOWN, Condition.FROZEN)


def member_down(window: Window, limits: Limits) -> Iterator[Finding]:
    for member in window.members:
        one, seconds = status(window, member.id), seconds_unreached(window, member.id)
        unconfirmed = (
            one.indication in (Indication.NO_RESPONSE, Indication.NOT_ASKED)
            and one.condition is not Condition.FROZEN
            and lacks_witnesses(window, member.id)
        )
        if seconds < RESTART_GRACE_SECONDS or not (one.is_observed(Condition.DOWN) or unconfirmed):
            continue
        if _restarted_before(window, member.id):
            continue
        target = failing_target(window, member.id)
        # The kernel of a host that is up refuses connections to a process that is gone.
        timed_out = target is not None and target.failure is Failure.TIMEOUT
        refuses = target is not None and not timed_out
        lost = RuledOut("member-unreachable", "its peers have lost it too")
        refused = RuledOut("member-frozen", "its host refuses connections to it")
        unreached = f"Prometheus has not reached it for {duration(seconds)}"
        yield Finding(
            Subject.member(member.id),
            loss_severity(window),
            f"{member.label} is down, or only its scrapes fail: {unreached}"
            if unconfirmed
            else f"{member.label} is down: {unreached}, and its peers have lost it"
            + "; metrics do not show whether it was stopped or has crashed" * refuses,
            (failed_scrape(window, member.id), *peer_links(window, member.id)),
            ruled_out=(*[lost] * (not unconfirmed), *[refused] * refuses),
            confidence=0.6 if unconfirmed else 0.7 if timed_out else 0.9,
            alternatives=(_FROZEN,) if timed_out else (),
            next_test="Log in to its host: if etcd runs, only the network is cut.",
            variant=HOST_SILENT if timed_out else UNCONFIRMED if unconfirmed else "",
        )


_FROZEN = Alternative("member-frozen", 0.25, "a frozen process does not answer either")


def member_frozen(window: Window, limits: Limits) -> Iterator[Finding]:
    for member in window.members:
        one = status(window, member.id)
        if one.condition is Condition.FROZEN and one.indication is Indication.HOST_SILENT:
            yield still_frozen(window, member.id, failed_scrape(window, member.id))
        if not one.is_observed(Condition.FROZEN):
            continue
        yield Finding(
            Subject.member(member.id),
            loss_severity(window),
            f"{member.label} is frozen: it accepts connections, but neither"
            " Prometheus nor its peers get an answer",
            (failed_scrape(window, member.id), *peer_links(window, member.id)),
            ruled_out=(RuledOut("member-down", "its peers are still connected to it"),),
            confidence=0.8,
            alternatives=(Alternative("member-down", 0.15, "its host may have lost its network"),),
        )


def member_unreachable(window: Window, limits: Limits) -> Iterator[Finding]:
    unscraped = [
        m.id
        for m in window.members
        if scrape_failure_seconds(window, m.id) >= RESTART_GRACE_SECONDS
    ]
    alive = [
        m
        for m in unscraped
        if sent_while_scrapes_failed(window, m) and not peer_disconnect_count(window, m)
    ]
    if not alive:
        return
    unknown = [m for m in unscraped if m not in alive and needs_leader_metrics(window, m)]
    peer_clause = "its peers hear it" if len(alive) == 1 else "their peers hear them"
    unknown_clause = (
        f"; scrapes of {window.labels(unknown)} fail too, reason unknown" if unknown else ""
    )
    yield Finding(
        Subject.member(alive[0]),
        Severity.WARNING,
        f"Prometheus cannot scrape {window.labels(alive)}, but {peer_clause}{unknown_clause}",
        (*(failed_scrape(window, m) for m in (*alive, *unknown)), *peer_links(window, alive[0])),
        ruled_out=(RuledOut("member-down", "its peers receive its messages"),),
        confidence=0.85,
        next_test="Open /targets in Prometheus: it names the error, such as a certificate.",
    )


def member_isolated(window: Window, limits: Limits) -> Iterator[Finding]:
    leader_id = leader(window)
    for member in window.voters:
        if not _is_isolated(window, member.id):
            yield from _cut_off_between_scrapes(window, member.id)
            continue
        if _misses_only_the_leader(window, member.id):
            continue
        name = window.label(leader_id)
        is_counted = bool(window.keys(member.id, PEER_RECEIVED_BYTES))
        hears_nobody = is_counted and not receives_from_any_peer(window, member.id)
        yield Finding(
            Subject.member(member.id),
            Severity.WARNING,
            f"{member.label} is cut off from its peers: it has no leader, a quorum follows {name}"
            if hears_nobody
            else f"{member.label} is cut off from leader {name}; metrics do not show whether its"
            " other links work",
            _leaderless_evidence(window, member.id),
            ruled_out=(RuledOut("member-down", "Prometheus reads its metrics"),),
            confidence=0.8,
            alternatives=(Alternative("link-one-way", 0.15, "perhaps one direction still works"),),
            variant="" if hears_nobody else UNCONFIRMED,
        )


def _cut_off_between_scrapes(window: Window, member: str) -> Iterator[Finding]:
    if (returns := returns_to_leader(window, member)) >= MIN_RETURNS:
        yield Finding(
            Subject.member(member),
            Severity.WARNING,
            f"{window.label(member)} lost its leader {returns:.0f} times in"
            f" {duration(FLAP_LOOKBACK_SECONDS)}, while a quorum kept it; metrics do not show which"
            " of its links fail",
            (window.evidence(member, LEADER_CHANGES, returns, says="more than a quorum counted"),),
            ruled_out=(RuledOut("leader-flapping", "a quorum has counted no such elections"),),
            confidence=0.7,
            alternatives=(Alternative("link-one-way", 0.25, "one link may fail"),),
            variant="intermittent",
        )


def _leaderless_evidence(window: Window, member: str) -> tuple[Evidence, ...]:
    says = f"{window.label(member)} has no leader"
    return window.evidence(member, HAS_LEADER, 0.0, says=says), *peer_links(window, member)


def _is_isolated(window: Window, member: str) -> bool:
    return status(window, member).is_observed(Condition.ISOLATED)


def _misses_only_the_leader(window: Window, member: str) -> bool:
    """Return whether the member receives from a peer, and all others that run have a leader.

    Keepalives are counted without their sender.
    """
    peers = (m.id for m in window.members if m.id != member)
    others = (m for m in peers if status(window, m).condition not in _SEND_NOTHING)
    leaders = (window.values(m, RAFT_LEAD, over=2 * window.interval) for m in others)
    return receives_from_any_peer(window, member) and all(
        reported and all(reported) for reported in leaders
    )


def link_cut(window: Window, limits: Limits) -> Iterator[Finding]:
    yield from cuts_between_followers(window)
    leader_id = leader(window)
    for member in window.voters:
        if _is_isolated(window, member.id) and _misses_only_the_leader(window, member.id):
            yield Finding(
                Subject.link(leader_id, member.id),
                Severity.WARNING,
                f"{member.label} does not hear the leader"
                f" {window.label(leader_id)}, only other members",
                _leaderless_evidence(window, member.id),
                ruled_out=(RuledOut("member-isolated", "it still receives from a peer"),),
                confidence=0.7,
                alternatives=(Alternative("link-lossy", 0.25, "metrics do not show packet loss"),),
            )


def member_restarting(window: Window, limits: Limits) -> Iterator[Finding]:
    span = max(4 * window.interval, CRASH_LOOP_LOOKBACK_SECONDS)
    crash_looping = {
        m.id
        for m in window.members
        if process_restarts(window, m.id, span) >= limits["quick"] - 1
        or _lives_briefly(window, m.id)
    }
    states = voters(window)
    quorum_lost = len({*states.available, *states.unsure} - crash_looping) < window.quorum
    for member in window.members:
        restarts = process_restarts(window, member.id, 600.0)
        if member.id not in crash_looping and restarts < limits["warning"]:
            yield from _restarting_unscraped(window, member.id, limits["quick"])
            continue
        causes_outage = quorum_lost and member.id in crash_looping and not member.is_learner
        yield Finding(
            Subject.member(member.id),
            Severity.CRITICAL if causes_outage else Severity.WARNING,
            f"{member.label} restarts again and again: {restarts} new processes in 10 minutes"
            + (", and no quorum stays up" if causes_outage else ""),
            (
                window.evidence(
                    member.id, PROCESS_START, float(restarts), name="restarts", unit=Unit.COUNT
                ),
            ),
            confidence=0.85,
        )


def _lives_briefly(window: Window, member: str) -> bool:
    """Return whether three new processes followed each other, and a fourth may be due."""
    starts = sorted(set(window.numbers(member, PROCESS_START, over=600.0)))[1:][-3:]
    period = max((later - earlier for earlier, later in pairwise(starts)), default=0.0)
    return len(starts) == 3 and period < SHORT_LIFE_SECONDS and window.now - starts[-1] < 2 * period


def _restarting_unscraped(window: Window, member: str, threshold: float) -> Iterator[Finding]:
    """Detect a crash loop whose processes exit before they can be scraped."""
    target = failing_target(window, member)
    refuses = target is not None and target.failure is Failure.REFUSED and target.failures > 1
    if refuses and (disconnects := peer_disconnect_count(window, member)) >= threshold:
        yield Finding(
            Subject.member(member),
            Severity.WARNING,
            f"{window.label(member)} restarts again and again: its peers lost it"
            f" {disconnects:.0f} times",
            (
                failed_scrape(window, member),
                window.evidence(member, DISCONNECTED_PEERS, disconnects),
            ),
            confidence=0.8,
        )


def _was_down(window: Window, member: str, start: float) -> bool:
    """Return whether so many scrapes failed before this process that the member counted as down."""
    points = window.points(member, PROCESS_START, over=PROCESS_START.keep)
    returned_at = min(p.at for p in points if p.value == start)
    last_seen_at = max((p.at for p in points if p.value != start), default=returned_at)
    from_first_to_last_failure = returned_at - last_seen_at - 2 * window.interval
    return (
        from_first_to_last_failure
        > max(RESTART_GRACE_SECONDS, window.interval) - window.interval / 2
    )


def _restarted_before(window: Window, member: str) -> str:
    """Return the member after whose restart this one has just exited, while all others run."""
    target, others = failing_target(window, member), others_responding(window, member)
    if target is None or target.failure is Failure.TIMEOUT or len(others) < len(window.members) - 1:
        return ""
    grace = max(ROLLOUT_GRACE_SECONDS, 2 * window.interval)
    if scrape_failure_seconds(window, member) >= grace or process_restarts(window, member, 600.0):
        return ""
    starts = {
        other: start
        for other in others
        if process_restarts(window, other, 600.0) == 1
        and (start := window.number(other, PROCESS_START))
        and 0 < target.since - start < PLANNED_RESTART_SECONDS
    }
    return max(starts, key=lambda other: starts[other], default="")


def member_stopped(window: Window, limits: Limits) -> Iterator[Finding]:
    for member in window.members:
        is_away = scrape_failure_seconds(window, member.id) >= RESTART_GRACE_SECONDS
        if is_away and (previous := _restarted_before(window, member.id)):
            yield Finding(
                Subject.member(member.id),
                Severity.INFO,
                f"{member.label} is away, probably for a rolling restart:"
                f" {window.label(previous)} restarted just before",
                (failed_scrape(window, member.id),),
                confidence=0.7,
                variant=UNCONFIRMED,
            )
        start = window.number(member.id, PROCESS_START)
        if (
            start is None
            or window.now - start > PLANNED_RESTART_SECONDS
            or _was_down(window, member.id, start)
        ):
            continue
        if process_restarts(window, member.id, 600.0) == 1:
            yield Finding(
                Subject.member(member.id),
                Severity.INFO,
                f"{member.label} restarted",
                (window.evidence(member.id, PROCESS_START, start, says="start of its process"),),
                confidence=0.9,
                next_test="Its log says whether somebody stopped it or it crashed.",
                variant=UNCONFIRMED,
            )
