"""The requests that change a cluster. The agent must not import this module."""

from typing import Final, Protocol

from etcdscope.clients.etcd.caller import Caller
from etcdscope.clients.etcd.identity import MemberIdentity
from etcdscope.clients.etcd.mvcc import prefix_end

# etcd gives up on a proposal after 7 s, with the default election timeout.
PROPOSAL_SECONDS: Final = 10.0


class Admin(Protocol):
    """Changes a cluster through one member, and sends each request once. Member ids are hex.

    Errors: OutcomeUnknownError if etcd may have applied the request, any other EtcdError if not.
    """

    async def compact(self, revision: int, seconds: float) -> None:
        """Compact, and wait until this member has deleted the old revisions."""

    async def defragment(self, seconds: float) -> None: ...

    async def disarm_nospace(self, member_id: str) -> None: ...

    async def move_leader(self, member_id: str) -> None:
        """Transfer leadership; this member must be the leader."""

    async def promote(self, member_id: str) -> None: ...

    async def remove(self, member_id: str) -> None: ...

    async def grant_lease(self, ttl_seconds: int) -> int: ...

    async def revoke_lease(self, lease: int) -> None: ...

    async def put(self, key: str, value: str, lease: int) -> None: ...

    async def oldest_lease(self, prefix: str) -> int | None:
        """Return the lease of the key with this prefix that was created first."""


class GrpcAdmin:
    """An ``Admin`` that verifies the identity of the member (``to``) before each request."""

    def __init__(self, caller: Caller, to: MemberIdentity | None = None) -> None:
        self._caller = caller
        self._target = to

    async def compact(self, revision: int, seconds: float) -> None:
        await self._caller.once(
            "KV",
            "Compact",
            to=self._target,
            deadline_seconds=seconds,
            revision=revision,
            physical=True,
        )

    async def defragment(self, seconds: float) -> None:
        await self._caller.once(
            "Maintenance", "Defragment", to=self._target, deadline_seconds=seconds
        )

    async def disarm_nospace(self, member_id: str) -> None:
        member = int(member_id or "0", 16)
        await self._caller.once(
            "Maintenance",
            "Alarm",
            to=self._target,
            action="DEACTIVATE",
            memberID=member,
            alarm="NOSPACE",
        )

    async def move_leader(self, member_id: str) -> None:
        await self._caller.once(
            "Maintenance", "MoveLeader", to=self._target, targetID=int(member_id, 16)
        )

    async def promote(self, member_id: str) -> None:
        await self._caller.once("Cluster", "MemberPromote", to=self._target, ID=int(member_id, 16))

    async def remove(self, member_id: str) -> None:
        await self._caller.once("Cluster", "MemberRemove", to=self._target, ID=int(member_id, 16))

    async def grant_lease(self, ttl_seconds: int) -> int:
        return int(
            (await self._caller.once("Lease", "LeaseGrant", to=self._target, TTL=ttl_seconds)).ID
        )

    async def revoke_lease(self, lease: int) -> None:
        await self._caller.once("Lease", "LeaseRevoke", to=self._target, ID=lease)

    async def put(self, key: str, value: str, lease: int) -> None:
        await self._caller.once(
            "KV", "Put", to=self._target, key=key.encode(), value=value.encode(), lease=lease
        )

    async def oldest_lease(self, prefix: str) -> int | None:
        key = prefix.encode()
        response = await self._caller.once(
            "KV", "Range", to=self._target, key=key, range_end=prefix_end(key)
        )
        keys = sorted(response.kvs, key=lambda kv: kv.create_revision)
        return int(keys[0].lease) if keys else None
