"""Converts etcd's gRPC responses to immutable values.

Ids are hex without leading zeros, sizes are bytes. A missing number is 0 in proto3, unless the
member's version does not have the field: then it is None.
"""

from msgspec import Struct

from etcdscope.clients.etcd.proto import Message
from etcdscope.model.cluster import Alarm, Member, MemberList
from etcdscope.model.knowledge.behaviours import (
    HASH_NAMES_REVISION,
    STATUS_HAS_PROGRESS,
    STATUS_HAS_QUOTA,
)
from etcdscope.model.knowledge.version import Version, version_of

_ALARM_TYPES = {1: "NOSPACE", 2: "CORRUPT"}


class ResponseHeader(Struct, frozen=True):
    """Identifies the responding member. ``revision`` is 0 if the call does not read keys."""

    cluster_id: str
    member_id: str
    revision: int
    raft_term: int


class Status(Struct, frozen=True):
    """Maintenance.Status of one member.

    ``leader``: empty if the member has no leader.
    ``raft_term``: the term of the last applied entry.
    ``errors``: active alarms and "etcdserver: no leader".
    ``downgrade_to``: the target version of a downgrade in progress.
    ``password_withheld``: the reason if the user's password is not sent to this member.
    """

    cluster_id: str
    member_id: str
    revision: int
    version: str
    db_bytes: int
    db_in_use_bytes: int | None
    leader: str
    raft_index: int
    raft_applied_index: int | None
    raft_term: int
    is_learner: bool
    errors: tuple[str, ...] = ()
    db_quota: int | None = None
    storage_version: str = ""
    downgrade_to: str = ""
    transport: str = "grpc"
    password_withheld: str = ""


class Membership(Struct, frozen=True):
    """A member list, and the member that returned it."""

    header: ResponseHeader
    list: MemberList


class HashKV(Struct, frozen=True):
    """The hash of all keys up to ``hash_revision``.

    Before etcd 3.6, ``hash_revision`` is None and the hash covers the requested revision.
    """

    header: ResponseHeader
    hash: int
    compact_revision: int
    hash_revision: int | None


def hex_id(number: int) -> str:
    """Return an id as etcd prints it, "" for 0."""
    return f"{number:x}" if number else ""


def header(message: Message) -> ResponseHeader:
    raw = message.header
    return ResponseHeader(
        hex_id(raw.cluster_id), hex_id(raw.member_id), raw.revision, raw.raft_term
    )


def status(message: Message, transport: str = "grpc", password_withheld: str = "") -> Status:
    response_header, version = header(message), version_of(message.version)
    has_progress = STATUS_HAS_PROGRESS.holds_for(version)
    return Status(
        cluster_id=response_header.cluster_id,
        member_id=response_header.member_id,
        revision=response_header.revision,
        version=message.version,
        db_bytes=message.dbSize,
        db_in_use_bytes=message.dbSizeInUse if has_progress else None,
        leader=hex_id(message.leader),
        raft_index=message.raftIndex,
        raft_applied_index=message.raftAppliedIndex if has_progress else None,
        raft_term=message.raftTerm,
        is_learner=message.isLearner,
        errors=tuple(message.errors),
        db_quota=message.dbSizeQuota if STATUS_HAS_QUOTA.holds_for(version) else None,
        storage_version=message.storageVersion,
        downgrade_to=message.downgradeInfo.targetVersion if message.downgradeInfo.enabled else "",
        transport=transport,
        password_withheld=password_withheld,
    )


def membership(message: Message, *, linearizable: bool) -> Membership:
    members = tuple(
        Member(hex_id(row.ID), row.name, tuple(row.peerURLs), tuple(row.clientURLs), row.isLearner)
        for row in message.members
    )
    return Membership(header(message), MemberList(members, linearizable))


def alarms(message: Message) -> tuple[Alarm, ...]:
    raised = sorted((row.alarm, row.memberID) for row in message.alarms)
    return tuple(
        Alarm(_ALARM_TYPES.get(kind, str(kind)), hex_id(member)) for kind, member in raised
    )


def hash_kv(message: Message, version: Version | None) -> HashKV:
    hash_revision = message.hash_revision if HASH_NAMES_REVISION.holds_for(version) else None
    return HashKV(header(message), message.hash, message.compact_revision, hash_revision)
