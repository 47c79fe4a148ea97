"""POST requests to a receiver: credentials, TLS, and whether a failed one is worth a retry."""

import os
import re
import ssl
from base64 import b64encode
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from datetime import UTC
from email.utils import parsedate_to_datetime
from pathlib import Path
from typing import TYPE_CHECKING, Final
from urllib.parse import quote, unquote

from etcdscope.clients.etcd.errors import SettingsError
from etcdscope.clients.etcd.settings import Security
from etcdscope.clients.etcd.tls import client_context
from etcdscope.clients.net.proxies import proxy_for
from etcdscope.clients.net.sessions import PROXY_SCHEMES, new_session, proxy_errors
from etcdscope.inputs.errors import reason_of
from etcdscope.inputs.lists import lines_without_comments, split_urls
from etcdscope.inputs.text import read_secret
from etcdscope.model.protocols import DeliveryError
from etcdscope.model.records import replace
from etcdscope.model.text.addresses import split_url
from etcdscope.model.text.numbers import parse_uint
from etcdscope.model.text.redact import without_secrets

if TYPE_CHECKING:
    import aiohttp

# Only error messages are read from a response.
_MAX_RESPONSE_BYTES: Final = 2_000
_MAX_REASON_CHARACTERS: Final = 200
_CONNECT_SECONDS: Final = 5.0
# Shorter headers are words such as "1" or "on"; hiding them would make errors unreadable.
_MIN_SECRET_LENGTH: Final = 4
# Common words in the URLs of receivers and in their errors, not secrets.
_COMMON_URL_WORDS: Final = frozenset(
    {"alert", "alerts", "event", "events", "hook", "hooks", "services", "webhook", "webhooks"}
)
# The receiver rejects the message itself, so that a retry is useless.
INVALID_MESSAGE: Final = frozenset({400, 413, 415, 422})
# These are never about one message. 403 may be: a web application firewall blocks shell commands.
_UNAVAILABLE: Final = frozenset({401, 407, 408, 429, 502, 503, 504})


class RefusedError(DeliveryError):
    """The receiver rejects these messages; a retry is useless.

    ``status``: of the HTTP response. ``accepted``: how many of the messages it took all the same.
    """

    def __init__(self, message: str, *, status: int = 0, accepted: int = 0) -> None:
        super().__init__(message)
        self.status = status
        self.accepted = accepted


class RejectedError(DeliveryError):
    """The receiver answers with an error that may be about this message, or about all messages."""


class BusyError(DeliveryError):
    """The receiver asks to wait this many seconds before the next request."""

    def __init__(self, message: str, seconds: float) -> None:
        super().__init__(message)
        self.seconds = seconds


@dataclass(frozen=True, slots=True)
class Secret:
    """A secret: in a file, in an environment variable, or as text. It is never shown.

    The file is read at every use, so that the secret can be rotated.
    """

    file: Path | None = None
    env: str = ""
    text: str = field(default="", repr=False)

    def __bool__(self) -> bool:
        return bool(self.file or self.env or self.text)

    def read(self) -> str:
        """Return the secret. Errors: ``DeliveryError`` if it is missing."""
        if self.file:
            try:
                return read_secret(self.file)
            except OSError as error:
                raise DeliveryError(
                    f"cannot read the secret in {self.file}: {reason_of(error)}"
                ) from error
        if self.env and self.env not in os.environ:
            raise DeliveryError(f"the environment variable {self.env} is not set")
        return os.environ[self.env] if self.env else self.text


NO_SECRET: Final = Secret()


def checked_secret(option: str, file: Path | None, text: str | None = None) -> Secret:
    """Return the secret in ``file``, or else ``text``. Errors: ``SettingsError``."""
    if file is None:
        return Secret(text=(text or "").strip())
    try:
        read_secret(file)
    except FileNotFoundError:
        raise SettingsError(f"{option} {file}: there is no such file.") from None
    except OSError as error:
        raise SettingsError(f"{option} {file}: {reason_of(error)}.") from None
    return Secret(file)


