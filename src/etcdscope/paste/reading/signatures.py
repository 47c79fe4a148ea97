"""Sorts the lines of a log into kinds, without parsing them.

Most lines repeat each other but for numbers and ids. A line without its digits and hex letters is
its signature. Keys and names of pods stay in it, so one message may have thousands: they are one
family, and must not crowd out the rare line that has the cause.
"""

import re
from collections import Counter
from collections.abc import Iterable, Sequence
from io import BytesIO
from typing import Final

# Ends the signatures of lines that etcd writes while it shuts down.
STOPPING: Final = b"\0"
_VALUES: Final = b"0123456789abcdef"
_SIGNIFICANT, _PLAIN = 80, 160  # characters of a message; of an error or a plain line
# Once a log has so many signatures, each family gets only a few more. Its further lines share one.
_ROOM, _VARIETY = 500, 32
_MOST_FAMILIES: Final = 20_000
# Where names begin in plain text: at a key, or some words behind klog's or logrus's beginning.
_NAMES_BEGIN: Final = tuple(
    (mark.translate(None, _VALUES), further)
    for mark, further in ((b"key:", 0), (b"range_begin:", 0), (b".go:] ", 26), (b' msg="', 30))
)
# In a crowded log keys go first, from many lines at once: that is far faster than their family.
_QUOTED: Final = rb'\\++"[^"\n]*+'
_KEYS: Final = {b"key:": _QUOTED, b'" range_end:': _QUOTED, b"range_begin:": rb"[^;\n]*+;[^;\n]*+"}
_ERROR, _LISTS = (word.translate(None, _VALUES) for word in (b'"err', b'" range_end:'))
_OF_AN_ERROR, _BEHIND_ETCD = 48, 24  # characters that tell families apart
_PEER_ID: Final = rb".{0,160}?peer-id\W{1,5}(\w{8,16})"
# These lines have a signature for each value: one peer may be back while another is still gone, and
# the longest fsync may come late. A pattern that begins with fixed words is found far faster.
_BY_VALUE: Final = {
    b"peer became": _PEER_ID,
    b"prober detected": _PEER_ID,
    b"removed remote peer": _PEER_ID,
    b"removed peer ": rb"(\w{8,16})",
    b"peer ": rb"(\w{8,16}) (?:became|could not connect)",
    b"slow fdatasync": rb"\W{1,8}took\W{1,5}(\d{1,3})",
    b"sync duration of ": rb"(\d{1,3})",
}
# So has a slow request whose answer has 10 MB or more. The first of its kind need not have one.
_MAY_LIST: Final = (b"apply request took too long", b'" range_end:\\')
_HUGE: Final = rb" size:(\d)\d{7}"


def lines_of(text: bytes) -> list[bytes]:
    """Return the lines with their line breaks, four times as fast as ``split`` does."""
    return BytesIO(text).readlines()


def _signature_of(line: bytes) -> bytes:
    """Return message and error without values: of long ones, the beginning and the end.

    Go's errors differ only at their end, in the reason. A wrapping may be far longer than both.
    """
    signature = b""
    _, mark, text = line.partition(b'"msg')  # faster than find()
    if mark:
        signature = (mark + text[:252]).translate(None, _VALUES)[:_SIGNIFICANT]
        _, mark, error = text.partition(b'"err')
        if not mark and signature.partition(b'","')[1]:  # it has the whole message
            return signature
        text = (mark + error or text).partition(b'","')[0]
    else:
        _, mark, text = line.partition(b'"MESSAGE"')  # journald's
        text = text.partition(b'","')[0] if mark else line
    text = text[:1024].translate(None, _VALUES)
    return signature + (text if len(text) <= _PLAIN else text[:_PLAIN] + text[-_SIGNIFICANT:])


class Families:
    """Decides under which signature a line counts whose own has no lines yet."""

    def __init__(self) -> None:
        self._seen = 0
        self._sizes = Counter[bytes]()
        self._by_value = dict[bytes, re.Pattern[bytes]]()
        self._crowding, self._dropped = set[bytes](), list[bytes]()  # of _KEYS

    def signatures(self, lines: Sequence[bytes]) -> Iterable[bytes]:
        """Return the signature of each line. All but the last must end with their line break."""
        if len(self._crowding) > len(self._dropped):
            self._dropped = sorted(self._crowding)
            self._sizes.clear()  # room for the signatures without keys
        if not self._dropped:
            return map(_signature_of, lines)
        text = b"".join(lines)
        for mark in self._dropped:
            text = re.sub(mark + _KEYS[mark], mark, text)
        return map(_signature_of, lines_of(text))

    def placed(self, signature: bytes, line: bytes) -> bytes:
        """Return the signature itself, that of its value, or that of its crowded family."""
        if signature not in self._by_value:
            family = _family(signature, line) + STOPPING * signature.endswith(STOPPING)
            if self._sizes[family] >= _VARIETY:
                signature = family
            elif len(self._sizes) < _MOST_FAMILIES:
                self._add(signature, family, line)
            if signature not in self._by_value:
                return signature
        found = self._by_value[signature].search(line)
        return (found[1] if found else b"?") + signature

    def _add(self, signature: bytes, family: bytes, line: bytes) -> None:
        self._seen += 1
        self._sizes[family] += self._seen > _ROOM
        if self._sizes[family] == _VARIETY:
            self._crowding.update(mark for mark in _KEYS if mark in line)
        if pattern := _pattern_of_value(line):
            self._by_value[signature] = self._by_value[family] = pattern


def _family(signature: bytes, line: bytes) -> bytes:
    """Return the message up to its names, and what sets a line of it apart."""
    if signature.startswith(b'"msg"'):
        message, _, fields = signature.partition(b'","')
        return message + fields.partition(_ERROR)[2][:_OF_AN_ERROR]
    for mark, further in _NAMES_BEGIN:
        if (at := signature.find(mark)) >= 0:
            _, of_etcd, words = line.rpartition(b"etcd")  # its error, or its pod
            apart = of_etcd and words[:_BEHIND_ETCD].translate(None, _VALUES)
            return signature[: at + further] + apart + b"+" * (_LISTS in signature)
    return signature[:_PLAIN]


def _pattern_of_value(line: bytes) -> re.Pattern[bytes] | None:
    if any(words in line for words in _MAY_LIST):
        return re.compile(_HUGE)
    patterns = (re.compile(words + rest) for words, rest in _BY_VALUE.items() if words in line)
    return next((one for one in patterns if one.search(line)), None)
