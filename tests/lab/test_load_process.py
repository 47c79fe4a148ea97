"""The arithmetic and the HTTP of the background load."""

import asyncio
import json
from dataclasses import asdict
from typing import Any

import pytest

from etcdscope_lab.load_process import RequestSender, _answer, _revision
from etcdscope_lab.spec import LoadShape, LoadSpec


def load(**changes: Any) -> RequestSender:
    where = {"endpoints": ["http://127.0.0.1:2379"], "resources": ["/registry/pods/"]}
    return RequestSender({**asdict(LoadSpec(**changes)), **where})


@pytest.mark.parametrize(
    ("shape", "at_s", "rate"),
    [
        ("steady", 3, 100),
        ("steps", 0, 20),
        ("steps", 4.9, 20),
        ("steps", 5, 100),
        ("sine", 0, 20),
        ("sine", 2.5, 60),
        ("sine", 5, 100),
        ("sine", 10, 20),
    ],
)
async def test_rate_follows_its_shape(shape: LoadShape, at_s: float, rate: float) -> None:
    busy = load(rate=100, low=0.2, shape=shape, period_s=10)

    assert busy.rate(at_s) == pytest.approx(rate)


@pytest.mark.parametrize(
    ("answer", "body"),
    [
        pytest.param(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}", b"{}", id="taken"),
        pytest.param(b"HTTP/1.1 503 No\r\ncontent-length: 2\r\n\r\n{}", None, id="refused"),
        pytest.param(
            b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\n{\n}\r\n0\r\n\r\n",
            b"{\n}",
            id="in chunks",
        ),
    ],
)
async def test_answers_are_read_to_their_end(answer: bytes, body: bytes | None) -> None:
    reader = asyncio.StreamReader()
    reader.feed_data(answer + b"NEXT")

    assert await _answer(reader) == body
    assert await reader.readexactly(4) == b"NEXT"


async def test_key_space_is_bounded() -> None:
    busy = load(keys=2)

    assert {busy.key() for _ in range(99)} == {"/registry/pods/000000", "/registry/pods/000001"}


@pytest.mark.parametrize(
    ("answer", "revision"),
    [
        pytest.param({"header": {"revision": "9"}, "succeeded": True}, 9, id="written"),
        pytest.param(
            {"responses": [{"response_range": {"kvs": [{"mod_revision": "7"}]}}]}, 7, id="conflict"
        ),
        pytest.param({"responses": [{"response_range": {}}]}, 0, id="deleted meanwhile"),
    ],
)
def test_an_update_knows_the_revision_that_the_last_one_left(
    answer: dict[str, Any], revision: int
) -> None:
    assert _revision(json.dumps(answer).encode()) == revision
