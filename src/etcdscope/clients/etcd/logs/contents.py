"""Recognizes etcd's log, metrics and settings, and etcdctl's output, by the content of a file."""

from collections.abc import Iterator
from itertools import chain
from sys import maxsize
from typing import Final, Literal, NamedTuple

from etcdscope.clients.etcd.logs.files import first_timestamp, refuse_binary_journal
from etcdscope.inputs.text import as_utf8
from etcdscope.model.text.regex import regex

ContentKind = Literal["log", "output", "metrics", "settings"]

# Outputs, metrics and manifests show what they are within this many bytes.
_HEAD_BYTES: Final = 2048
_MAX_SETTINGS_BYTES: Final = 64 * 1024
# Each pattern begins with a fixed text, which makes the search of gigabytes fast. The quotes may be
# escaped, as in the JSON of Docker and journald, or doubled, as in CSV.
_JSON_LINE: Final = regex(
    rb'caller[\\"]{1,4}+: ?[\\"]{1,4}+'
    rb"(?:etcdserver/|etcdmain/|rafthttp/|mvcc/|v3rpc/|traceutil/|wal/wal\.go|txn/util\.go"
    rb"|embed/(?:etcd|serve|config\w*+)\.go)"
)
_TEXT_LINE: Final = regex(rb"\| (?<= [A-Z] \| )(?:etcdserver|etcdmain|rafthttp|mvcc|embed: |wal: )")
# These servers run etcd, and report themselves why it cannot start.
_DISTRIBUTION_START: Final = regex(rb"Starting (?:k3s|rke2) v1\.")
# In the journal, etcd 3.4 writes neither a level nor a package, and the stack of a crash has none.
_JOURNAL_LINE: Final = regex(rb"\[(?:(?<= etcd\[)|(?<= k3s\[)|(?<= rke2\[))\d++\]: ")
# Kubernetes objects can quote a log in the status of a pod, as can any JSON on a single line.
_OBJECT: Final = regex(rb'(?m)^(?:apiVersion: |kind: |Name: {2}| {0,4}\{?"(?:apiVersion|kind)":)')
_CLUSTER_DUMP: Final = b'"kind": "NodeList"'  # the logs of the pods follow the objects
_OUTPUT: Final = regex(
    rb"""(?x)\n(?:
    \+-[\-+]++\r?\n\|\ ++(?:ENDPOINT|ID\ ++\|\ ++STATUS)\ ++\|      # any table
    |memberID:\d++\ alarm:                                          # alarm list
    |\S++\ is\ (?:healthy:\ successfully|unhealthy:\ failed)        # endpoint health
    |[0-9a-f]{8,16},\ (?:un)?started,                               # member list
    |\S++(?<=\d,)\ [0-9a-f]{8,16},\ \d\.\d                          # endpoint status
    |Failed\ to\ get\ the\ status\ of\ endpoint
    |\{(?>.*?retrying\ of\ unary\ invoker).*+\nError:               # any command that failed
    |\[\s*+\{\s*+"[Ee]ndpoint":\s*+"[^"]++",\s*+"(?:health|Status|HashKV)"
    |\{\s*+(?:"header":\s*+\{[^{}]*+\},\s*+)?"(?:members|alarms)":\s*+\[\s*+\{\s*+"(?:member)?ID"
    |ID\ ++etcd\r?\nSTATE\                                          # talosctl service etcd
    )"""
)
_METRIC: Final = regex(rb"\netcd_(?:server|disk|debugging)_\w++(?:\{.*\})? \d")
# A journal or a syslog, a journal as JSON, `minikube logs`, and `kubectl cluster-info dump`.
_SIGNS_OF_SEVERAL_PROGRAMS: Final = (b"]: ", b" kernel: ", b'"__CURSOR"', b"==> ", _CLUSTER_DUMP)
# A line that sets one of etcd's addresses to a fixed value, in variables, flags or YAML.
_SETTING: Final = regex(
    rb"(?mi)^(?:(?:export |Environment=\"?)?ETCD_|[ \t]*+(?:- )?--)?"
    rb"(?:initial.cluster(?:.state)?|(?:initial.advertise|advertise|listen).(?:peer|client).urls)"
    rb"[=: ][^$\n]++$"
)


