"""What a receiver is sent: an event, with the labels of its cluster and a link."""

from collections.abc import Mapping
from urllib.parse import quote

from msgspec import Struct, field
from msgspec.structs import asdict

from etcdscope.agent.sinks.alert_identity import AlertIdentity
from etcdscope.agent.sinks.alert_keys import AlertKeys
from etcdscope.agent.sinks.present import Present
from etcdscope.model.incident import Event, EventKind, Incident
from etcdscope.model.incident_labels import UNNAMED
from etcdscope.model.records import replace
from etcdscope.model.thread_state import ThreadState


class NotificationThread(Struct, frozen=True):
    """What stays the same from the start of an incident to its end, at one receiver.

    ``key``: the same for every agent that reports this fault. ``cluster``: the configured name, or
    else the id. ``summary``, ``at``: the title and time of the first notification. ``name``: the
    configured name only. ``location``: where the member runs. ``agent``: its host, if the agent
    itself has failed. ``alias``: what people read instead of the id.
    """

    key: str = ""
    cluster: str = ""
    summary: str = ""
    at: float = 0.0
    labels: Mapping[str, str] = field(default_factory=dict)
    url: str = ""
    name: str = ""
    location: Mapping[str, str] = field(default_factory=dict)
    agent: str = ""
    alias: str = ""


class Delay(Struct, frozen=True):
    """By how many seconds a message is late. ``outdated``: a later one of its thread is queued."""

    seconds: float
    outdated: bool = False


class Notification(Event, frozen=True):
    """A queued event. Only one about an incident has a ``thread``, an ``alert`` and ``keys``.

    ``reminder``: nothing has changed, but the incident is still open. ``state``: what the
    notification policy remembers after this message. ``present``: of the cluster. ``alert``: the
    cause and subject in the labels of its alert. ``keys``: of its alerts at a pager.
    ``delay``: set at its delivery, if that is late.
    """

    thread: NotificationThread = NotificationThread()
    reminder: bool = False
    state: ThreadState = ThreadState()
    present: Present = Present()
    alert: AlertIdentity | None = None
    keys: AlertKeys = AlertKeys()
    delay: Delay | None = None

    @classmethod
    def of(cls, event: Event, thread: NotificationThread) -> "Notification":
        return cls(**asdict(event) | {"thread": thread})

    @property
    def about(self) -> Incident:
        assert self.incident is not None, f"a {self.kind} event has no incident"
        return self.incident

    @property
    def resolved(self) -> bool:
        """Return whether the fault is over. That of a merged incident is not."""
        return self.kind is EventKind.CLOSED and not self.about.merged_into

    @property
    def all_alert_keys(self) -> frozenset[str]:
        return frozenset({self.keys.current, *self.keys.replaced})

    @property
    def cluster_title(self) -> str:
        """Return what people call the cluster."""
        return self.thread.alias or self.thread.cluster


class Summary(Struct, frozen=True):
    """One message that stands for the notifications of several incidents, oldest first."""

    notifications: tuple[Notification, ...]

    @property
    def url(self) -> str:
        """Return the address of the page that lists the incidents of all clusters."""
        page = self.notifications[-1].thread.url.rpartition("#")[0]
        return page and f"{page}#/incidents"


Message = Notification | Summary


def incident_url(external_url: str, cluster_name: str, incident_id: str) -> str:
    """Return the address of an incident on the agent's page; empty without ``--external-url``."""
    if not external_url:
        return ""
    cluster, incident = quote(cluster_name or UNNAMED, safe=""), quote(incident_id, safe="")
    return f"{external_url.rstrip('/')}/#/c/{cluster}/incident/{incident}"


def closing_event(incident: Incident, at: float, note: str = "") -> Event:
    """End an incident that no evaluation has closed; by default, its cluster left."""
    if not note:
        incident, note = (
            replace(incident, ended_by="removal"),
            "The cluster is no longer monitored.",
        )
    ended = replace(incident, closed_at=at, note=note)
    return Event(EventKind.CLOSED, at, incident.cluster, ended, cluster_name=incident.cluster_name)
