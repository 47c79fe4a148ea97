"""Chooses the endpoints of one cluster that are polled."""

from collections.abc import Collection, Sequence
from typing import Final

from etcdscope.agent.sources.discover import (
    balanced_urls,
    choose_from_window,
    normalise_url,
    proxy_notices,
)
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.window import Window

# The time between two checks of whether a duplicate URL still leads to the same member.
RECHECK_DUPLICATES_SECONDS: Final = 60.0


class PolledEndpoints:
    """``given``: the configured endpoints. ``notices``: what the user should know about them."""

    def __init__(self, given: Sequence[str]) -> None:
        self.notices: tuple[str, ...] = ()
        self._given = given
        self._chosen: Collection[str] = ()
        self._proxy_notices: dict[str, str] = {}  # by endpoint
        self._balancers: set[str] = set()
        self._stopped_at: dict[str, float] = {}  # by endpoint

    def choose(self, window: Window, now: float) -> Collection[str]:
        recently = now - RECHECK_DUPLICATES_SECONDS
        dropped = [e for e in self._given if self._stopped_at.get(e, 0.0) > recently]
        self._proxy_notices |= proxy_notices(window)
        direct = [e for e in self._given if normalise_url(e) not in self._proxy_notices]
        unused = self._needless_balancers(window)
        configured = [e for e in direct or self._given if normalise_url(e) not in unused]
        choice = choose_from_window(
            window, configured, dropped, self._chosen, tried=self._stopped_at
        )
        self._chosen = choice.endpoints
        self.notices = (*choice.notices, *(self._proxy_notices.values() if direct else ()))
        return choice.endpoints

    def _needless_balancers(self, window: Window) -> Collection[str]:
        """A balancer mixes up the members' measurements, so it is used only to find them."""
        self._balancers |= balanced_urls(window)
        given = {*map(normalise_url, self._given)} if self._balancers else set()
        advertised_url_works = self._balancers and any(
            source is SourceName.STATUS and target.failure is None and url not in given
            for (source, url), target in window.targets.items()
        )
        return self._balancers if advertised_url_works else ()

    def stopped(self, endpoint: str, now: float) -> None:
        self._stopped_at[endpoint] = now
