"""A saved log is read as text, or refused: unreadable bytes must not pass for a quiet log."""

import bz2
import gzip
import lzma
from collections.abc import Callable
from pathlib import Path

import pytest

from etcdscope.clients.etcd.logs.files import chunks
from etcdscope.inputs.chunks import CHUNK_BYTES

TEXT = "took 14.4µs\n" * (CHUNK_BYTES // 8)
PACKERS: list[Callable[[bytes], bytes]] = [gzip.compress, lzma.compress, bz2.compress]


@pytest.mark.parametrize("pack", [bytes, *PACKERS])
@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.exhaustive_sampled
def test_a_log_is_read_as_utf8(
    pack: Callable[[bytes], bytes], encoding: str, tmp_path: Path
) -> None:
    (file := tmp_path / "log").write_bytes(pack(TEXT.encode(encoding)))

    assert b"".join(chunks(str(file))) == TEXT.encode()


@pytest.mark.parametrize(
    "content",
    [b"\x28\xb5\x2f\xfd", *(pack(b"a line")[:12] + b"broken" * 9 for pack in PACKERS)],
    ids=["zstd", "gzip", "xz", "bzip2"],  # gzip's bytes have the time
)
def test_what_cannot_be_unpacked_is_an_error_with_its_name(content: bytes, tmp_path: Path) -> None:
    (file := tmp_path / "packed").write_bytes(content)

    with pytest.raises(OSError, match="/packed"):
        list(chunks(str(file)))
