"""Queries to one Prometheus with bounded answers."""

import asyncio
from base64 import b64encode
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Self, TypeVar
from urllib.parse import unquote, urlencode

import msgspec

from etcdscope.clients.etcd.errors import EtcdError, SettingsError
from etcdscope.clients.etcd.failures import to_etcd_error
from etcdscope.clients.etcd.settings import Security
from etcdscope.clients.etcd.tls import ReloadingContext
from etcdscope.clients.etcd.triage import await_with_diagnosis
from etcdscope.clients.net.http_pool import HttpPool
from etcdscope.clients.net.proxies import proxy_for
from etcdscope.clients.prometheus.errors import PrometheusError, of_status, of_transport
from etcdscope.clients.prometheus.external_labels import external_labels_in
from etcdscope.inputs.errors import reason_of
from etcdscope.inputs.text import read_secret
from etcdscope.model.reading import Failure
from etcdscope.model.text.addresses import split_url
from etcdscope.model.text.redact import masked_url, without_secrets

if TYPE_CHECKING:
    from etcdscope.clients.prometheus.proxied import ProxiedHttpClient

# An hour of a cluster has 5 MB: 200 series of three members, scraped every 15 s.
MAX_BYTES = 256 << 20
# Between two polls of a Prometheus that is scraped every minute.
IDLE_SECONDS = 90.0
_NONE = Security()
T = TypeVar("T", bound="_Envelope")
# Each store ignores the parameters of the others. VictoriaMetrics hides the last 30 s by default.
# Thanos merges replicas series by series, which tears scrapes apart; etcdscope merges whole ones.
_STORE_PARAMETERS = {"latency_offset": "1s", "dedup": "false"}
# Seconds; by default Prometheus itself gives a query up after 120.
LONGEST_QUERY = 130.0
CONFIG_TIMEOUT_SECONDS, MAX_CONFIG_BYTES = 10.0, 32 << 20


@dataclass(frozen=True, slots=True)
class PrometheusAccess:
    """Where a Prometheus is, and what it wants to know of whom asks.

    ``url``: with the path before ``/api/v1``, if there is one. ``tenant``: for X-Scope-OrgID.
    ``token_file``: read before each query, since tokens are renewed.
    """

    url: str
    security: Security = _NONE
    tenant: str = ""
    token_file: Path | None = field(default=None, repr=False)


def checked_url(flag: str, url: str) -> str:
    """Return the URL if it is one. Errors: SettingsError."""
    parts = split_url(url)
    if parts.scheme not in ("http", "https") or not parts.hostname:
        raise SettingsError(f"{flag} {masked_url(url)}: write a URL, as in http://prometheus:9090.")
    return url


class NativeBucket(msgspec.Struct, array_like=True):
    """One bucket of a native histogram. Its count is not cumulative."""

    boundary_rule: int
    lower: float
    upper: float
    count: float


class NativeHistogram(msgspec.Struct):
    """One sample of a native histogram, without its empty buckets."""

    count: float
    sum: float
    buckets: list[NativeBucket] = []


class Series(msgspec.Struct):
    """One series: its labels, and time and value of its samples."""

    metric: dict[str, str]
    values: list[tuple[float, float]] = []
    value: tuple[float, float] | None = None
    histograms: list[tuple[float, NativeHistogram]] = []


class _Data(msgspec.Struct):
    result: list[Series]


class _Envelope(msgspec.Struct, kw_only=True, rename="camel"):
    """With status 200 Thanos reports a missing store as a warning, VictoriaMetrics as partial."""

    warnings: list[str] | None = None
    is_partial: bool = False

    @property
    def missing(self) -> str:
        """Return why series may be missing. Annotations of PromQL are about the query itself."""
        warnings = (one for one in self.warnings or () if not one.startswith("PromQL "))
        return next(warnings, "a storage node did not answer" if self.is_partial else "")


class _Answer(_Envelope):
    data: _Data


class _Found(_Envelope):
    data: list[dict[str, str]]


