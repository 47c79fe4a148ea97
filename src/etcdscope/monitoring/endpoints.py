"""Chooses the endpoints of one cluster that are polled."""

from collections.abc import Collection, Sequence
from typing import Final

from etcdscope.model.timeseries.window import Window
from etcdscope.sources.discover import choose_from_window, normalise_url, proxy_notices

# The time between two checks of whether a duplicate URL still leads to the same member.
RECHECK_DUPLICATES_SECONDS: Final = 60.0


class PolledEndpoints:
    """``given``: the configured endpoints. ``notices``: what the user should know about them."""

    def __init__(self, given: Sequence[str]) -> None:
        self.notices: tuple[str, ...] = ()
        self._given = given
        self._chosen: Collection[str] = ()
        self._proxy_notices: dict[str, str] = {}  # by endpoint
        self._stopped_at: dict[str, float] = {}  # by endpoint

    def choose(self, window: Window, now: float) -> Collection[str]:
        recently = now - RECHECK_DUPLICATES_SECONDS
        dropped = [e for e in self._given if self._stopped_at.get(e, 0.0) > recently]
        self._proxy_notices |= proxy_notices(window)
        direct = [e for e in self._given if normalise_url(e) not in self._proxy_notices]
        choice = choose_from_window(
            window, direct or self._given, dropped, self._chosen, tried=self._stopped_at
        )
        self._chosen = choice.endpoints
        self.notices = (*choice.notices, *(self._proxy_notices.values() if direct else ()))
        return choice.endpoints

    def stopped(self, endpoint: str, now: float) -> None:
        self._stopped_at[endpoint] = now
