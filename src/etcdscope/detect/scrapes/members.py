"""A member that is down, frozen, cut off or restarting."""

from collections.abc import Iterator

from etcdscope.detect.facts.leader import leader
from etcdscope.detect.facts.liveness import loss_severity
from etcdscope.detect.facts.scrapes import (
    RESTARTS_WITHIN,
    ScrapeState,
    cut_off,
    failed_for,
    failing,
    heard_while_failing,
    hears_a_peer,
    lacks_a_witness,
    scrape_state,
    times_lost,
)
from etcdscope.detect.facts.shutdown import process_restarts
from etcdscope.detect.facts.voters import voters
from etcdscope.detect.scrapes.evidence import failed_scrape, peer_links
from etcdscope.model.finding import (
    Alternative,
    Finding,
    Limits,
    RuledOut,
    Severity,
    Subject,
)
from etcdscope.model.formatting import duration
from etcdscope.model.reading import Failure
from etcdscope.model.signal import (
    DISCONNECTED_PEERS,
    HAS_LEADER,
    PROCESS_START,
    RAFT_LEAD,
    Unit,
)
from etcdscope.model.window import Window

# A restart and its effects count as planned work for this long.
RESTARTED = 90.0
# Frequent scrapes must not lose sight of a crash loop between two of its restarts.
LOOPS_WITHIN = 60.0


def down(window: Window, limits: Limits) -> Iterator[Finding]:
    for one in window.members:
        state, seconds = scrape_state(window, one.id), failed_for(window, one.id)
        alone = state is ScrapeState.UNSURE and len(window.members) == 1
        if seconds < RESTARTS_WITHIN or not (state is ScrapeState.DOWN or alone):
            continue
        target = failing(window, one.id)
        # The kernel of a host that is up refuses connections to a process that is gone.
        silent = target is not None and target.failure is Failure.TIMEOUT
        lost = RuledOut("member-unreachable", "its peers have lost it too")
        refused = RuledOut("member-frozen", "its host refuses connections to it")
        yield Finding(
            Subject.member(one.id),
            loss_severity(window),
            f"{one.label} is down: Prometheus has not reached it for {duration(seconds)}"
            + ("" if alone else ", and its peers have lost it"),
            (failed_scrape(window, one.id), *peer_links(window, one.id)),
            ruled_out=(*[lost] * (not alone), *[refused] * (not silent)),
            confidence=0.6 if alone else 0.7 if silent else 0.9,
            alternatives=(_FROZEN,) if silent else (),
            next_test="Log in to its host: if etcd runs, only the network is cut.",
        )


_FROZEN = Alternative("member-frozen", 0.25, "a frozen process does not answer either")


def frozen(window: Window, limits: Limits) -> Iterator[Finding]:
    for one in window.members:
        if scrape_state(window, one.id) is not ScrapeState.FROZEN:
            continue
        yield Finding(
            Subject.member(one.id),
            loss_severity(window),
            f"{one.label} is frozen: it accepts connections, but neither Prometheus nor its peers"
            " get an answer",
            (failed_scrape(window, one.id), *peer_links(window, one.id)),
            ruled_out=(RuledOut("member-down", "its peers are still connected to it"),),
            confidence=0.8,
            alternatives=(Alternative("member-down", 0.15, "its host may have lost its network"),),
        )


def unreachable(window: Window, limits: Limits) -> Iterator[Finding]:
    lasting = [m.id for m in window.members if failed_for(window, m.id) >= RESTARTS_WITHIN]
    heard = [m for m in lasting if heard_while_failing(window, m) and not times_lost(window, m)]
    if not heard:
        return
    unknown = [m for m in lasting if m not in heard and lacks_a_witness(window, m)]
    whom = "its peers hear it" if len(heard) == 1 else "their peers hear them"
    rest = f"; scrapes of {window.labels(unknown)} fail too, reason unknown" if unknown else ""
    yield Finding(
        Subject.member(heard[0]),
        Severity.WARNING,
        f"Prometheus cannot scrape {window.labels(heard)}, but {whom}{rest}",
        (*(failed_scrape(window, m) for m in (*heard, *unknown)), *peer_links(window, heard[0])),
        ruled_out=(RuledOut("member-down", "its peers receive its messages"),),
        confidence=0.85,
        next_test="Open Prometheus' page of targets: it names the error, such as a certificate.",
    )


