"""What the repair of a fault does on purpose, and a chat therefore need not be told.

For example, whoever rebuilds a cluster after a lost quorum stops its last member, forces a cluster
of one, and adds learners. Each of these would be a fault at any other time.
"""

from collections.abc import Mapping, Sequence
from functools import cache
from itertools import chain
from typing import Final

from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.detect.causality import KUBERNETES
from etcdscope.core.detect.facts.shutdown import STOPPED_GRACEFULLY
from etcdscope.core.diagnose.persist import SAME_RESTART_SECONDS
from etcdscope.model.finding import CLUSTER
from etcdscope.model.incident import Incident
from etcdscope.model.remedy import Procedure, Remedy

# A repair that stays in one state for longer has stalled, and that state is reported.
REPAIR_SECONDS: Final = 600.0
# After a restore, the next restart of an API server is expected within this time.
CLIENT_RESTART_SECONDS: Final = 90.0
FORCED: Final = "forced-single-voter"
_REWOUND: Final = "revision-rewound"
_WIPED: Final = ("data-dir-empty", CLUSTER)
_JOINING: Final = frozenset({"learner-stuck", "member-never-started", "voters-even"})
_ONE_STOPPED: Final = frozenset({"member-down"})
_ALL_STOPPED: Final = frozenset({"cluster-unreachable", "quorum-lost"})
# A restart, a defragmentation and a move of the leader are only notes, so they need no entry.
_INTENDED: Final[Mapping[Procedure, frozenset[str]]] = {
    Procedure.REPLACE_MEMBER: _ONE_STOPPED | _JOINING,
    Procedure.REPLACE_MACHINE: _ONE_STOPPED | _JOINING,
    Procedure.REPLACE_DIVERGED: _ONE_STOPPED | _JOINING,
    Procedure.REJOIN_MEMBER: _ONE_STOPPED | _JOINING,
    Procedure.ADD_LEARNER: _JOINING,
    Procedure.RECOVER_QUORUM: _ALL_STOPPED | _JOINING | {FORCED, _REWOUND},
    Procedure.RESTORE: _ALL_STOPPED,
    Procedure.FIND_BACKUP: _ALL_STOPPED,
    Procedure.RESTORE_FILE: _ALL_STOPPED | _JOINING,
}


def is_part_of_repair(
    incident: Incident, reported: Incident, others: Sequence[Incident], *, restored: bool
) -> bool:
    """Return whether a procedure in the runbook of the ``reported`` fault brings this incident.

    ``others``, the cluster's incidents, must show that somebody is at work: a missing member counts
    only if it was stopped gracefully, and a new one only if it takes the place of another.
    ``restored``: a restore has ended the fault. Its steps also stop and restart the API servers.
    """
    if incident.cause in KUBERNETES:
        return restored or reported.fault == _WIPED
    if incident.fault == reported.fault or incident.cause not in _intended_by(reported.cause):
        return False
    if incident.cause in (FORCED, _REWOUND):
        return True
    if incident.cause in _JOINING:
        return any(one.cause in (FORCED, "membership-changing") for one in others)
    stopped = {one.subject for one in others if one.open and one.cause == "member-stopped"}
    if incident.subject == CLUSTER:
        # The notes about the stops close once they add up to an outage.
        was_stopped = any(one.signal == STOPPED_GRACEFULLY for one in incident.evidence)
        is_rebuilt = any(one.open and one.cause in (FORCED, _REWOUND) for one in others)
        return bool(stopped) or was_stopped or is_rebuilt
    return incident.subject == reported.subject and incident.subject in stopped


def seconds_to_wait(incident: Incident) -> float:
    """A forced cluster looks like a restore until its member list is read. A real one is news."""
    return SAME_RESTART_SECONDS if incident.cause == _REWOUND else REPAIR_SECONDS


@cache
def _intended_by(cause: str) -> frozenset[str]:
    steps = (step for one in DETECTORS if one.id == cause for step in chain(*one.all_runbooks))
    procedures = {step.procedure for step in steps if isinstance(step, Remedy)}
    return frozenset(chain.from_iterable(_INTENDED.get(one, ()) for one in procedures))
