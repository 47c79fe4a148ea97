"""The members of the inspected cluster, and the directory of each. Pure."""

import re
from collections.abc import Sequence
from pathlib import PurePath

from etcdscope.clients.etcd.membership import MembersAtIndex
from etcdscope.clients.etcd.stored_members import StoredMember
from etcdscope.core.runbooks.stopped import data_directory
from etcdscope.model.cluster import Alarm, quorum
from etcdscope.model.knowledge.place import pod_named_by
from etcdscope.model.plan import CORRUPT, ClusterState, MemberFacts
from etcdscope.model.records import replace
from etcdscope.tools.inspect.member import InspectedMember
from etcdscope.tools.inspect.member_lists import amended, with_attributes
from etcdscope.tools.inspect.ranking import best_of, is_complete


class Roster:
    """``current``: the newest member list. ``directories``: the one to use for each member id.

    ``former``: directories of removed members whose address is free.
    ``unplaced``: directories that do not show whose they are.
    """

    def __init__(
        self, inspected: Sequence[InspectedMember], platform: str, host_data_dir: str
    ) -> None:
        self._platform, self._host_data_dir = platform, host_data_dir
        self._inspected = inspected
        self._trusted = [one for one in inspected if not one.stray]
        self._lists = [each for one in inspected for each in (one.pending, one.stored)]
        self._lists += (MembersAtIndex(members=one.pending.former) for one in inspected)
        self._listed = _newest_list(self._trusted)
        self.current = with_attributes(self._listed, self._lists)
        self.directories: dict[int, InspectedMember] = {}
        self.former: list[InspectedMember] = []
        self.unplaced: list[InspectedMember] = []
        for key in self.current.members:
            if copies := [one for one in self._trusted if one.id == key]:
                self.directories[key] = best_of(copies) or copies[0]
        for one in inspected:
            if one.stray or one.id not in self.current.members:
                self._place(one)
        if len(self.unplaced) == len(self._vacant()) == 1:
            self.directories[self._vacant()[0]] = self.unplaced.pop()

    def _place(self, one: InspectedMember) -> None:
        own = self._own_record(one)
        if not one.id or not self.current.members:
            self._place_by_name(one)
        elif key := self.current.at_address(own) or (one.id in self.current.members and one.id):
            # Beside a successor that has run, this is only an old copy.
            if one.stray or not self._listed.members[key].client_urls:
                self.directories.setdefault(key, one)
        elif self._was_member(one) and all(
            self._own_record(other).peer_urls != own.peer_urls for other in self.former
        ):
            self.former.append(one)

    def _place_by_name(self, one: InspectedMember) -> None:
        words = _last_words(one.report.path)
        vacant = [key for key in self._vacant() if self.current.members[key].name in words]
        removed = [
            key
            for each in self._lists
            for key, record in each.members.items()
            if key in self.current.removed and record.name in words
            if self.current.at_address(record) is None
        ]
        if len(vacant) == 1:
            self.directories[vacant[0]] = one
        elif removed and not one.id:
            self._place(replace(one, report=replace(one.report, member_id=f"{removed[0]:x}")))
        else:
            self.unplaced.append(one)

    def _was_member(self, one: InspectedMember) -> bool:
        """A directory of an unrelated cluster is never touched."""
        related = any(one.report.cluster_id == other.report.cluster_id for other in self._trusted)
        return one.id in self.current.removed or (one.stray and related)

    def _own_record(self, one: InspectedMember) -> StoredMember:
        lists = (one.pending, one.stored, *self._lists)
        own = next((each.members[one.id] for each in lists if one.id in each.members), None)
        alone = MembersAtIndex(members={one.id: own or StoredMember()})
        return with_attributes(alone, self._lists).members[one.id]

    def _vacant(self) -> list[int]:
        return [key for key in self.current.members if key not in self.directories]

    def outsiders(self) -> list[InspectedMember]:
        """Return the directories that cannot belong to a listed member."""
        return self.unplaced if self.current.members and not self._vacant() else []

    def unseen(self) -> list[int]:
        """Return the members of which no directory was read."""
        return self._vacant() if len(self._vacant()) > len(self.unplaced) else []

    def startable(self) -> dict[int, InspectedMember]:
        """Of several copies of a member, only the newest may start: the others lack its votes."""
        return {
            key: one for key, one in self.directories.items() if one.id == key and is_complete(one)
        }

    def is_quorum(self, ids: Sequence[int]) -> bool:
        """Return whether they are a majority now, and by the list under which they would elect."""
        lists = [self.current]
        if leader := _longest_log(list(self.startable().values())):
            lists.append(leader.members)
        return all(len(one.voters.intersection(ids)) >= quorum(len(one.voters)) for one in lists)

    def key_of(self, directory: InspectedMember) -> int | None:
        return next((key for key, one in self.directories.items() if one is directory), None)

    def facts(self, key: int) -> MemberFacts:
        return self._facts(key, self.current.members[key], self.directories.get(key))

    def facts_of(self, directory: InspectedMember) -> MemberFacts:
        key = self.key_of(directory) or directory.id
        return self._facts(
            key, self.current.members.get(key) or self._own_record(directory), directory
        )

    def cluster(self) -> ClusterState:
        members = sorted(map(self.facts, self.current.members), key=lambda one: one.label)
        # The revision of a damaged database may be any number.
        sound = [one.report for one in self._inspected if one.report.database == "intact"]
        return ClusterState(
            members=tuple(members),
            complete=bool(members),
            alarms=(Alarm(CORRUPT),) if any(one.alarm_active for one in self._trusted) else (),
            revision=max((one.revision or 1 for one in sound), default=None),
        )

    def _facts(
        self, key: int, stored: StoredMember, directory: InspectedMember | None
    ) -> MemberFacts:
        inspected = directory.data_dir if directory else ""
        data_dir = data_directory(self._platform, inspected, self._host_data_dir)
        wal_dir = directory.wal_dir if directory else ""
        if wal_dir and data_dir != inspected:
            wal_dir = "WAL_DIR"  # the inspected one is a copy too
        versions = (one.report.cluster_version for one in self._trusted)
        pod, namespace = pod_named_by(next(iter(stored.peer_urls or ()), ""))
        return MemberFacts(
            id=f"{key:x}" if key else "",
            name=stored.name,
            node=stored.name if self._platform == "kubeadm" else "",
            node_assumed=self._platform == "kubeadm",
            pod=pod,
            namespace=namespace,
            endpoint=next(iter(stored.client_urls or ()), ""),
            peer_url=",".join(stored.peer_urls or ()),
            data_dir=data_dir,
            wal_dir=wal_dir,
            paths_from_user=(data_dir + wal_dir).isprintable(),
            version=min(filter(None, versions), default=""),
            is_learner=stored.learner,
        )


def _last_words(path: str) -> set[str]:
    """Return what may be a member's name in paths such as copies/m1/etcd and m1.tgz."""
    return {re.sub(r"\.(?:tar|tgz|zip)\b.*", "", part) for part in PurePath(path).parts[-2:]} - {""}


def _longest_log(members: Sequence[InspectedMember]) -> InspectedMember | None:
    return max(
        members,
        key=lambda one: (one.report.last_term or 0, one.report.last_index or 0),
        default=None,
    )


def _newest_list(members: Sequence[InspectedMember]) -> MembersAtIndex:
    """A change in the longest log counts: a crash often loses the record of its commit."""
    exact = [one.exact for one in members if one.exact]
    if (leader := _longest_log(list(filter(is_complete, members)))) and leader.exact:
        exact.append(leader.pending)
    intact = [one.stored for one in members if one.report.database == "intact"]
    stored = intact if intact or exact else [one.stored for one in members]
    found = amended(max(exact, key=lambda one: one.index, default=None), stored)
    removed = found.removed | {one.id for one in members if one.removed}
    listed = {key: one for key, one in found.members.items() if key not in removed}
    return replace(found, members=listed, removed=removed)
