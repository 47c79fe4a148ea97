"""Which of etcdscope's polls the clients of etcd feel, within one run.

    python -m bench.client_latency                 # ten minutes with `watch`
    python -m bench.client_latency --control       # the same without it: every ratio should be 1

Runs with and without the agent cannot be compared: a shared machine changes more within seconds
than a monitor changes it. An idle agent polls at fixed moments of the clock: a burst every half
second, and /metrics in every tenth burst. So the writes just before a burst are writes without us,
and they see the same machine as those a moment later. What outlasts a burst, such as garbage that
etcd collects later, counts on both sides: the ratios are lower bounds.
"""

import argparse
import asyncio
import random
import statistics
import time
from collections.abc import Callable, Sequence
from contextlib import nullcontext
from itertools import groupby

from bench.monitors import process, watch
from etcdscope.sources.metrics import MetricsSource
from etcdscope.sources.raft_status import RaftStatusSource
from etcdscope_lab.cluster import Lab
from etcdscope_lab.spec import LabSpec, LoadSpec

LOAD = LoadSpec(rate=200)
# `watch` polls faster during its first ten seconds.
SETTLE_S = 13.0
BURST_S = RaftStatusSource.schedule.interval
SCRAPE_S = MetricsSource.schedule.interval
# A write that is sent so long before a burst may still meet it.
BEFORE_S = 0.02
# By then the members have answered a burst without /metrics.
OVER_S = 0.08

Write = tuple[float, float]  # when it was sent, and how long it took


def outside_scrapes(sent: float) -> bool:
    """Return whether it lies in a half second without a scrape."""
    return (sent + BEFORE_S) % SCRAPE_S >= BURST_S


def undisturbed(sent: float) -> bool:
    """Return whether no poll was under way."""
    return outside_scrapes(sent) and OVER_S <= sent % BURST_S < BURST_S - BEFORE_S


def p99(writes: Sequence[Write], counts: Callable[[float], bool]) -> float:
    """Return the seconds within which 99 % of the writes that count were done."""
    took = sorted(seconds for sent, seconds in writes if counts(sent))
    return took[len(took) * 99 // 100]


def ratio(writes: Sequence[Write], counts: Callable[[float], bool]) -> str:
    """Return their p99 against that of undisturbed writes, with its 95 % confidence interval.

    Slow writes come together, so the bootstrap draws whole slices from one scrape to the next.
    """
    slices = [list(one) for _, one in groupby(sorted(writes), lambda w: w[0] // SCRAPE_S)]
    draw = random.Random(0)
    drawn = ([w for one in draw.choices(slices, k=len(slices)) for w in one] for _ in range(200))
    ratios = [p99(some, counts) / p99(some, undisturbed) for some in drawn]
    low, *_, high = statistics.quantiles(ratios, n=40)
    return f"{p99(writes, counts) / p99(writes, undisturbed):.3f} ({low:.3f} to {high:.3f})"


async def main() -> None:
    """Take the figures and print them."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=float, default=600.0)
    parser.add_argument("--members", type=int, default=3)
    parser.add_argument("--rate", type=float, default=LOAD.rate, help="writes a second")
    parser.add_argument("--control", action="store_true", help="start no agent")
    parser.add_argument("--apart", action="store_true", help="the agent gets only idle cores")
    asked = parser.parse_args()
    load = LoadSpec(rate=asked.rate)
    async with Lab.start(LabSpec(asked.members, "3.5", "loopback", load=load)) as lab:
        argv = ("chrt", "--idle", "0") * asked.apart + watch(lab)
        async with nullcontext() if asked.control else process(*argv):
            calm = time.time() + SETTLE_S
            await asyncio.sleep(SETTLE_S + asked.seconds)
            assert lab.load
            writes = [one for one in lab.load.requests() if one[0] > calm]
    print(f"{len(writes)} writes; undisturbed p99: {1000 * p99(writes, undisturbed):.1f} ms")
    print(f"with all polls: {ratio(writes, lambda _: True)}")
    print(f"with all but /metrics: {ratio(writes, outside_scrapes)}")


if __name__ == "__main__":
    asyncio.run(main())
