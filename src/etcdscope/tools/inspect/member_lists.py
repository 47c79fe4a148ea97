"""Combines the member lists of a log and of databases. Pure."""

from collections.abc import Sequence

from etcdscope.clients.etcd.membership import MembersAtIndex
from etcdscope.clients.etcd.stored_members import StoredMember
from etcdscope.model.records import replace


def amended(exact: MembersAtIndex | None, stored: Sequence[MembersAtIndex]) -> MembersAtIndex:
    """Return the list of the log, with the changes that only a newer database still shows."""
    newest = max(stored, key=lambda one: one.index, default=MembersAtIndex())
    if exact is not None and exact.index >= newest.index:
        return exact
    exact = exact or MembersAtIndex()
    # What an older database lists and the log does not, a restore has left behind.
    left_behind = {key for one in stored if one.index <= exact.index for key in one.members}
    removed = exact.removed | newest.removed
    members = {key: one for key, one in exact.members.items() if key not in removed}
    kept = MembersAtIndex(members=dict(members))
    for key, one in newest.members.items():
        if key in members:
            members[key] = replace(members[key], learner=members[key].learner and one.learner)
        elif key not in removed | left_behind and kept.at_address(one) is None:
            # A record without a name was never updated, so it would not show a promotion either.
            members[key] = replace(one, learner=one.learner and bool(one.name))
    return MembersAtIndex(newest.index, members, removed, exact.former)


def with_attributes(current: MembersAtIndex, others: Sequence[MembersAtIndex]) -> MembersAtIndex:
    """Fill in missing names and client URLs from what other lists say about the same address."""

    def filled(member: StoredMember) -> StoredMember:
        for other in others:
            if same := other.members.get(other.at_address(member) or 0):
                urls = member.client_urls or same.client_urls
                member = replace(member, name=member.name or same.name, client_urls=urls)
        return member

    return replace(current, members={key: filled(one) for key, one in current.members.items()})