@dataclass(frozen=True, slots=True)
class Receiver:
    """The URL and credentials of a receiver. The URL may contain user and password."""

    url: str = field(repr=False)
    user: str = ""
    password: Secret = NO_SECRET
    token: Secret = NO_SECRET
    headers: Mapping[str, str] = field(default_factory=dict, repr=False)

    @property
    def origin(self) -> str:
        """Return the URL without path and query, which may contain secrets."""
        parts = split_url(self.url)
        return f"{parts.scheme}://{parts.netloc.rpartition('@')[2]}"

    def without_userinfo(self) -> "Receiver":
        """Return the receiver with user and password moved out of its URL."""
        parts = split_url(self.url)
        if parts.scheme not in {"http", "https"} or not parts.hostname:
            raise ValueError("this is not a URL to post to: write http(s)://host:port")
        if "@" not in parts.netloc:
            return self
        bare = parts._replace(netloc=parts.netloc.rpartition("@")[2]).geturl()
        user = self.user or unquote(parts.username or "")
        password = self.password or Secret(text=unquote(parts.password or ""))
        return replace(self, url=bare, user=user, password=password)


def urls_in(option: str, file: Path | None) -> list[str]:
    """Return the URLs in a file, one per line. Errors: ``SettingsError``."""
    urls = lines_without_comments(checked_secret(option, file).read())
    if file and not urls:
        raise SettingsError(f"{option} {file} contains no URL.")
    return urls


def receivers_at(
    option: str, urls: Iterable[str], file: Path | None = None
) -> tuple[Receiver, ...]:
    """Return the receivers for the URLs of an option and its file. Errors: ``SettingsError``."""
    urls = split_urls((*urls, *urls_in(f"{option}-file", file)))
    try:
        return tuple(Receiver(url).without_userinfo() for url in urls)
    except ValueError as error:
        raise SettingsError(f"{option}: {error}.") from None


def numbered(kind: str, number: int) -> str:
    """Return the queue name of a receiver whose host would not tell it from others."""
    return f"{kind} {number}" if number > 1 else kind


def named_by_host(kind: str, receivers: Iterable[Receiver]) -> Iterator[tuple[str, Receiver]]:
    """Yield each receiver with the name of its queue. Receivers on one host are numbered."""
    seen: Counter[str] = Counter()
    for one in receivers:
        seen[one.origin] += 1
        number = f" ({seen[one.origin]})" if seen[one.origin] > 1 else ""
        yield f"{kind} {one.origin}{number}", one


def tls_context() -> ssl.SSLContext:
    """Return a context that trusts the system's authorities, or those in ``SSL_CERT_FILE``.

    Since Python 3.13 the default context rejects an authority without a key usage extension, such
    as one from ``openssl req -x509``. curl and Go accept it.
    """
    return client_context(Security())


class Post:
    """Posts to one receiver, over a session that the first request opens.

    ``permanent_errors``: the statuses after which a retry is useless.
    """

    def __init__(
        self,
        receiver: Receiver,
        permanent_errors: frozenset[int] = INVALID_MESSAGE,
        method: str = "POST",
    ) -> None:
        self._method = method
        self._permanent_errors = permanent_errors
        self._proxy = proxy_for(receiver.url)
        self.receiver = receiver.without_userinfo()
        self.origin = self.receiver.origin
        # Seconds by which the receiver's clock is ahead of ours, from its last Date header.
        self.clock_offset = 0.0
        self.reply = ""
        self.accepted_at: float | None = None
        self._session: aiohttp.ClientSession | None = None
        self._tls: ssl.SSLContext | None = None

    async def send(
        self, body: bytes, headers: Mapping[str, str], now: float, *, secret: str = ""
    ) -> None:
        """Post. ``secret``: a part of the body that no error may repeat.

        Errors: ``RefusedError`` if a retry is useless, else ``DeliveryError``.
        """
        import aiohttp  # noqa: PLC0415  # takes 0.1 s, which `check` saves

        secrets = self._secrets(secret)
        request_headers = {"Content-Type": "application/json", **self.receiver.headers, **headers}
        if secrets.authorization:
            request_headers["Authorization"] = secrets.authorization
        if self._proxy and split_url(self._proxy).scheme not in PROXY_SCHEMES:
            raise DeliveryError(
                f"{self.origin} cannot be reached: receivers need an HTTP or SOCKS5 proxy;"
                " correct HTTPS_PROXY and HTTP_PROXY, or add the host to NO_PROXY"
            )
        unreachable: tuple[type[Exception], ...] = (aiohttp.ClientError, OSError, ValueError)
        unreachable += proxy_errors(self._proxy)
        try:
            if self._session is None:
                self._tls = tls_context() if self.receiver.url.startswith("https:") else None
                self._session = new_session(connect_seconds=_CONNECT_SECONDS, proxy=self._proxy)
            async with self._session.request(
                self._method,
                self.receiver.url,
                data=body,
                headers=request_headers,
                ssl=self._tls or True,
                allow_redirects=False,  # another host must not get the credentials
            ) as response:
                text = "" if response.status < 300 else await _read_body_start(response)
        except aiohttp.ClientSSLError as error:
            await self.close()  # the next request loads the CA certificates again
            raise DeliveryError(secrets.redact(f"{self.origin}: TLS failed: {error}")) from None
        except unreachable as error:
            # str() of a ClientResponseError contains the whole URL, its message does not.
            reason = _truncate(secrets.redact(getattr(error, "message", str(error))))
            via = f" through the proxy {Receiver(self._proxy).origin}" if self._proxy else ""
            raise DeliveryError(
                f"{self.origin} cannot be reached{via}: {reason or type(error).__name__}"
            ) from None
        self.clock_offset = _clock_offset(response.headers.get("Date", ""), now)
        self.reply = _truncate(secrets.redact(f"{response.status} {response.reason}"))
        if response.status >= 300:
            raise _error(response, self.origin, secrets.redact(text), self._permanent_errors)
        self.accepted_at = now

    async def close(self) -> None:
        """Close the connections; the next request opens new ones."""
        if self._session:
            await self._session.close()
            self._session = None

    def _secrets(self, in_body: str) -> "_Credentials":
        receiver = self.receiver
        words = (w for value in receiver.headers.values() for w in (value, *value.split()[1:]))
        headers = (word for word in words if len(word) >= _MIN_SECRET_LENGTH)
        proxy_password = split_url(self._proxy).password or ""
        private = (in_body, proxy_password, receiver.url, *_private_parts(receiver.url), *headers)
        if receiver.token:
            token = receiver.token.read()
            return _Credentials(f"Bearer {token}", (token, *private))
        if receiver.user:
            password = receiver.password.read()
            pair = b64encode(f"{receiver.user}:{password}".encode()).decode()
            return _Credentials(f"Basic {pair}", (pair, password, *private))
        return _Credentials("", private)


