"""Summarizes a pasted log of any length in bounded memory.

Lines are grouped by signature, which is a line's text without numbers and IDs (see
``signatures.py``). The first few lines of each group are parsed and kept as samples, and the rest
are only counted. The lines around etcd's most recent startup and at the end of the log are also
parsed, because they show the member's current state.
"""

import re
from bisect import bisect_left
from collections import deque
from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import datetime
from functools import cached_property
from itertools import pairwise, starmap
from typing import Final

from msgspec import Struct

from etcdscope.clients.etcd.logs.wrappings import ParsedLine, parse
from etcdscope.model.text.redact import without_passwords
from etcdscope.model.text.regex import regex
from etcdscope.model.values.logs import FATAL_LEVELS
from etcdscope.tools.explain.paste.cleanup.socket_errors import normalize_socket_errors
from etcdscope.tools.explain.paste.cleanup.truncation import complete_line
from etcdscope.tools.explain.paste.reading.chronology import (
    LINE_HEAD_BYTES,
    parse_timestamp,
    timestamp_format,
)
from etcdscope.tools.explain.paste.reading.identities import PastedIdentity, identity_in
from etcdscope.tools.explain.paste.reading.peaks import DurationPeaks
from etcdscope.tools.explain.paste.reading.signatures import STOPPING, SignatureAssigner, lines_of

_LINES_PER_SIGNATURE: Final = 4
_MAX_SIGNATURES: Final = 3000
_STARTUP_LINES, _TAIL_LINES = 100, 40
MAX_LINE_BYTES: Final = 16 * 1024
HEAD_BYTES: Final = 256 * 1024  # the maximum size of ``PastedText.head``
# Patterns for the warning, error and fatal levels. To bound memory, the level that a line needs to
# add a new signature rises with every _MAX_SIGNATURES signatures: first any level, then warning,
# then error, then fatal. After that, no signatures are added.
_SEVERITY_PATTERNS: Final = (
    rb'"warn|level=warn| W \| ',
    rb'"error\\?"|level=error| E \| ',
    rb'"(?:fatal|d?panic)|panic: |fatal error: |level=fatal| C \| ',
)
# Messages that mark a shutdown or a startup. Errors are expected during a shutdown, so lines
# between the two get their own signatures and are counted separately.
_SHUTDOWN_MESSAGE: Final = regex(r"^received (?:signal; shutting down|\w+ signal, shutting down)")
_STARTUP_MESSAGE: Final = regex(
    r"^(?:starting an etcd server|etcd Version: |Starting (?:k3s |rke2 |etcd)|Running: "
    r"|flag provided but not defined|invalid value |error verifying flags|failed to verify flags)",
    re.IGNORECASE,
)
_START_PREFIXES: Final = ("starting an etcd server", "etcd Version: ", "name = ")
# etcd logs its command line shortly before its startup message.
_ARGUMENTS_PREFIX, _ARGUMENTS_LOOKBACK_LINES = "Running: ", 30
MEMBER_PUBLISHED: Final = regex(r"published (?:local member to cluster|\{Name:)")
# k3s and RKE2 first start a temporary etcd, which serves requests even if the real member then
# fails. In their logs, _DATASTORE_CONNECTED marks a successful start instead of MEMBER_PUBLISHED.
_EMBEDDED_START: Final = regex(r"Starting (?:k3s v|rke2 v|temporary etcd)")
_DATASTORE_CONNECTED: Final = regex(r"etcd data store connection OK|Connection to etcd is ready")
# Logged requests include keys, and a key can contain text that looks like an etcd error or alarm.
# To avoid false matches, a key is cut off at its first space or alarm name.
_ERROR_LIKE_KEY: Final = regex(
    r'((?:(?:key|range_end):\\{0,7}+"|range_begin:)[^"\\; ]{0,200}?)(?: |NOSPACE|CORRUPT)[^"\\;]*+'
)
# Go stack trace lines that do not help the diagnosis. The pattern excludes the useful frames: those
# in the database, WAL, snapshot or client code, those that apply or commit a raft entry, and those
# that identify the program.
_STACK_TRACE_NOISE: Final = regex(
    r"^(?:goroutine \d+|\s+\S+\.go:\d+|created by (?!\S*etcd)|\[?signal SIG(?!BUS)"
    r"|(?!.*\b(?:b?bolt|snapshot|wal|client/?v3(?:/\w+)?)\.\(\*|.*applierV3backend\)\.Apply"
    r"|.*(?:\.commitTo|mvcc\.restore\w+(?:\.func1)?|etcdmain\.Main|bolt\.Open|NewServer\.func\d"
    r"|runtime\.goexit|(?:ctlv3/command|/etcdutl)\.\w+)\()"
    r"(?:go\.etcd\.io|github\.com|main|runtime|net/http|google\.golang\.org)[./].*\()"
)
# Flags and log messages that list all members of the cluster.
_INITIAL_CLUSTER: Final = regex(r"initial-cluster=([^\s,=]+=https?://[^\s\]]+)")
_K3S_MEMBERS: Final = regex(r"\A(?>.{0,200}?of the etcd cluster\. Found )([^,]*+), expect: ")  # k3s
VOTERS: Final = regex(r"switched to configuration voters=\((\d+(?: \d+)*)\)")
_PEER_ID: Final = regex(
    r"(?:remote-peer-id|peer-id|remote-member-id|added-peer-id)=([0-9a-f]{8,16})\b"
)
_LOCAL_MEMBER_ID: Final = regex(r"local-member-id=([0-9a-f]{8,16})\b")
_RAFT_ID: Final = regex(r"^(?:raft\.node: )?([0-9a-f]{8,16}) ")
_PEER_ACTIVITY: Final = regex(r"local-member-id=|peer[ \-]|at term \d")
_SINGLE_MEMBER: Final = ("single voting member cluster", " as single-node; ")
# A log with at most this many lines is treated as an excerpt.
_MAX_EXCERPT_LINES: Final = 12
_VERSION: Final = regex(
    r"(?:etcd-version=|local-server-version=|current-server-version=|etcd Version: "
    r"|Connected to etcd v|starting etcd version )\"?(\d+\.\d{1,3}\.\d+)"
)


