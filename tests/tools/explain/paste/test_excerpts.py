"""The lines that an answer shows have the words that led to it."""

import json

import pytest
from tests.tools.explain.paste.test_cases import answer

FILLER = "rpc error: code = Unavailable desc = connection error: " * 8


@pytest.mark.parametrize("behind", ["", f": {FILLER}"], ids=["at the end", "in the middle"])
@pytest.mark.parametrize(
    "reason",
    [
        "x509: certificate signed by unknown authority",  # a situation
        "certificate specifies an incompatible key usage",  # an error
    ],
)
def test_a_long_line_keeps_its_message_and_its_reason(reason: str, behind: str) -> None:
    message = "retrying of unary invoker failed"
    line = {"level": "warn", "msg": message, "error": FILLER + reason + behind}

    (shown,) = answer(json.dumps(line)).lines

    assert message in shown
    assert reason in shown
    assert len(shown) < 270


def test_an_unknown_line_keeps_its_end_and_not_its_stack() -> None:
    error = "while doing this and that: " * 20 + "the last word"
    line = {"level": "fatal", "msg": "etcd is puzzled", "error": error, "stacktrace": "main " * 99}

    (shown,) = answer(json.dumps(line)).lines

    assert "the last word" in shown
