"""Errors that repeat: the first one is logged in full, the others are counted."""

import logging
import traceback
from types import TracebackType
from typing import Final

# An error that was not seen for this time is logged in full again, seconds.
FORGOTTEN: Final = 3_600.0
MOST: Final = 1_000


class CountRepeated(logging.Filter):
    """Lets an error pass the first time, and then the 10th, 100th, … time without its traceback.

    Errors are the same if they were raised at the same line; without an exception, if their
    messages are equal.
    """

    def __init__(self) -> None:
        super().__init__()
        self._seen: dict[object, tuple[int, float]] = {}  # how often, and when last

    def filter(self, record: logging.LogRecord) -> bool:
        if record.levelno < logging.WARNING:
            return True
        key = _key(record)
        times, last = self._seen.pop(key, (0, record.created))
        times = 1 if record.created - last > FORGOTTEN else times + 1
        self._seen[key] = times, record.created
        if len(self._seen) > MOST:
            del self._seen[next(iter(self._seen))]
        if times > 1:
            first = record.getMessage().partition("\n")[0]
            record.msg, record.args = f"{first} ({times} times so far)", None
            record.exc_info = record.exc_text = None
        return str(times).rstrip("0") == "1"


def _key(record: logging.LogRecord) -> object:
    if not record.exc_info or record.exc_info[1] is None:
        return record.name, record.getMessage()
    error: BaseException = record.exc_info[1]
    while isinstance(error, BaseExceptionGroup):
        error = error.exceptions[0]
    return record.name, type(error), _line(error.__traceback__)


def _line(trace: TracebackType | None) -> tuple[str, int | None]:
    frames = traceback.extract_tb(trace, limit=-1)
    return (frames[0].filename, frames[0].lineno) if frames else ("", None)
