"""The member list as raft changes it: a starting point, and the log entries that follow.

Before 3.6, etcd starts from the v2 store in its raft snapshot. The list in its database is only a
copy, and often a wrong one: 3.5.1 to 3.5.19 never update a record, and a restore with 3.4 leaves
the former members in it. From 3.6 on, etcd starts from the database.
"""

import re
from collections.abc import Iterable, Mapping
from enum import IntEnum
from typing import Final, NamedTuple

import msgspec
from google.protobuf.message import DecodeError
from msgspec import Struct, field

from etcdscope.clients.etcd.disk_messages import parse
from etcdscope.clients.etcd.proto import Message
from etcdscope.clients.etcd.raft_snapshot import V2Node, v2_directories
from etcdscope.clients.etcd.stored_members import StoredMember
from etcdscope.model.knowledge.version import Version, version_of
from etcdscope.model.records import replace

_ENTRY_CONF_CHANGE: Final = 1
_ATTRIBUTES: Final = re.compile(rb"/0/members/([0-9a-f]{1,16})/attributes")
_VERSION: Final = b"/0/version"
_PATH_WITHIN_BYTES: Final = 64  # only a request's id and method precede its path


class ChangeKind(IntEnum):
    """raftpb.ConfChangeType, and the request with which a member publishes its name and URLs."""

    ADD = 0
    REMOVE = 1
    UPDATE = 2
    ADD_LEARNER = 3
    PUBLISH = -1


class _ChangedMember(StoredMember):
    promoted: bool = field(name="isPromote", default=False)


class MemberChange(NamedTuple):
    entry: int
    kind: ChangeKind
    member_id: int
    member: _ChangedMember


class MembersAtIndex(Struct, frozen=True):
    """The members after the log entry ``index``. etcd never uses a removed id again.

    ``former``: the last records of removed members, as far as the log still has them.
    """

    index: int = 0
    members: Mapping[int, StoredMember] = field(default_factory=dict)
    removed: frozenset[int] = frozenset()
    former: Mapping[int, StoredMember] = field(default_factory=dict)

    @property
    def voters(self) -> frozenset[int]:
        return frozenset(key for key, member in self.members.items() if not member.learner)

    @property
    def known(self) -> frozenset[int]:
        """Return the ids of all members so far."""
        return self.removed.union(self.members)

    def at_address(self, member: StoredMember) -> int | None:
        """Return the id of the member that has one of the peer URLs of ``member``."""
        urls = set(member.peer_urls or ())
        sharing = (key for key, one in self.members.items() if urls & set(one.peer_urls or ()))
        return next(sharing, None)

    def after(self, changes: Iterable[MemberChange], index: int) -> "MembersAtIndex":
        """Return the list after a later entry."""
        current = self
        for change in changes:
            if self.index < change.entry <= index:
                current = _applied(current, change)
        return replace(current, index=max(index, self.index))


def list_in_v2_store(store: bytes, index: int) -> MembersAtIndex | None:
    """Return the list in a raft snapshot, if it has one that can be decoded."""
    try:
        cluster = v2_directories(store).get("0", V2Node())
        members = {int(key, 16): _v2_member(node) for key, node in cluster.list("members").items()}
        removed = frozenset(int(key, 16) for key in cluster.list("removed_members"))
    except (ValueError, RecursionError):
        return None
    return MembersAtIndex(index, members, removed) if members else None


def version_in_v2_store(store: bytes) -> Version | None:
    try:
        cluster = v2_directories(store).get("0", V2Node()).children or {}
    except (ValueError, RecursionError):
        return None
    return version_of(cluster.get("version", V2Node()).value)


def version_in_entry(entry: Message) -> Version | None:
    """Return the cluster version that a log entry sets, as it does before 3.6."""
    if entry.data.find(_VERSION, 0, _PATH_WITHIN_BYTES) < 0:
        return None
    try:
        request = parse("Request", entry.data)
    except DecodeError:
        return None
    return version_of(request.value.decode(errors="replace")) if request.path == _VERSION else None


def _v2_member(node: V2Node) -> StoredMember:
    fields: dict[str, object] = {}
    for part in (node.children or {}).values():  # raftAttributes and attributes
        fields |= msgspec.json.decode(part.value, type=dict[str, object])
    return msgspec.convert(fields, StoredMember)


def member_change(entry: Message) -> MemberChange | None:
    """Return what a log entry asks to change in the member list."""
    try:
        if entry.type == _ENTRY_CONF_CHANGE:
            change = parse("ConfChange", entry.data)
            member = msgspec.json.decode(change.context or b"{}", type=_ChangedMember)
            return MemberChange(entry.index, ChangeKind(change.type), change.member_id, member)
        if _ATTRIBUTES.search(entry.data, 0, _PATH_WITHIN_BYTES):
            request = parse("Request", entry.data)
            if request.method == b"PUT" and (path := _ATTRIBUTES.fullmatch(request.path)):
                member = msgspec.json.decode(request.value, type=_ChangedMember)
                return MemberChange(entry.index, ChangeKind.PUBLISH, int(path[1], 16), member)
    except (DecodeError, ValueError, RecursionError):
        pass
    return None


def _applied(before: MembersAtIndex, change: MemberChange) -> MembersAtIndex:
    """A rejected change is in the log too. See ValidateConfigurationChange in etcd."""
    member_id, members = change.member_id, dict(before.members)
    if change.kind is ChangeKind.REMOVE:
        if record := members.pop(member_id, None):
            former = {**before.former, member_id: record}
            return MembersAtIndex(before.index, members, before.removed | {member_id}, former)
    elif member_id not in before.removed and (member := _changed(before, change)):
        return replace(before, members=members | {member_id: member})
    return before


def _changed(before: MembersAtIndex, change: MemberChange) -> StoredMember | None:
    old, new = before.members.get(change.member_id), change.member
    free = before.at_address(new) in (None, change.member_id)
    if old is None:
        adds = change.kind in (ChangeKind.ADD, ChangeKind.ADD_LEARNER) and not new.promoted
        # Only from 3.6 on can etcd be told to allow a second learner; its database then has it.
        second_learner = new.learner and len(before.voters) < len(before.members)
        added = StoredMember(new.name, new.peer_urls, new.client_urls, new.learner)
        return added if adds and free and not second_learner else None
    if change.kind is ChangeKind.PUBLISH:
        return replace(old, name=new.name, client_urls=new.client_urls)
    if change.kind is ChangeKind.UPDATE:
        return replace(old, peer_urls=new.peer_urls, learner=new.learner) if free else None
    return replace(old, learner=False) if new.promoted else None
