"""The judge's client. It uses etcd's JSON gateway, and no code of etcdscope."""

import asyncio
import base64
import time
from collections.abc import Callable
from contextlib import suppress
from itertools import count, pairwise
from typing import Final

from etcdscope_lab.cluster import Lab, LabError, LabMember
from etcdscope_lab.gateway import encoded

INTERVAL_S: Final = 0.1
REQUEST_S: Final = 3.0
_KEY: Final = encoded(b"/stops/written")


class Writer:
    """Writes ten times a second, through each running voter in turn."""

    def __init__(self, lab: Lab) -> None:
        self._lab = lab
        self._confirmed: list[tuple[float, float]] = []  # when a write was sent, and confirmed

    async def run(self) -> None:
        async with asyncio.TaskGroup() as writes:
            for number in count():
                if voters := [m for m in self._lab.members if m.running and not m.learner]:
                    writes.create_task(self._write(voters[number % len(voters)]))
                await asyncio.sleep(INTERVAL_S)

    async def _write(self, member: LabMember) -> None:
        sent = time.monotonic()
        value = encoded(str(sent).encode())
        with suppress(LabError, TimeoutError):
            async with asyncio.timeout(REQUEST_S):
                await self._lab.gateway.call(member.gateway_url, "kv/put", key=_KEY, value=value)
            self._confirmed.append((sent, time.monotonic()))

    async def writes_again(self, within: float) -> None:
        """Wait until a write succeeds that is sent from now on, or until the time is over."""
        since = time.monotonic()
        await _until(lambda: any(sent > since for sent, _ in self._confirmed), within)

    def longest_pause(self, since: float) -> float:
        """Return the longest time without a confirmed write, from ``since`` until now."""
        times = (since, *(at for _, at in self._confirmed if at > since), time.monotonic())
        return max(later - earlier for earlier, later in pairwise(times))

    async def reaches(self, member: LabMember, within: float) -> bool:
        """Return whether the member's own copy gets a write that is sent from now on."""
        since = time.monotonic()
        with suppress(TimeoutError):
            async with asyncio.timeout(within):
                while member.running:
                    if await self._newest_at(member) > since:
                        return True
                    await asyncio.sleep(2 * INTERVAL_S)
        return False

    async def _newest_at(self, member: LabMember) -> float:
        with suppress(LabError, TimeoutError, KeyError):
            async with asyncio.timeout(REQUEST_S):
                read = await self._lab.gateway.call(
                    member.gateway_url, "kv/range", key=_KEY, serializable=True
                )
            return float(base64.b64decode(read["kvs"][0]["value"]))
        return 0.0


async def _until(holds: Callable[[], bool], within: float) -> None:
    deadline = time.monotonic() + within
    while not holds() and time.monotonic() < deadline:  # noqa: ASYNC110
        await asyncio.sleep(INTERVAL_S)
