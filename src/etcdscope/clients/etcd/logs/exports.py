"""Converts an exported log back to one record per line.

``jq .``, JSON arrays, the responses of log APIs and CSV files spread a record over several lines,
or put many records on one line. The ``wrappings`` module handles wrappers around single lines.
"""

import codecs
import csv
import json
from collections.abc import Iterable, Iterator, Sequence
from functools import partial
from io import TextIOWrapper
from itertools import chain, islice
from typing import Final

from etcdscope.clients.etcd.logs.times import iso_time
from etcdscope.clients.etcd.logs.wrappings import MESSAGE_KEYS, parse
from etcdscope.inputs.chunks import CHUNK_BYTES, chunk_reader
from etcdscope.model.text.regex import regex

_HEAD_BYTES: Final = 16 * 1024  # enough to detect the format
_MAX_TITLE_LINES: Final = 10
_MAX_RECORD_CHARS: Final = 2**20  # a longer record is passed on as text
_LINES_PER_CHUNK: Final = 1000

# JSON that etcd, Docker and journald do not write: indented, spaced, or in an array.
_REFORMATTED: Final = regex(rb'(?m)^(?:\[\s*+[{"]|\{\s++"|\{"[^"\n]{1,64}+"(?: :|: ))')
_HAS_MESSAGE: Final = regex(rf'"(?:{"|".join(MESSAGE_KEYS)})"\s*+:\s*+"'.encode())
_LOG_MARKER: Final = regex(rb'"level\\?"|"MESSAGE"|"stream"| [IWEC] \| ')
# Where the records begin in a response of CloudWatch or Elasticsearch.
_RESPONSE: Final = regex(rb'\s*+\{(?s:.{0,1000}?)"(?:events|hits)"\s*+:\s*+(?=\[\s*+\{)')
_BETWEEN_RECORDS: Final = regex(r'(?>(?:[\s,\]}]++|\[(?=\s*+(?:[{"\]]|\Z)))*)')

_MESSAGE_COLUMNS: Final = (
    "line",
    "message",
    "log",
    "_raw",
    "msg",
    "textpayload",
    "body",
    "content",
)
_TIME_COLUMNS: Final = ("ts", "time", "timestamp", "_time", "date", "datetime", "tsns")
_ORIGIN_COLUMNS: Final = regex(r"^(?:\w+[._])?(?:(pod)|host|node|instance)(?:[._]?name)?")


def normalize_export(chunks: Iterable[bytes]) -> Iterator[bytes]:
    """Return the text with one record per line. Any other text is passed on unchanged."""
    rest = iter(chunks)
    first = next(rest, b"")
    if b"\r" in first and b"\n" not in first:
        first, rest = first.replace(b"\r", b"\n"), (chunk.replace(b"\r", b"\n") for chunk in rest)
    head = first[:_HEAD_BYTES]
    first_lines = head.splitlines(keepends=True)[:_MAX_TITLE_LINES]
    response = _RESPONSE.match(head)
    is_reformatted = response or _REFORMATTED.search(b"".join(first_lines))
    if (
        is_reformatted
        and _LOG_MARKER.search(head)
        and (_HAS_MESSAGE.search(head) or head[:1] == b"[")
    ):
        return _join_into_chunks(
            _json_lines(chain([first[response.end() if response else 0 :]], rest))
        )
    for index, line in enumerate(first_lines):
        if delimiter := _delimiter_of_header(line.decode(errors="replace")):
            return _join_into_chunks(
                _csv_lines(chain([first[sum(map(len, first_lines[:index])) :]], rest), delimiter)
            )
    return chain([first], rest)


def _join_into_chunks(lines: Iterator[str]) -> Iterator[bytes]:
    while batch := list(islice(lines, _LINES_PER_CHUNK)):
        yield "\n".join([*batch, ""]).encode(errors="replace")


def _compact(record: object) -> str:
    return json.dumps(record, ensure_ascii=False, separators=(",", ":"))


def _json_lines(chunks: Iterable[bytes]) -> Iterator[str]:
    """Yield each JSON value as one line, and the lines between the values as they are."""
    pieces = codecs.iterdecode(chunks, "utf-8", "replace")
    text, offset = "", 0
    while True:
        while len(text) - offset < _MAX_RECORD_CHARS and (piece := next(pieces, "")):
            text, offset = text[offset:] + piece, 0
        if between := _BETWEEN_RECORDS.match(text, offset):
            offset = between.end()
        if offset < len(text):
            line, offset = _record_at(text, offset)
            yield line
        elif text := next(pieces, ""):
            offset = 0
        else:
            return