# Text copied from a terminal may be cut off at the right edge. Such text is short, so only this
# many lines at the beginning are checked for truncation.
_MAX_SCREEN_LINES: Final = 200
# less marks the edge of the screen with ">", and systemctl status shortens a line with dots.
_CUT_BY_PAGER: Final = regex(r"^(?=.{79})[^<]*+(?<=[^\-=]>)$|^[^\]]{0,80}+\]: .*\w(?:…|\.{3})\w")
# Signs that a text is about etcd: etcd terminology, the names of programs that depend on etcd, and
# etcd source paths such as "embed/etcd.go:131".
_ETCD_TERMS: Final = regex(
    r"etcd|(?<!\.)\braft|\bwal\b|wal_fsync|backend_commit|mvcc|\bbolt|/registry/"
    r"|(?::|\bport[ =])23(?:79|8[0-3])\b"
    r"|\brejected connection|apiserver|k3s|k0s|rke2|talos|kubeadm|calicoctl|patroni|apisix"
    r"|transport: authentication handshake failed|, ServerName \"|retrying of unary invoker"
    r"|storage factory|configYAML|health check for peer|prober detected| \| membership: "
    r"|PEER ADDRS|committed proposal|KVCache\.run|watchprefix|member to existing cluster"
    r"|(?:local-member|remote-peer|sent-request)-id|\"remote-addr\":\"[^\"]{0,60}+\",\"server-name"
    r"|member ID arg|member in existing cluster|encryption provider config"
    r"|createTransport failed to connect to \{https?://"  # other gRPC clients omit the scheme
    r"|\b(?:embed|snapshot|membership|v3rpc|v3_server|traceutil|osutil|backend)/\w+\.go:\d"
    r"|\bapi/capability\.go",
    re.IGNORECASE,
)


