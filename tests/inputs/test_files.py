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
    ("mark", "encoding"),
    [("", "utf-8"), ("\ufeff", "utf-8"), ("\ufeff", "utf-16-le"), ("\ufeff", "utf-16-be")],
)
def test_a_byte_order_mark_and_crlf_change_nothing(saved, mark, encoding):
    data = f"{mark}pässword\r\n".encode(encoding)

    assert read_text(saved(data)) == "pässword\n"
    assert read_text(saved(data + data)) == "pässword\n" * 2
    assert read_secret(saved(data)) == "pässword"
    assert b"".join(as_utf8([data[:1], data[1:9], data[9:], data], "log")).decode() == (
        "pässword\r\n" * 2
    )


@pytest.mark.parametrize(
    ("mark", "encoding"),
    [("", "utf-16-le"), ("", "utf-16-be"), ("", "utf-32-le"), ("\ufeff", "utf-32-le")],
)
def test_utf32_and_utf16_without_a_mark_are_named(saved, mark, encoding):
    data = f"{mark}password\n".encode(encoding)

    for read in (read_text, read_secret, lambda path: as_utf8([data], path)):
        with pytest.raises(FileContentError, match="UTF-32 or UTF-16 without a byte order mark"):
            read(saved(data))


@pytest.mark.parametrize(
    ("data", "reason"),
    [
        ("a\nä\n".encode("cp1252"), "line 2 is not valid UTF-8"),
        ("\ufeffa\n".encode("utf-32-be"), "line 1 is not valid UTF-8"),
        ("\ufeffa\nb".encode("utf-16-be")[:-1], "line 2 is not valid UTF-16"),
    ],
)
def test_invalid_text_is_reported_with_its_line(saved, data, reason):
    with pytest.raises(FileContentError, match=reason):
        read_text(saved(data))


def test_a_log_whose_durations_are_in_another_encoding_is_refused():
    with pytest.raises(FileContentError, match="Windows-1252"):
        list(as_utf8([b"first\n", "took 14.4µs\n".encode("cp1252")], "log"))


def test_a_log_may_have_invalid_bytes_and_holes():
    log = bytes(40) + b"first \xff\n" + bytes(9) + b"second\n"

    assert b"".join(as_utf8([log], "log")) == log.replace(b"\xff", "\ufffd".encode())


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
