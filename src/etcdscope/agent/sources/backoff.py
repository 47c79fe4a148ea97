"""Retries rarely what a member has refused. etcd counts each refusal as an error, or logs it."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Final, NamedTuple

from etcdscope.clients.etcd.errors import EtcdError

# The pause doubles with each refusal. A role that is granted later takes effect within the maximum.
FIRST_PAUSE_SECONDS: Final = 5.0
MAX_PAUSE_SECONDS: Final = 60.0


class _Refusal(NamedTuple):
    error: EtcdError
    at: float
    pause_seconds: float


class Backoff:
    """Guards one kind of request. ``is_refusal``: whether a retry would get the same error."""

    def __init__(self, is_refusal: Callable[[EtcdError], bool]) -> None:
        self._is_refusal = is_refusal
        self._refusals: dict[str, _Refusal] = {}

    def refusal(self, endpoint: str, at: float) -> EtcdError | None:
        """Return the endpoint's last refusal, unless a retry is due."""
        last = self._refusals.get(endpoint)
        return last.error if last and last.at <= at < last.at + last.pause_seconds else None

    @contextmanager
    def attempt(self, endpoint: str, at: float) -> Iterator[None]:
        """Run the block, or raise its last refusal again if no retry is due."""
        if refusal := self.refusal(endpoint, at):
            raise refusal.with_traceback(None)
        last = self._refusals.get(endpoint)
        try:
            yield
        except EtcdError as error:
            if self._is_refusal(error):
                pause = 2 * last.pause_seconds if last else FIRST_PAUSE_SECONDS
                self._refusals[endpoint] = _Refusal(error, at, min(pause, MAX_PAUSE_SECONDS))
            raise
        self.forget(endpoint)

    def forget(self, endpoint: str) -> None:
        self._refusals.pop(endpoint, None)