_UnparsedLine = tuple[int, bytes, bytes]  # (line number, line, signature)


class SeenLine(Struct):
    """A parsed line of the text.

    ``full_text`` is its message, followed by its fields as name=value. ``ending_was_guessed`` means
    that the line was truncated, and its ending was filled in from a known etcd message.
    """

    number: int
    raw: str
    parsed: ParsedLine
    full_text: str
    signature: bytes
    ending_was_guessed: bool = False

    @property
    def is_truncated(self) -> bool:
        """Return whether the line is truncated, and may therefore lack the cause."""
        open_json = '{"level"' in self.raw and not self.raw.rstrip().endswith("}")
        open_json &= '"stacktrace"' not in self.raw and len(self.raw) < LINE_HEAD_BYTES
        open_json &= self.raw.count("{") > self.raw.count("}")
        by_pager = "stacktrace" not in self.raw and bool(_CUT_BY_PAGER.search(self.raw))
        return self.ending_was_guessed or open_json or by_pager

    @property
    def is_prose(self) -> bool:
        """Return whether the line may be the user's own prose: it has no level, time or fields."""
        parsed = self.parsed
        return not (parsed.level or parsed.stamp or parsed.syslog_stamp or parsed.fields)

    @property
    def while_stopping(self) -> bool:
        """Return whether etcd logged the line during shutdown, when peer errors are expected."""
        stopping = self.signature.endswith(STOPPING) and not _STARTUP_MESSAGE.match(
            self.parsed.text
        )
        return stopping and self.parsed.level not in FATAL_LEVELS


