"""`backup verify` on sound and damaged files."""

import asyncio
import gzip
import hashlib
import lzma
import struct
import zlib

import pytest
from tests.agent.sources.registry.recorded import HERE, expected
from tests.agent.sources.test_backups import newest, put
from tests.clients.etcd.bolt.written import Put, Written, history
from tests.inputs.packings import PACKINGS

from etcdscope.agent.sources.registry.offline import count_file
from etcdscope.cli import main
from etcdscope.clients.etcd.bolt.pages import HEADER, IS_FREELIST, IS_LEAF
from etcdscope.core.runbooks.restore_versions import has_restore_command
from etcdscope.inputs import zstd

ENTRIES = history([*(Put(b"key-%d" % (n % 9), b"v" * n) for n in range(60)), Put(b"key-0", None)])


def database(**buckets):
    return Written().database({n.encode(): pairs for n, pairs in buckets.items()}, trailer=True)


def with_checksum(pages):
    return pages + hashlib.sha256(pages).digest()


def flipped(data, at):
    return data[:at] + bytes([data[at] ^ 1]) + data[at + 1 :]


SOUND = database(key=ENTRIES)
BRANCH_KEY = SOUND.rindex(ENTRIES[8][0])


def with_freelist(*free, flags=IS_FREELIST, count=None):
    """Return a snapshot whose pages 3 and 4 are unused, and whose freelist names ``free``."""
    written = Written()
    written.pages += [b"", b""]
    data = written.database({b"key": ENTRIES})
    page = HEADER.pack(2, flags, count or len(free), 0) + struct.pack(f"<{len(free)}Q", *free)
    return with_checksum(data[: 2 * 4096] + page.ljust(4096, b"\0") + data[3 * 4096 :])


DAMAGED = {
    "branch key too high": (with_checksum(flipped(SOUND[:-32], BRANCH_KEY + 16)), "its branch"),
    "unsorted branch keys": (with_checksum(flipped(SOUND[:-32], BRANCH_KEY)), "Branch page"),
    "meta header": (with_checksum(flipped(SOUND[:-32], 4096)), "Meta page 1"),
    "no freelist": (with_freelist(3, 4, flags=IS_LEAF), "should be the freelist"),
    "freed twice": (with_freelist(3, 4, 4), "page 4 twice"),
    "freed and used": (with_freelist(3, 4, 5), "page 5, which is in use"),
    "freed meta page": (with_freelist(1, 3, 4), "not a data page"),
    "leaked page": (with_freelist(3), "Page 4 is neither"),
    "empty": (b"", "is empty"),
    "truncated": (SOUND[:-5000], "no checksum"),
    "cut at a page": (SOUND[: -32 - 4096], "pages"),
    "truncated zlib": (zlib.compress(SOUND)[:-3], "truncated or damaged"),
    "flipped byte": (flipped(SOUND, 20_000), "wrong checksum"),
    "flipped magic": (flipped(SOUND, 16), "not an etcd database"),
    "truncated zip": (PACKINGS["zip"](SOUND)[:-30], "truncated or damaged"),
    "bad page": (with_checksum(flipped(SOUND[:-32], 4 * 4096)), "Page 4 has the number 5"),
    "missing page": (with_checksum(SOUND[: -32 - 4096]), "pages"),
    "unsorted keys": (database(key=ENTRIES[::-1]), "out of order"),
    "garbled key": (database(key=[(ENTRIES[0][0], b"\xff")]), "cannot be decoded"),
    "renamed bucket": (
        database(cluster=[], key=ENTRIES, lease=[], members=[], mgta=[]),
        "meta is missing",
    ),
    "another program": (database(logs=ENTRIES), "neither keys nor members"),
}


def test_revision_and_keys_of_a_real_snapshot_agree_with_etcd(verify):
    code, (report,) = verify(HERE / "snapshot.db.zst")

    assert code == 0
    assert (report["revision"], report["keys"]) == (
        expected()["revision"],
        expected()["keys_total"],
    )


