"""The history of a simulated cluster whose leader froze once, behind the real API and web UI."""

from contextlib import asynccontextmanager

from tests.simulation.run import agent_of
from tests.simulation.scenario import parse
from tests.virtual_time import T0

from etcdscope.agent.store.archive import Archive
from etcdscope.ui.web.handle import ONLY, ClusterHandle
from etcdscope.ui.web.server import serving

# 06:50:10 UTC on 22 November 2026. The three minutes around QUIET end before it.
FROZEN, QUIET = T0 + 210, T0 + 70
SCENARIO = "cluster m1 m2 m3 leader=m1\n210s m1 frozen\n218s m1 continued\n340s end"


def simulate(data_dir):
    """Write the history, and return the agent's last state."""
    return agent_of(parse(SCENARIO), data_dir).state


@asynccontextmanager
async def served(data_dir, state):
    async with Archive.open(data_dir) as archive:
        keys = tuple(await archive.clusters())
        handle = ClusterHandle(ONLY, lambda: state, archive=archive, stored_as=lambda: keys)
        async with serving("127.0.0.1:0", "", [handle], lambda: state.evaluated_at) as server:
            yield server.url
