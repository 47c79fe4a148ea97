"""Members, roles and quorum arithmetic."""

from enum import StrEnum

from msgspec import Struct


class Role(StrEnum):
    """A member's raft role. Whether it is a learner, frozen or down is stored elsewhere."""

    LEADER = "leader"
    FOLLOWER = "follower"
    CANDIDATE = "candidate"
    PRE_CANDIDATE = "pre-candidate"
    UNKNOWN = "unknown"


class Member(Struct, frozen=True):
    """One entry of a member list.

    ``id`` is hexadecimal without leading zeros. ``name`` is empty if the member has never started.
    """

    id: str
    name: str
    peer_urls: tuple[str, ...] = ()
    client_urls: tuple[str, ...] = ()
    is_learner: bool = False

    @property
    def started(self) -> bool:
        """Return whether the member has ever joined: etcd learns its name at that moment."""
        return bool(self.name)

    @property
    def label(self) -> str:
        """Return the member's name, or its id if it has never started."""
        return self.name or self.id


class MemberList(Struct, frozen=True):
    """The member list that one member returned; ``linearizable`` if a quorum confirmed it."""

    members: tuple[Member, ...]
    linearizable: bool = False

    @property
    def voters(self) -> tuple[Member, ...]:
        return tuple(m for m in self.members if not m.is_learner)


class Alarm(Struct, frozen=True):
    """An active alarm. ``member`` is empty if etcd does not report one (CORRUPT before 3.6)."""

    kind: str  # NOSPACE or CORRUPT
    member: str = ""


class Hashed(Struct, frozen=True):
    """The hash of all keys up to a revision. Comparable only if both revisions are equal."""

    hash: int
    revision: int
    compact_revision: int


# The extended key usages of TLS, as OpenSSL names them.
SERVER_AUTH, CLIENT_AUTH = "serverAuth", "clientAuth"


class Certificate(Struct, frozen=True):
    """A certificate that a server presented.

    ``names``: its DNS names and IP addresses (SANs).
    ``authority``: the issuer's key identifier in hex, or the issuer's name if there is none.
    ``not_after``: the expiry time in Unix seconds. ``not_before`` is 0 in older recordings.
    ``self_signed``: true for certificates such as those that ``--auto-tls`` creates.
    ``lacks``: which of SERVER_AUTH and CLIENT_AUTH its extended key usage does not allow.
    """

    fingerprint: str
    serial: str
    subject: str
    issuer: str
    authority: str
    names: tuple[str, ...]
    not_after: float
    self_signed: bool = False
    not_before: float = 0.0
    lacks: tuple[str, ...] = ()


# The name of the evidence for each URL at which one of several processes with one id answers.
SAME_ID_AT = "same_id_at"

# Through a Prometheus that drops etcd's ids, a member is identified by its scrape target.
# Because of the space, such an id is never inserted into a command.
UNKNOWN_ID_PREFIX = "target "


def quorum(voters: int) -> int:
    return voters // 2 + 1


def tolerance(voters: int) -> int:
    """Return how many voters can fail without a loss of quorum."""
    return max(voters - quorum(voters), 0)