def isolated(window: Window, limits: Limits) -> Iterator[Finding]:
    lead = leader(window)
    for one in window.voters:
        if not cut_off(window, one.id) or _misses_only_the_leader(window, one.id):
            continue
        yield Finding(
            Subject.member(one.id),
            Severity.WARNING,
            f"{one.label} is cut off from its peers: it has no leader, a quorum follows"
            f" {window.label(lead)}",
            (
                window.evidence(one.id, HAS_LEADER, 0.0, says=f"{one.label} has no leader"),
                *peer_links(window, one.id),
            ),
            ruled_out=(RuledOut("member-down", "Prometheus reads its metrics"),),
            confidence=0.8,
            alternatives=(Alternative("link-one-way", 0.15, "perhaps one direction still works"),),
        )


def _misses_only_the_leader(window: Window, member: str) -> bool:
    """Return whether it hears a peer, and not one that was cut off together with it."""
    others = (m.id for m in window.members if m.id != member)
    leads = (window.values(m, RAFT_LEAD, over=2 * window.interval) for m in others)
    return hears_a_peer(window, member) and all(one and all(one) for one in leads)


def link_cut(window: Window, limits: Limits) -> Iterator[Finding]:
    lead = leader(window)
    for one in window.voters:
        if cut_off(window, one.id) and _misses_only_the_leader(window, one.id):
            yield Finding(
                Subject.link(lead, one.id),
                Severity.WARNING,
                f"{one.label} does not hear the leader {window.label(lead)}, only other members",
                (
                    window.evidence(one.id, HAS_LEADER, 0.0, says=f"{one.label} has no leader"),
                    *peer_links(window, one.id),
                ),
                ruled_out=(RuledOut("member-isolated", "it still receives from a peer"),),
                confidence=0.7,
                alternatives=(Alternative("link-lossy", 0.25, "metrics do not show packet loss"),),
            )


def restarting(window: Window, limits: Limits) -> Iterator[Finding]:
    span = max(4 * window.interval, LOOPS_WITHIN)
    quick = {
        m.id for m in window.members if process_restarts(window, m.id, span) >= limits["quick"] - 1
    }
    now = voters(window)
    lost = len({*now.counting, *now.unsure} - quick) < window.quorum
    for one in window.members:
        times = process_restarts(window, one.id, 600.0)
        if one.id not in quick and times < limits["warning"]:
            yield from _restarting_unscraped(window, one.id, limits["quick"])
            continue
        stops = lost and one.id in quick and not one.is_learner
        yield Finding(
            Subject.member(one.id),
            Severity.CRITICAL if stops else Severity.WARNING,
            f"{one.label} restarts again and again: {times} new processes in 10 minutes"
            + (", and no quorum stays up" if stops else ""),
            (
                window.evidence(
                    one.id, PROCESS_START, float(times), name="restarts", unit=Unit.COUNT
                ),
            ),
            confidence=0.85,
        )


def _restarting_unscraped(window: Window, member: str, limit: float) -> Iterator[Finding]:
    """Yield a loop whose processes live too briefly to be scraped."""
    target = failing(window, member)
    refuses = target is not None and target.failure is Failure.REFUSED and target.failures > 1
    if refuses and (lost := times_lost(window, member)) >= limit:
        yield Finding(
            Subject.member(member),
            Severity.WARNING,
            f"{window.label(member)} restarts again and again: its peers lost it {lost:.0f} times",
            (failed_scrape(window, member), window.evidence(member, DISCONNECTED_PEERS, lost)),
            confidence=0.8,
        )


def _was_down(window: Window, member: str, start: float) -> bool:
    """Return whether so many scrapes failed before this process that the member counted as down."""
    points = window.points(member, PROCESS_START, over=PROCESS_START.keep)
    back = min(p.at for p in points if p.value == start)
    left = max((p.at for p in points if p.value != start), default=back)
    from_first_to_last_failure = back - left - 2 * window.interval
    return from_first_to_last_failure > max(RESTARTS_WITHIN, window.interval) - window.interval / 2


def restarted(window: Window, limits: Limits) -> Iterator[Finding]:
    for one in window.members:
        start = window.number(one.id, PROCESS_START)
        if start is None or window.now - start > RESTARTED or _was_down(window, one.id, start):
            continue
        if process_restarts(window, one.id, 600.0) == 1:
            yield Finding(
                Subject.member(one.id),
                Severity.INFO,
                f"{one.label} restarted",
                (window.evidence(one.id, PROCESS_START, start, says="start of its process"),),
                confidence=0.9,
                next_test="Its log says whether somebody stopped it or it crashed.",
            )
