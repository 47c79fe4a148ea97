"""How soon a lost quorum reaches a chat while all other clusters have lost a member. Needs root.

    python -m bench.capacity.chat --clusters 60

The set-up is that of `bench.capacity`, with the default waits and a stand-in for Slack. Two real
clusters stand behind the names that lose a member. A third has one name, and two of its members are
frozen twice: at the moment at which the others lose theirs, and when the chat is getting the burst
of their warnings.

Exit code 1: a message took longer than 15 s.
"""

import argparse
import asyncio
import json
import sys
import time
from collections.abc import Sequence
from itertools import cycle, islice
from math import inf
from typing import Final

from tests.agent.sinks.fakes import Request, receiving

from bench.capacity.fleet import WARM_UP_SECONDS, fleet_agent, real_clusters, reserve_agent_core
from bench.markdown import outcome, row, table
from bench.monitors import HERE
from etcdscope_lab.cluster import Lab

GOAL_SECONDS: Final = 15.0
TIMEOUT_SECONDS: Final = 40.0
# Seconds after the other clusters have lost their member.
QUORUM_LOST_AFTER: Final = (0.0, 65.0)
COLUMNS: Final = (
    "quorum lost after",
    "other clusters with an incident",
    "in the chat after",
    "goal",
)


async def delay_of_lost_quorum(lab: Lab, messages: Sequence[Request]) -> float:
    """Freeze two members until the chat has a message about it, and return the seconds."""
    known = len(messages)
    fault = await lab.fault("freeze", "m1,m2")
    try:
        while (delay := time.time() - fault.at.timestamp()) < TIMEOUT_SECONDS:
            texts = (message.body.decode() for message in messages[known:])
            if any("critical" in text and "Quorum lost" in text for text in texts):
                return delay
            await asyncio.sleep(0.05)
        return inf
    finally:
        await lab.heal()


async def run(size: int, warm_up: float) -> bool:
    prefix, passed = reserve_agent_core(), True
    async with real_clusters(3) as (victim, *others), receiving() as chat:
        labs = [victim, *islice(cycle(others), size)]
        async with fleet_agent(HERE, labs, len(labs), prefix, ("--slack", chat.url)) as agent:
            await asyncio.sleep(warm_up)
            await asyncio.gather(*(lab.fault("kill", "m1") for lab in others))
            began = time.time()
            print(table(COLUMNS, ()))
            for after in QUORUM_LOST_AFTER:
                await asyncio.sleep(began + after - time.time())
                delay = await delay_of_lost_quorum(victim, chat.requests)
                failing = sum(agent.clusters[name] is not victim for name in agent.not_healthy())
                met = delay <= GOAL_SECONDS
                print(
                    row((f"{after:.0f} s", failing, f"{delay:.1f} s", outcome(met=met))), flush=True
                )
                passed &= met
        print(
            "", "The chat got:", *(json.loads(one.body)["text"] for one in chat.requests), sep="\n"
        )
    return passed


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    add = parser.add_argument
    add("--clusters", type=int, default=60, help="clusters that lose one member")
    add("--warm-up", type=float, default=WARM_UP_SECONDS, help="healthy seconds before that")
    options = parser.parse_args()
    return 0 if asyncio.run(run(options.clusters, options.warm_up)) else 1


if __name__ == "__main__":
    sys.exit(main())
