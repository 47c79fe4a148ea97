"""Reads complete log files, from the first line to the last."""

import re
import time
from collections.abc import Iterator
from pathlib import Path

from etcdscope.agent.sources.logs.lines import Splitter
from etcdscope.clients.etcd.errors import SettingsError
from etcdscope.clients.etcd.logs.files import chunks
from etcdscope.clients.etcd.logs.reader import Reader
from etcdscope.clients.etcd.logs.repeats import LineBatch, Repeats
from etcdscope.clients.etcd.logs.times import with_year
from etcdscope.inputs.errors import reason_of
from etcdscope.model.records import replace
from etcdscope.model.values.logs import LogEvent

_MAX_UNDATED_EVENTS = 100
# After its first lines, a log is read in batches in which repeated lines are only counted.
_FULLY_PARSED_LINES = 500
_BATCH_BYTES = 8 * 2**20


def parse_log_argument(text: str) -> tuple[str, str]:
    """Parse ``FILE``, ``NAME=FILE`` or ``-`` into the log's name and its path."""
    name, separator, path = text.partition("=")
    if separator and name and "/" not in name:
        return name, path
    stem = re.sub(r"\.(?:gz|xz|bz2|zst|zip)$", "", Path(text).name).removesuffix(".log")
    return ("standard input" if text == "-" else stem or text), text


def read_log_chunks(path: str) -> Iterator[bytes]:
    """Yield the text of a file, or of standard input. Errors: SettingsError."""
    try:
        yield from chunks(path)
    except OSError as error:
        raise SettingsError(f"{path} cannot be read: {reason_of(error)}.") from None


class SavedLog:
    """Parses the chunks of one member's saved log into events.

    Leading lines with an incomplete timestamp take the missing parts from the next complete one.
    Their time is 0 if no line has a timestamp.
    """

    def __init__(self) -> None:
        self.reader = Reader()
        self._splitter = Splitter()
        self._now = time.time()
        self._undated: list[LogEvent] = []
        self._batch = LineBatch()
        self._in_batches = False

    def events(self, text: bytes) -> Iterator[LogEvent]:
        """Parse a chunk, and yield the events whose timestamps are now known."""
        lines = iter(self._splitter.split(text))
        if not self._in_batches:
            yield from self._read_first(lines)
        self._batch.add(list(lines))
        if self._batch.size >= _BATCH_BYTES:
            yield from self._read_batch()

    def _read_first(self, lines: Iterator[bytes]) -> Iterator[LogEvent]:
        """Parse every line until the log turns out to be long and to have dates."""
        for line in lines:
            if not (event := self.reader.read(line, self._now)):
                continue
            dated = self.reader.dated and event.at != self._now
            if dated and not self._undated:
                yield event
                self._in_batches = self.reader.tally.lines > _FULLY_PARSED_LINES
                if self._in_batches:
                    return
                continue
            self._undated.append(event)
            if dated or len(self._undated) > _MAX_UNDATED_EVENTS:
                yield from self._flush_undated()

    def end(self) -> list[LogEvent]:
        """Return the remaining events."""
        return [*self.events(b"\n"), *self._flush_undated(), *self._read_batch()]

    def _read_batch(self) -> Iterator[LogEvent]:
        batch, self._batch = self._batch, LineBatch()
        for line, repeats in batch.lines_to_parse(self._now):
            if event := self.reader.read(line, self._now):
                yield event
                if repeats:
                    yield self._event_for_repeats(event, repeats)

    def _event_for_repeats(self, first: LogEvent, repeats: Repeats) -> LogEvent:
        event = replace(first, since=first.at, at=first.at + repeats.seconds, count=repeats.lines)
        self.reader.tally.count(event)
        return replace(event, steps=repeats.steps, seconds=repeats.took) if repeats.steps else event

    def _flush_undated(self) -> list[LogEvent]:
        events, at, reader = list[LogEvent](), 0.0, self.reader
        while self._undated:
            if (event := self._undated.pop()).at != self._now:
                at = with_year(event.at, at) - reader.ahead if at and reader.dated else event.at
            events.append(replace(event, at=at))
        return events[::-1]
