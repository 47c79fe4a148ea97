"""Another agent: its event stream, and requests to it."""

import asyncio
import logging
import secrets
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from http import HTTPStatus
from typing import Final, TypeVar

import aiohttp
import msgspec
from yarl import URL

from etcdscope.agent.wiring.agent_address import AgentAddress
from etcdscope.clients.etcd.failures import to_etcd_error
from etcdscope.clients.net.sessions import new_session
from etcdscope.model.records import replace
from etcdscope.model.text.formatting import size
from etcdscope.ui.federation.parsing import MeteredConnector
from etcdscope.ui.web.answers import Refusal
from etcdscope.ui.web.generated_token import CHALLENGE_HEADER, find_token
from etcdscope.ui.web.same_version import (
    OTHER_VERSION_STATUS,
    UNLIKE_THIS_VERSION,
    USER_AGENT,
)

log = logging.getLogger(__name__)
T = TypeVar("T")
# Agents send a heartbeat every five seconds.
SILENT_SECONDS: Final = 10
RETRY_SECONDS: Final = 0.5
READ_BYTES: Final = 1 << 20
# The list of 1,000 clusters has 3 MB.
MOST_BYTES: Final = 32 << 20
# An event, or the details of a cluster, has up to 100 kB.
MOST_EVENT_BYTES: Final = 1 << 20
# Of a core, to parse the answers of an agent: chunks of one byte would take all of it.
MOST_SHARE: Final = 0.2
# Names of the events that are about the agent itself.
CLUSTERS, LOST = "clusters", "lost"
# What parsers raise: among others those of JSON, numbers and UTF-8.
MALFORMED: Final = (ValueError, RecursionError)


class RemoteAgentError(Exception):
    """The agent cannot be used. The message is the end of a sentence that begins with its name."""


class NoAgentRefusal(Refusal):
    """Nothing accepts connections at the agent's address."""


