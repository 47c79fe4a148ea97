"""Separates the logs of several members, so that each is evaluated on its own.

A line's origin is the file, pod, host or member that it came from. It is taken from the file name,
a title such as ``==> etcd-1.log <==``, a prefix on the line, or the member name in the most recent
startup message.

The lines of one origin are called a part.
"""

import re
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from copy import deepcopy
from typing import Final

from etcdscope.clients.etcd.logs.exports import normalize_export
from etcdscope.clients.etcd.logs.wrappings import parse
from etcdscope.model.text.regex import regex
from etcdscope.tools.explain.paste.reading.chronology import oldest_first
from etcdscope.tools.explain.paste.reading.evidence import MAX_LINE_BYTES, PastedText
from etcdscope.tools.explain.paste.reading.identities import PastedIdentity, identity_in
from etcdscope.tools.explain.paste.reading.sections import etcd_sections
from etcdscope.tools.explain.paste.reading.signatures import lines_of

_PREFIX: Final = regex(
    rb"""
    \[pod/([^/\]\s]{1,64})                                  # kubectl --prefix
    |([\w.\-]{1,64}+)(?:\ ++\|\ |\ etcd\ (?=[{\d]))         # docker compose, stern
    |(\d+\.\d+\.\d+\.\d+):\                                 # talosctl
    |[A-Z][a-z]{2}\ [\ \d]\d\ [\d:.]{8,15}\ (\S{1,64})\     # syslog
    """,
    re.VERBOSE,
)
_STARTS: Final = (b"starting an etcd server", b" I | embed: name = ")
# Only lines with one of these markers are examined. Single bytes and long strings are the fastest
# to search for.
_MARKERS: Final = (b"$", b"#", b" <==\n", *_STARTS)
_TITLE: Final = regex(
    rb"""
    ==>\ (.{1,200}?)\ <==                                   # head, tail
    |[^{]{0,80}?[$\#]\ (?:sudo\ )?(?:kubectl|oc|docker)\ .{0,80}?logs\ (?:\S++\ ){0,6}?
        (?!openshift-)(\S{0,60}etcd\S{1,60})
    |\[?\w{1,32}@([\w.\-]{1,64}+)[^$\#]{0,80}[$\#]\ (?:sudo\ )?journalctl
    """,
    re.VERBOSE,
)
# The origin of a line in the JSON of journald or of a log collector.
_FIELD: Final = regex(rb'"(?:_HOSTNAME|pod_name|pod)":"([\w.\-]{1,64}+)"')
_MAX_PARTS: Final = 9  # further origins share one extra part
_OVERFLOW_PART: Final = "the other logs"
# Beyond this length, several members' logs are read only into their parts, which halves the time.
_LONG_LOG_LINES: Final = 20_000


