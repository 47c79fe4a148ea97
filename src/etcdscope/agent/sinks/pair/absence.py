"""Measures for how long the partner has not observed anything."""

from collections.abc import Iterable
from typing import Final

from etcdscope.agent.sinks.queue import Queue
from etcdscope.core.diagnose.policy.kinds import is_part_of_outage
from etcdscope.model.incident import Incident, needing_attention
from etcdscope.model.source import STEADY_SCRAPE_SECONDS

# A working partner's last known evaluation is younger than this.
FRESH_SECONDS: Final = STEADY_SCRAPE_SECONDS + 15.0
# On a machine that shuts down, etcd may stop this long before the agent.
SHUTDOWN_SECONDS: Final = 120.0
_RECORD: Final = "pair-absence"


class Absence:
    """``seconds``: as far as this run has seen. ``unexplained``: without a lost machine."""

    def __init__(self, queue: Queue) -> None:
        self.seconds = self.unexplained = 0.0
        self._queue = queue
        self._started_at = self._updated_at = queue.clock.now()
        self._since = queue.load_records(_RECORD, float).get("")

    def update(self, observed_at: float | None, incidents: Iterable[Incident]) -> None:
        """Take the partner's last evaluation, if it is known, and our open incidents."""
        now = self._queue.clock.now()
        passed, self._updated_at = now - self._updated_at, now
        if observed_at is not None and now - observed_at < FRESH_SECONDS:
            self.seconds = self.unexplained = 0.0
            self._set_since(None)
            return
        since = self._since or observed_at or self._started_at
        self._set_since(since)
        self.seconds = now - max(since, self._started_at)
        if not any(_may_explain(one, since) for one in needing_attention(incidents)):
            self.unexplained += passed

    def _set_since(self, since: float | None) -> None:
        if since != self._since:
            self._since = since
            self._queue.save_record(_RECORD, "", since)


def _may_explain(incident: Incident, absent_since: float) -> bool:
    """A machine that was lost long before the partner is not the partner's."""
    lost = is_part_of_outage(incident) or "node-not-ready" in (incident.cause, *incident.effects)
    return lost and incident.since >= absent_since - SHUTDOWN_SECONDS
