import asyncio
import ssl
from datetime import UTC, datetime, timedelta
from email.utils import format_datetime
from pathlib import Path

import pytest
from aiohttp import web
from tests.agent.sinks.fakes import AT, garbling, receiving

from etcdscope.agent.sinks.http import (
    BusyError,
    Post,
    Receiver,
    RefusedError,
    RejectedError,
    Secret,
)
from etcdscope.model.protocols import DeliveryError
from etcdscope_lab.certificates import Authority


async def post(receiver: Receiver) -> Post:
    """Post once."""
    sender = Post(receiver)
    try:
        await sender.send(b"{}", {"X-Mine": "1"}, AT)
    finally:
        await sender.close()
    return sender


async def test_a_request_has_body_and_headers() -> None:
    async with receiving() as there:
        await post(Receiver(f"{there.url}/hook?x=1", headers={"X-Team": "etcd"}))

    (request,) = there.requests
    assert (request.path, request.body) == ("/hook", b"{}")
    assert request.headers["Content-Type"] == "application/json"
    assert (request.headers["X-Mine"], request.headers["X-Team"]) == ("1", "etcd")


@pytest.mark.parametrize(
    ("status", "error", "says"),
    [
        (400, RefusedError, "answered 400: what is wrong; the message is invalid and was dropped"),
        (422, RefusedError, "answered 422"),
        (401, DeliveryError, "check the user, password or token"),
        (404, DeliveryError, "is the URL right?"),
        (302, DeliveryError, "configure the new URL"),
        (429, DeliveryError, "answered 429"),
        (500, RejectedError, "answered 500: what is wrong"),
    ],
)
async def test_errors_say_what_to_do(status: int, error: type[DeliveryError], says: str) -> None:
    answer = web.Response(status=status, text="what\n is wrong")
    async with receiving(answers=[answer]) as there:
        with pytest.raises(DeliveryError) as raised:
            await post(Receiver(there.url))

    assert type(raised.value) is error
    assert says in str(raised.value)


async def test_retry_after_is_respected() -> None:
    answer = web.Response(status=503, headers={"Retry-After": "7"})
    async with receiving(answers=[answer]) as there:
        with pytest.raises(BusyError) as raised:
            await post(Receiver(there.url))

    assert raised.value.seconds == 7


@pytest.mark.parametrize(
    "said",
    [b"", b"garbage\r\n\r\n", b"\x00\xff" * 9_000, b"HTTP/1.1 200 OK\r\nContent-Length: x\r\n\r\n",
     b"HTTP/1.1 500 Oh\r\nContent-Length: 100\r\n\r\nshort"],
    ids=["nothing", "garbage", "binary", "bad length", "cut short"],
)  # fmt: skip
async def test_an_invalid_response_is_a_delivery_error_without_the_secret_path(said: bytes) -> None:
    async with garbling(said) as url:
        with pytest.raises(DeliveryError) as raised:
            await post(Receiver(f"{url}/T0P/s3cret"))

    assert url in str(raised.value)
    assert "s3cret" not in str(raised.value)
    assert len(str(raised.value)) < 400


async def test_a_refused_connection_is_a_delivery_error(unused_tcp_port: int) -> None:
    with pytest.raises(DeliveryError, match="cannot be reached: Cannot connect"):
        await post(Receiver(f"http://127.0.0.1:{unused_tcp_port}"))


async def test_requests_have_no_timeout_of_their_own() -> None:
    async with receiving(hangs=True) as there:
        with pytest.raises(TimeoutError):
            async with asyncio.timeout(0.05):
                await post(Receiver(there.url))


async def test_credentials_are_sent_and_never_shown(tmp_path: Path) -> None:
    file = tmp_path / "password"
    file.write_text("hunter2\n")
    echo = web.Response(status=400, text="no, not hunter2, nor bWU6aHVudGVyMg==")
    async with receiving(answers=[echo]) as there:
        receiver = Receiver(there.url, user="me", password=Secret(file=file))
        with pytest.raises(RefusedError, match=r"no, not \*\*\*, nor \*\*\*"):
            await post(receiver)

        assert there.requests[0].headers["Authorization"] == "Basic bWU6aHVudGVyMg=="


