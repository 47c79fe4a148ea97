"""Evidence about a member from its scrape status and from the metrics of its peers."""

from etcdscope.core.detect.facts.liveness import responds
from etcdscope.core.detect.facts.scrapes import (
    failing_target,
)
from etcdscope.model.finding import (
    Evidence,
)
from etcdscope.model.signal import (
    ACTIVE_PEERS,
)
from etcdscope.model.timeseries.window import Window


def failed_scrape(window: Window, member_id: str) -> Evidence:
    """Return the error of the member's last scrape as evidence."""
    target = failing_target(window, member_id)
    if target is None:
        says = "Prometheus has no new scrape of it"
        return Evidence("up", "none", source="Prometheus", member=member_id, says=says)
    return Evidence("up", 0.0, source="Prometheus", member=member_id, says=target.detail)


_CONNECTED = {True: "is connected to", False: "cannot connect to"}


def peer_links(window: Window, member_id: str) -> tuple[Evidence, ...]:
    """Return which peers are connected to the member."""
    return tuple(
        window.evidence(m.id, ACTIVE_PEERS, value, says=f"{m.label} {_CONNECTED[bool(value)]} it")
        for m in window.members
        if m.id != member_id
        and (value := window.number(m.id, ACTIVE_PEERS, member_id)) is not None
        and responds(window, m.id)
    )
