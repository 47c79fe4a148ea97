"""Replaces the operating system's clock and threads, the two sources of nondeterminism."""

from collections.abc import Iterator
from concurrent.futures import Future
from contextlib import ExitStack, contextmanager
from functools import partial
from types import SimpleNamespace
from unittest.mock import patch

from tests.virtual_time import T0, VirtualLoop

from etcdscope.agent.store.worker import Worker
from etcdscope.runtime.cpu_time import CpuTime
from etcdscope.runtime.threads import complete


class InlineWorker(Worker):
    """Runs each job at once, in the caller's thread."""

    async def __aenter__(self):
        return self

    def submit(self, job, *args):
        future = Future()
        complete(future, partial(job, *args))
        return future


@contextmanager
def virtual_machine(loop: VirtualLoop) -> Iterator[None]:
    """Let the agent read the time from the loop, and write to its disk without delay."""

    def in_thread(work):
        return loop.create_task(InlineWorker("blocking").do(work))

    replacements = {
        "etcdscope.runtime.clock.time": SimpleNamespace(
            monotonic=loop.time, time=lambda: T0 + loop.time() + loop.clock_ahead
        ),
        "etcdscope.runtime.clock.cpu_time": lambda: CpuTime(0.0, loop.waited_for_cpu),
        "etcdscope.agent.sources.poll.perf_counter": loop.time,
        "etcdscope.agent.sources.probe.perf_counter": loop.time,
        "etcdscope.agent.sinks.queue.in_thread": in_thread,
        "etcdscope.agent.store.archive.Worker": InlineWorker,
        "etcdscope.agent.store.history.Worker": InlineWorker,
        "etcdscope.agent.store.worker.Worker": InlineWorker,
    }
    with ExitStack() as stack:
        for name, replacement in replacements.items():
            stack.enter_context(patch(name, replacement))
        yield
