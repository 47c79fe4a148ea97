"""Encodes a column of values losslessly as a list ``[kind, …]``.

Kinds: 0 the same value in all rows; 1 integers and 2 floats without decimals, as differences to the
previous row; 3 floats, as differences of their bit patterns, split into byte planes; 4 words; 5
histograms, by bucket; 6 anything else, value by value.
"""

import sys
from array import array
from collections.abc import Sequence
from functools import lru_cache
from itertools import accumulate, pairwise
from operator import sub
from typing import Any, Final

from etcdscope.agent.store.facts import Made, Plain, UnknownFact, made, plain
from etcdscope.model.reading import Histogram

CONST, INTS, WHOLE, FLOATS, WORDS, HISTOGRAMS, PLAIN = range(7)
_SAFE: Final = 2**62  # differences of smaller integers fit into msgpack
_EXACT: Final = 2.0**53
_FEW: Final = 4  # fewer rows, as in the frame of a batch, are not worth compressing
_SIMPLE: Final = {float, str, bool}
_LOST: Final = {"!": "lost"}

Packed = list[Any]


class _Lost:
    """Replaces a value that could not be encoded or decoded."""


LOST: Final = _Lost()


def pack(values: Sequence[object]) -> Packed:
    """Encode at least one value."""
    if len(values) == 1 and type(values[0]) in _SIMPLE:  # a scrape has hundreds of these
        return [CONST, values[0]]
    kinds = set(map(type, values))
    if len(values) < _FEW and kinds <= _SIMPLE:
        return [PLAIN, list(values)]
    packed = _packed_alike(kinds.pop(), values) if len(kinds) == 1 else None
    return packed or _packed_one_by_one(values)


def _packed_alike(kind: type, values: Sequence[Any]) -> Packed | None:
    if kind is float:
        return _packed_floats(values)
    if kind is Histogram:
        return _packed_histograms(values)
    if kind is str or kind is int:
        if values.count(values[0]) == len(values):
            return _const(values[0])
        if kind is str:
            return [WORDS, list(values)]
        if all(-_SAFE < v < _SAFE for v in values):
            return [INTS, *_differences(values)]
    return None


def unpack(column: Packed, rows: int) -> Sequence[Any]:
    """Decode a column; unknown values become ``LOST``.

    Errors: ``ValueError``, ``TypeError``, ``IndexError``, if the column is damaged.
    """
    kind = column[0]
    if kind == CONST:
        return [_made(column[1])] * rows
    if kind == INTS:
        values: Sequence[Any] = _summed(column)
    elif kind == WHOLE:
        values = list(map(float, _summed(column)))
    elif kind == FLOATS:
        values = _unpacked_floats(column[1])
    elif kind == WORDS:
        values = [str(word) for word in column[1]]
    elif kind == HISTOGRAMS:
        values = _unpacked_histograms(column, rows)
    elif kind == PLAIN:
        values = [_made(value) for value in column[1]]
    else:
        raise ValueError(f"unknown kind of column {kind!r}")
    if len(values) != rows:
        raise ValueError(f"{len(values)} values in a column of {rows}")
    return values


def joined(parts: Sequence[tuple[Packed, int]]) -> Packed:
    """Encode columns, each with its number of rows, as one. Errors: those of ``unpack``."""
    first = parts[0][0]
    if first[0] == CONST and len({repr(column) for column, _ in parts}) == 1:
        return first
    return pack([value for column, rows in parts for value in unpack(column, rows)])


def size_of(column: Packed, rows: int) -> int:
    """Return how many values a column will have: a few bytes can say that they repeat."""
    if column and column[0] == HISTOGRAMS:
        return int(column[1]) + rows * (1 + int(column[3]))
    return rows


def _const(value: object) -> Packed:
    return [CONST, _kept(value)]


def _kept(value: object) -> Plain:
    try:
        return plain(value)
    except UnknownFact:
        return _LOST


def _made(value: Plain) -> Made:
    if type(value) is not dict and type(value) is not list:
        return value
    try:
        return made(value)
    except UnknownFact:
        return LOST


def _packed_one_by_one(values: Sequence[object]) -> Packed:
    if all(value is values[0] for value in values):
        return _const(values[0])
    kept = [_kept(value) for value in values]
    first = repr(kept[0])  # 1, 1.0 and True are equal, but not the same
    if all(repr(value) == first for value in kept):
        return [CONST, kept[0]]
    return [PLAIN, kept]


def _differences(values: Sequence[int]) -> tuple[int, list[int]]:
    return values[0], [*map(sub, values[1:], values)]


def _summed(column: Packed) -> list[int]:
    # the array rejects anything but integers
    return list(accumulate(array("q", column[2]), initial=int(column[1])))


def _packed_floats(values: Sequence[Any]) -> Packed:
    doubles = array("d", values)
    raw = doubles.tobytes()
    if raw == raw[:8] * len(values):
        return _const(values[0])
    if all(map(float.is_integer, doubles)) and max(map(abs, doubles)) < _EXACT:
        whole = [*map(int, doubles)]
        if array("d", whole).tobytes() == raw:  # no -0.0
            return [WHOLE, *_differences(whole)]
    bits = array("q", raw)
    return [FLOATS, _planes(array("Q", [bits[0] % 2**64, *_wrapped(bits)]))]


def _wrapped(bits: Sequence[int]) -> list[int]:
    return [(b - a) % 2**64 for a, b in pairwise(bits)]


def _planes(words: "array[int]") -> bytes:
    if sys.byteorder == "big":
        words.byteswap()
    raw = words.tobytes()
    return b"".join(raw[plane::8] for plane in range(8))


def _unpacked_floats(planes: bytes) -> Sequence[float]:
    rows, odd = divmod(len(planes), 8)
    if odd or not rows:
        raise ValueError("a column of floats is truncated")
    raw = bytearray(len(planes))
    for plane in range(8):
        raw[plane::8] = planes[plane * rows : (plane + 1) * rows]
    words = array("Q", bytes(raw))
    if sys.byteorder == "big":
        words.byteswap()
    bits = array("Q", [bit % 2**64 for bit in accumulate(words)])
    return array("d", bits.tobytes())


def _packed_histograms(values: Sequence[Any]) -> Packed | None:
    first: Histogram = values[0]
    buckets = len(first.counts)
    if not buckets or any(len(v.counts) != buckets for v in values):
        return None
    bounds, *others = {array("d", value.bounds).tobytes() for value in values}
    if others:
        return None
    counts = [count for bucket in zip(*(v.counts for v in values), strict=True) for count in bucket]
    totals = [v.total for v in values]
    length = len(first.bounds)
    return [HISTOGRAMS, length, _packed_bounds(bounds), buckets, pack(counts), pack(totals)]


@lru_cache(maxsize=64)
def _packed_bounds(doubles: bytes) -> Packed:
    return pack(array("d", doubles)) if doubles else [CONST, None]


def _unpacked_histograms(column: Packed, rows: int) -> list[Histogram]:
    _, length, packed_bounds, buckets, packed_counts, packed_totals = column
    bounds = tuple(unpack(packed_bounds, length)) if length else ()
    counts = unpack(packed_counts, rows * buckets)
    totals = unpack(packed_totals, rows)
    by_bucket = [counts[start : start + rows] for start in range(0, rows * buckets, rows)]
    return [
        Histogram(bounds, row, total)
        for row, total in zip(zip(*by_bucket, strict=True), totals, strict=True)
    ]
