"""Builds the URLs of a member's HTTP pages and fetches them."""

from collections.abc import Iterable, Mapping
from functools import lru_cache
from typing import Protocol

from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.net.http_pool import HttpAnswer
from etcdscope.model.reading import Failure
from etcdscope.model.text.addresses import split_url, without_userinfo

_ERRORS = {
    401: (Failure.UNAUTHENTICATED, "requires authentication"),
    403: (Failure.PERMISSION_DENIED, "denies access"),
    404: (Failure.UNSUPPORTED, "does not exist"),
}


class PageFetcher(Protocol):
    """An HTTP client, such as ``etcd.http.HttpClient``. Errors: EtcdError."""

    async def get(
        self, url: str, *, max_bytes: int, headers: Mapping[str, str] | None = None
    ) -> HttpAnswer: ...


class UrlLookup(Protocol):
    """Maps an endpoint to its HTTP URL. A dictionary and ``UrlTemplates`` both qualify."""

    def get(self, endpoint: str, default: str, /) -> str: ...


class UrlTemplates:
    """URL templates with a ``{host}`` placeholder, keyed by host:port, host, or "" for all."""

    def __init__(self, templates: Iterable[tuple[str, str]], fallback: UrlLookup) -> None:
        self._templates = dict(templates)
        self._fallback = fallback

    def get(self, endpoint: str, default: str, /) -> str:
        address = split_url(endpoint).netloc
        host = address.rpartition(":")[0]
        for key in (address, host, ""):
            if key in self._templates:
                return self._templates[key].replace("{host}", host)
        return self._fallback.get(endpoint, default)


def page_url(endpoint: str, path: str, overrides: UrlLookup) -> str:
    """Return the URL of an endpoint's page. ``path`` is appended unless the URL has a path."""
    return _with_path(overrides.get(endpoint, endpoint), path)


@lru_cache(maxsize=4096)
def _with_path(url: str, path: str) -> str:
    return url if split_url(url).path.strip("/") else url.rstrip("/") + path


async def fetch_page(http: PageFetcher, url: str, max_bytes: int) -> HttpAnswer:
    """Fetch a page. Errors: EtcdError, also for any status other than 200."""
    response = await http.get(url, max_bytes=max_bytes)
    if response.status == 200:
        return response
    failure, reason = _ERRORS.get(response.status, (Failure.NOT_ETCD, "does not answer like etcd"))
    redacted_url = without_userinfo(url)
    raise EtcdError(
        failure, f"{redacted_url} {reason}: HTTP status {response.status}.", str(response.status)
    )
