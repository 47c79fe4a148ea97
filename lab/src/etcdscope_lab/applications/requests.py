"""Applications whose requests etcd begins to refuse for what they contain."""

import json
import os
from collections.abc import Awaitable, Callable
from functools import cached_property
from typing import Final

import aiohttp

from etcdscope_lab.applications.application import Application, key, value
from etcdscope_lab.gateway import encoded
from etcdscope_lab.member import LabMember
from etcdscope_lab.spec import KIB

# etcd's defaults of --max-request-bytes and --max-txn-ops are 1.5 MiB and 128.
LARGE_BYTES: Final = 1_600 * KIB
MANY_OPERATIONS: Final = 129


class ValuesTooLarge(Application):
    """Let every value of an application outgrow etcd's limit of 1.5 MiB."""

    name = "values-too-large"
    failing = ("write",)
    error = "request is too large"

    async def write(self, member: LabMember) -> None:
        content = self._large if self.spoiled else value()
        await self.ask(member, "write", "kv/put", key=key(member.name), value=content)

    @cached_property
    def _large(self) -> str:
        return encoded(os.urandom(LARGE_BYTES))


class TransactionsTooLong(Application):
    """Let every transaction of an application outgrow etcd's limit of 128 operations."""

    name = "transactions-too-long"
    failing = ("write",)
    error = "too many operations"

    async def write(self, member: LabMember) -> None:
        numbers = range(MANY_OPERATIONS if self.spoiled else 4)
        puts = [{"request_put": {"key": key(f"batch/{n}"), "value": value()}} for n in numbers]
        await self.ask(member, "write", "kv/txn", success=puts)


class RevisionUnknown(Application):
    """Let an application read at a revision that etcd has not reached, as after a restore."""

    name = "revision-unknown"
    failing = ("read",)
    error = "future revision"

    async def read(self, member: LabMember) -> None:
        revision = self.revision + (1_000_000 if self.spoiled else 0)
        await self.ask(member, "read", "kv/range", key=key(member.name), revision=str(revision))


class WatchesCompacted(Application):
    """Compact the revision from which an application resumes its watches, again and again."""

    name = "watches-compacted"
    failing = ("watch",)
    error = "compacted"

    _stale_revision = 0

    def jobs(self) -> list[Callable[[LabMember], Awaitable[None]]]:
        return [*super().jobs(), self._watch]

    async def spoil(self) -> None:
        self._stale_revision = self.revision
        for _ in range(2):
            answer = await self.lab.call("kv/put", key=key("filler"))
        await self.lab.call("kv/compaction", revision=answer["header"]["revision"])
        await super().spoil()

    async def _watch(self, member: LabMember) -> None:
        """Hold a watch, and log each response. `spoil` ends it, as a lost connection would."""
        was_spoiled = self.spoiled
        start = self._stale_revision if was_spoiled else 0
        request = {"create_request": {"key": key(member.name), "start_revision": str(start)}}
        url = f"{member.gateway_url}/v3/watch"
        try:
            async with self.session.post(url, json=request, headers=self.headers) as response:
                async for line in response.content:
                    result = json.loads(line).get("result", {})
                    if "compact_revision" in result:
                        self.note(member, "watch", f"compacted at {result['compact_revision']}")
                        return
                    if self.spoiled != was_spoiled:
                        return
                    if "events" in result:
                        self.note(member, "watch")
        except (aiohttp.ClientError, OSError, ValueError) as error:
            self.note(member, "watch", f"no response: {error!r}")
