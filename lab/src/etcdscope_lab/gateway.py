"""Requests to the members of a lab, over etcd's JSON gateway."""

import asyncio
import base64
import json
import ssl
from types import TracebackType
from typing import Any, Self
from urllib.parse import urlsplit

import aiohttp

from etcdscope_lab.certificates import Certificates
from etcdscope_lab.spec import LabError

_OLD_TOKEN = ("invalid auth token", "revision of auth store is old")


class GatewayClient:
    """An HTTP session for all members of a lab.

    Errors: LabError if etcd refuses the request (with its message) or cannot be reached.
    There is no timeout: the caller wraps calls in `asyncio.timeout`.
    """

    def __init__(self, certificates: Certificates | None) -> None:
        self.token = ""
        self._credentials: dict[str, str] = {}
        self._session = aiohttp.ClientSession(
            connector=aiohttp.TCPConnector(
                limit=0, ssl=tls_context(certificates) or True, force_close=True
            ),
            timeout=aiohttp.ClientTimeout(total=None),
        )

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        await self._session.close()

    async def log_in(self, url: str, name: str, password: str) -> None:
        """Send all later requests as this user."""
        self._credentials = {"name": name, "password": password}
        self.token = (await self._post(url, "auth/authenticate", self._credentials, ""))["token"]

    async def call(self, url: str, method: str, **fields: Any) -> dict[str, Any]:  # noqa: ANN401
        """POST `/v3/<method>`; 64-bit numbers are strings, as in proto3's JSON."""
        try:
            return await self._post(url, method, fields, self.token)
        except LabError as error:
            if not self.token or not any(words in str(error) for words in _OLD_TOKEN):
                raise
        await self.log_in(url, **self._credentials)
        return await self._post(url, method, fields, self.token)

    async def _post(
        self, url: str, method: str, fields: dict[str, Any], token: str
    ) -> dict[str, Any]:
        headers = {"Authorization": token} if token else {}
        try:
            async with self._session.post(
                f"{url}/v3/{method}", json=fields, headers=headers
            ) as answer:
                body, fine = await answer.text(), answer.ok
        except (aiohttp.ClientError, OSError) as error:
            raise LabError(f"{url} does not respond to {method}: {error}") from error
        try:
            decoded: dict[str, Any] = json.loads(body)
        except ValueError:
            raise LabError(f"{url} refused {method}: {body.strip()[:200]}") from None
        if not fine:  # etcd 3.4 adds "error"; later versions send code and message
            raise LabError(f"{url} refused {method}: {decoded.get('message', body)}")
        return decoded

    async def get(self, url: str) -> str:
        """Return the body of a page such as /health, whatever its HTTP status."""
        try:
            async with self._session.get(url) as answer:
                return await answer.text()
        except (aiohttp.ClientError, OSError) as error:
            raise LabError(f"{url} does not answer: {error}") from error


def tls_context(certificates: Certificates | None) -> ssl.SSLContext | None:
    if not certificates:
        return None
    context = ssl.create_default_context(cafile=certificates.ca)
    context.load_cert_chain(certificates.cert, certificates.key)
    return context


async def open_stream(
    url: str, certificates: Certificates | None
) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    """Open a TCP or TLS connection with a small read buffer, for clients that read slowly."""
    at = urlsplit(url)
    return await asyncio.open_connection(
        at.hostname, at.port, ssl=tls_context(certificates), limit=4096
    )


def encoded(data: bytes) -> str:
    """Return a key or value as the JSON gateway expects it, in base64."""
    return base64.b64encode(data).decode()


def after(prefix: bytes) -> bytes:
    """Return the range end for all keys that begin with `prefix`."""
    return prefix[:-1] + bytes([prefix[-1] + 1])


def hexadecimal(member_id: str | int) -> str:
    """Return an id in hex, as etcdctl and logs have it; the gateway has it in decimal."""
    return f"{int(member_id):x}"