@pytest.mark.parametrize("pack", [bytes, zlib.compress, *PACKINGS.values()])
def test_a_sound_snapshot_passes_in_any_packing(verify, tmp_path, pack):
    code, (report,) = verify(put(tmp_path / "file", pack(SOUND)))

    assert (code, report["revision"], report["keys"], report["bytes"]) == (0, 62, 8, len(SOUND))


def test_a_correct_freelist_passes_in_its_short_and_long_form(verify, tmp_path):
    put(tmp_path / "short.db", with_freelist(3, 4))
    put(tmp_path / "long.db", with_freelist(2, 3, 4, count=0xFFFF))

    assert [report["status"] for report in verify(tmp_path)[1]] == ["sound", "sound"]


def test_the_record_of_a_bumped_revision_is_no_key(verify, tmp_path):
    file = put(tmp_path / "file", database(key=history([Put(b"a", b"1"), Put(b"", b"")])))

    (report,) = verify(file)[1]

    assert report["keys"] == sum(cell.keys for cell in count_file(file).cells) == 1


def test_a_compaction_counts_for_the_revision(verify, tmp_path):
    data = database(key=ENTRIES, meta=[(b"finishedCompactRev", (99).to_bytes(8) + bytes(9))])

    assert verify(put(tmp_path / "file", data))[1][0]["revision"] == 99


@pytest.mark.exhaustive_sampled
@pytest.mark.parametrize("damage", DAMAGED)
def test_damage_is_found_also_in_a_directory(verify, tmp_path, damage):
    data, problem = DAMAGED[damage]
    put(tmp_path / "old.db", data, 1000)
    put(tmp_path / "new.db", SOUND, 2000)

    code, (new, old) = verify(tmp_path)

    assert (code, new["status"], old["status"]) == (2, "sound", "damaged")
    assert problem in old["problems"][0]
    assert verify(tmp_path, "--latest") == (0, [new])


@pytest.mark.parametrize("name", ["missing.db", "encrypted", "."])
def test_what_cannot_be_checked_is_neither_sound_nor_damaged(verify, tmp_path, name):
    put(tmp_path / "encrypted", b"age-encryption.org/v1\n")

    code, (report,) = verify(tmp_path / name)

    assert (code, report["status"]) == (3, "unknown")


@pytest.mark.parametrize(
    ("name", "data", "reason"),
    [
        ("a.db.gpg", b"unknown bytes", "encrypted"),
        ("a.db", bytes.fromhex("8c0d04090302") + b"salt", "gpg -d"),
        ("a.db.gz", gzip.compress(b"Salted__", mtime=0), "further layer"),
        ("Full-00000000-00000062-1769826600.Z", b"\0\1\4\x10\x38", "compression"),
    ],
)
def test_an_unreadable_format_is_not_called_damaged(tmp_path, capsys, name, data, reason):
    put(tmp_path / name, data)

    assert main(["backup", "verify", str(tmp_path)]) == 3
    printed = capsys.readouterr().out
    assert (reason in printed, "Do not restore" in printed) == (True, False)


@pytest.mark.parametrize(
    "name",
    [
        "etcd-2026-12-31.bak",
        "a.db.gpg",
        "Full-00000000-00000062-1769826600.gz",
        "Full-0-6-17.final",
    ],
)
def test_an_empty_newest_file_is_not_hidden_by_an_older_one(verify, tmp_path, name):
    put(tmp_path / "old.db", SOUND, 1000)
    put(tmp_path / name, b"", 2000)
    put(tmp_path / "Incr-00000063-00000070-1769826700.gz", gzip.compress(b"[]"), 3000)

    code, (report,) = verify(tmp_path, "--latest")

    assert (code, report["path"]) == (2, str(tmp_path / name))


@pytest.mark.parametrize("pack", [bytes, gzip.compress])
def test_a_members_database_is_intact_without_a_checksum(verify, tmp_path, capsys, pack):
    path = put(tmp_path / "db", pack(SOUND[:-32] + bytes(16 * 2**20)))

    code, (report,) = verify(path)
    main(["backup", "verify", str(path)])

    assert (code, report["status"], report["keys"]) == (3, "no-checksum", 8)
    printed = capsys.readouterr().out
    assert ("--skip-hash-check" in printed, "Do not restore" in printed) == (True, False)


