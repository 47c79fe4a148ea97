"""Small data directories, and the command that reads them."""

import json

import jsonschema
from tests.clients.etcd import raft_files
from tests.clients.etcd.bolt.written import Written
from tests.clients.etcd.raft_files import built, identity, marker, segment, writes

from etcdscope.cli import main
from etcdscope.tools.inspect.results import schema

WAL = f"member/wal/{0:016x}-{0:016x}.wal"
DB = "member/snap/db"
VALUE = b"v" * 600  # longer than a sector


def snap(index):
    return f"member/snap/{raft_files.TERM:016x}-{index:016x}.snap"


def database(applied=20, *, members=1, learner=0, version="3.5.0", revision=None, **buckets):
    """Return a database whose revision equals its applied index."""
    revision = revision or applied
    listed = {
        number: {
            "name": f"m{number}",
            "peerURLs": [f"https://m{number}:2380"],
            "isLearner": number == learner,
        }
        for number in range(1, members + 1)
    }
    pair = built("KeyValue", key=b"key", mod_revision=revision, value=VALUE * 2)
    content = {
        "key": [(revision.to_bytes(8) + b"_" + bytes(8), pair)],
        "meta": [(b"consistent_index", applied.to_bytes(8))],
        "members": [(b"%x" % number, json.dumps(one).encode()) for number, one in listed.items()],
        "cluster": [(b"clusterVersion", version.encode())],
    } | buckets
    return Written().database({name.encode(): pairs for name, pairs in content.items()})


def directory(path, member=1, *, last=20, applied=None, snapshot=10, cluster=0xC1, more=(), **db):
    """Write a member whose WAL has the entries 1 to ``last``, and then the records ``more``."""
    records = [identity(member, cluster), *writes(1, snapshot, VALUE)]
    files = {DB: database(applied or last, **db)}
    if snapshot:
        records.append(marker(snapshot))
        files[snap(snapshot)] = raft_files.snapshot_file(snapshot)
    files[WAL] = segment([*records, *writes(snapshot + 1, last, VALUE), *more]) + bytes(4096)
    for name, content in files.items():
        (path / name).parent.mkdir(parents=True, exist_ok=True)
        (path / name).write_bytes(content)
    return path


def overwrite(path, offset, data):
    with path.open("r+b") as file:
        file.seek(offset)
        file.write(data)


def inspect(capsys, *words):
    """Return the exit code and the JSON."""
    code = main(["inspect", "--json", "--runs-in", "systemd", *map(str, words)])
    printed = json.loads(capsys.readouterr().out)
    jsonschema.Draft202012Validator(schema()).validate(printed)
    return code, printed
