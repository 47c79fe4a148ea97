"""Groups similar log lines without parsing them.

Most lines differ only in numbers and IDs, so a line's signature is its text without hexadecimal
digits. Keys and pod names remain, which can give one message thousands of signatures. All the
signatures of one message are called a family. The size of a family is limited, so that a frequent
message cannot crowd out the rare line that shows the cause.
"""

import re
from collections import Counter
from collections.abc import Iterable, Sequence
from io import BytesIO
from typing import Final

from etcdscope.model.knowledge.audit_probes import AUDIT_SERVER_NAME, AUDIT_TLS_VERSION

# Ends the signatures of lines that etcd writes while it shuts down.
STOPPING: Final = b"\0"
_HEX_DIGITS: Final = b"0123456789abcdef"
_MESSAGE_BYTES, _TEXT_BYTES = 80, 160  # _TEXT_BYTES limits errors and plain-text lines
# Once a log exceeds the soft limit, each family gets only a few more signatures. Its remaining
# lines share one.
_SOFT_LIMIT_SIGNATURES, _MAX_FAMILY_SIGNATURES = 500, 32
_MAX_FAMILIES: Final = 20_000
# Where variable names start in plain text: at a key, or at an offset after a klog or logrus header.
_NAME_OFFSETS: Final = tuple(
    (marker.translate(None, _HEX_DIGITS), offset)
    for marker, offset in ((b"key:", 0), (b"range_begin:", 0), (b".go:] ", 26), (b' msg="', 30))
)
# Once a family is full, keys are stripped from whole chunks, which is much faster than computing
# each line's family.
_QUOTED: Final = rb'\\++"[^"\n]*+'
_KEYS: Final = {b"key:": _QUOTED, b'" range_end:': _QUOTED, b"range_begin:": rb"[^;\n]*+;[^;\n]*+"}
_ERROR, _RANGE_END = (word.translate(None, _HEX_DIGITS) for word in (b'"err', b'" range_end:'))
_ERROR_BYTES, _AFTER_ETCD_BYTES = 48, 24  # enough to distinguish families
_PEER_ID: Final = rb".{0,160}?peer-id\W{1,5}(\w{8,16})"
_AUDIT: Final = rf"{AUDIT_SERVER_NAME}|\[{AUDIT_TLS_VERSION} ".encode()
# These messages get a separate signature for each peer ID or duration, because one peer may recover
# while another is still down, and the slowest fsync may occur late in the log. Each pattern starts
# with literal text, which makes the search much faster.
_BY_VALUE: Final = {
    b"peer became": _PEER_ID,
    b"prober detected": _PEER_ID,
    b"removed remote peer": _PEER_ID,
    b"removed peer ": rb"(\w{8,16})",
    b"peer ": rb"(\w{8,16}) (?:became|could not connect)",
    b"slow fdatasync": rb"\W{1,8}took\W{1,5}(\d{1,3})",
    b"sync duration of ": rb"(\d{1,3})",
    # The probes of an audit must neither hide real clients, nor count as such.
    b"rejected connection": rb"(?:.{0,400}?(?=%s))?(%s|)" % (_AUDIT, _AUDIT),
}
# A slow request with a response of 10 MB or more also gets its own signature, because the first
# slow requests may all be small.
_RANGE_MARKERS: Final = (b"apply request took too long", b'" range_end:\\')
_HUGE_RESPONSE: Final = rb" size:(\d)\d{7}"


def lines_of(text: bytes) -> list[bytes]:
    """Return the lines with their line breaks, four times as fast as ``split`` does."""
    return BytesIO(text).readlines()


def _signature_of(line: bytes) -> bytes:
    """Return the message and error without values, keeping both ends of a long one.

    Go errors differ only at the end, in the root cause. A log collector's wrapper may be much
    longer than the message and the error.
    """
    signature = b""
    _, marker, text = line.partition(b'"msg')  # faster than find()
    if marker:
        signature = (marker + text[:252]).translate(None, _HEX_DIGITS)[:_MESSAGE_BYTES]
        _, marker, error = text.partition(b'"err')
        if not marker and signature.partition(b'","')[1]:  # the message is complete
            return signature
        text = (marker + error or text).partition(b'","')[0]
    else:
        _, marker, text = line.partition(b'"MESSAGE"')  # journald's
        text = text.partition(b'","')[0] if marker else line
    text = text[:1024].translate(None, _HEX_DIGITS)
    return signature + (
        text if len(text) <= _TEXT_BYTES else text[:_TEXT_BYTES] + text[-_MESSAGE_BYTES:]
    )


class SignatureAssigner:
    """Assigns signatures to lines, and limits the number of signatures per message."""

    def __init__(self) -> None:
        self._seen = 0
        self._sizes = Counter[bytes]()
        self._by_value = dict[bytes, re.Pattern[bytes]]()
        self._markers_to_strip, self._stripped_markers = set[bytes](), list[bytes]()

    def signatures(self, lines: Sequence[bytes]) -> Iterable[bytes]:
        """Return the signature of each line. All but the last must end with their line break."""
        if len(self._markers_to_strip) > len(self._stripped_markers):
            self._stripped_markers = sorted(self._markers_to_strip)
            self._sizes.clear()  # room for the signatures without keys
        if not self._stripped_markers:
            return map(_signature_of, lines)
        text = b"".join(lines)
        for marker in self._stripped_markers:
            text = re.sub(marker + _KEYS[marker], marker, text)
        return map(_signature_of, lines_of(text))

    def assign(self, signature: bytes, line: bytes) -> bytes:
        """Return the signature to count a line under: its own, one per value, or its family's."""
        if signature not in self._by_value:
            family = _family(signature, line) + STOPPING * signature.endswith(STOPPING)
            if self._sizes[family] >= _MAX_FAMILY_SIGNATURES:
                signature = family
            elif len(self._sizes) < _MAX_FAMILIES:
                self._add(signature, family, line)
            if signature not in self._by_value:
                return signature
        found = self._by_value[signature].search(line)
        return (found[1] if found else b"?") + signature

    def _add(self, signature: bytes, family: bytes, line: bytes) -> None:
        self._seen += 1
        self._sizes[family] += self._seen > _SOFT_LIMIT_SIGNATURES
        if self._sizes[family] == _MAX_FAMILY_SIGNATURES:
            self._markers_to_strip.update(marker for marker in _KEYS if marker in line)
        if pattern := _value_pattern(line):
            self._by_value[signature] = self._by_value[family] = pattern


def _family(signature: bytes, line: bytes) -> bytes:
    """Return the message up to its variable names, plus the start of its error."""
    if signature.startswith(b'"msg"'):
        message, _, fields = signature.partition(b'","')
        return message + fields.partition(_ERROR)[2][:_ERROR_BYTES]
    for marker, offset in _NAME_OFFSETS:
        if (index := signature.find(marker)) >= 0:
            _, mentions_etcd, words = line.rpartition(b"etcd")  # an etcd error or pod name
            detail = mentions_etcd and words[:_AFTER_ETCD_BYTES].translate(None, _HEX_DIGITS)
            return signature[: index + offset] + detail + b"+" * (_RANGE_END in signature)
    return signature[:_TEXT_BYTES]


def _value_pattern(line: bytes) -> re.Pattern[bytes] | None:
    if any(words in line for words in _RANGE_MARKERS):
        return re.compile(_HUGE_RESPONSE)
    patterns = (re.compile(words + rest) for words, rest in _BY_VALUE.items() if words in line)
    return next((pattern for pattern in patterns if pattern.search(line)), None)
