"""Adds etcdctl's TLS settings and ``EtcdError`` to the HTTP client of ``net``."""

from collections.abc import Mapping

from etcdscope.etcd.settings import Security
from etcdscope.etcd.tls import ReloadingContext
from etcdscope.etcd.triage import triaged
from etcdscope.net.http_pool import IDLE_SECONDS, HttpAnswer, HttpPool

_NONE = Security()


class HttpClient(HttpPool):
    """Errors: EtcdError; an answer with any status is an answer."""

    def __init__(self, security: Security = _NONE, *, idle_seconds: float = IDLE_SECONDS) -> None:
        super().__init__(ReloadingContext(security).current, idle_seconds)
        self._security = security

    async def request(
        self, verb: str, url: str, body: bytes, max_bytes: int, headers: Mapping[str, str]
    ) -> HttpAnswer:
        sending = super().request(verb, url, body, max_bytes, headers)
        return await triaged(sending, url, self._security)
