import gzip
from pathlib import Path

import pytest
from tests.inputs.packings import PACKINGS, tarred, zipped

from etcdscope.inputs import archives
from etcdscope.inputs.errors import FileContentError, UnsupportedPackingError
from etcdscope.inputs.packed import open_unpacked
from etcdscope.inputs.paths import optional_path
from etcdscope.inputs.text import as_utf8, read_secret, read_text

LONG = "".join(f"line {number}\n" for number in range(30_000))


@pytest.fixture
def saved(tmp_path):
    def save(data):
        (tmp_path / "file").write_bytes(data)
        return tmp_path / "file"

    return save


@pytest.mark.parametrize(
    "encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-16-le", "utf-16-be", "utf-32"]
)
def test_every_encoding_reads_alike(saved, encoding):
    data = "pässword\r\n".encode(encoding)

    assert read_text(saved(data)) == "pässword\n"
    assert read_secret(saved(data)) == "pässword"
    assert b"".join(as_utf8(iter([data[:9], data[9:]]))).decode() == "pässword\r\n"


def test_an_unknown_encoding_is_reported_with_its_line(saved):
    with pytest.raises(FileContentError, match="line 2 is not valid UTF-8"):
        read_text(saved("a\nä\n".encode("cp1252")))


@pytest.mark.parametrize("packing", PACKINGS)
def test_a_packed_file_reads_like_a_plain_one(saved, packing):
    assert read_text(saved(PACKINGS[packing](LONG.encode()))) == LONG


@pytest.mark.parametrize("packing", PACKINGS)
def test_a_truncated_packing_is_an_error(saved, packing):
    with pytest.raises(FileContentError, match="truncated or damaged"):
        read_text(saved(PACKINGS[packing](LONG.encode())[:-5]))


@pytest.mark.parametrize("pack", [zipped, tarred])
def test_one_of_several_archived_files_must_be_selected(saved, pack):
    path = saved(pack({"a": b"first", "b": b"second"}))

    with open_unpacked(path, lambda head: head.startswith(b"s")) as file:
        assert file.read() == b"second"
    with pytest.raises(UnsupportedPackingError, match="several files"):
        read_text(path)


def test_a_tar_that_ends_between_two_files_is_truncated(saved):
    whole = gzip.decompress(tarred({"a": b"first", "b": b"second"}))

    with pytest.raises(FileContentError, match="tar data is truncated"):
        read_text(saved(whole[:1024]))


def test_the_index_of_a_zip_has_a_limit(saved, monkeypatch):
    monkeypatch.setattr(archives, "_MAX_ZIP_INDEX_BYTES", 1000)

    with pytest.raises(UnsupportedPackingError, match="an index over"):
        read_text(saved(zipped({str(number): b"" for number in range(100)})))


def test_another_packing_is_named(saved):
    with pytest.raises(UnsupportedPackingError, match="lz4 -d"):
        read_text(saved(b"\x04\x22\x4d\x18..."))


def test_the_size_limit_applies_to_the_unpacked_text(saved):
    with pytest.raises(FileContentError, match="limit of 1 MiB"):
        read_text(saved(gzip.compress(b" " * 2**21)), max_bytes=2**20)


def test_paths_are_expanded_as_by_a_shell(monkeypatch):
    monkeypatch.setenv("HOME", "/home/etcd")

    assert optional_path("~/data") == Path("/home/etcd/data")
    assert optional_path("~no-such-user/data") == Path("~no-such-user/data")
    assert optional_path("") is None
