"""The truth of a run: what a client got that wrote through each member.

A write is bad if it failed or was slow. A member's service at a moment is decided by the writes
that were sent through it in the span before that moment.
"""

import asyncio
import time
from bisect import bisect_right
from collections.abc import Callable, Iterable, Iterator, Sequence
from enum import IntEnum
from typing import Final

import aiohttp
from msgspec import Struct

from etcdscope_lab.cluster import Lab, LabMember
from etcdscope_lab.gateway import encoded

WRITES_PER_SECOND: Final = 3
TIMEOUT_SECONDS: Final = 5.0
# The median of a healthy member is 10 ms, and 50 ms on a saturated machine.
SLOW_SECONDS: Final = 0.2
SPAN_SECONDS: Final = 4.0
# docs/notifications.md: a longer pause begins a new episode.
PAUSE_SECONDS: Final = 5.0


class Service(IntEnum):
    WELL = 0
    BADLY = 1  # at least half of the writes were bad
    NOT_AT_ALL = 2  # no write completed


class Write(Struct, frozen=True, array_like=True):
    """``sent`` is Unix time. ``seconds`` is None if the write failed or timed out."""

    member: str
    sent: float
    seconds: float | None

    @property
    def is_bad(self) -> bool:
        return self.seconds is None or self.seconds > SLOW_SECONDS


class Clients:
    """Answers what the clients of each member got at a moment."""

    def __init__(self, members: Sequence[str], writes: Iterable[Write]) -> None:
        self.members = members
        ordered = sorted(writes, key=lambda write: write.sent)
        self._writes = {name: [one for one in ordered if one.member == name] for name in members}

    def writes(self, member: str, after: float, until: float) -> list[Write]:
        writes = self._writes[member]
        first, last = (bisect_right(writes, at, key=lambda one: one.sent) for at in (after, until))
        return writes[first:last]

    def service(self, member: str, at: float) -> Service:
        """Return the service in the span before ``at``. Without a write, nothing has failed."""
        writes = self.writes(member, at - SPAN_SECONDS, at)
        if not writes or 2 * sum(write.is_bad for write in writes) < len(writes):
            return Service.WELL
        completed = any(write.seconds is not None for write in writes)
        return Service.BADLY if completed else Service.NOT_AT_ALL

    def sustained(self, member: str, at: float) -> Service:
        """Return the better service of the last two spans, which gives an observer time to look."""
        return min(self.service(member, at - SPAN_SECONDS), self.service(member, at))

    def failing(self, at: float) -> list[str]:
        return [member for member in self.members if self.sustained(member, at)]

    def is_outage(self, at: float) -> bool:
        return all(self.sustained(member, at) is Service.NOT_AT_ALL for member in self.members)

    def mostly_succeed(self, at: float) -> bool:
        """Return whether most writes completed in each of the last two spans, and in the next."""
        for until in (at - SPAN_SECONDS, at, at + SPAN_SECONDS):
            after = until - SPAN_SECONDS
            sent = [w for m in self.members for w in self.writes(m, after - TIMEOUT_SECONDS, until)]
            ends = (write.sent + write.seconds for write in sent if write.seconds is not None)
            due = sum(write.sent > after for write in sent)
            if 2 * sum(after < end <= until for end in ends) <= due:
                return False
        return True

    def any_completed(self, after: float, until: float) -> bool:
        """Return whether a write was both sent and completed in that period."""
        writes = (write for name in self.members for write in self.writes(name, after, until))
        return any(one.seconds is not None and one.sent + one.seconds <= until for one in writes)

    def bad_episodes(self, members: Sequence[str], after: float, until: float) -> "Episodes":
        """Return the periods in which one of these members did not serve well."""

        def bad_since(at: float) -> float | None:
            failing = (member for member in members if self.service(member, at))
            spans = (self.writes(member, at - SPAN_SECONDS, at) for member in failing)
            return min((one.sent for span in spans for one in span if one.is_bad), default=None)

        return _episodes(bad_since, after, until, PAUSE_SECONDS)

    def outages(self, after: float, until: float) -> "Episodes":
        """Return the periods in which no write completed through any member."""

        def out_since(at: float) -> float | None:
            out = all(self.service(member, at) is Service.NOT_AT_ALL for member in self.members)
            return at - SPAN_SECONDS if out else None

        return _episodes(out_since, after, until, 0.0)


Episodes = list[tuple[float, float]]


def each_second(after: float, until: float) -> Iterator[float]:
    """Yield moments a second apart, of which ``until`` is the last."""
    return (until - back for back in range(int(until - after), -1, -1))


def _episodes(
    since: Callable[[float], float | None], after: float, until: float, pause: float
) -> Episodes:
    episodes: Episodes = []
    for at in each_second(after, until):
        if (began := since(at)) is None:
            continue
        if episodes and round(at - episodes[-1][1]) <= pause + 1:
            episodes[-1] = episodes[-1][0], at
        else:
            episodes.append((max(began, after), at))
    return episodes


async def keep_writing(lab: Lab, writes: list[Write]) -> None:
    """Write through each member until cancelled. A write does not wait for the one before it."""
    session = aiohttp.ClientSession(
        connector=aiohttp.TCPConnector(limit=0),
        headers={"Authorization": lab.gateway.token} if lab.gateway.token else {},
    )

    async def write(member: LabMember) -> None:
        put = {"key": encoded(f"/bench/{member.name}".encode()), "value": encoded(b"x")}
        sent, seconds = time.time(), None
        try:
            async with (
                asyncio.timeout(TIMEOUT_SECONDS),
                session.post(f"{member.gateway_url}/v3/kv/put", json=put) as response,
            ):
                await response.read()
                seconds = round(time.time() - sent, 4) if response.ok else None
        except (aiohttp.ClientError, OSError):  # includes the timeout
            seconds = None
        writes.append(Write(member.name, round(sent, 3), seconds))

    async with session, asyncio.TaskGroup() as group:
        while True:
            for member in lab.members:
                group.create_task(write(member))
            await asyncio.sleep(1 / WRITES_PER_SECOND)