@dataclass
class PastedText:
    """A summary of a pasted text, built by calling ``take`` for each chunk and then ``end``.

    ``lines``: the sample lines, in their original order.
    ``counts``: the number of lines with each signature.
    ``total``: the number of lines in the whole text.
    ``head``: the beginning of the text, unmodified.
    ``parts``: a separate summary for each file, pod or host, if the text combines several.
    ``runs_in``: the platform that runs etcd, such as kubeadm, or "" if unknown.
    ``is_etcd_log``: whether the user stated that the text is an etcd log.
    ``sections``: the titles of the sections that were read, if those of other programs were not.
    ``transfers``: the leader and term after each leadership transfer, also from other logs.
    """

    lines: list[SeenLine] = field(default_factory=list)
    counts: dict[bytes, int] = field(default_factory=dict)
    total: int = 0
    head: bytes = b""
    parts: dict[str, "PastedText"] = field(default_factory=dict)
    runs_in: str = ""
    is_etcd_log: bool = False
    sections: list[str] = field(default_factory=list)
    transfers: set[tuple[str, int]] = field(default_factory=set)
    _partial_line: bytes = b""
    _last_by_signature: dict[bytes, tuple[int, bytes]] = field(default_factory=dict)
    _is_stop_by_signature: dict[bytes, bool] = field(default_factory=dict)
    _assigner: SignatureAssigner = field(default_factory=SignatureAssigner)
    _startup: deque[_UnparsedLine] = field(default_factory=lambda: deque(maxlen=2 * _STARTUP_LINES))
    _tail: deque[_UnparsedLine] = field(default_factory=lambda: deque(maxlen=_TAIL_LINES))
    _peaks: DurationPeaks = field(default_factory=DurationPeaks)
    _slowest_by_message: dict[bytes, _UnparsedLine] = field(default_factory=dict)
    _end_times: dict[tuple[bool, bool], datetime | None] = field(default_factory=dict)
    _startup_end: int = 0
    _stopping: bool = False
    _skipped: bool = False
    _file_ends: set[int] = field(default_factory=set)  # each file's last line number

    @classmethod
    def of(cls, text: str, runs_in: str = "") -> "PastedText":
        """Return the summary of a complete text."""
        summary = cls(runs_in=runs_in)
        summary.take(text.encode(errors="replace"))
        summary.end()
        return summary

    @classmethod
    def of_members(cls, logs: dict[str, "PastedText"]) -> "PastedText":
        """Return a text that consists of separate logs."""
        return cls(parts=logs, total=sum(log.total for log in logs.values()), _skipped=True)

    def take(self, chunk: bytes) -> None:
        """Read the next chunk of the text."""
        if len(self.head) < HEAD_BYTES:
            self.head += chunk[: HEAD_BYTES - len(self.head)]
        lines = lines_of(self._partial_line + chunk)
        self._partial_line = lines.pop() if lines and not lines[-1].endswith(b"\n") else b""
        if len(self._partial_line) > MAX_LINE_BYTES:  # an overlong line
            lines.append(self._partial_line[:MAX_LINE_BYTES])
            self._partial_line = b""
        self._count(lines)

    def take_lines(self, lines: Sequence[bytes]) -> None:
        """Read whole lines, each with its line break."""
        if len(self.head) < HEAD_BYTES:
            self.head += b"".join(lines)[: HEAD_BYTES - len(self.head)]
        self._count(lines)

    def _count(self, lines: Sequence[bytes]) -> None:
        """Count the lines by signature, and keep the first few of each signature as samples."""
        counts, is_stop, first_number = self.counts, self._is_stop_by_signature, self.total + 1
        # One item per line: its signature if that already has enough samples, otherwise None.
        unsampled = list[bytes | None]()
        for line, base_signature in zip(lines, self._assigner.signatures(lines), strict=True):
            signature = base_signature
            if signature in is_stop:
                self._record_start_or_stop(first_number + len(unsampled), stops=is_stop[signature])
            elif self._stopping:
                signature += STOPPING
            count = counts.get(signature, 0)
            if not count:
                signature = self._assigner.assign(signature, line)
                count = counts.get(signature, 0)
            if count >= _LINES_PER_SIGNATURE:
                counts[signature] = count + 1
                unsampled.append(signature)
            else:
                if line.strip():
                    self._add_sample(first_number + len(unsampled), line, signature, count)
                unsampled.append(None)
        self._buffer_recent_lines(lines, unsampled)
        for message, index in self._peaks.find_new_peaks(lines):
            if peak_signature := unsampled[index]:
                self._slowest_by_message[message] = (
                    first_number + index,
                    lines[index][:MAX_LINE_BYTES],
                    peak_signature,
                )
        self.total += len(lines)

    def _buffer_recent_lines(
        self, lines: Sequence[bytes], unsampled: Sequence[bytes | None]
    ) -> None:
        """Buffer the most recent lines that were not sampled, so that they can be parsed later.

        These are the last line of each signature, the lines around the most recent startup, and the
        end of the log.
        """
        first_number, indexes = self.total + 1, range(len(lines))
        for signature, index in dict(zip(unsampled, indexes, strict=True)).items():
            if signature is not None:
                self._last_by_signature[signature] = (
                    first_number + index,
                    lines[index][:LINE_HEAD_BYTES],
                )
        split = max(self._startup_end - first_number, 0)
        startup, tail = indexes[:split][-2 * _STARTUP_LINES :], indexes[split:][-_TAIL_LINES:]
        for buffer, part in ((self._startup, startup), (self._tail, tail)):
            buffer.extend(
                (first_number + n, lines[n][:MAX_LINE_BYTES], key)
                for n in part
                if (key := unsampled[n])
            )

    def _record_start_or_stop(self, number: int, *, stops: bool) -> None:
        self._stopping = stops
        if not stops:
            self._startup_end = number + _STARTUP_LINES

    def skip(self, lines: int) -> None:
        """Add to ``total`` the lines that the caller passed only to the summaries in ``parts``."""
        self.total += lines
        self._skipped = True

    def end(self) -> None:
        """Finish a file: read any unterminated last line, and parse the buffered lines."""
        if self._partial_line.strip():
            self.take(b"\n")
        self._file_ends.add(self.total)
        newest = (
            *self._startup,
            *(item for item in self._tail if item[0] > self.total - _TAIL_LINES),
        )
        unparsed = {*newest, *self._slowest_by_message.values()}
        self.lines += (
            line
            for line in starmap(_parse_line, unparsed)
            if not _STACK_TRACE_NOISE.match(line.parsed.text)
        )
        self.lines.sort(key=lambda line: line.number)
        self._startup.clear()
        self._tail.clear()
        self._slowest_by_message.clear()
        self._stopping = False

    def last_number(self, line: SeenLine) -> int:
        """Return the line number at which this line's signature last occurs."""
        return self._last_by_signature[line.signature][0]

    def last_text(self, line: SeenLine) -> str:
        """Return the beginning of the last line that has this line's signature."""
        return self._last_by_signature[line.signature][1].decode(errors="replace")

    def follows(self, line: SeenLine, others: Sequence[SeenLine]) -> bool:
        """Return whether the last occurrence of this line's signature comes after all ``others``.

        Line numbers are compared first. Timestamps of the same format must confirm the order, with
        a tolerance of one second.
        """
        if self.last_number(line) < max(map(self.last_number, others)):
            return False
        timestamp = parse_timestamp(self._last_by_signature[line.signature][1])
        times = filter(None, (parse_timestamp(other.raw.encode()) for other in others))
        return not timestamp or all(
            (time - timestamp).total_seconds() <= 1
            for time in times
            if timestamp_format(time) == timestamp_format(timestamp)
        )

    def newest(self, pattern: re.Pattern[str]) -> list[SeenLine]:
        """Return the last line of each matching signature, in order."""
        found = []
        for signature in {line.signature for line in self.lines if pattern.search(line.full_text)}:
            number, line_head = self._last_by_signature[signature]
            parsed = parse(
                normalize_socket_errors(raw := line_head.decode(errors="replace").rstrip())
            )
            found.append(SeenLine(number, raw, parsed, parsed.full_text, signature))
        return sorted(found, key=lambda line: line.number)

    def count_lines(self, pattern: re.Pattern[str]) -> int:
        """Return the number of matching lines in the whole text."""
        signatures = {line.signature for line in self.lines if pattern.search(line.full_text)}
        return sum(self.counts[signature] for signature in signatures)

    def age_of_last(self, line: SeenLine) -> float:
        """Return the ``age`` of the last line that has this line's signature."""
        return self._seconds_before_end(self._last_by_signature[line.signature][1])

    def age(self, line: SeenLine) -> float:
        """Return the seconds between this line and the end of the log, or 0 if unknown."""
        return self._seconds_before_end(line.raw.encode())

    def _seconds_before_end(self, line: bytes) -> float:
        last = parse_timestamp(line)
        end = last and self._end_time(timestamp_format(last))
        return max((end - last).total_seconds(), 0.0) if last and end else 0.0

    def _end_time(self, time_format: tuple[bool, bool]) -> datetime | None:
        """Return the last time in this format. Another program's lines may follow in another."""
        if time_format not in self._end_times:
            newest_first = sorted(self._last_by_signature.values(), reverse=True)
            times = filter(None, (parse_timestamp(line) for _, line in newest_first))
            self._end_times[time_format] = next(
                (time for time in times if timestamp_format(time) == time_format), None
            )
        return self._end_times[time_format]

    def count(self, line: SeenLine) -> int:
        """Return the number of lines with the same signature."""
        return self.counts.get(line.signature, 1)

    @cached_property
    def concerns_etcd(self) -> bool:
        """Return whether the text mentions etcd or a program that depends on it."""
        head = self.head.decode(errors="replace")  # unlike ``lines``, this has all stack frames
        return bool(_ETCD_TERMS.search(head)) or any(
            _ETCD_TERMS.search(line.raw) for line in self.lines
        )

    @cached_property
    def served(self) -> Sequence[SeenLine]:
        """Return the lines that report that a member is ready to serve clients."""
        pattern = (
            _DATASTORE_CONNECTED
            if any(_EMBEDDED_START.match(line.full_text) for line in self.lines)
            else MEMBER_PUBLISHED
        )
        return [line for line in self.lines if pattern.match(line.full_text)]

    @cached_property
    def serving_line_number(self) -> int:
        """Return the number of the last line that reports the member as ready to serve clients.

        Return 0 if there is no such line, or if the text is not one file from one member.
        """
        served = map(self.last_number, self.served)
        return max(served, default=0) if self._is_one_member and self._is_one_file() else 0

    def serves_after(self, lines: Sequence[SeenLine]) -> bool:
        """Return whether the member became ready after the lines, in the file that has them all.

        The order of two files says nothing about the order of their events.
        """
        last, ends = max(map(self.last_number, lines)), sorted(self._file_ends)
        if last < self.serving_line_number:
            return True
        file = bisect_left(ends, min(line.number for line in lines))
        served = (
            number for line in self.served for number in (line.number, self.last_number(line))
        )
        is_ready = any(number > last and bisect_left(ends, number) == file for number in served)
        return is_ready and self._is_one_member

    @cached_property
    def _is_one_member(self) -> bool:
        # Prefer names to IDs, because a member that rejoins gets a new ID but keeps its name.
        return len(self.names or self._find_all(_LOCAL_MEMBER_ID)) == 1

    def _is_one_file(self) -> bool:
        """Return whether all crashes, and all lines about etcd, are in the same file."""
        if len(ends := sorted(self._file_ends)) <= 1:
            return bool(ends)
        relevant = (
            line
            for line in self.lines
            if line.parsed.level in FATAL_LEVELS or _ETCD_TERMS.search(line.raw)
        )
        numbers = (number for line in relevant for number in (line.number, self.last_number(line)))
        return len({bisect_left(ends, number) for number in numbers}) == 1

    @cached_property
    def last_start(self) -> Sequence[SeenLine]:
        """Return the lines from etcd's most recent startup onward, or () if none is logged."""
        starts = [
            0,
            *(line.number for line in self.lines if line.full_text.startswith(_START_PREFIXES)),
        ]
        if len(starts) == 1:
            return ()
        lookback = range(max(starts[-2], starts[-1] - _ARGUMENTS_LOOKBACK_LINES), starts[-1])
        argument_lines = (
            line.number for line in self.lines if line.full_text.startswith(_ARGUMENTS_PREFIX)
        )
        first = max((number for number in argument_lines if number in lookback), default=starts[-1])
        return [line for line in self.lines if line.number >= first]

    @property
    def start_line_number(self) -> int:
        """Return the line number of etcd's most recent startup, or 0 if none is logged."""
        return self.last_start[0].number if self.last_start else 0

    @cached_property
    def has_several_logs(self) -> bool:
        """Return whether the text has the logs of several members, not just short excerpts."""
        logs = [
            part
            for part in self.parts.values()
            if part.total > _MAX_EXCERPT_LINES and part.count_lines(_PEER_ACTIVITY)
        ]
        ids = {
            frozenset(log._find_all(_LOCAL_MEMBER_ID) or log._find_all(_RAFT_ID)) for log in logs
        } - {frozenset[str]()}
        # etcd 3.4 rarely logs its own ID, but often those of its peers.
        id_appears_as_peer = any(
            f"peer {member}" in line.full_text
            for log_ids in ids
            for member in log_ids
            for line in self.lines
        )
        from_several_members = len(logs) > 1 and (
            len(ids) != 1 or len(self.names) > 1 or id_appears_as_peer
        )
        # A pod that crashes at startup logs only a few lines. Treat them as a separate log, so that
        # another pod's successful startup is not mistaken for this pod's recovery.
        excerpts = (
            part for name, part in self.parts.items() if name and part.total <= _MAX_EXCERPT_LINES
        )
        crashed = any(line.parsed.level in FATAL_LEVELS for part in excerpts for line in part.lines)
        other_member_runs = bool(logs or self.serving_line_number) and len(self._file_ends) == 1
        return self._skipped or from_several_members or (crashed and other_member_runs)

    @cached_property
    def names(self) -> set[str]:
        """Return the member names logged at startup. For a renamed member, use the newest."""
        start_lines = (
            line.full_text for line in self.lines if line.full_text.startswith(_START_PREFIXES)
        )
        starts = [*filter(None, map(identity_in, start_lines)), PastedIdentity()]
        latest_names = {
            identity.name
            for identity, following in pairwise(starts)
            if not identity.is_same(following)
        }
        return latest_names.union(*(part.names for part in self.parts.values()))

    def _find_all(self, pattern: re.Pattern[str]) -> set[str]:
        return {value for line in self.lines for value in pattern.findall(line.full_text)}

    @cached_property
    def version(self) -> str:
        """Return the last etcd version that the log reports, or "" if there is none."""
        versions = [match[1] for line in self.lines if (match := _VERSION.search(line.full_text))]
        return versions[-1] if versions else ""

    @cached_property
    def members(self) -> int:
        """Return the cluster size inferred from the text, or 0 if unknown."""
        sizes, peers, own_ids = [0], set[str](), set[str]()
        for line in self.lines:
            message = line.full_text
            sizes += [match[1].count("=http") for match in _INITIAL_CLUSTER.finditer(message)]
            sizes += [len(match[1].split()) for match in VOTERS.finditer(message)][-1:]
            peers.update(_PEER_ID.findall(message))
            own_ids.update(_LOCAL_MEMBER_ID.findall(message))
            sizes += [match[1].count("=http") for match in _K3S_MEMBERS.finditer(message)]
            sizes += [1] if any(marker in message for marker in _SINGLE_MEMBER) else []
            # After a join attempt, a size that was logged earlier may be out of date.
            sizes += [0] if " join failed" in message else []
        size_from_peers = len(peers - own_ids) + 1 if peers - own_ids else 0
        return max(size_from_peers, sizes[-1])

    def _add_sample(self, number: int, line: bytes, signature: bytes, count: int) -> None:
        """Count a line and keep it as a sample, subject to the limit on signatures."""
        # 0 admits every line, 1 requires a warning, 2 an error, and 3 a fatal error.
        min_severity = 0 if count else len(self.counts) // _MAX_SIGNATURES
        if min_severity and not any(
            re.search(level, line) for level in _SEVERITY_PATTERNS[min_severity - 1 :]
        ):
            return
        self.counts[signature] = count + 1
        self._peaks.track(line)
        self._last_by_signature[signature] = number, line[:LINE_HEAD_BYTES]
        text = (sample := _parse_line(number, line, signature)).parsed.text
        if (stops := bool(_SHUTDOWN_MESSAGE.search(text))) or _STARTUP_MESSAGE.search(text):
            self._is_stop_by_signature[signature.removesuffix(STOPPING)] = stops
            self._record_start_or_stop(number, stops=stops)
        if not _STACK_TRACE_NOISE.match(text):
            self.lines.append(sample)


def _parse_line(number: int, line: bytes, signature: bytes) -> SeenLine:
    raw = without_passwords(line[:MAX_LINE_BYTES].decode(errors="replace").rstrip("\r\n"))
    original = parse(normalize_socket_errors(_ERROR_LIKE_KEY.sub(r"\1", raw)))
    parsed = complete_line(original) if number <= _MAX_SCREEN_LINES else original
    guessed = parsed != original and not raw.rstrip().endswith((")", "}", '"', ":"))
    return SeenLine(number, raw, parsed, parsed.full_text, signature, guessed)
