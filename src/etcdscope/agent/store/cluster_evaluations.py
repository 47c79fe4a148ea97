"""Reads the evaluations of one cluster, which may be stored under several names."""

from collections.abc import AsyncGenerator, Collection, Sequence
from contextlib import AsyncExitStack, aclosing
from dataclasses import dataclass

from etcdscope.agent.store.archive import Archive
from etcdscope.agent.store.codec import FrameTally
from etcdscope.model.protocols import Evaluation
from etcdscope.model.source import SourceName


@dataclass(frozen=True)
class ClusterEvaluations:
    """``keys``: its names in the history. The first answer and a restore each begin a new one."""

    archive: Archive
    keys: Sequence[str]

    async def between(
        self,
        begin: float,
        end: float,
        tally: FrameTally | None = None,
        sources: Collection[SourceName] | None = None,
    ) -> AsyncGenerator[Evaluation]:
        """Yield what ``Archive.evaluations`` yields for all keys, merged by time."""
        async with AsyncExitStack() as stack:
            heads: dict[AsyncGenerator[Evaluation], Evaluation] = {}
            for key in self.keys:
                stream = self.archive.evaluations(key, begin, end, tally, sources)
                await stack.enter_async_context(aclosing(stream))
                if first := await anext(stream, None):
                    heads[stream] = first
            while heads:
                stream = min(heads, key=lambda one: heads[one].now)
                yield heads.pop(stream)
                if following := await anext(stream, None):
                    heads[stream] = following
