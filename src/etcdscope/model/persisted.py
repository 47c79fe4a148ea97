"""State of a cluster that survives restarts of etcd and of etcdscope."""

from typing import Final

from msgspec import Struct, field

from etcdscope.model.closure import Closure
from etcdscope.model.cluster import Certificate
from etcdscope.model.disruption import ServiceRecord
from etcdscope.model.roster import RosterEntry
from etcdscope.model.values.location import MemberLocation

# Marks a change that happened while etcdscope was not running.
UNSEEN: Final = "unseen"


class HighWaterMark(Struct, frozen=True):
    """The highest value that a quorum of the members reached. ``at``: unix seconds."""

    value: float = 0.0
    at: float = 0.0


class KnownMember(Struct, frozen=True):
    """The last known state of one member.

    ``revision``, ``index``, ``term``: the highest values so far. ``version_at``: when it started to
    run its version. ``certificates``: (port, certificate).
    """

    id: str
    name: str
    peer_urls: tuple[str, ...] = ()
    client_urls: tuple[str, ...] = ()
    version: str = ""
    version_at: float = 0.0
    revision: float = 0.0
    index: float = 0.0
    term: float = 0.0
    certificates: tuple[tuple[str, Certificate], ...] = ()
    location: MemberLocation = field(default_factory=MemberLocation)


class IdentityChange(Struct, frozen=True):
    """An identity that changed, or a counter that went back or jumped.

    ``what``: cluster, member, certificate, version, voters, added, removed, revision or index;
    jump, for a revision that rose by more than writes can raise it; split, for a member that
    leads a cluster of its own beside the original one; or replaced, for an unrelated cluster at the
    same endpoints.
    ``member``: hex id, empty for the cluster. ``key``: the port of a certificate, or ``UNSEEN``.
    """

    what: str
    at: float
    member: str
    before: str | float
    after: str | float
    key: str = ""


class QuotaFiller(Struct, frozen=True):
    """Keys that an incident about the quota has blamed.

    ``prefix``: a Kubernetes resource, with or without a namespace, or the first directories of
    other keys. It is empty for the keys without a directory. ``key_bytes``: their mean size.
    ``peak_keys``, ``peak_bytes``: the most keys, and bytes in use, of the whole database.
    ``seen_at``: when the quota was last a problem.
    """

    prefix: str
    key_bytes: float = 0.0
    peak_keys: float = 0.0
    peak_bytes: float = 0.0
    seen_at: float = 0.0


class PersistedState(Struct, frozen=True):
    """The saved state of one cluster. ``home``: its id at first contact; ``cluster``: its id now.

    ``endpoints``: the polled URLs. ``term``: the highest of all members. ``platform``: the last one
    that was recognized, as in ``model/knowledge/place.py``. ``roster``: also has former members.
    ``kubernetes``: the last ``KubernetesUse``, if there was one.
    ``record``: its recent disruptions.
    """

    home: str = ""
    cluster: str = ""
    endpoints: tuple[str, ...] = ()
    members: tuple[KnownMember, ...] = ()
    revision: HighWaterMark = field(default_factory=HighWaterMark)
    index: HighWaterMark = field(default_factory=HighWaterMark)
    term: float = 0.0
    changes: tuple[IdentityChange, ...] = ()
    platform: str = ""
    fillers: tuple[QuotaFiller, ...] = ()
    closures: tuple[Closure, ...] = ()
    roster: tuple[RosterEntry, ...] = ()
    kubernetes: str = ""
    record: ServiceRecord = field(default_factory=ServiceRecord)

    def member(self, member_id: str) -> KnownMember | None:
        return next((m for m in self.members if m.id == member_id), None)

    def at(self, url: str) -> KnownMember | None:
        """Return the member that advertised this client URL."""
        return next((m for m in self.members if url in m.client_urls), None)


class EtcdLocation(Struct, frozen=True):
    """The etcd endpoints discovered through Kubernetes. ``files``: CA, certificate and key."""

    endpoints: tuple[str, ...] = ()
    files: tuple[str, ...] = ()
