"""Checks before and during a run that the cluster can take the writes."""

from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from typing import Final

from etcdscope.agent.sources.registry.reader.member import MemberReader
from etcdscope.clients.etcd.caller import Caller
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.core.runbooks.preconditions import (
    HOLDS,
    REQUEST_BYTES,
    Readiness,
    all_of,
    evaluate,
    fills_quota,
)
from etcdscope.model.plan import NOSPACE, ClusterState, CreateMissing, MemberFacts, Precondition
from etcdscope.model.protocols import Clock
from etcdscope.model.records import replace
from etcdscope.model.text.formatting import mib
from etcdscope.tools.operations.executor import POLL_SECONDS
from etcdscope.tools.undelete.errors import UndeleteError, UnknownStateError
from etcdscope.tools.undelete.old_keys import OldKey

# What etcd and bbolt store beside each key, and the unused rest of a typical page. Some sizes of
# values waste more, which is why the databases are measured again during the run.
ENTRY_BYTES: Final = 50
PAGE_FACTOR: Final = 1.15
# That measurement is repeated whenever this share of the quota has been written.
CHECK_SHARE: Final = 0.02
# etcd's sizes lag behind its writes by one backend commit, which comes every 100 ms. This close
# to the quota, the run waits for that commit before it measures.
NEAR_QUOTA_BYTES: Final = 64 << 20
COMMIT_SECONDS: Final = 0.2
END_NOSPACE: Final = (
    "A NOSPACE alarm is active. To end it, run etcdscope fix. It saves the old values in a snapshot"
    " before it compacts. Then run undelete again."
)
NO_CONNECTION: Final = (
    "There is no direct connection to etcd. Use --endpoints, --cacert, --cert and --key, or run"
    " this on an etcd node. For Kubernetes objects, --from-snapshot needs only the API server."
)


def stored_bytes(old: OldKey) -> int:
    return int((len(old.key) + old.value_bytes + ENTRY_BYTES) * PAGE_FACTOR)


def can_take(cluster: ClusterState, needed_bytes: int) -> Readiness:
    checks = [evaluate(needed, cluster) for needed in CreateMissing.requires]
    if cluster.has_alarm(NOSPACE):
        checks.append(Readiness(False, END_NOSPACE))
    checks += (_has_room(member, needed_bytes) for member in cluster.members if member.up)
    return all_of(checks)


def _has_room(member: MemberFacts, needed_bytes: int) -> Readiness:
    if not member.quota_bytes or member.db_bytes is None:
        reason = f"The quota of {member.label} is unknown. Give it with --quota-backend-bytes."
        return Readiness(None, reason)
    used = member.db_in_use_bytes or member.db_bytes
    # New keys fill free pages first, but etcd compares the size of the file with the quota.
    file_is_full = member.db_bytes + min(needed_bytes, REQUEST_BYTES) >= member.quota_bytes
    if not (file_is_full or fills_quota(used + needed_bytes, member)):
        return HOLDS
    return Readiness(
        False,
        f"About {mib(needed_bytes)} more would bring {member.label} too close to its quota of"
        f" {mib(member.quota_bytes)}: its database has {mib(member.db_bytes)}, with {mib(used)} in"
        " use. Select fewer keys, compact and defragment, or raise the quota.",
    )


@dataclass(kw_only=True)
class ClusterGuard:
    """``connect``: None if etcd is only reached through its pods, where keys cannot be read."""

    observe: Callable[[], Awaitable[ClusterState]]
    connect: Callable[[MemberFacts], Caller] | None
    clock: Clock
    quota_bytes: int | None = None
    cluster: ClusterState = field(default_factory=ClusterState, init=False)
    _callers: dict[str, Caller] = field(default_factory=dict, init=False)
    _readers: dict[Caller, MemberReader] = field(default_factory=dict, init=False)
    _unchecked_bytes: int = field(default=0, init=False)

    async def refresh(self) -> None:
        cluster = await self.observe()
        members = (
            replace(one, quota_bytes=one.quota_bytes or self.quota_bytes) for one in cluster.members
        )
        self.cluster = replace(cluster, members=tuple(members))

    def caller(self) -> Caller:
        """Return a connection for writes to a healthy voter, preferably the leader."""
        return self._connection(to_leader=True)

    def reader(self) -> MemberReader:
        """Return the reader of a healthy voter, preferably a follower."""
        caller = self._connection(to_leader=False)
        if caller not in self._readers:
            self._readers[caller] = MemberReader.of(caller, self.clock)
        return self._readers[caller]

    def _connection(self, *, to_leader: bool) -> Caller:
        if self.connect is None:
            raise UnknownStateError(NO_CONNECTION)
        require(all_of(evaluate(needed, self.cluster) for needed in CreateMissing.requires))
        healthy = (voter for voter in self.cluster.voters if voter.healthy)
        member = max(healthy, key=lambda voter: (voter.id == self.cluster.leader_id) == to_leader)
        if member.id not in self._callers:
            self._callers[member.id] = self.connect(member)
        return self._callers[member.id]

    async def require_room(self, needed_bytes: int, wait_seconds: float) -> None:
        """Observe the cluster, and wait that long for an election or a restart to end."""
        deadline = self.clock.now() + wait_seconds
        while True:
            try:
                await self.refresh()
            except EtcdError:
                if self.clock.now() >= deadline:
                    raise
            else:
                has_quorum = evaluate(Precondition.QUORUM, self.cluster).holds
                if has_quorum or self.cluster.alarms or self.clock.now() >= deadline:
                    break
            await self.clock.sleep(POLL_SECONDS)
        require(can_take(self.cluster, needed_bytes))

    async def before_write(self, write_bytes: int, wait_seconds: float) -> None:
        self._unchecked_bytes += write_bytes
        quotas = (member.quota_bytes for member in self.cluster.members if member.quota_bytes)
        if self._unchecked_bytes > min(quotas, default=0) * CHECK_SHARE:
            unchecked, self._unchecked_bytes = self._unchecked_bytes, 0
            if any(map(_is_near_quota, self.cluster.members)):
                await self.clock.sleep(COMMIT_SECONDS)
            await self.require_room(unchecked, wait_seconds)


def _is_near_quota(member: MemberFacts) -> bool:
    quota = member.quota_bytes
    return quota is not None and quota - (member.db_bytes or 0) < NEAR_QUOTA_BYTES


def require(readiness: Readiness) -> None:
    if not readiness.holds:
        raise (UnknownStateError if readiness.holds is None else UndeleteError)(readiness.reason)
