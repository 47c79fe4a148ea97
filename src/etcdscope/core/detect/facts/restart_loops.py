"""A member that starts, serves for a short time and exits, again and again."""

from itertools import pairwise, takewhile
from math import inf
from operator import countOf
from typing import NamedTuple

from etcdscope.core.detect.facts.leader import leader_signal
from etcdscope.core.detect.facts.shutdown import disconnects, graceful_shutdowns
from etcdscope.core.detect.facts.sources import fails_handshake
from etcdscope.model.signal import LIVENESS, PORT_STATE, PROCESS_START
from etcdscope.model.status import MemberStatus
from etcdscope.model.timeseries.window import Window, cached_per_window

# A process that serves for less time than this is short-lived.
SHORT_LIFE_SECONDS = 120.0
# An operator may well restart a member twice in a row.
MIN_GRACEFUL_EXITS = 3
# A loop has ended once a process has served twice as long as the others, and at least this long.
MIN_RECOVERED_SECONDS = 30.0
# The kubelet's first back-off is 10 s, and it doubles with each crash.
FIRST_BACKOFF_SECONDS, STARTUP_SECONDS = 10.0, 5.0
# A response that was in flight arrives within this time after the exit.
IN_FLIGHT_SECONDS = 0.5


class Life(NamedTuple):
    """One process: when the one before it exited, when it first responded, and when it exited."""

    previous_exit: float
    responded_at: float
    exited_at: float

    @property
    def seconds(self) -> float:
        return self.exited_at - self.responded_at


class RestartLoop(NamedTuple):
    """The exits of a loop, how many of them were crashes, and how long a process has lived."""

    exits: int
    crashes: int
    seconds: float
    longest_life: float


def crash_times(window: Window, member: str, over: float) -> list[float]:
    """Return when the member exited without a shutdown. A lost connection alone does not count."""
    if not (lost := disconnects(window, member, over)):
        return []
    probes = window.points(member, PORT_STATE, "client", over=over)
    refused = [probe.at for probe in probes if probe.value == "refused"]
    exits = (at for at in lost if any(abs(at - closed) < 1.0 for closed in refused))
    return [at for at in exits if not _has_survived(window, member, at)]


def _has_survived(window: Window, member: str, closed_at: float) -> bool:
    """Return whether the same process has answered since, as after a firewall's rejections."""
    starts = window.samples(member, PROCESS_START)
    later = next((one.value for one in starts if one.at > closed_at + IN_FLIGHT_SECONDS), inf)
    earlier = [one.value for one in starts if one.at < closed_at]
    # Without an earlier scrape, the start can only be compared with the agent's own clock.
    return abs(later - earlier[-1]) < 0.5 if earlier else later < closed_at - SHORT_LIFE_SECONDS


@cached_per_window
def restart_loop(window: Window, member: str) -> RestartLoop | None:
    """Return the loop that the member is in: two crashes, or three exits, soon after a start."""
    if countOf(window.columns(member, LIVENESS).values, "gone") < 2:
        return None
    crashes = crash_times(window, member, PORT_STATE.keep)
    stops = graceful_shutdowns(window, member, PORT_STATE.keep)
    exits = sorted({*crashes, *(at for at in stops if not _has_survived(window, member, at))})
    lives = [Life(a, _first_response(window, member, a), b) for a, b in pairwise(exits)]
    served = (life for life in reversed(lives) if life.seconds > 0)
    loop = [*takewhile(lambda life: life.seconds < SHORT_LIFE_SECONDS, served)]
    if not loop or _has_ended(window, member, loop, exits[-1]):
        return None
    began = loop[-1].previous_exit
    count, crash_count = sum(at >= began for at in exits), sum(at >= began for at in crashes)
    if crash_count < 2 and (count < MIN_GRACEFUL_EXITS or _is_rollout(window, member, began)):
        return None
    return RestartLoop(count, crash_count, exits[-1] - began, max(life.seconds for life in loop))


def _first_response(window: Window, member: str, exited_at: float) -> float:
    responses = window.columns(member, leader_signal(window, member))
    first = responses.first_from(exited_at + IN_FLIGHT_SECONDS)
    return responses.times[first] if first < len(responses) else inf


def _has_ended(window: Window, member: str, loop: list[Life], last_exit: float) -> bool:
    """Return whether the member has stayed up, or down, for longer than the loop would allow."""
    responded_at = _first_response(window, member, last_exit)
    if responded_at == inf and fails_handshake(window, member):
        # It runs, and has done so since its condition last changed.
        responded_at = max(last_exit, window.statuses.get(member, MemberStatus()).since)
    if responded_at == inf:
        backoff = max(2 * (loop[0].responded_at - loop[0].previous_exit), FIRST_BACKOFF_SECONDS)
        return window.now - last_exit > backoff + STARTUP_SECONDS
    longest = max(life.seconds for life in loop)
    return window.now - responded_at > max(2 * longest, MIN_RECOVERED_SECONDS)


def _is_rollout(window: Window, member: str, since: float) -> bool:
    """Return whether other members were restarted in between, as in a rotation of certificates."""
    others = (other.id for other in window.members if other.id != member)
    return any(graceful_shutdowns(window, other, window.now - since) for other in others)
