"""Checks that a snapshot is of the cluster that is about to receive its keys."""

from typing import Final

from etcdscope.agent.sources.registry.reader.member import COMPACTED, MemberReader
from etcdscope.clients.etcd.bolt.file import BoltFile
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.tools.undelete.guard import ClusterGuard
from etcdscope.tools.undelete.old_keys import OldKeys
from etcdscope.tools.undelete.snapshot import member_ids
from etcdscope.tools.undelete.target import UndeleteTarget

_SAMPLED_KEYS: Final = 32


async def is_same_cluster(
    snapshot: BoltFile, old: OldKeys, target: UndeleteTarget, guard: ClusterGuard | None
) -> bool:
    """Members with the same peer URL and token have the same id anywhere, so keys overrule ids."""
    if (recognized := await target.recognizes(old)) is not None:
        return recognized
    if guard is None:
        return False
    shared = member_ids(snapshot) & {member.id for member in guard.cluster.members}
    if not shared or old.revision > (guard.cluster.revision or 0):
        return False
    return not (guard.connect and await _history_contradicts(guard.reader(), old))


async def _history_contradicts(reader: MemberReader, old: OldKeys) -> bool:
    step = len(old.keys) // _SAMPLED_KEYS + 1
    sample = {one.key: (one.mod_revision, one.digest) for one in old.keys[::step]}

    async def versions(revision: int) -> dict[bytes, tuple[int, int]]:
        pairs = reader.pairs(sorted(sample), revision)
        return {pair.key: (pair.mod_revision, hash(pair.value)) async for pair in pairs}

    try:
        return await versions(old.revision) != sample
    except EtcdError as error:
        if COMPACTED not in error.code:
            raise
    # A key that nothing has written since that revision must be in the snapshot as it is now.
    now = await versions(0)
    return any(found[0] <= old.revision and found != sample[key] for key, found in now.items())
