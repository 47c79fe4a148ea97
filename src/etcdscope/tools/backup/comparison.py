"""Compares the data of a cluster's voters by their hashes.

By default etcd compares none, so a member can have wrong data without a CORRUPT alarm. The member
that an alarm names proves nothing either: a damaged leader accuses healthy followers.
"""

from collections import Counter
from collections.abc import Collection, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from etcdscope.agent.sources.hashes import MAX_DB_BYTES, REVISION_UNAVAILABLE_ERRORS
from etcdscope.clients.etcd.answers import Status
from etcdscope.clients.etcd.clients import Clients
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.identity import MemberIdentity
from etcdscope.model.cluster import Member
from etcdscope.tools.backup.results import ComparedMember, HashResult

_HASH_SECONDS: Final = 120.0  # etcd reads its whole database
_NO_ADDRESS: Final = "It advertises no address that leads to it from this host."
_NOT_NEEDED: Final = "A majority agreed without it, and hashing a large database delays writes."
_OTHER_BASIS: Final = "It has another version of etcd, or has compacted another revision."
_TOO_FEW: Final = "Too few other members have a hash to compare it with."


@dataclass(frozen=True, slots=True)
class Survey:
    """What the endpoints of one cluster answered.

    ``voters``: empty if no member list could be read. ``statuses``, ``errors``: by endpoint.
    """

    voters: tuple[Member, ...]
    statuses: Mapping[str, Status]
    errors: Mapping[str, EtcdError] = field(default_factory=dict)

    @property
    def quorum(self) -> int:
        return len(self.voters) // 2 + 1


class _Data(NamedTuple):
    """Members with equal values have the same data.

    ``behind``: it has applied every write, and still lacks a revision that another member had.
    """

    revision: int
    compact_revision: int
    hash: int | None
    behind: bool


async def compare_members(
    survey: Survey, caught_up: Mapping[str, int], clients: Clients
) -> tuple[ComparedMember, ...]:
    """Return a result for each voter.

    ``caught_up``: by member id, the revision of a linearizable read that followed the survey.
    """
    if len(survey.voters) == 1:
        return (_result(survey.voters[0], "confirmed"),)
    comparison = _Comparison(survey, caught_up, clients)
    await comparison.run()
    return tuple(map(comparison.result_of, survey.voters))


def _result(member: Member, result: HashResult, reason: str = "") -> ComparedMember:
    return ComparedMember(id=member.id, name=member.name, result=result, reason=reason)


class _Comparison:
    def __init__(self, survey: Survey, caught_up: Mapping[str, int], clients: Clients) -> None:
        self._survey = survey
        self._caught_up = caught_up
        self._clients = clients
        voters = {member.id for member in survey.voters}
        # The leader comes last, because its pause delays the writes of all clients.
        ordered = sorted(survey.statuses.items(), key=lambda one: one[1].leader == one[1].member_id)
        self._urls = {one.member_id: url for url, one in ordered if one.member_id in voters}
        self._statuses = {member: survey.statuses[url] for member, url in self._urls.items()}
        self._highest = max((one.revision for one in self._statuses.values()), default=0)
        self._data: dict[str, _Data] = {}
        self._failures: dict[str, str] = {}

    async def run(self) -> None:
        """Try again if a compaction intervened."""
        if len(self._urls) < 2:
            return
        if await self._round(self._common_revision()):
            return
        for member, url in self._urls.items():
            with suppress(EtcdError):
                self._statuses[member] = await self._clients(url).status()
        # etcd refuses the revision of its last compaction; 0 asks for the current one.
        if not await self._round(self._common_revision()):
            await self._round(0)

    def result_of(self, member: Member) -> ComparedMember:
        if member.id not in self._urls:
            errors = (self._survey.errors.get(url) for url in member.client_urls)
            reason = next((error.detail for error in errors if error), _NO_ADDRESS)
            return _result(member, "not-compared", reason)
        majority = self._majority()
        if member.id in majority:
            return _result(member, "confirmed")
        if member.id not in self._data:
            reason = self._failures.get(member.id, _NOT_NEEDED if majority else _TOO_FEW)
            return _result(member, "not-compared", reason)
        if any(self._differ(member.id, other) for other in majority or self._data):
            return _result(member, "differs")
        alike = len(set(self._data.values())) == 1
        return _result(member, "not-compared", _TOO_FEW if alike else _OTHER_BASIS)

    def _common_revision(self) -> int:
        """Return the highest revision that a quorum has reached, or else all that answer."""
        revisions = (
            max(status.revision, self._caught_up.get(member, 0))
            for member, status in self._statuses.items()
        )
        return sorted(revisions, reverse=True)[: self._survey.quorum][-1]

    async def _round(self, revision: int) -> bool:
        """Return whether another round would tell no more.

        One member hashes at a time, because it commits nothing meanwhile.
        """
        self._data, self._failures = {}, {}
        large = any(status.db_bytes > MAX_DB_BYTES for status in self._statuses.values())
        for member in self._urls:
            if large and self._caught_up.keys() & self._majority():
                break
            await self._hash(member, revision)
        bases = {(one.revision, one.compact_revision) for one in self._data.values()}
        refused = any(
            text in failure
            for failure in self._failures.values()
            for text in REVISION_UNAVAILABLE_ERRORS
        )
        return bool(self._majority()) or (len(bases) <= 1 and not refused)

    async def _hash(self, member: str, revision: int) -> None:
        behind = self._caught_up.get(member, self._highest) < self._highest
        identity = MemberIdentity(self._statuses[member].cluster_id, member)
        try:
            async with self._clients.separate(self._urls[member], _HASH_SECONDS) as client:
                answer = await client.hash_kv(revision, identity)
        except EtcdError as error:
            self._failures[member] = error.detail
            if behind:
                self._data[member] = _Data(revision, 0, None, behind)
            return
        hashed = revision or answer.header.revision
        self._data[member] = _Data(hashed, answer.compact_revision, answer.hash, behind)

    def _majority(self) -> Collection[str]:
        counts = Counter(data for data in self._data.values() if data.hash is not None)
        return [one for one, data in self._data.items() if counts[data] >= self._survey.quorum]

    def _differ(self, member: str, other: str) -> bool:
        a, b = self._data[member], self._data[other]
        if a.behind != b.behind and {member, other} <= self._caught_up.keys():
            return True
        if None in (a.hash, b.hash) or a.revision != b.revision:
            return False
        # etcd 3.5.16 changed what a compaction keeps.
        same_version = self._statuses[member].version == self._statuses[other].version
        comparable = a.compact_revision == b.compact_revision
        return comparable and (same_version or a.compact_revision <= 0) and a.hash != b.hash