class EtcdContent(NamedTuple):
    """A file of etcd. ``began`` is the time of a log's first line of etcd, as text that sorts."""

    kind: ContentKind
    text: Iterator[bytes]
    began: str = ""


def etcd_content(chunks: Iterator[bytes], path: str, *, is_log: bool) -> EtcdContent | None:
    """Return what a file has of etcd, or None. ``is_log``: its path proves that it is etcd's log.

    Errors: OSError, also for a format that may hold etcd's log but cannot be read.
    """
    text = as_utf8(chunks, path)
    first = next(text, b"")
    if b"\n" not in first:  # some editors end lines with a carriage return alone
        first = first.replace(b"\r", b"\n")
    head = first[:_HEAD_BYTES]
    refuse_binary_journal(head, path)
    if is_log and first:
        return EtcdContent("log", chain([first], text), first_timestamp(first))
    if b"\0" in head[:32]:  # a database has the text of errors too, in the events that it stores
        return None
    if _OBJECT.search(head[:512]) and _CLUSTER_DUMP not in head:
        return _settings(first)
    return _text_content(first, text)


def _text_content(first: bytes, rest: Iterator[bytes]) -> EtcdContent | None:
    head, whole = first[:_HEAD_BYTES], chain([first], rest)
    has_several_programs = any(sign in head for sign in _SIGNS_OF_SEVERAL_PROGRAMS)
    offset = _first_server_line(first, len(first) if has_several_programs else _HEAD_BYTES)
    if offset is not None:
        is_quotation = first.startswith(b"{") and b"\n" not in first[:-1] and b'\\"caller' in first
        return None if is_quotation else EtcdContent("log", whole, first_timestamp(first[offset:]))
    if b"\netcd_" in head and _METRIC.search(head):
        return EtcdContent("metrics", whole)
    if _OUTPUT.search(b"\n" + head):
        return EtcdContent("output", whole)
    return (_later_log(first, rest) if has_several_programs else None) or _settings(first)


def _later_log(first: bytes, rest: Iterator[bytes]) -> EtcdContent | None:
    """Search a text to its end: in a host's journal, etcd's first line can come days later.

    Of the text before that line, only the beginning and the last chunk are kept.
    """
    start, previous = b"", first
    for chunk in rest:
        boundary = previous[-64:] + chunk[:64]
        if _first_server_line(chunk) is not None or _first_server_line(boundary) is not None:
            text = previous + chunk
            began = first_timestamp(text[_first_server_line(text) :])
            if start:
                text = start[: start.rfind(b"\n") + 1] + text.partition(b"\n")[2]
            return EtcdContent("log", chain([text], rest), began)
        start, previous = start or previous, chunk
    return None


def _first_server_line(text: bytes, host_bytes: int = maxsize) -> int | None:
    """Return the offset of a line that an etcd server wrote, the first one of its format.

    Journal tags and the start of k3s are searched for in the first ``host_bytes`` only, for speed.
    """
    found = _JSON_LINE.search(text) or (b"|" in text and _TEXT_LINE.search(text))
    found = found or _DISTRIBUTION_START.search(text, 0, host_bytes)
    found = found or _JOURNAL_LINE.search(text, 0, host_bytes)
    return text.rfind(b"\n", 0, found.start()) + 1 if found else None


def _settings(text: bytes) -> EtcdContent | None:
    """Keep only the addresses. The rest may be a script that mentions errors, or a secret."""
    if len(text) > _MAX_SETTINGS_BYTES or not any(
        word in text for word in (b"ETCD_", b"-urls", b"initial-cluster")
    ):
        return None
    lines = _SETTING.findall(text)
    return EtcdContent("settings", iter([b"\n".join(lines)])) if lines else None
