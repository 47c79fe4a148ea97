"""Alerts of the user's own Prometheus rules."""

from collections.abc import Mapping

from msgspec import Struct


class FiredAlert(Struct, frozen=True):
    """One period in which an alert was firing.

    ``since``, ``until``: its first and last evaluation in Unix seconds. ``until`` is None if the
        alert is still firing.
    ``labels``: all labels except the alert's name and state.
    """

    name: str
    labels: Mapping[str, str]
    since: float
    until: float | None = None

    def fired(self, since: float, until: float) -> bool:
        """Return whether the alert was firing at any moment between two times."""
        return self.since <= until and (self.until is None or self.until >= since)
