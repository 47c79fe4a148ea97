"""A cluster that answers what `backup save` asks before it takes a snapshot."""

from contextlib import nullcontext
from dataclasses import dataclass
from types import SimpleNamespace

from etcdscope.clients.etcd.answers import Status
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.model.cluster import Member, MemberList
from etcdscope.model.reading import Failure

RIGHT = 1


@dataclass
class Voter:
    """``data``: its hash. ``compacts``: it compacts to its revision after it has been asked."""

    id: str
    data: int = RIGHT
    reachable: bool = True
    revision: int = 10
    compacted: int = -1
    compacts: bool = False
    version: str = "3.5.30"
    db_bytes: int = 2**20
    hashed: int = 0

    @property
    def url(self):
        return f"http://{self.id}.invalid:2379"


class Cluster:
    """Stands in for ``Clients``. The first voter leads."""

    def __init__(self, size=3):
        self.voters = [Voter(f"a{number}") for number in range(size)]

    def voter(self, url):
        return next(one for one in self.voters if one.url == url)

    def __call__(self, url):
        return _Client(self, self.voter(url))

    def separate(self, url, _seconds):
        return nullcontext(self(url))

    caller = separate


@dataclass
class _Client:
    cluster: Cluster
    voter: Voter

    async def status(self):
        one, leader = self.voter, self.cluster.voters[0].id
        if not one.reachable:
            raise EtcdError(Failure.REFUSED, f"{one.url} refused the connection.")
        sizes = (one.db_bytes, one.db_bytes)
        return Status("c1", one.id, one.revision, one.version, *sizes, leader, 1, 1, 1, False)

    async def membership(self):
        members = (Member(one.id, one.id, (), (one.url,)) for one in self.cluster.voters)
        return SimpleNamespace(list=MemberList(tuple(members)))

    async def connect_to(self, _identity):
        return SimpleNamespace(close=lambda: None)

    async def get(self, _key):
        return SimpleNamespace(revision=self.voter.revision)

    async def hash_kv(self, revision, _identity):
        one = self.voter
        if one.compacts:
            one.compacted, one.compacts = one.revision, False
        if revision > one.revision:
            raise EtcdError(Failure.BUG, "mvcc: required revision is a future revision.")
        if 0 < revision <= one.compacted:
            raise EtcdError(Failure.BUG, "mvcc: required revision has been compacted.")
        one.hashed += 1
        header = SimpleNamespace(revision=one.revision)
        return SimpleNamespace(header=header, hash=one.data, compact_revision=one.compacted)
