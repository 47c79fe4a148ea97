"""Reads complete log files, from the first line to the last."""

import re
import time
from collections.abc import Iterator
from pathlib import Path

from etcdscope.etcd.errors import SettingsError
from etcdscope.etcd.logs.files import chunks
from etcdscope.etcd.logs.reader import Reader
from etcdscope.etcd.logs.repeats import LineBatch, Repeats
from etcdscope.etcd.logs.times import with_year
from etcdscope.model.logs import LogEvent
from etcdscope.model.records import replace
from etcdscope.sources.logs.lines import Splitter

_EARLY = 100
# After its first lines, a log is read in batches in which repeated lines are only counted.
_PARSED_IN_FULL = 500
_BATCH_BYTES = 8 * 2**20


def named(text: str) -> tuple[str, str]:
    """Return the name and the place of ``FILE``, ``NAME=FILE`` or ``-``."""
    name, mark, where = text.partition("=")
    if mark and name and "/" not in name:
        return name, where
    stem = re.sub(r"\.(?:gz|xz|bz2|zst|zip)$", "", Path(text).name).removesuffix(".log")
    return ("standard input" if text == "-" else stem or text), text


def text_of(where: str) -> Iterator[bytes]:
    """Yield the text of a file, or of standard input. Errors: SettingsError."""
    try:
        yield from chunks(where)
    except OSError as error:
        raise SettingsError(f"{where} cannot be read: {str(error.strerror).lower()}.") from None


class SavedLog:
    """Turns the pieces of one member's log into events.

    The first lines get what they lack of the next whole date; 0 if none has a time.
    """

    def __init__(self) -> None:
        self.reader = Reader()
        self._splitter = Splitter()
        self._now = time.time()
        self._early: list[LogEvent] = []
        self._batch = LineBatch()
        self._in_batches = False

    def events(self, text: bytes) -> Iterator[LogEvent]:
        """Yield the events that have their time after this piece."""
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
            if dated and not self._early:
                yield event
                self._in_batches = self.reader.tally.lines > _PARSED_IN_FULL
                if self._in_batches:
                    return
                continue
            self._early.append(event)
            if dated or len(self._early) > _EARLY:
                yield from self._placed()

    def end(self) -> list[LogEvent]:
        """Return the remaining events."""
        return [*self.events(b"\n"), *self._placed(), *self._read_batch()]

    def _read_batch(self) -> Iterator[LogEvent]:
        batch, self._batch = self._batch, LineBatch()
        for line, repeats in batch.lines_to_parse(self._now):
            if event := self.reader.read(line, self._now):
                yield event
                if repeats:
                    yield self._repeated(event, repeats)

    def _repeated(self, first: LogEvent, repeats: Repeats) -> LogEvent:
        event = replace(first, since=first.at, at=first.at + repeats.seconds, count=repeats.lines)
        self.reader.tally.count(event)
        return replace(event, steps=repeats.steps, seconds=repeats.took) if repeats.steps else event

    def _placed(self) -> list[LogEvent]:
        placed, at, reader = list[LogEvent](), 0.0, self.reader
        while self._early:
            if (event := self._early.pop()).at != self._now:
                at = with_year(event.at, at) - reader.ahead if at and reader.dated else event.at
            placed.append(replace(event, at=at))
        return placed[::-1]