async def test_the_url_may_contain_user_and_password() -> None:
    async with receiving() as there:
        sender = await post(Receiver(there.url.replace("//", "//me:hunt%65r2@")))

    assert there.requests[0].headers["Authorization"] == "Basic bWU6aHVudGVyMg=="
    assert "hunter2" not in repr(sender.receiver)
    assert sender.origin == there.url


async def test_a_token_file_is_read_for_every_request(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    file = tmp_path / "token"
    monkeypatch.setenv("TOKEN", "three")
    async with receiving() as there:
        for text in ("one", "two"):
            file.write_text(text)
            await post(Receiver(there.url, token=Secret(file=file)))
        await post(Receiver(there.url, token=Secret(env="TOKEN")))

    sent = [request.headers["Authorization"] for request in there.requests]
    assert sent == ["Bearer one", "Bearer two", "Bearer three"]


@pytest.mark.parametrize(
    ("secret", "says"),
    [
        (Secret(file=Path("/nowhere/token")), "cannot read the secret in /nowhere/token"),
        (Secret(env="ETCDSCOPE_NO_SUCH"), "variable ETCDSCOPE_NO_SUCH is not set"),
    ],
)
def test_a_missing_secret_is_named(secret: Secret, says: str) -> None:
    with pytest.raises(DeliveryError, match=says):
        secret.read()
    assert "hunter2" not in repr(Secret(text="hunter2"))


@pytest.mark.parametrize("url", ["", "alertmanager:9093", "ftp://x", "http://"])
def test_invalid_urls_are_rejected_at_the_start(url: str) -> None:
    with pytest.raises(ValueError, match=r"write http\(s\)://host:port"):
        Post(Receiver(url))


async def test_a_certificate_of_an_unknown_ca_is_rejected(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    files = Authority(tmp_path / "ca").issue("there", ["127.0.0.1"], timedelta(days=1))
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    context.load_cert_chain(files.cert, files.key)
    async with receiving(tls=context) as there:
        with pytest.raises(DeliveryError, match=r"TLS failed: .*certificate verify failed"):
            await post(Receiver(there.url))
        monkeypatch.setenv("SSL_CERT_FILE", str(files.ca))  # as OpenSSL reads it
        await post(Receiver(there.url))

    assert len(there.requests) == 1


async def test_the_receivers_clock_offset_is_measured() -> None:
    date = format_datetime(datetime.fromtimestamp(AT + 90, UTC), usegmt=True)
    async with receiving(answers=[web.Response(headers={"Date": date})]) as there:
        sender = await post(Receiver(there.url))

    assert sender.clock_offset == pytest.approx(90, abs=1)


@pytest.mark.parametrize(
    "repeated",
    [
        "no workflow at /services/T0P/B-4cc/k3y+of=mine",
        'no "\\/services\\/T0P\\/B-4cc\\/k3y+of=mine"',
        "T0P/B-4CC has no K3Y%2Bof",
        "unknown signature s1gn%61ture or s1gnature",
    ],
)
async def test_a_secret_path_in_an_error_response_is_hidden(repeated: str) -> None:
    async with receiving(answers=[web.Response(status=404, text=repeated)]) as there:
        with pytest.raises(DeliveryError, match=r"answered 404: .*\*\*\*") as raised:
            await post(Receiver(f"{there.url}/services/T0P/B-4cc/k3y%2Bof=mine?sig=s1gn%61ture"))

    shown = str(raised.value).lower()
    assert not [part for part in ("b-4cc", "k3y", "s1gn") if part in shown]


async def test_the_token_of_a_header_is_hidden_without_its_scheme() -> None:
    async with receiving(answers=[web.Response(status=401, text="bad: t0ken-of-mine")]) as there:
        with pytest.raises(DeliveryError, match=r"bad: \*\*\*"):
            await post(Receiver(there.url, headers={"X-Key": "Bearer t0ken-of-mine"}))
