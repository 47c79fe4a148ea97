"""Adds etcdctl's TLS settings and ``EtcdError`` to the HTTP client of ``net``."""

from collections.abc import Mapping

from etcdscope.clients.etcd.settings import Security
from etcdscope.clients.etcd.tls import ReloadingContext
from etcdscope.clients.etcd.triage import await_with_diagnosis
from etcdscope.clients.net.http_pool import IDLE_SECONDS, HttpAnswer, HttpPool

_NO_SECURITY = Security()


class HttpClient(HttpPool):
    """An HTTP client that raises EtcdError for transport failures, but not for error statuses."""

    def __init__(
        self, security: Security = _NO_SECURITY, *, idle_seconds: float = IDLE_SECONDS
    ) -> None:
        super().__init__(ReloadingContext(security).current, idle_seconds)
        self._security = security

    async def request(
        self, verb: str, url: str, body: bytes, max_bytes: int, headers: Mapping[str, str]
    ) -> HttpAnswer:
        pending = super().request(verb, url, body, max_bytes, headers)
        return await await_with_diagnosis(pending, url, self._security)
