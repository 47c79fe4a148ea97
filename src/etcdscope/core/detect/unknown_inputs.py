"""The blind spots for metrics that stay unknown although scrapes succeed: one for each reason."""

from collections.abc import Iterable, Iterator, Mapping, Sequence

from etcdscope.model.finding import CLUSTER, BlindSpot
from etcdscope.model.knowledge.version import version_of
from etcdscope.model.signal import HAS_LEADER, SERVER_VERSION, VERSION, Signal
from etcdscope.model.source import STEADY_SCRAPE_SECONDS
from etcdscope.model.text.formatting import elapsed, join_with_and
from etcdscope.model.timeseries.measurements import MISSING, Measurements
from etcdscope.model.timeseries.window import Window

# A rate needs three scrapes.
_SCRAPES_PER_RATE = 3
# By signal: the ids of the detectors that need it.
NeededBy = Mapping[Signal, Sequence[str]]


def needed_by(needs: Iterable[tuple[str, Iterable[Signal]]]) -> NeededBy:
    by_signal: dict[Signal, list[str]] = {}
    for detector, signals in needs:
        for signal in signals:
            by_signal.setdefault(signal, []).append(detector)
    return by_signal


def missing_series(
    window: Window, needs: NeededBy, source: str, remedy: str
) -> Iterator[BlindSpot]:
    """Name the series that successful scrapes lack."""
    scraped = [Measurements(window, m.id) for m in window.members if window.fresh(m.id, HAS_LEADER)]
    missing = [
        (member.id, signal)
        for member in scraped
        for signal in needs
        if member.why_unknown(signal) is MISSING and _is_exposed(window, member.id, signal)
    ]
    if missing:
        members = window.labels({member for member, _ in missing})
        names = {SERVER_VERSION if signal is VERSION else signal.names[0] for _, signal in missing}
        reason = f"scrapes of {members} lack {join_with_and(sorted(names))}"
        yield BlindSpot(source, CLUSTER, reason, remedy, _hidden(needs, (s for _, s in missing)))


def rare_scrapes(window: Window, needs: NeededBy) -> Iterator[BlindSpot]:
    """Report that brief faults may fall between the agent's scrapes."""
    interval = max((Measurements(window, m.id).scrape_interval for m in window.members), default=0)
    if interval > STEADY_SCRAPE_SECONDS:
        reason = (
            f"metrics are read every {elapsed(interval)}, so a fault that only they show may go"
            f" unreported if it lasts less than {elapsed(_SCRAPES_PER_RATE * interval)}"
        )
        remedy = "lower --scrape-interval"
        yield BlindSpot("metrics-interval", CLUSTER, reason, remedy, _hidden(needs, needs))


def _hidden(needs: NeededBy, signals: Iterable[Signal]) -> tuple[str, ...]:
    return tuple(sorted({detector for signal in signals for detector in needs[signal]}))


def _is_exposed(window: Window, member: str, signal: Signal) -> bool:
    """Return whether the member exposes the metric, so that a scrape could have it."""
    if signal.by in ("From", "To"):  # it appears with the first message to or from a peer
        scraped = bool(window.interval) and len(window.voters) > 1
        return scraped and window.number(member, HAS_LEADER) == 1
    version = version_of(window.string(member, VERSION, within=VERSION.keep))
    if version is None:
        return signal.first is None or bool(window.interval)
    return signal.first is None or version >= signal.first
