"""The leader now and before, and whether a quorum follows."""

from itertools import pairwise

from etcdscope.model.signal import LEADER, LINEARIZABLE_OK, RAFT_LEAD, RAFT_STATE, RAFT_TERM
from etcdscope.model.window import Window, once

# A read that succeeds this long after a leader change was sent after it.
SETTLED = 1.0


@once
def leader(window: Window) -> str:
    """Return the id of raft's leader according to most reachable members; empty for none."""
    votes: dict[str, int] = {}
    for m in window.members:
        seen = RAFT_LEAD if window.points(m.id, RAFT_LEAD) else LEADER  # of Status, which is slower
        lead = window.word(m.id, seen)
        if lead and window.reachable(m.id):
            votes[lead] = votes.get(lead, 0) + 1
    if not votes:
        return ""
    best = max(votes, key=lambda lead: (votes[lead], lead))
    # An old leader that is cut off still names itself. So members that call themselves leader
    # count, unless etcdscope cannot read the leader itself.
    claims = [m for m in votes if window.word(m, RAFT_STATE) == "leader"]
    return best if best in claims or not claims else max(claims, key=lambda c: (votes[c], c))


def last_leader(window: Window, over: float) -> str:
    """Return the last known leader of the last ``over`` seconds; empty for none."""
    points = (p for m in window.members for p in window.points(m.id, RAFT_LEAD, over=over))
    last = max((p for p in points if p.value != ""), key=lambda p: p.at, default=None)
    return str(last.value) if last else ""


def leader_changes(window: Window, over: float) -> list[tuple[float, str, str]]:
    """Return time, old and new leader of the last leader changes, oldest first."""
    if len({t for m in window.members for t in window.values(m.id, RAFT_TERM, over=over)}) < 2:
        return []
    seen: dict[float, tuple[float, str]] = {}  # one leader a term: raft's election safety
    for member in window.members:
        terms = {p.at: p.value for p in window.points(member.id, RAFT_TERM, over=over)}
        for point in window.points(member.id, RAFT_LEAD, over=over):
            term = terms.get(point.at)
            if point.value != "" and isinstance(term, (int, float)):
                known = seen.get(term)
                if known is None or point.at < known[0]:
                    seen[term] = (point.at, str(point.value))
    led = [seen[term] for term in sorted(seen)]
    return [(b[0], a[1], b[1]) for a, b in pairwise(led)]


def has_quorum(window: Window, member: str, since: float) -> bool:
    """Return whether the member has answered a linearizable read since, so that it has a quorum."""
    read = window.last(member, LINEARIZABLE_OK)
    return read is not None and read.value == 1 and read.at > since + SETTLED


def two_lead_for(window: Window) -> float | None:
    """Return for how long two members have called themselves leader; None if they do not."""
    claims = [
        window.held(m.id, RAFT_STATE, "leader")
        for m in window.members
        if window.reachable(m.id) and window.word(m.id, RAFT_STATE) == "leader"
    ]
    return sorted(claims)[-2] if len(claims) > 1 else None


def followed_for(window: Window, member: str, lead: str, seconds: float) -> bool:
    # A little more than the span, so that the interval between polls does not shorten it.
    return window.held(member, RAFT_LEAD, lead, over=seconds + 2.0) >= seconds
