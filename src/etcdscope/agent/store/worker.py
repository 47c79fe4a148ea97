"""A thread that runs blocking jobs in order."""

import asyncio
import threading
from collections.abc import Callable
from concurrent.futures import Future
from queue import SimpleQueue
from typing import Any, Self, TypeVar

from etcdscope.runtime.threads import complete

T = TypeVar("T")


class Worker:
    """A daemon thread: the agent can exit even while a write to a hung disk blocks."""

    def __init__(self, name: str) -> None:
        self._jobs: SimpleQueue[tuple[Future[Any], Callable[[], Any]] | None] = SimpleQueue()
        self._thread = threading.Thread(target=self._work, name=name, daemon=True)

    async def __aenter__(self) -> Self:
        self._thread.start()
        return self

    async def __aexit__(self, *_: object) -> None:
        self._jobs.put(None)

    async def do(self, job: Callable[..., T], *args: object) -> T:
        return await asyncio.wrap_future(self.submit(job, *args))

    def submit(self, job: Callable[..., T], *args: object) -> Future[T]:
        """Queue ``job(*args)``; the caller handles the exception of the future."""
        future: Future[T] = Future()
        self._jobs.put((future, lambda: job(*args)))
        return future

    def _work(self) -> None:
        while (job := self._jobs.get()) is not None:
            complete(*job)
