"""What the agent logs when the same error comes again and again."""

import io
import logging
from collections.abc import Iterator

import pytest

from etcdscope.cli.process.repeated_errors import FORGOTTEN, CountRepeated


@pytest.fixture
def log() -> Iterator[tuple[logging.Logger, io.StringIO]]:
    written = io.StringIO()
    handler = logging.StreamHandler(written)
    handler.addFilter(CountRepeated())
    logger = logging.getLogger("repeated")
    logger.propagate = False
    logger.addHandler(handler)
    yield logger, written
    logger.removeHandler(handler)


def test_repeated_bug_is_logged_once_and_then_counted(
    log: tuple[logging.Logger, io.StringIO],
) -> None:
    logger, written = log
    for port in range(1_000):
        try:
            int("no number")
        except ValueError:
            logger.exception("connection %d failed", port)

    text = written.getvalue()
    assert text.count("Traceback") == 1
    assert text.splitlines()[-3:] == [
        "connection 9 failed (10 times so far)",
        "connection 99 failed (100 times so far)",
        "connection 999 failed (1000 times so far)",
    ]


def test_other_errors_and_notes_are_not_held_back(
    log: tuple[logging.Logger, io.StringIO],
) -> None:
    logger, written = log
    logger.setLevel(logging.INFO)
    for words in ("one", "another"):
        logger.error("%s error", words)
    for _ in range(2):
        logger.info("a note")

    assert written.getvalue() == "one error\nanother error\na note\na note\n"


def test_error_is_logged_again_after_a_quiet_hour() -> None:
    counting = CountRepeated()

    def passes(at: float) -> bool:
        record = logging.LogRecord("a", logging.ERROR, "", 1, "an error", None, None)
        record.created = at
        return counting.filter(record)

    assert [passes(at) for at in (0.0, 1.0, 2 + FORGOTTEN)] == [True, False, True]
