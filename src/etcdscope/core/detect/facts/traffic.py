"""Throughput from the leader to its followers."""

from etcdscope.model.signal import PEER_RECEIVED_BYTES
from etcdscope.model.timeseries.measurements import Measurements
from etcdscope.model.timeseries.window import Window, cached_per_window

# A limited link delivers less than this share of another link's rate, but more than heartbeats.
LOW_THROUGHPUT_RATIO = 0.75
MIN_BULK_BYTES_PER_SECOND = 20_000.0
# Rates come from recent scrapes, except those that are too close together to give a rate.
THROUGHPUT_LOOKBACK_SECONDS = 5.5
MIN_SCRAPE_GAP_SECONDS = 0.5


@cached_per_window
def receive_rates(window: Window, leader_id: str, member: str) -> tuple[float, ...]:
    """Return the bytes per second that the member received from the leader, for each scrape."""
    steps = Measurements(window, member).steps(
        PEER_RECEIVED_BYTES, leader_id, over=THROUGHPUT_LOOKBACK_SECONDS
    )
    return tuple(step.rate for step in steps if step.seconds > MIN_SCRAPE_GAP_SECONDS)


@cached_per_window
def has_steady_low_throughput(window: Window, leader_id: str, member: str) -> bool:
    """Return whether bulk data arrives in every second, but less than another member receives.

    This indicates a saturated link. A lossy link carries almost nothing in some seconds.
    """
    rates = receive_rates(window, leader_id, member)
    return receives_less(window, leader_id, member) and min(rates) > MIN_BULK_BYTES_PER_SECOND


@cached_per_window
def receives_less(window: Window, leader_id: str, member: str) -> bool:
    """Return whether the member receives less from the leader than another one.

    Latency alone does not reduce throughput.
    """
    own_rates = receive_rates(window, leader_id, member)
    others = [
        rates
        for m in window.voters
        if m.id not in (leader_id, member) and (rates := receive_rates(window, leader_id, m.id))
    ]
    if len(own_rates) < 2 or not others:
        return False
    best_rate = max(sum(rates) / len(rates) for rates in others)
    return (
        MIN_BULK_BYTES_PER_SECOND
        < sum(own_rates) / len(own_rates)
        < LOW_THROUGHPUT_RATIO * best_rate
    )
