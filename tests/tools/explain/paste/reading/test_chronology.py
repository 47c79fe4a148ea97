"""A log has the same answer whichever of its lines come first."""

import gzip
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st
from tests.tools.explain.paste.test_cases import answer

from etcdscope.tools.explain.paste.reading.chronology import ORDER_BUFFER_BYTES, oldest_first

LOGS = sorted((Path(__file__).parents[4] / "recorded" / "logs").glob("*[le][rt].log.gz"))


def line(second: int) -> bytes:
    hour, minute = divmod(second // 60, 60)
    return b"2026-03-01 %02d:%02d:%02d.500000 I | etcdserver: x" % (hour, minute, second % 60)


def ordered(lines: list[bytes], size: int = 1000) -> list[bytes]:
    text = b"\n".join(lines)
    chunks = (text[at : at + size] for at in range(0, len(text), size))
    return b"".join(oldest_first(chunks)).splitlines()


@pytest.mark.exhaustive_sampled
@pytest.mark.sampled(5)
@pytest.mark.parametrize("log", LOGS, ids=lambda log: log.name)
def test_a_real_log_reads_the_same_backwards(log: Path) -> None:
    lines = gzip.decompress(log.read_bytes()).decode().splitlines()

    assert answer("\n".join(lines[::-1])).says == answer("\n".join(lines)).says


def test_rotated_pieces_keep_their_titles() -> None:
    pieces = [[b"==> %d <==" % at, *map(line, range(at, at + 500))] for at in (0, 500, 1000)]

    assert ordered([*pieces[2], *pieces[1], *pieces[0]]) == [*pieces[0], *pieces[1], *pieces[2]]


@pytest.mark.parametrize("second", [0, 3610], ids=["a clock that was reset", "another member"])
def test_other_jumps_back_change_nothing(second: int) -> None:
    lines = [*map(line, range(3600, 3700)), *map(line, range(second, second + 100))]

    assert ordered(lines) == lines


def test_a_long_log_that_runs_backwards_ends_with_its_newest_lines() -> None:
    lines = [line(at // 4) for at in range(ORDER_BUFFER_BYTES // 40)]

    found = ordered(lines[::-1], 65_536)

    assert sorted(found) == lines
    assert found[-1000:] == lines[-1000:]


@given(st.lists(st.integers(0, 30).map(line) | st.just(b"# x"), max_size=60))
def test_no_line_is_lost(lines: list[bytes]) -> None:
    assert sorted(ordered(lines)) == sorted(lines)