@dataclass(frozen=True, slots=True)
class _Credentials:
    authorization: str = field(repr=False)
    secrets: tuple[str, ...] = field(repr=False)

    def redact(self, text: str) -> str:
        """Remove secrets that the receiver or a library repeated in an error."""
        return without_secrets(text, self.secrets)


def _private_parts(url: str) -> Iterator[str]:
    """Yield the parts of a URL's path and query, encoded and decoded."""
    parts = split_url(url)
    for part in re.split(r"[/?&=;]", f"{parts.path}?{parts.query}"):
        if len(part) >= _MIN_SECRET_LENGTH and part not in _COMMON_URL_WORDS:
            yield from (part, unquote(part), quote(unquote(part), safe=""))


async def _read_body_start(response: "aiohttp.ClientResponse") -> str:
    """Return the beginning of the body, not only its first packet: half a secret is not hidden."""
    body = b""
    while chunk := await response.content.read(_MAX_RESPONSE_BYTES - len(body)):
        body += chunk
    return body.decode(errors="replace")


def _truncate(text: str) -> str:
    return " ".join(text.split())[:_MAX_REASON_CHARACTERS]


def _error(
    response: "aiohttp.ClientResponse", origin: str, text: str, permanent_errors: frozenset[int]
) -> DeliveryError:
    status = response.status
    reason = _truncate(text)
    message = f"{origin} answered {status}" + (f": {reason}" if reason else "")
    if status in permanent_errors:
        return RefusedError(f"{message}; the message is invalid and was dropped", status=status)
    failure = DeliveryError if status in _UNAVAILABLE else RejectedError
    if status in {401, 403}:
        return failure(f"{message}; check the user, password or token")
    if status < 400:
        return DeliveryError(f"{message}, a redirect, which is not followed: configure the new URL")
    if status in {404, 405}:
        return DeliveryError(f"{message}; is the URL right?")
    wait = parse_uint(response.headers.get("Retry-After", ""))
    return failure(message) if wait is None else BusyError(message, wait)


def _clock_offset(date: str, now: float) -> float:
    """Return by how many seconds a Date header is ahead of ``now``."""
    try:
        server_time = parsedate_to_datetime(date)
    except (ValueError, OverflowError):
        return 0.0
    if server_time.tzinfo is None:
        server_time = server_time.replace(tzinfo=UTC)
    offset = server_time.timestamp() - now
    return offset if abs(offset) > 2 else 0.0  # less may be rounding and latency