_decode_first = json.JSONDecoder(strict=False).raw_decode


def _record_at(text: str, offset: int) -> tuple[str, int]:
    """Return the record or the plain text that begins at an offset, and its end."""
    invalid = 0  # characters that are not tried again, which would take quadratic time
    # A decoding error takes time in proportion to the text, so most attempts get a short one.
    for limit in (_HEAD_BYTES, _MAX_RECORD_CHARS) if text[offset] in '{"' else ():
        try:
            record, length = _decode_first(text[offset : offset + limit])
        except json.JSONDecodeError as error:
            invalid = error.pos
            if error.pos > limit // 2 or error.msg.startswith("Unterminated"):
                continue
        except (ValueError, RecursionError):
            invalid = limit
        else:
            if isinstance(record, dict):
                return _compact(record), offset + length
            # A string before a colon is a field name in a truncated record.
            if not text.startswith((":", " :"), offset + length):
                return record.rstrip("\n"), offset + length
        break
    end = text.rfind("\n", offset, offset + invalid) + 1 or text.find("\n", offset) + 1 or len(text)
    return text[offset:end].rstrip(), end


def _column_name(cell: str) -> str:
    return " ".join(cell.split()).strip('" ').lstrip("@").lower()


def _delimiter_of_header(line: str) -> str:
    """Return the delimiter if the line names a column of times and one of messages."""
    for delimiter in ",;\t|":
        names = set(map(_column_name, line.split(delimiter)))
        if not (names.isdisjoint(_MESSAGE_COLUMNS) or names.isdisjoint(_TIME_COLUMNS)):
            return delimiter
    return ""


def _csv_lines(chunks: Iterable[bytes], delimiter: str) -> Iterator[str]:
    """Yield the message of each row, prefixed with its pod or host if there are several."""
    with TextIOWrapper(chunk_reader(chunks), "utf-8", "replace") as file:
        rows = _rows(iter(partial(file.readline, CHUNK_BYTES), ""), delimiter)
        header = next(rows, [])
        names = list(map(_column_name, header))
        records = (_row_to_record(row, names, delimiter) for row in rows if row != header)
        first = list(islice(records, _LINES_PER_CHUNK))
        columns = filter(None, map(_ORIGIN_COLUMNS.fullmatch, names))
        origin = next((c for c in columns if len({r.get(c[0]) for r in first} - {None}) > 1), None)
        for record in chain(first, records):
            name = record.get(origin[0], "") if origin else ""
            prefix = name and (f"[pod/{name}/etcd] " if origin and origin[1] else f"{name} | ")
            yield from (prefix + line for line in _message_of(record).split("\n") if line)


def _rows(lines: Iterator[str], delimiter: str) -> Iterator[list[str]]:
    while True:
        try:
            yield from csv.reader(lines, delimiter=delimiter, skipinitialspace=True)
        except csv.Error:
            yield ["(a row of the CSV file is too long, or has an unclosed quote)"]
        else:
            return


def _row_to_record(row: list[str], names: Sequence[str], delimiter: str) -> dict[str, str]:
    if len(row) == 1:  # not a CSV row, but a raw line such as a panic
        return {"line": row[0]}
    if any(row[len(names) :]):  # the last cell has unquoted delimiters
        row = [*row[: len(names) - 1], delimiter.join(row[len(names) - 1 :])]
    return {name: cell.strip() for name, cell in zip(names, row, strict=False) if cell.strip()}


def _message_of(record: dict[str, str]) -> str:
    """Return the log line of a row. It gets the row's level and time if it has none itself."""
    message = next((record.pop(name) for name in _MESSAGE_COLUMNS if name in record), "")
    if not message or message.startswith("{") or (parsed := parse(message)).stamp:
        return message
    time = next(filter(None, [iso_time(record.pop(name, "")) for name in _TIME_COLUMNS]), "")
    if "level" in record and not parsed.level:
        return _compact({"level": record["level"], "ts": time, "msg": message, **record})
    return f"{time} {message}".lstrip()