class OriginSorter:
    """Reads text into ``combined``, and also into its ``parts`` if there are several origins.

    ``listener`` receives all lines with the index of their part, which is 0 while there are no
    parts.
    """

    def __init__(self, listener: Callable[[int, bytes], None] | None = None) -> None:
        self.combined = PastedText()
        self._listener = listener
        self._origin, self._identity = "", PastedIdentity()
        self._partial_line = b""
        self._has_several_members = False  # whether etcd has started under different names

    def begin(self, origin: str) -> None:
        """Set the origin of the following lines."""
        parts = self.combined.parts
        if origin == self._origin:
            return
        if self.combined.total and not parts:
            parts[self._origin or self._identity.name] = deepcopy(self.combined)
        self._origin, self._identity = origin, PastedIdentity()

    def read(self, chunks: Iterable[bytes]) -> None:
        """Read a whole file in chronological order."""
        chunks = etcd_sections(chunks, self.combined.sections.append)
        for chunk in oldest_first(normalize_export(chunks)):
            self.take(chunk)
        self.end()

    def take(self, chunk: bytes) -> None:
        """Read the next chunk."""
        text = self._partial_line + chunk
        end = text.rfind(b"\n") + 1
        end = end if len(text) - end < MAX_LINE_BYTES else len(text)
        text, self._partial_line = text[:end], text[end:]
        # The first line may be a prompt.
        if first := _PREFIX.match(text) or _PREFIX.match(text, text.find(b"\n") + 1):
            self._split_by_prefix(text, _origin_name(first), _PREFIX.match)
        elif (first := _origin_field(text)) and self._has_other_origins(text, first):
            self._split_by_prefix(text, _origin_name(first), _FIELD.search)
        else:
            self._split_by_title(text)

    def end(self) -> None:
        """Read the last line of a file, which may lack its line break."""
        self.take(b"\n" * bool(self._partial_line.strip()))
        self._partial_line = b""
        for text in (self.combined, *self.combined.parts.values()):
            text.end()

    def _has_other_origins(self, text: bytes, field: re.Match[bytes]) -> bool:
        return _origin_name(field) in self.combined.parts or len(set(_FIELD.findall(text))) > 1

    def _split_by_prefix(
        self, text: bytes, origin: str, find: Callable[[bytes], re.Match[bytes] | None]
    ) -> None:
        by_name, combined = defaultdict[bytes, list[bytes]](list), self.combined
        if not (self._origin or combined.parts):  # earlier lines are this log's heading
            self._origin = origin
        self.begin(origin)
        all_lines = lines_of(text)
        if not combined.parts and text.count(f" {origin} ".encode()) == len(all_lines):  # one host
            combined.take_lines(all_lines)
            self._notify_listener(origin, [text])
            return
        last = origin.encode()
        for line in all_lines:
            if match := find(line):
                last = match[match.lastindex or 0]
            by_name[last].append(line)
        lines = {name.decode(errors="replace"): part_lines for name, part_lines in by_name.items()}
        for name in lines:
            self.begin(name)
        for name, part_lines in lines.items():
            if combined.parts or len(lines) > 1:
                self._part(name).take_lines(part_lines)
            self._notify_listener(name, part_lines)
        if combined.total > _LONG_LOG_LINES and len(lines) > 1:
            combined.skip(len(all_lines))
        else:
            combined.take_lines(all_lines)
        self._origin = last.decode(errors="replace")

    def _split_by_title(self, text: bytes) -> None:
        consumed = 0
        for start, end in sorted(
            {span for marker in _MARKERS for span in _lines_with(marker, text)}
        ):
            line = text[start:end][:MAX_LINE_BYTES]
            identity = _parse_identity(line)
            is_other = identity and self._identity.name and not identity.is_same(self._identity)
            new_member = identity.name if identity and is_other else ""
            if origin := _origin_name(_TITLE.match(line)) or new_member:
                self._forward(text[consumed:start])
                consumed = start
                self.begin(origin)
            self._has_several_members |= bool(new_member)
            self._identity = identity or self._identity
        self._forward(text[consumed:])

    def _forward(self, text: bytes) -> None:
        if self.combined.total > _LONG_LOG_LINES and self._has_several_members:
            self.combined.skip(text.count(b"\n"))
        else:
            self.combined.take(text)
        if text and self.combined.parts:
            self._part(self._origin).take(text)
        self._notify_listener(self._origin, [text])

    def _notify_listener(self, origin: str, lines: list[bytes]) -> None:
        if self._listener and (text := b"".join(lines)):
            parts = list(self.combined.parts) or [origin]
            self._listener(parts.index(origin if origin in parts else _OVERFLOW_PART), text)

    def _part(self, origin: str) -> PastedText:
        parts = self.combined.parts
        has_room = origin in parts or len(parts) < _MAX_PARTS
        return parts.setdefault(origin if has_room else _OVERFLOW_PART, PastedText())


def split_by_origin(text: str) -> PastedText:
    """Read a short text, and separate its lines by origin."""
    return read_text([text.encode(errors="replace")])


def read_text(chunks: Iterable[bytes]) -> PastedText:
    """Read one file, and separate its lines by origin."""
    sorter = OriginSorter()
    sorter.read(chunks)
    return sorter.combined


def _origin_field(text: bytes) -> re.Match[bytes] | None:
    """Find the field that names the pod or host, if the first line wraps another in JSON."""
    first = text[: text.find(b"\n")]
    return _FIELD.search(first) if first.startswith(b"{") and b'"msg":' not in first else None


def _parse_identity(line: bytes) -> PastedIdentity | None:
    is_start = any(marker in line for marker in _STARTS)
    return identity_in(parse(line.decode(errors="replace")).full_text) if is_start else None


def _lines_with(marker: bytes, text: bytes) -> Iterator[tuple[int, int]]:
    end = 0
    while (offset := text.find(marker, end)) >= 0:
        end = text.find(b"\n", offset) + 1 or len(text)
        yield text.rfind(b"\n", 0, offset) + 1, end


def _origin_name(match: re.Match[bytes] | None) -> str:
    return match[match.lastindex or 0].decode(errors="replace") if match else ""
