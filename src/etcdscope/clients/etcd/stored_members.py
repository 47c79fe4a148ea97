"""Reads the membership from a database file. etcd 3.6 relies on it, while 3.5 only writes it."""

from pathlib import Path

import msgspec

from etcdscope.clients.etcd.bolt.file import BoltFile, FileError
from etcdscope.inputs.age import Identities
from etcdscope.model.values.start import StoredMembers


class StoredMember(msgspec.Struct):
    """A JSON value in the ``members`` bucket."""

    name: str = ""
    peer_urls: list[str] | None = msgspec.field(name="peerURLs", default=None)
    client_urls: list[str] | None = msgspec.field(name="clientURLs", default=None)
    learner: bool = msgspec.field(name="isLearner", default=False)


def stored_members(path: Path, member: str = "", identities: Identities = ()) -> StoredMembers:
    """Read the ``members`` bucket. Errors: FileError if it is not an etcd database; OSError."""
    with BoltFile(path, identities) as file:
        learners = {}
        for entry in file.bucket(b"members"):
            value = entry.data[entry.begin : entry.end]
            try:
                stored = msgspec.json.decode(value, type=StoredMember)
                learners[f"{int(entry.key, 16):x}"] = stored.learner
            except (ValueError, RecursionError):
                raise FileError(f"{path}: its list of members is damaged.") from None
        auth = any(
            entry.key == b"authEnabled" and entry.data[entry.begin : entry.end] == b"\1"
            for entry in file.bucket(b"auth")
        )
    return StoredMembers(str(path), learners, auth, member)
