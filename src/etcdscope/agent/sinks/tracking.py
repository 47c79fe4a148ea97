"""An open incident as the router sees it: its labels, and which receivers know of it."""

import hashlib
import socket
from collections.abc import Mapping
from typing import Final

import msgspec
from msgspec import Struct, field

from etcdscope.agent.sinks.alert_keys import key_suffix, keyed_fault
from etcdscope.agent.sinks.notification import Notification
from etcdscope.core.diagnose.causes import may_take_quorum
from etcdscope.model.finding import Subject
from etcdscope.model.incident import Event, Incident, needing_attention
from etcdscope.model.incident_labels import (
    AGENT_CAUSES,
    built_in_labels,
    protected_causes,
)
from etcdscope.model.records import replace

# One expired certificate may hide hundreds of clusters. That is one problem.
_GROUPED_CAUSE: Final = "cluster-unobserved"


class ClusterLabels(Struct, frozen=True):
    """A monitored cluster. ``alone``: it is the only one, so that its events have no name.

    ``context``: the kubeconfig's context through which it is reached, if the user has named one.
    """

    name: str
    labels: Mapping[str, str] = field(default_factory=dict)
    alone: bool = False
    former_names: tuple[str, ...] = ()
    context: str = ""


class TrackedIncident(Struct):
    """The record of an incident that is open, or whose end is held back. It survives a restart.

    ``cluster``: the configured name. ``event``: the latest one. ``sent``: the last notification of
    each receiver that got the start. ``behind``: those of them that have missed a change.
    ``held_until``: no start is sent before this time.
    """

    cluster: str
    event: Event
    sent: dict[str, Notification] = field(default_factory=dict)
    behind: set[str] = field(default_factory=set)
    held_until: float = 0.0

    @property
    def incident(self) -> Incident:
        assert self.event.incident is not None
        return self.event.incident

    @property
    def needs_attention(self) -> bool:
        return self.incident.open and bool(needing_attention([self.incident]))

    def with_incident(self, incident: Incident) -> "TrackedIncident":
        """Return a copy with the version of the incident that a receiver is to get."""
        return replace(self, event=replace(self.event, incident=incident))

    @property
    def record_key(self) -> str:
        return f"{self.cluster} {self.incident.id}"

    @property
    def group(self) -> str:
        """Return the reason that it shares with other clusters; empty if it is sent by itself."""
        if self.incident.cause != _GROUPED_CAUSE:
            return ""
        return next((str(e.value) for e in self.incident.evidence if e.signal == "reason"), "")

    @property
    def agent(self) -> str:
        """Return the agent's host name if the incident is about the agent itself."""
        return socket.gethostname() if self.incident.cause in AGENT_CAUSES else ""

    def built_in_labels(self) -> dict[str, str]:
        return built_in_labels(self.incident, self.cluster)

    def protected_causes(self, *, quorum_lost: bool) -> frozenset[str]:
        """Return what a silence must name."""
        is_involved = quorum_lost and may_take_quorum(self.incident.cause)
        return protected_causes(self.incident, quorum_lost=is_involved)

    def fault_key(self) -> str:
        """Return a key of cluster, cause and subject. Unlike the id, it contains no time."""
        return self._key_of(*self.incident.fault)

    def alert_key(self, *, joins_outages: bool) -> str:
        """Return the key for an alert that is opened now."""
        cause, subject = keyed_fault(self.incident, joins_outages=joins_outages)
        return self._key_of(cause, subject) + key_suffix(self.incident, cause)

    def _key_of(self, cause: str, subject: Subject) -> str:
        owner = (self.agent,) if self.agent else (self.cluster, self.incident.cluster)
        fault = self.group or (*owner, subject.kind, subject.key())
        digest = hashlib.sha256(msgspec.json.encode(fault)).hexdigest()[:24]
        return f"etcdscope-{cause}-{digest}"
