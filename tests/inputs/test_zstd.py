import pytest

from etcdscope.inputs import zstd


def test_a_truncated_frame_is_refused():
    frame = zstd.compress(b"abc" * 1000, options=zstd.WITH_CHECKSUM)

    assert zstd.decompress_frame(frame) == b"abc" * 1000
    for size in range(len(frame)):
        with pytest.raises(zstd.ZstdError, match="truncated"):
            zstd.decompress_frame(frame[:size])


def test_a_frame_is_not_decompressed_beyond_the_limit(monkeypatch):
    monkeypatch.setattr(zstd, "MAX_FRAME_BYTES", 1000)

    with pytest.raises(zstd.ZstdError, match="too large"):
        zstd.decompress_frame(zstd.compress(bytes(1001)))
