"""The ways to run: as `check` or as the agent, each for a few clusters or for a fleet."""

from typing import Final

from msgspec import Struct

from etcdscope.model.source import (
    DEFAULT_SCRAPE_SECONDS,
    FLEET_SCRAPE_SECONDS,
    STEADY_SCRAPE_SECONDS,
)

# A process with more clusters than this has the profile FLEET.
FEW_CLUSTERS: Final = 10
# The evaluation of a round begins within this time after its polls.
ROUND_MARGIN_SECONDS: Final = 0.5


class Profile(Struct, frozen=True, kw_only=True):
    """The intervals of a profile, in seconds.

    ``tick``: the shortest time between two evaluations.
    ``verdict_interval``: between two verdicts while nothing changes, less a margin for early ticks.
    ``round_interval``: between two *rounds*, in which a covered member's sources are polled.
        A steady cluster has a round only every STEADY_SCRAPE_SECONDS.
    ``alarm_interval``: between two polls of a steady member's Status, which shows etcd's alarms.
    ``cover_after``: how long a cluster must be unchanged before the heartbeat begins.
    ``first_cover_after``: the same after the start, when the usual response times are measured.
    ``is_check``: every evaluation runs all detectors, and no heartbeat begins.
    """

    name: str
    tick: float = 0.25
    verdict_interval: float
    round_interval: float = DEFAULT_SCRAPE_SECONDS
    alarm_interval: float = DEFAULT_SCRAPE_SECONDS
    cover_after: float = 10.0
    first_cover_after: float = 10.0
    is_check: bool = False

    @property
    def detector_interval(self) -> float:
        """Return the most seconds between two runs of all detectors: a little over one round."""
        return self.round_interval + ROUND_MARGIN_SECONDS


# Where nothing is wrong, `check` waits for nothing but the responses.
CHECK: Final = Profile(name="check", tick=0.01, verdict_interval=0.0, is_check=True)
# A fleet has no CPU for that. Unless a fault is suspected, its clusters get fewer polls and
# evaluations for the planned time. One whose verdict takes longer continues under CHECK.
FLEET_CHECK: Final = Profile(
    name="check of a fleet", tick=0.1, verdict_interval=1.5, round_interval=2.0, is_check=True
)
SINGLE: Final = Profile(name="single", verdict_interval=0.9)
# Without the heartbeat a fleet costs several times as much, so it must not wait long for it.
FLEET: Final = Profile(
    name="fleet",
    verdict_interval=2.4,
    round_interval=FLEET_SCRAPE_SECONDS,
    alarm_interval=STEADY_SCRAPE_SECONDS,
    cover_after=6.0,
    first_cover_after=2.0,
)
