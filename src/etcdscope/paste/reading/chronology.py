"""Puts a log into the order of its times: how a text ends decides whether a trouble is over.

Grafana, Kibana and `journalctl -r` show the newest line first. `cat etcd.log*`, and `kubectl logs`
followed by `--previous`, put the newer of two pieces first.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from datetime import datetime, timedelta
from itertools import pairwise
from typing import Final

from etcdscope.etcd.logs.wrappings import parse

STAMPED: Final = 768  # bytes of a line within which its time, its message and its peer stand
HELD: Final = 4 * 2**20  # bytes that are read before the order is judged
_NO_YEAR: Final = 1904  # it has a 29 February
_MONTHS: Final = "JanFebMarAprMayJunJulAugSepOctNovDec"
_SAMPLES: Final = 200  # lines
_CHOSEN: Final = 24  # fewer lines are a person's choice, in that person's order
_STEPS_BACK: Final = 3  # fewer may be the logs of three members
# Raft's lines in etcd 3.4 have whole seconds, the others microseconds.
_ROUNDING: Final = timedelta(seconds=1)
# A kubelet waits up to 5 minutes between two starts. A longer gap may be a clock that was reset.
_GAP: Final = timedelta(minutes=6)


def time_of(line: bytes) -> datetime | None:
    """Return when a line was written. Compare only times that have the same ``form_of``."""
    parsed = parse(line.decode(errors="replace"))
    try:
        if parsed.short:  # every line of a syslog has it, whoever wrote the line
            month, day, time = parsed.short.split()
            return datetime.fromisoformat(
                f"{_NO_YEAR}-{_MONTHS.index(month) // 3 + 1:02}-{day:0>2} {time}"
            )
        return datetime.fromisoformat(parsed.stamp.replace("/", "-"))
    except ValueError:
        return None


def form_of(time: datetime) -> tuple[bool, bool]:
    """Return whether a time lacks its zone, and its year."""
    return time.tzinfo is None, time.year == _NO_YEAR


def oldest_first(chunks: Iterable[bytes]) -> Iterator[bytes]:
    """Yield the same lines, the oldest first.

    Of a longer text than ``HELD`` that runs backwards only the newest part is put in order.
    """
    rest, held = iter(chunks), bytearray()
    for chunk in rest:
        held += chunk
        if len(held) >= HELD:
            break
    is_whole = len(held) < HELD
    lines = bytes(held).split(b"\n")
    cut_off = lines.pop() if not (is_whole and lines[-1]) else b""
    times = _sampled(lines) if len(lines) > _STEPS_BACK else {}
    if _runs_backwards(list(times.values())):
        if not is_whole:
            yield cut_off
            yield from rest
            yield b"\n"
        yield b"\n".join(reversed(lines)) + b"\n"
    elif is_whole and (pieces := _newer_pieces_first(lines, times)):
        yield from (b"\n".join(piece) + b"\n" for piece in reversed(pieces))
    else:
        yield bytes(held)
        yield from rest


def _sampled(lines: Sequence[bytes]) -> dict[int, datetime]:
    """Return times of one form by the position of their line; none unless most lines have one."""
    positions = range(0, len(lines), len(lines) // _SAMPLES + 1)
    times = {at: time for at in positions if (time := time_of(lines[at][:STAMPED]))}
    for form, often in Counter(map(form_of, times.values())).most_common(1):
        if often > 0.75 * len(positions):
            return {at: time for at, time in times.items() if form_of(time) == form}
    return {}


def _runs_backwards(times: Sequence[datetime]) -> bool:
    exact = [time for time in times if time.microsecond] or times
    back, on = (sum(a > b for a, b in pairwise(one)) for one in (exact, exact[::-1]))
    return back >= max(_STEPS_BACK, 10 * on)


def _newer_pieces_first(lines: list[bytes], times: dict[int, datetime]) -> list[list[bytes]]:
    """Return the pieces if each ends just before the one above it begins; else none."""
    jumps = [(a, b) for a, b in pairwise(times) if times[a] - times[b] > _ROUNDING]
    if not jumps:
        return []
    form = form_of(times[jumps[0][0]])

    def timed(positions: range) -> Iterator[tuple[int, datetime]]:
        found = ((at, time_of(lines[at][:STAMPED])) for at in positions)
        return ((at, time) for at, time in found if time and form_of(time) == form)

    cuts = [
        next(at for at, time in timed(range(a, b + 1)) if times[a] - time > _ROUNDING)
        for a, b in jumps
    ]
    cuts = [at - _is_title(lines[at - 1]) for at in cuts]
    spans = [range(a, b) for a, b in pairwise([0, *cuts, len(lines)])]
    gaps = (next(timed(new))[1] - next(timed(old[::-1]))[1] for new, old in pairwise(spans))
    if len(lines) > _CHOSEN and all(-_ROUNDING <= gap <= _GAP for gap in gaps):
        return [lines[span.start : span.stop] for span in spans]
    return []


def _is_title(line: bytes) -> bool:
    return any(sign in line for sign in (b"==> ", b"$ ", b"# ")) and not time_of(line[:STAMPED])
