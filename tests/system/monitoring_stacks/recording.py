"""Scrapes of a real etcd through planned work and three faults.

python -m tests.system.monitoring_stacks.recording    # records them again, in 27 minutes
"""

import asyncio
import time
from functools import cache
from pathlib import Path

import aiohttp
import msgspec

from etcdscope.inputs import zstd
from etcdscope_lab.cluster import Lab, LabSpec
from etcdscope_lab.spec import LoadSpec

FILE = Path(__file__).parents[2] / "recorded/scrapes/3.5.json.zst"
INTERVAL = 15
# Seconds since the start. Each fault outlasts the hold time of its alerting rule.
RESTARTS = (181, 216, 251)
KILL, KILL_ENDS = 391, 841
OUTAGE, OUTAGE_ENDS = 1021, 1261
NOSPACE, END = 1471, 1620
KILLED, LOST = 2, (0, 1)


class RecordedScrape(msgspec.Struct):
    """``samples``: by series, as /metrics writes it; empty if the scrape failed."""

    at: float
    took: float
    samples: dict[str, float]


@cache
def recorded() -> list[list[RecordedScrape]]:
    """Return the scrapes of each member."""
    text = zstd.decompress(FILE.read_bytes())
    return msgspec.json.decode(text, type=list[list[RecordedScrape]])


async def _scrape(url: str, start: float, offset: int) -> list[RecordedScrape]:
    scrapes = []
    for at in range(offset, END, INTERVAL):
        await asyncio.sleep(start + at - time.time())
        began = time.time()
        try:
            async with asyncio.timeout(10), aiohttp.request("GET", url) as answer:
                samples = _samples(await answer.text())
            samples["process_start_time_seconds"] -= start
        except (aiohttp.ClientError, TimeoutError):
            samples = {}
        scrapes.append(RecordedScrape(at, round(time.time() - began, 3), samples))
    return scrapes


def _samples(page: str) -> dict[str, float]:
    """Leave out Go's runtime, and the gRPC counters of errors that never occurred."""
    lines = (
        line.rpartition(" ") for line in page.splitlines() if not line.startswith(("#", "go_"))
    )
    return {
        series: float(value)
        for series, _, value in lines
        if float(value) or not series.startswith("grpc_") or 'grpc_code="OK"' in series
    }


async def _inject(lab: Lab, start: float) -> None:
    async def until(second: int) -> None:
        await asyncio.sleep(start + second - time.time())

    for second, member in zip(RESTARTS, lab.members, strict=True):
        await until(second)
        await lab.restart_member(member.name)
    for begin, end, numbers in ((KILL, KILL_ENDS, [KILLED]), (OUTAGE, OUTAGE_ENDS, LOST)):
        await until(begin)
        await lab.fault("kill", [lab.members[number].name for number in numbers])
        await until(end)
        await lab.heal()
    await until(NOSPACE)
    await lab.fault("quota")


async def record() -> None:
    spec = LabSpec(
        version="3.5",
        network="loopback",
        quota_bytes=64 << 20,
        election_ms=3000,
        directory=Path("/dev/shm"),
        load=LoadSpec(rate=3, keys=20, watches=0, leases=0),
    )
    async with Lab.start(spec) as lab:
        await asyncio.sleep(INTERVAL)
        start = round(time.time())
        scraping = (_scrape(m.metrics_url, start, 5 * n) for n, m in enumerate(lab.members))
        _, *scrapes = await asyncio.gather(_inject(lab, start), *scraping)
        FILE.write_bytes(zstd.compress(msgspec.json.encode(scrapes), 15))


if __name__ == "__main__":
    asyncio.run(record())