class PrometheusClient:
    """Sends queries. Errors: PrometheusError; at first SettingsError, if the token is missing."""

    def __init__(self, access: PrometheusAccess) -> None:
        self._access = access
        self._token = _token(access.token_file) if access.token_file else ""
        self._http = _http_client(access)
        self._warning = ""
        self.where = split_url(access.url).netloc.rpartition("@")[2]

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self._http.aclose()

    def take_warning(self) -> str:
        """Return why an answer since the last call was partial; empty if none was."""
        warning, self._warning = self._warning, ""
        return warning

    async def query(self, query: str, at: float, most_bytes: int = MAX_BYTES) -> Sequence[Series]:
        """Return the series of a query at a time; of ``metric[5m]`` all samples as scraped."""
        values = {"query": query, "time": f"{at:.3f}"}
        return (await self._ask("query", values, _Answer, most_bytes)).data.result

    async def range(self, query: str, start: float, end: float, step: float) -> Sequence[Series]:
        """Return the values of a query every ``step`` seconds."""
        values = {"query": query, "step": f"{step:.3f}"} | _span(start, end)
        return (await self._ask("query_range", values, _Answer)).data.result

    async def series(self, selector: str, start: float, end: float) -> Sequence[dict[str, str]]:
        """Return the labels of all series that had samples between two times."""
        values = {"match[]": selector} | _span(start, end)
        return (await self._ask("series", values, _Found)).data

    async def external_labels(self) -> Mapping[str, str]:
        """Return the labels that Prometheus adds to what it sends. Other stores show none."""
        url = f"{self._access.url.rstrip('/')}/api/v1/status/config"
        try:
            async with asyncio.timeout(CONFIG_TIMEOUT_SECONDS):
                answer = await self._http.get(
                    url, max_bytes=MAX_CONFIG_BYTES, headers=self._headers()
                )
        except (EtcdError, TimeoutError):
            return {}
        return external_labels_in(answer.body)

    async def _ask(
        self, path: str, values: Mapping[str, str], kind: type[T], most_bytes: int = MAX_BYTES
    ) -> T:
        url = f"{self._access.url.rstrip('/')}/api/v1/{path}"
        sent = urlencode({**values, **_STORE_PARAMETERS}).encode()
        headers, most_bytes = self._headers(), min(most_bytes, MAX_BYTES)
        try:
            async with asyncio.timeout(LONGEST_QUERY):
                request = self._http.post(url, sent, max_bytes=most_bytes, headers=headers)
                answer = await await_with_diagnosis(request, url, self._access.security)
        except (EtcdError, TimeoutError) as error:
            raise of_transport(to_etcd_error(error, self.where), self.where) from None
        if answer.status != 200:
            said = self._without_secrets(answer.body.decode(errors="replace"), headers)
            raise of_status(answer.status, said.encode(), self.where)
        try:
            # Values are numbers in quotes.
            body = answer.body.replace(b'"+Inf"', b'"inf"')
            decoded = msgspec.json.decode(body, type=kind, strict=False)
        except (ValueError, RecursionError):
            detail = f"{self.where} does not answer like Prometheus; check --prometheus."
            raise PrometheusError(Failure.REJECTED, detail) from None
        if decoded.missing:
            why = " ".join(self._without_secrets(decoded.missing, headers).split())[:300]
            self._warning = f"{self.where} returns partial answers: {why}"
        return decoded

    def _without_secrets(self, text: str, headers: Mapping[str, str]) -> str:
        """Return the text of an error, in which a server may repeat what it was sent."""
        url = split_url(self._access.url)
        secrets = [
            headers.get("Authorization", "").partition(" ")[2],
            self._access.security.password,
        ]
        if url.password:
            secrets += [
                _basic(unquote(url.username or ""), unquote(url.password)),
                unquote(url.password),
            ]
        return without_secrets(text, secrets)

    def _current_token(self, file: Path) -> str:
        """Return the token; the last one while its file is being replaced."""
        with suppress(SettingsError):
            self._token = _token(file) or self._token
        return self._token

    def _headers(self) -> dict[str, str]:
        headers = {"Content-Type": "application/x-www-form-urlencoded"}
        access = self._access
        if access.tenant:
            headers["X-Scope-OrgID"] = headers["THANOS-TENANT"] = access.tenant
        if access.token_file:
            headers["Authorization"] = f"Bearer {self._current_token(access.token_file)}"
        elif access.security.user:
            headers["Authorization"] = (
                f"Basic {_basic(access.security.user, access.security.password)}"
            )
        return headers


def _http_client(access: PrometheusAccess) -> "HttpPool | ProxiedHttpClient":
    if proxy := proxy_for(access.url):
        from etcdscope.clients.prometheus.proxied import ProxiedHttpClient  # noqa: PLC0415 - aiohttp is slow to load

        return ProxiedHttpClient(access.security, proxy, IDLE_SECONDS)
    return HttpPool(ReloadingContext(access.security).current, IDLE_SECONDS)


def _span(start: float, end: float) -> dict[str, str]:
    return {"start": f"{start:.3f}", "end": f"{end:.3f}"}


def quoted(text: str) -> str:
    """Return a string of PromQL, which refuses JSON's escapes for characters beyond 16 bits."""
    return msgspec.json.encode(text).decode()


def _basic(user: str, password: str) -> str:
    return b64encode(f"{user}:{password}".encode()).decode()


def _token(file: Path) -> str:
    try:
        return read_secret(file)
    except OSError as error:
        raise SettingsError(
            f"--prometheus-token-file {file}: {reason_of(error)}; name a readable file."
        ) from None
