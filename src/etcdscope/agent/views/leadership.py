"""Since when the leader of a cluster has led. etcd itself does not report that."""

from typing import Final, NamedTuple

from etcdscope.core.detect.facts.leader import leader_signal
from etcdscope.core.diagnose.step import State

# The two polls around an election are at most this far apart if they give its time.
_MAX_GAP_SECONDS: Final = 20.0


class Leadership(NamedTuple):
    """``since``: the election if that was observed, and otherwise the first sight of the leader."""

    leader: str
    term: int | None
    since: float
    election_observed: bool


def leadership(state: State, known: Leadership | None = None) -> Leadership | None:
    """``known``: the last result, which may reach further back than the window."""
    verdict, window = state.verdict, state.window
    if verdict is None or not (leader := verdict.leader):
        return None
    if known and known.leader == leader and verdict.term in (None, known.term):
        return known
    since = window.now
    for at, reported in reversed(window.columns(leader, leader_signal(window, leader))):
        if reported != leader:
            return Leadership(leader, verdict.term, since, since - at <= _MAX_GAP_SECONDS)
        since = at
    return Leadership(leader, verdict.term, since, election_observed=False)