class RemoteAgent:
    """Another agent. ``trouble``: why it does not respond; empty while it does.

    ``hangs``: set when it has accepted connections and sent nothing for ``patience`` times
    ``SILENT_SECONDS``. A busy agent may be silent for a while.
    """

    def __init__(self, address: AgentAddress, call_seconds: float = SILENT_SECONDS) -> None:
        self.call_seconds = call_seconds
        self.address = address
        self.trouble = address.absent or f"Connecting to the agent at {address.name}."
        self.patience = 3
        self.hangs = asyncio.Event()
        self._silences = 0
        self._last = ""
        self._session: aiohttp.ClientSession | None = None

    async def follow(self, take: Callable[[str, bytes], None]) -> None:
        """Pass name and data of every event to ``take`` until cancelled; reconnect after failures.

        ``CLUSTERS`` comes after each connect, with the list of clusters, and ``LOST`` after each
        failure.
        """
        while True:
            try:
                await self._listen(take)
                why = f"{self.address.name} closed the connection"
            except (*MALFORMED, RemoteAgentError, aiohttp.ClientError, OSError) as error:
                why = self.reason(error)
            log.debug("no data from the agent %s", why)
            self.trouble = self.address.absent or f"The agent does not respond: {why}."
            take(LOST, b"")
            await asyncio.sleep(RETRY_SECONDS)

    async def _listen(self, take: Callable[[str, bytes], None]) -> None:
        listed = await self._clusters()
        last = {"Last-Event-ID": self._last} if self._last else {}
        async with await self._soon(self.request("GET", "/api/v1/events", last)) as answer:
            self.trouble = ""
            take(CLUSTERS, listed)
            async for block in blocks(lambda: self._soon(answer.content.readany())):
                name, data, number = parsed(block)
                if name:
                    take(name, data)
                if name == "reset":  # a reload may have removed clusters
                    take(CLUSTERS, await self._clusters())
                    await asyncio.sleep(RETRY_SECONDS)
                self._last = number or self._last

    async def _clusters(self) -> bytes:
        async with await self._soon(self.request("GET", "/api/v1/clusters")) as answer:
            return await self._soon(whole(answer))

    async def call(self, method: str, path: str, body: object, shape: type[T]) -> T:
        """Send ``body`` as JSON to a path below /api/v1 and parse the response.

        Errors: ``Refusal``, with the agent's status and message, or with 503 if it has none.
        """
        data = b"" if body is None else msgspec.json.encode(body)
        headers = {"Content-Type": "application/json"}
        try:
            async with (
                asyncio.timeout(self.call_seconds),
                await self.request(method, f"/api/v1{path}", headers, data) as answer,
            ):
                text = await whole(answer)
            if answer.ok:
                return msgspec.json.decode(text, type=shape)
            reason = msgspec.json.decode(text, type=dict[str, str]).get("error", answer.reason)
        except (*MALFORMED, RemoteAgentError, aiohttp.ClientError, OSError) as error:
            kind = NoAgentRefusal if type(error) is aiohttp.ClientConnectorError else Refusal
            raise kind(503, f"Cannot use the agent: {self.reason(error)}.") from None
        raise Refusal(answer.status, str(reason))

    async def request(
        self, verb: str, path: str, headers: Mapping[str, str] | None = None, body: bytes = b""
    ) -> aiohttp.ClientResponse:
        """Send a request. ``path``: with its query. Errors: ``RemoteAgentError``, ``OSError``."""
        url = URL(self.address.url + path, encoded=True)
        sent = {**(headers or {}), "User-Agent": USER_AGENT}
        if token := self.address.token:
            sent["Authorization"] = f"Bearer {token}"
        if self.address.finds_token:
            sent[CHALLENGE_HEADER] = secrets.token_hex(16)
        answer = await self._opened().request(
            verb,
            url,
            data=body or None,
            headers=sent,
            allow_redirects=False,
            read_bufsize=READ_BYTES,
            ssl=aiohttp.Fingerprint(pinned) if (pinned := self.address.fingerprint) else True,
            server_hostname=self.address.server_name or None,
        )
        if self.address.finds_token and (
            found := find_token(answer.headers, sent[CHALLENGE_HEADER], url.port or 0)
        ):
            answer.release()
            self.address = replace(self.address, token=found, finds_token=False)
            return await self.request(verb, path, headers, body)
        if answer.status == HTTPStatus.UNAUTHORIZED:
            answer.release()
            raise RemoteAgentError(f"rejects the token from {self.address.option}")
        if answer.status == OTHER_VERSION_STATUS:
            answer.release()
            raise RemoteAgentError(UNLIKE_THIS_VERSION)
        return answer

    def reason(self, error: Exception) -> str:
        """Return the agent's name, and why it does not respond."""
        if isinstance(error, aiohttp.ClientConnectorCertificateError):  # it is a ValueError too
            why = getattr(error.certificate_error, "verify_message", "")
            error = RemoteAgentError(
                f"has a certificate that is not trusted ({why}); use a name that it has, and set"
                " SSL_CERT_FILE to its authority"
            )
        elif isinstance(error, aiohttp.ServerFingerprintMismatch):
            error = RemoteAgentError("does not have the certificate of --listen-cert")
        elif isinstance(error, MALFORMED):
            error = RemoteAgentError(UNLIKE_THIS_VERSION)
        if isinstance(error, RemoteAgentError):
            return f"{self.address.name} {error}"
        reason = to_etcd_error(error, self.address.name).detail.partition(";")[0].rstrip(".")
        is_plain = self.address.url.startswith("http:") and not self.address.socket
        if is_plain and isinstance(error, aiohttp.ServerDisconnectedError):
            return f"{reason}; if it serves TLS, its URL must begin with https://"
        return reason

    async def close(self) -> None:
        if self._session:
            await self._session.close()

    def _opened(self) -> aiohttp.ClientSession:
        if self._session is None:
            socket = self.address.socket
            connector = (
                aiohttp.UnixConnector(socket, limit=0) if socket else MeteredConnector(MOST_SHARE)
            )
            self._session = new_session(connect_seconds=SILENT_SECONDS, connector=connector)
        return self._session

    async def _soon(self, work: Awaitable[T]) -> T:
        """Wait for something of the agent. Errors: ``RemoteAgentError`` if it is silent.

        Seconds are counted one by one: a pause of the whole machine is one of them.
        """
        waiting = asyncio.ensure_future(work)
        try:
            for _ in range(SILENT_SECONDS):
                if (await asyncio.wait({waiting}, timeout=1.0))[0]:
                    self._silences = 0
                    return waiting.result()
        finally:
            waiting.cancel()
        self._silences += 1
        if self._silences >= self.patience:
            self.hangs.set()
        raise RemoteAgentError(f"has not responded for {SILENT_SECONDS} s")


async def whole(answer: aiohttp.ClientResponse) -> bytes:
    """Return the body of an answer as it was sent. Errors: ``RemoteAgentError``, aiohttp's."""
    body = bytearray()
    async for piece in answer.content.iter_any():
        body += piece
        if len(body) > MOST_BYTES:
            raise RemoteAgentError(f"sends more than {size(MOST_BYTES)} at once")
    return bytes(body)


def parsed(block: bytes) -> tuple[str, bytes, str]:
    """Return name, data and id of an event, empty if it has none. Errors: ``MALFORMED``."""
    if b"\r" in block:  # for browsers it ends a line too
        raise ValueError("a carriage return")
    fields = dict(line.partition(b": ")[::2] for line in block.split(b"\n"))
    number = fields.get(b"id", b"")
    name = fields.get(b"event", b"").decode()
    return name, fields.get(b"data", b""), str(int(number)) if number else ""


async def blocks(read: Callable[[], Awaitable[bytes]]) -> AsyncIterator[bytes]:
    """Yield the blocks of an event stream: events and heartbeats. Errors: ``RemoteAgentError``."""
    rest = bytearray()
    while piece := await read():
        unread = max(len(rest) - 1, 0)  # the end of a block may come in two pieces
        rest += piece
        while (end := rest.find(b"\n\n", unread)) >= 0:
            yield bytes(rest[:end])
            del rest[: end + 2]
            unread = 0
            await asyncio.sleep(0)  # one piece may hold thousands
        if len(rest) > MOST_EVENT_BYTES:
            raise RemoteAgentError(f"sends an event of more than {size(MOST_EVENT_BYTES)}")
