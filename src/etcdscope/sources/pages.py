"""Gets HTTP pages of an endpoint for sources."""

from collections.abc import Iterable, Mapping
from functools import lru_cache
from typing import Protocol

from etcdscope.etcd.errors import EtcdError
from etcdscope.model.addresses import split_url, without_userinfo
from etcdscope.model.reading import Failure
from etcdscope.net.http_pool import HttpAnswer

_ERRORS = {
    401: (Failure.UNAUTHENTICATED, "requires authentication"),
    403: (Failure.PERMISSION_DENIED, "denies access"),
    404: (Failure.UNSUPPORTED, "does not exist"),
}


class Pages(Protocol):
    """An HTTP client, such as ``etcd.http.HttpClient``. Errors: EtcdError."""

    async def get(
        self, url: str, *, max_bytes: int, headers: Mapping[str, str] | None = None
    ) -> HttpAnswer: ...


class UrlLookup(Protocol):
    """Where the pages of endpoints are: a dictionary, or ``UrlTemplates``."""

    def get(self, endpoint: str, default: str, /) -> str: ...


class UrlTemplates:
    """URLs by host:port, by host, or for all members (""), in which ``{host}`` is replaced."""

    def __init__(self, templates: Iterable[tuple[str, str]], otherwise: UrlLookup) -> None:
        self._templates = dict(templates)
        self._otherwise = otherwise

    def get(self, endpoint: str, default: str, /) -> str:
        address = split_url(endpoint).netloc
        host = address.rpartition(":")[0]
        for key in (address, host, ""):
            if key in self._templates:
                return self._templates[key].replace("{host}", host)
        return self._otherwise.get(endpoint, default)


def page_url(endpoint: str, path: str, elsewhere: UrlLookup) -> str:
    """Return the URL of an endpoint's page; URLs in ``elsewhere`` may lack the path."""
    return _with_path(elsewhere.get(endpoint, endpoint), path)


@lru_cache(maxsize=4096)
def _with_path(url: str, path: str) -> str:
    return url if split_url(url).path.strip("/") else url.rstrip("/") + path


async def page(pages: Pages, url: str, max_bytes: int) -> HttpAnswer:
    """Get a page whose status must be 200. Errors: EtcdError."""
    answer = await pages.get(url, max_bytes=max_bytes)
    if answer.status == 200:
        return answer
    failure, why = _ERRORS.get(answer.status, (Failure.NOT_ETCD, "does not answer like etcd"))
    shown = without_userinfo(url)
    raise EtcdError(failure, f"{shown} {why}: HTTP status {answer.status}.", str(answer.status))
