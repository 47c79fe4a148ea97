"""A simulated history: the agent restarts twice, misses one election, and then sees an outage."""

from tests.simulation.run import agent_of
from tests.simulation.scenario import parse
from tests.virtual_time import T0

STOPPED, RESTARTED, OUTAGE = T0 + 40, T0 + 70, T0 + 160
SCENARIO = """cluster m1 m2 m3 leader=m1
40s agent restarts down=30s
90s agent restarts down=40s
100s m1 frozen
108s m1 continued
160s m1 frozen
160s m2 frozen
180s m1 continued
180s m2 continued
240s end"""


def simulate(data_dir):
    """Write the history, and return the agent's last state."""
    return agent_of(parse(SCENARIO), data_dir).state
