"""Data directories that are written from a list of events, as etcd 3.5.16 would leave them."""

import json

from tests.clients.etcd.bolt.written import Written
from tests.clients.etcd.raft_files import TERM, built, commit, entry, identity, segment
from tests.tools.inspect.directories import DB, WAL

from etcdscope.clients.etcd.wal import RecordType

_KINDS = {"found": 0, "promote": 0, "remove": 1, "learner": 3}


def peer_url(number):
    """Member 12 has replaced member 2, at the same address."""
    return f"https://m{number % 10}:2380"


def joins(number):
    return [("learner", number), ("publish", number), ("promote", number)]


def puts(count, value="v"):
    return [("put", value)] * count


FOUNDED = [("found", 1), ("publish", 1)]
GROWN = [*FOUNDED, *puts(2), *joins(2), *joins(3), *puts(5)]
STATIC = [(kind, number) for kind in ("found", "publish") for number in (1, 2, 3)]


def _record(kind, number):
    named = {"name": f"m{number % 10}"} if kind == "found" else {}
    return {"peerURLs": [peer_url(number)], "isLearner": kind == "learner"} | named


def _entry(index, kind, what):
    if kind == "put":
        return entry(index, what.encode() * 600)
    if kind == "publish":
        value = json.dumps({"name": f"m{what % 10}", "clientURLs": [f"https://m{what % 10}:2379"]})
        path = b"/0/members/%x/attributes" % what
        return entry(index, built("Request", method=b"PUT", path=path, value=value.encode()))
    context = json.dumps(_record(kind, what) | {"isPromote": kind == "promote"}).encode()
    data = built("ConfChange", type=_KINDS[kind], member_id=what, context=context)
    term = 1 if kind == "found" else TERM
    return RecordType.ENTRY, built("Entry", type=1, term=term, index=index, data=data)


def _database(events, version, changed, buckets):
    """A member's record is never updated."""
    values = [what for kind, what in events if kind == "put"]
    keys = [
        (
            revision.to_bytes(8) + b"_" + bytes(8),
            built(
                "KeyValue",
                key=b"k",
                mod_revision=revision,
                value=changed.get(revision, value).encode(),
            ),
        )
        for revision, value in enumerate(values, 2)
    ]
    removed = [what for kind, what in events if kind == "remove"]
    added = [one for one in events if one[0] in ("found", "learner") and one[1] not in removed]
    content = {
        "key": keys,
        "meta": [(b"consistent_index", len(events).to_bytes(8))],
        "members": sorted((b"%x" % one[1], json.dumps(_record(*one)).encode()) for one in added),
        "members_removed": sorted((b"%x" % one, b"removed") for one in removed),
        "cluster": [(b"clusterVersion", version.encode())],
    } | buckets
    return Written().database({name.encode(): pairs for name, pairs in content.items() if pairs})


def lived(path, member, events, *, committed=None, version="3.5.0", changed=None, **buckets):
    """Write a member that has applied the events. ``changed``: other values, by revision."""
    entries = [_entry(index, *event) for index, event in enumerate(events, 1)]
    start = RecordType.SNAPSHOT, built("SnapshotMarker")
    records = [identity(member), start, *entries, commit(committed or len(events))]
    files = {WAL: segment(records), DB: _database(events, version, changed or {}, buckets)}
    for name, content in files.items():
        (path / name).parent.mkdir(parents=True, exist_ok=True)
        (path / name).write_bytes(content)
    return path
