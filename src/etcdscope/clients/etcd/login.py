"""Manages the authentication token of one endpoint, with backoff after a rejected password."""

import asyncio
from collections.abc import Awaitable, Callable, Coroutine
from typing import Final, TypeVar

from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.model.reading import Failure

# etcd runs bcrypt and logs a warning for each wrong password, so the pause doubles each time.
INITIAL_BACKOFF_SECONDS: Final = 5.0
MAX_BACKOFF_SECONDS: Final = 120.0
_NO_QUORUM: Final = ("no leader", "leader changed", "timed out", "deadline exceeded")
_TOKEN_RETRY_SECONDS: Final = 0.1

_T = TypeVar("_T")


class EtcdLogin:
    """Obtains a token in a task that outlives the call that needed it.

    A login needs a quorum, and on a busy member it takes longer than a poll may.
    ``authenticate`` returns the token, "" if etcd needs none, or None if it sent no password.
    ``token``: None while there is none. ``error``: why the last attempt failed.
    """

    def __init__(self, authenticate: Callable[[], Coroutine[None, None, str | None]]) -> None:
        self.token: str | None = None
        self.error: EtcdError | None = None
        self._authenticate = authenticate
        self._task: asyncio.Task[None] | None = None
        self._since = self._pause = self._retry_at = 0.0

    @property
    def paused(self) -> bool:
        """Return whether etcd has rejected the password too recently for another attempt."""
        return asyncio.get_running_loop().time() < self._retry_at

    @property
    def stalled(self) -> bool:
        """Return whether the login is still running, or failed with a sign of quorum loss."""
        if self._task and not self._task.done():
            return True
        if (error := self.error) is None:
            return False
        return error.failure is Failure.TIMEOUT or any(
            message in error.code for message in _NO_QUORUM
        )

    @property
    def age(self) -> float:
        """Return the seconds since the first of the stalled attempts began."""
        return asyncio.get_running_loop().time() - self._since

    def start(self) -> None:
        if self.token is not None or self.paused or (self._task and not self._task.done()):
            return
        if not self.stalled:
            self._since = asyncio.get_running_loop().time()
        self.error = None
        self._task = asyncio.create_task(self._attempt())

    async def wait(self, seconds: float | None = None) -> None:
        """Wait for the running attempt. It continues if this times out or is cancelled."""
        if (task := self._task) and not task.done():
            await asyncio.wait((task,), timeout=seconds)
        if task and task.done() and not task.cancelled():
            task.result()

    def discard(self, token: str | None) -> None:
        """Forget a token, unless another call has already replaced it."""
        if self.token == token:
            self.token = None

    async def aclose(self) -> None:
        if self._task:
            self._task.cancel()
            await asyncio.wait((self._task,))

    async def _attempt(self) -> None:
        try:
            self.token, self._pause = await self._authenticate(), 0.0
        except EtcdError as error:
            self.error = error
            if error.failure is Failure.UNAUTHENTICATED:
                self._pause = min(2 * self._pause or INITIAL_BACKOFF_SECONDS, MAX_BACKOFF_SECONDS)
                self._retry_at = asyncio.get_running_loop().time() + self._pause


async def retry_unknown_token(attempt: Callable[[], Awaitable[_T]], seconds: float) -> _T:
    """Repeat a call for up to ``seconds`` while the member rejects a token that was just issued.

    A simple token from another member is valid only once its Raft entry has been applied here.
    """
    loop = asyncio.get_running_loop()
    deadline = loop.time() + seconds
    while True:
        try:
            return await attempt()
        except EtcdError as error:
            if "invalid auth token" not in error.code or loop.time() >= deadline:
                raise
        await asyncio.sleep(_TOKEN_RETRY_SECONDS)
