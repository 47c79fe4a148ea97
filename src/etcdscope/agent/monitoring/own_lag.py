"""Turns the durations that a late agent has measured into ranges.

The true duration lies between the measured one less the agent's lag, and the measured one. A
reading keeps the lower end as the value, which can prove a fault. It keeps the width of the range
as ``loop_lag`` of the member, from which ``core/detect/facts/agent_lag.py`` restores the upper end.
"""

from typing import Final

from etcdscope.model.reading import Observation, Reading
from etcdscope.model.records import replace
from etcdscope.model.signal import (
    LINEARIZABLE_SECONDS,
    LOOP_LAG,
    RAFT_STATUS_SECONDS,
    STATUS_SECONDS,
)
from etcdscope.runtime.clock import LAG_TOLERANCE_SECONDS

# Other durations, such as those of connects and serializable reads, only excuse a slow response.
# They stay as they were measured, since their upper end is the one that blames nobody.
EVIDENCE_OF_FAULTS: Final = frozenset({LINEARIZABLE_SECONDS, RAFT_STATUS_SECONDS, STATUS_SECONDS})


def lower_end(measured: float, lag: float) -> float:
    return max(measured - lag, 0.0) if lag > LAG_TOLERANCE_SECONDS else measured


def with_ranges(reading: Reading, lag: float) -> Reading:
    """Return the reading of a poll during which the agent was held up for ``lag`` seconds."""
    if lag <= LAG_TOLERANCE_SECONDS:
        return reading
    observations: list[Observation] = []
    for observation in reading.observations:
        signal, measured = observation.signal, observation.value
        if signal in EVIDENCE_OF_FAULTS and isinstance(measured, float):
            least = lower_end(measured, lag)
            observations.append(Observation(signal, least))
            observations.append(Observation(LOOP_LAG, measured - least, signal.name))
        else:
            observations.append(observation)
    return replace(reading, observations=tuple(observations))
