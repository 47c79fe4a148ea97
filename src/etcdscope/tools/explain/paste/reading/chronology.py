"""Puts a log in chronological order, because its end decides whether a problem is resolved.

Grafana, Kibana and `journalctl -r` show the newest line first. `cat etcd.log*`, and `kubectl logs`
followed by `--previous`, put the newer of two pieces first.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from datetime import datetime, timedelta
from itertools import pairwise
from typing import Final

from etcdscope.clients.etcd.logs.wrappings import parse

LINE_HEAD_BYTES: Final = 768  # enough for a line's timestamp, message and peer ID
ORDER_BUFFER_BYTES: Final = 4 * 2**20  # read before the order is determined
_PLACEHOLDER_YEAR: Final = 1904  # a leap year, so that 29 February parses
_MONTHS: Final = "JanFebMarAprMayJunJulAugSepOctNovDec"
_SAMPLE_LINES: Final = 200
_MAX_EXCERPT_LINES: Final = 24  # a shorter text is an excerpt, in the user's order
_MIN_BACKWARD_STEPS: Final = 3  # fewer may be the logs of three members
# Raft's lines in etcd 3.4 have whole seconds, the others microseconds.
_ROUNDING: Final = timedelta(seconds=1)
# A kubelet waits up to 5 minutes between two starts. A longer gap may be a clock that was reset.
_MAX_RESTART_GAP: Final = timedelta(minutes=6)


def parse_timestamp(line: bytes) -> datetime | None:
    """Return a line's timestamp. Only those with the same ``timestamp_format`` are comparable."""
    parsed = parse(line.decode(errors="replace"))
    try:
        if parsed.syslog_stamp:  # syslog adds this timestamp to the lines of every program
            month, day, time = parsed.syslog_stamp.split()
            return time_without_year(_MONTHS.index(month) // 3 + 1, day, time)
        return datetime.fromisoformat(parsed.stamp.replace("/", "-"))
    except ValueError:
        return None


def time_without_year(month: int, day: str, time: str) -> datetime | None:
    """Return a time in a placeholder year, or None if there is no such time."""
    try:
        return datetime.fromisoformat(f"{_PLACEHOLDER_YEAR}-{month:02}-{day:0>2} {time}")
    except ValueError:
        return None


def timestamp_format(time: datetime) -> tuple[bool, bool]:
    """Return whether the timestamp lacks a time zone, and whether it lacks a year."""
    return time.tzinfo is None, time.year == _PLACEHOLDER_YEAR


def oldest_first(chunks: Iterable[bytes]) -> Iterator[bytes]:
    """Yield the same lines, oldest first.

    If a reversed log exceeds ``ORDER_BUFFER_BYTES``, only its newest part is reordered.
    """
    rest, buffer = iter(chunks), bytearray()
    for chunk in rest:
        buffer += chunk
        if len(buffer) >= ORDER_BUFFER_BYTES:
            break
    is_complete = len(buffer) < ORDER_BUFFER_BYTES
    lines = bytes(buffer).split(b"\n")
    partial_line = lines.pop() if not (is_complete and lines[-1]) else b""
    times = _sample_timestamps(lines) if len(lines) > _MIN_BACKWARD_STEPS else {}
    if _runs_backwards(list(times.values())):
        if not is_complete:
            yield partial_line
            yield from rest
            yield b"\n"
        yield b"\n".join(reversed(lines)) + b"\n"
    elif is_complete and (pieces := _split_reversed_pieces(lines, times)):
        yield from (b"\n".join(piece) + b"\n" for piece in reversed(pieces))
    else:
        yield bytes(buffer)
        yield from rest


def _sample_timestamps(lines: Sequence[bytes]) -> dict[int, datetime]:
    """Sample timestamps by line index. Return {} unless most lines share a timestamp format."""
    positions = range(0, len(lines), len(lines) // _SAMPLE_LINES + 1)
    times = {
        index: time
        for index in positions
        if (time := parse_timestamp(lines[index][:LINE_HEAD_BYTES]))
    }
    for time_format, count in Counter(map(timestamp_format, times.values())).most_common(1):
        if count > 0.75 * len(positions):
            return {
                index: time
                for index, time in times.items()
                if timestamp_format(time) == time_format
            }
    return {}


def _runs_backwards(times: Sequence[datetime]) -> bool:
    exact = [time for time in times if time.microsecond] or times
    backward, forward = (sum(a > b for a, b in pairwise(order)) for order in (exact, exact[::-1]))
    return backward >= max(_MIN_BACKWARD_STEPS, 10 * forward)


def _split_reversed_pieces(lines: list[bytes], times: dict[int, datetime]) -> list[list[bytes]]:
    """Split a log whose pieces were concatenated newest first. Return [] for any other log."""
    jumps = [(a, b) for a, b in pairwise(times) if times[a] - times[b] > _ROUNDING]
    if not jumps:
        return []
    time_format = timestamp_format(times[jumps[0][0]])

    def timestamps(positions: range) -> Iterator[tuple[int, datetime]]:
        found = ((index, parse_timestamp(lines[index][:LINE_HEAD_BYTES])) for index in positions)
        return (
            (index, time) for index, time in found if time and timestamp_format(time) == time_format
        )

    boundaries = [
        next(index for index, time in timestamps(range(a, b + 1)) if times[a] - time > _ROUNDING)
        for a, b in jumps
    ]
    boundaries = [index - _is_title(lines[index - 1]) for index in boundaries]
    spans = [range(a, b) for a, b in pairwise([0, *boundaries, len(lines)])]
    gaps = (
        next(timestamps(new))[1] - next(timestamps(old[::-1]))[1] for new, old in pairwise(spans)
    )
    if len(lines) > _MAX_EXCERPT_LINES and all(
        -_ROUNDING <= gap <= _MAX_RESTART_GAP for gap in gaps
    ):
        return [lines[span.start : span.stop] for span in spans]
    return []


def _is_title(line: bytes) -> bool:
    return any(marker in line for marker in (b"==> ", b"$ ", b"# ")) and not parse_timestamp(
        line[:LINE_HEAD_BYTES]
    )
