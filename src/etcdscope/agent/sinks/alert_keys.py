"""The keys by which a pager tells alerts apart.

A pager adds an event with a known key to the open alert. If somebody has acknowledged that alert,
nobody is notified. A problem that gets worse therefore gets a new key, and the old one is resolved.

A key follows from the present fault and not from its past, so that both agents of a pair choose the
same one, even if only one of them has sent the milder fault.
"""

from collections.abc import Collection
from itertools import chain, count
from typing import Final

from msgspec import Struct

from etcdscope.core.diagnose.causes import ONE_INCIDENT_PER_CLUSTER
from etcdscope.core.diagnose.policy.kinds import is_part_of_outage, urgent_causes
from etcdscope.model.finding import CLUSTER, Severity, Subject
from etcdscope.model.incident import Incident

# Each message names so many replaced keys, in case the one that replaced a key was dropped.
MAX_REPLACED: Final = 5
_OUTAGE: Final = "quorum-lost"
# Only one agent of a pair may have this fault, so it must not hide an outage that the other sees.
_UNREACHABLE: Final = "cluster-unreachable"


class AlertKeys(Struct, frozen=True, omit_defaults=True):
    """``replaced``: the earlier keys of the thread, oldest first. Their alerts must be resolved."""

    current: str = ""
    replaced: tuple[str, ...] = ()

    def followed_by(self, key: str) -> "AlertKeys":
        return AlertKeys(key, (*self.replaced, self.current)[-MAX_REPLACED:])


def keyed_fault(incident: Incident, *, joins_outages: bool) -> tuple[str, Subject]:
    """Return the cause and subject in a key, without what two agents may diagnose differently.

    ``joins_outages``: the receiver gets all incidents of an outage in one thread.
    """
    if incident.severity is not Severity.CRITICAL:
        return incident.fault
    if joins_outages and is_part_of_outage(incident) and incident.cause != _UNREACHABLE:
        return _OUTAGE, CLUSTER
    if incident.cause in ONE_INCIDENT_PER_CLUSTER:
        return incident.cause, CLUSTER
    return incident.fault


def key_suffix(incident: Incident, cause: str) -> str:
    """Return how bad the fault is. A warning and an outage have no suffix."""
    usual = Severity.CRITICAL if cause in (_OUTAGE, _UNREACHABLE) else Severity.WARNING
    severity = [] if incident.severity is usual else [str(incident.severity)]
    # The limit keeps a key within PagerDuty's 255 characters.
    damage = sorted(urgent_causes(incident) - {cause})[:5]
    return "".join(f"-{word}" for word in (*severity, *damage))


def unused_key(wanted: str, used: Collection[str]) -> str:
    """Number a key if it is used. Unlike a time, the number is the same at both agents."""
    candidates = chain([wanted], (f"{wanted}-{number}" for number in count(2)))
    return next(key for key in candidates if key not in used)


class ReplacedAlerts:
    """Remembers which replaced alerts a receiver has resolved, so that it does so only once."""

    def __init__(self) -> None:
        self._resolved: dict[str, set[str]] = {}  # by thread

    def unresolved(self, thread: str, keys: AlertKeys) -> list[str]:
        resolved = self._resolved.setdefault(thread, set())
        resolved.intersection_update(keys.replaced)  # an older key may be used again
        return [key for key in keys.replaced if key not in resolved]

    def mark_resolved(self, thread: str, key: str) -> None:
        self._resolved[thread].add(key)

    def forget(self, thread: str) -> None:
        self._resolved.pop(thread, None)
