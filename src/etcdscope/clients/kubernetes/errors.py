"""Why a request to Kubernetes failed, and what to check."""

import msgspec

from etcdscope.clients.etcd.failures import to_etcd_error
from etcdscope.model.reading import Failure
from etcdscope.model.text.numbers import parse_uint

_F = Failure
# A refusal names user, resource and API group; some users are called like a long path.
_MOST_TEXT = 400
_BY_STATUS = {401: _F.UNAUTHENTICATED, 403: _F.PERMISSION_DENIED, 404: _F.UNSUPPORTED}
_MESSAGES = {
    _F.REFUSED: "{where} refuses connections; check whether the API server runs.",
    _F.TIMEOUT: "{where} did not answer in time; check whether the API server is busy or cut off.",
    _F.UNREACHABLE: "{where} is unreachable; check its host and the network to it.",
    _F.CLOSED: "{where} closed the connection early; check whether the API server restarts.",
    _F.DNS: "the host name of {where} does not resolve; check the server in the kubeconfig.",
    _F.TLS_UNTRUSTED: "the certificate of {where} is not trusted; check certificate-authority and"
    " tls-server-name in the kubeconfig.",
    _F.TLS_REJECTED: "{where} rejects etcdscope's certificate; renew the client certificate in the"
    " kubeconfig.",
    _F.TLS_BROKEN: "{where} ends the TLS handshake with an internal error; check its certificate.",
    _F.TLS_EXPIRED: "the certificate of {where} or of etcdscope has expired or is not valid yet.",
    _F.TLS_MISMATCH: "{where} does not answer with TLS; check the server in the kubeconfig.",
}


class KubernetesError(Exception):
    """A failed request. ``status``: HTTP's, 0 without an answer.

    ``retry_after``: seconds to wait, if the server names them. The message never has a token in it.
    """

    def __init__(
        self, failure: Failure, detail: str, status: int = 0, retry_after: float = 0.0
    ) -> None:
        super().__init__(detail)
        self.failure = failure
        self.detail = detail
        self.status = status
        self.retry_after = retry_after

    def with_advice(self, advice: str) -> "KubernetesError":
        """Return the error with what else may help, unless the request or login was refused."""
        if 400 <= self.status < 500 or self.failure is _F.UNAUTHENTICATED:
            return self
        return KubernetesError(self.failure, f"{self.detail} {advice}", self.status)

    @property
    def gone(self) -> bool:
        """Return whether the requested resource version is no longer kept."""
        return self.status == 410


class _Status(msgspec.Struct):
    message: str = ""
    reason: str = ""
    code: int = 0


def of_status(status: int, body: bytes, where: str, retry_after: str = "") -> KubernetesError:
    """Return the error of an HTTP status, with Kubernetes' own message if it sent one."""
    try:
        message = msgspec.json.decode(body, type=_Status).message
    except (ValueError, RecursionError):  # a kubelet's own words; proxies send pages
        message = "" if b"<" in body else body.decode(errors="replace")
    message = " ".join(message.split())[:_MOST_TEXT].rstrip(" .") or f"HTTP status {status}"
    failure = _BY_STATUS.get(status, _F.REJECTED)
    if failure is _F.UNAUTHENTICATED:
        message += "; the token or certificate is invalid or has expired"
    wait = float(parse_uint(retry_after) or 0)
    return KubernetesError(failure, f"{where}: {message}.", status, min(wait, 60.0))


def of_event(raw: bytes, where: str) -> KubernetesError:
    """Return the error of a watch's ERROR event, which carries a Status."""
    try:
        status = msgspec.json.decode(raw, type=_Status)
    except (ValueError, RecursionError):
        status = _Status("an error event without a Status")
    return of_status(status.code, raw, where)


def of_library(error: BaseException, where: str) -> KubernetesError:
    """Return the error that an exception of aiohttp, ssl or the system means."""
    message = _MESSAGES.get(
        failure := to_etcd_error(error, where).failure,
        "{where} does not answer like a Kubernetes API server.",
    )
    return KubernetesError(failure, message.format(where=where))