@pytest.mark.parametrize(("number", "alarm", "code"), [(1, "NOSPACE", 0), (2, "CORRUPT", 2)])
def test_an_alarm_is_named_and_only_corrupt_is_an_error(tmp_path, capsys, number, alarm, code):
    path = put(tmp_path / "db", database(key=ENTRIES, alarm=[(b"\x08\x02\x10%c" % number, b"")]))

    assert main(["backup", "verify", str(path)]) == code
    assert f"a {alarm} alarm" in capsys.readouterr().out


@pytest.mark.parametrize("before", [b"", zstd.compress(b"")], ids=["first", "second frame"])
@pytest.mark.parametrize(
    ("window_log", "code", "text"),
    [
        (27, 0, "Sound"),
        (28, 3, "zstd -d --long=28"),
        (31, 3, "zstd -d --long=31"),
        (35, 2, "damaged"),
    ],
)
def test_a_large_zstd_window_is_no_damage(tmp_path, capsys, before, window_log, code, text):
    stream = zstd.ZstdCompressor()
    frame = bytearray(stream.compress(SOUND) + stream.flush())
    frame[5] = (window_log - 10) << 3  # the Window_Descriptor of RFC 8878

    assert main(["backup", "verify", str(put(tmp_path / "a.db.zst", before + frame))]) == code
    assert text in capsys.readouterr().out


def test_a_large_zstd_segment_is_no_damage(verify, tmp_path):
    """For a file that is smaller than the window, `zstd --long` writes only the size."""
    frame = zstd.MAGIC + b"\xa0" + struct.pack("<I", 300 * 2**20) + SOUND

    code, (report,) = verify(put(tmp_path / "a.db.zst", frame))

    assert (code, "zstd -d --long=29" in report["problems"][0]) == (3, True)


def test_a_missing_zstd_dictionary_is_no_damage(verify, tmp_path):
    dictionary = zstd.train_dict([b"key-%d value" % n for n in range(500)], 1024)
    packed = zstd.compress(SOUND, zstd_dict=dictionary)

    code, (report,) = verify(put(tmp_path / "a.db.zst", packed))

    assert (code, "zstd -d -D" in report["problems"][0]) == (3, True)


def test_an_unknown_xz_filter_is_no_damage(verify, tmp_path):
    packed = bytearray(lzma.compress(SOUND))
    end = 12 + 4 * packed[12]  # of the block header, where its CRC32 begins
    packed[14] = 0x7F  # the id of the filter
    packed[end : end + 4] = struct.pack("<I", zlib.crc32(packed[12:end]))

    code, (report,) = verify(put(tmp_path / "a.db.xz", packed))

    assert (code, "xz -d" in report["problems"][0]) == (3, True)


def test_unpacking_stops_soon_after_the_declared_size(verify, tmp_path):
    never_reached = b"no gzip data"
    bomb = gzip.compress(SOUND) + gzip.compress(bytes(2**20)) * 40 + never_reached
    path = put(tmp_path / "a.db.gz", bomb)

    code, (report,) = verify(path)

    assert (code, report["problems"]) == (2, ["It is far longer than its meta pages declare."])
    assert "far longer" in asyncio.run(newest(path)).why


def test_a_restore_names_the_programs_that_it_needs(tmp_path, monkeypatch, capsys):
    monkeypatch.setenv("PATH", str(tmp_path))

    assert main(["backup", "verify", "--restore", str(tmp_path)]) == 3
    assert "etcd and etcdutl on PATH" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("program", "version", "restores"),
    [("etcdctl", (3, 5, 37), True), ("etcdctl", (3, 6, 0), False), ("etcdutl", (3, 7, 5), True)],
)
def test_only_etcdutl_restores_from_3_6_on(program, version, restores):
    assert has_restore_command(program, version) is restores


def test_a_bump_without_a_restore_is_refused(tmp_path, capsys):
    assert main(["backup", "verify", "--bump-revision=0", str(tmp_path)]) == 3
    assert "--bump-revision needs --restore" in capsys.readouterr().err
