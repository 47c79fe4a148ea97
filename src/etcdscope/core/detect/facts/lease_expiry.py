"""Leases in etcd that expire together, although their clients were renewing them.

The leases of Kubernetes' Events and of caches are never renewed, and are meant to expire.
"""

from typing import Final

from msgspec import Struct

from etcdscope.model.disruption import MOST
from etcdscope.model.signal import LEASES_EXPIRED, LEASES_GRANTED, LEASES_RENEWED, LEASES_REVOKED
from etcdscope.model.timeseries.measurements import Measurements
from etcdscope.model.timeseries.window import Window, cached_per_window

# Fewer leases than this belong to a single client that has ended.
MIN_EXPIRED: Final = 10
# Leases that were last renewed at about the same time expire within this time of each other.
TOGETHER_SECONDS: Final = 45.0


class Expiry(Struct, frozen=True):
    began: float
    until: float
    leases: float


@cached_per_window
def mass_expiry(window: Window) -> Expiry | None:
    """Return the recent expiry of most leases. Only the leader counts expiries and renewals."""
    for member in window.voters:
        measured = Measurements(window, member.id)
        over = TOGETHER_SECONDS + measured.scrape_interval
        if (measured.increase(LEASES_EXPIRED, over=over) or 0.0) < MIN_EXPIRED:
            continue
        steps = [step for step in measured.steps(LEASES_EXPIRED, over=over) if step.increase]
        expired = sum(step.increase for step in steps)
        granted, revoked = (window.number(member.id, s) for s in (LEASES_GRANTED, LEASES_REVOKED))
        left = max((granted or 0.0) - (revoked or 0.0), 0.0)
        renewals = measured.increase(LEASES_RENEWED, over=LEASES_RENEWED.keep) or 0.0
        if expired >= MIN_EXPIRED and expired > MOST * (expired + left) and renewals >= expired:
            return Expiry(steps[0].start, steps[-1].end, expired)
    return None
