"""Finds where a run begins in stored evaluations: the agent, or a cluster's engine, has started."""

from typing import Final

from etcdscope.model.protocols import Evaluation
from etcdscope.model.signal import PERSISTED, RESUMED
from etcdscope.model.source import SourceName

# What a run restores from the previous one. Before format 5, nothing else marked its start.
START_SIGNALS: Final = frozenset({PERSISTED, RESUMED})


def starts_a_run(evaluation: Evaluation) -> bool:
    if evaluation.scope:
        return evaluation.scope.first
    own = (reading for reading in evaluation.readings if reading.source is SourceName.SELF)
    return any(one.signal in START_SIGNALS for reading in own for one in reading.observations)
