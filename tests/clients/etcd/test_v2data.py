"""What 3.6 refuses of a data directory, written as etcd 3.4 and 3.5 write it."""

import json
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import pytest
from tests.clients.etcd.raft_files import built, entry, identity, segment, snapshot_file

from etcdscope.clients.etcd.bolt.file import FileError
from etcdscope.clients.etcd.v2data import v2_data

Folders = dict[str, Any]
MEMBERS: Folders = {"0": {"Children": {"members": {"Children": {"a1": {}}}}}}
NOBODY: Folders = {
    "2": {"Children": {"enabled": {}, "roles": {"Children": {}}, "users": {"Children": {}}}}
}


def request(method: str, path: str = "") -> bytes:
    return built("Request", method=method.encode(), path=path.encode())


def snapshot(folder: Path, index: int, root: Folders) -> None:
    store = json.dumps({"Root": {"Children": root}, "WatcherHub": {}}).encode()
    place = folder / "member" / "snap"
    place.mkdir(parents=True, exist_ok=True)
    (place / f"{2:016x}-{index:016x}.snap").write_bytes(snapshot_file(index, store))


def wal(folder: Path, first: int, entries: Sequence[bytes], *, number: int = 0) -> None:
    place = folder / "member" / "wal"
    place.mkdir(parents=True, exist_ok=True)
    records = [entry(index, data) for index, data in enumerate(entries, first)]
    content = segment([identity(), *records], after=sorted(place.iterdir()))
    (place / f"{number:016x}-{first:016x}.wal").write_bytes(content + bytes(4096))


@pytest.mark.parametrize(
    ("root", "keys"),
    [
        (MEMBERS, ()),
        (MEMBERS | NOBODY, ()),
        (MEMBERS | {"1": {"Children": {"registry": {}}}}, ("/registry",)),
        (MEMBERS | {"2": {"Children": {"users": {"Children": {"root": {}}}}}}, ("v2 users",)),
    ],
    ids=["members", "auth that was never used", "keys", "users"],
)
def test_the_newest_snapshot_tells_the_keys(
    tmp_path: Path, root: Folders, keys: tuple[str, ...]
) -> None:
    snapshot(tmp_path, 5, {"1": {"Children": {"gone": {}}}})
    snapshot(tmp_path, 100, root)

    assert v2_data(tmp_path).keys == keys


@pytest.mark.parametrize(
    ("entry", "refused"),
    [
        (request("QGET"), {"QGET": 1}),
        (request("PUT", "/1/key"), {"PUT": 1}),
        (built("Request", method=request("DELETE", "/1/key")), {"DELETE": 1}),
        (request("PUT", "/0/version"), {}),
        (request("PUT", "/0/members/a1/attributes"), {}),
        (b"\x22\x05\x0a\x03key", {}),  # a put of the v3 API
        (b"", {}),
    ],
    ids=["health", "put", "within a v3 request", "version", "attributes", "v3", "empty"],
)
def test_the_wal_tells_requests_that_36_refuses(
    tmp_path: Path, entry: bytes, refused: dict[str, int]
) -> None:
    wal(tmp_path, 1, [b"", entry])

    assert v2_data(tmp_path).requests == refused


def test_the_wal_tells_what_35_published_and_37_cannot_read(tmp_path: Path) -> None:
    wal(tmp_path, 1, [request("PUT", "/0/version"), request("PUT", "/0/members/a1/attributes")])

    assert (v2_data(tmp_path).requests, v2_data(tmp_path).published) == ({}, 2)


def test_requests_before_the_snapshot_or_replaced_by_a_new_leader_do_not_count(
    tmp_path: Path,
) -> None:
    snapshot(tmp_path, 3, MEMBERS)
    wal(tmp_path, 1, [request("QGET")] * 4)
    wal(tmp_path, 4, [b"", request("PUT", "/1/x")], number=1)

    assert v2_data(tmp_path).requests == {"PUT": 1}


def test_a_record_that_etcd_is_writing_ends_the_reading(tmp_path: Path) -> None:
    wal(tmp_path, 1, [request("QGET")])
    (file,) = (tmp_path / "member" / "wal").iterdir()
    file.write_bytes(file.read_bytes()[:-4096] + (80).to_bytes(8, "little") + b"\x08")

    assert v2_data(tmp_path).requests == {"QGET": 1}


def test_a_damaged_snapshot_is_an_error_in_words(tmp_path: Path) -> None:
    snapshot(tmp_path, 3, MEMBERS)
    (file,) = (tmp_path / "member" / "snap").iterdir()
    file.write_bytes(b"\xff" * 40)

    with pytest.raises(FileError, match="cannot be read"):
        v2_data(tmp_path)
