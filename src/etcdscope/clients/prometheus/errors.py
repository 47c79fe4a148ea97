"""Why a request to Prometheus failed, and what to do."""

import re

import msgspec

from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.model.reading import Failure

_F = Failure
_MESSAGES = {
    _F.REFUSED: "{where} refuses connections; check the host and port of --prometheus.",
    _F.TIMEOUT: "{where} did not answer in time; check its load, or ask for a shorter time.",
    _F.UNREACHABLE: "{where} is unreachable; check the network and its firewalls.",
    _F.CLOSED: "{where} closed the connection without an answer; check whether it restarts.",
    _F.DNS: "the host name of {where} does not resolve; check --prometheus.",
    _F.TLS_UNTRUSTED: "the certificate of {where} is not trusted; set --cacert to its authority.",
    _F.TLS_REJECTED: "{where} requires a client certificate; set --cert and --key.",
    _F.TLS_BROKEN: "{where} ends the TLS handshake with an internal error; check its certificate.",
    _F.TLS_EXPIRED: "the certificate of {where} or of etcdscope has expired or is not valid yet.",
    _F.TOO_LARGE: "{where} returns more data than etcdscope reads at once; name fewer clusters with"
    " --selector.",
}
_OUTAGES = frozenset({_F.REFUSED, _F.TIMEOUT, _F.UNREACHABLE, _F.CLOSED, _F.DNS})
_BY_STATUS = {
    401: (_F.UNAUTHENTICATED, "set --user NAME:PASSWORD or --prometheus-token-file"),
    403: (
        _F.PERMISSION_DENIED,
        "its user may not query; check --user, --prometheus-token-file or --tenant",
    ),
    404: (_F.UNSUPPORTED, "add the path of its API to --prometheus, as in https://HOST/prometheus"),
    407: (_F.UNAUTHENTICATED, "add the proxy's user and password to $HTTP_PROXY"),
    429: (_F.REJECTED, "it is rate-limiting requests; try again later"),
}
# As Prometheus, Thanos, Mimir and VictoriaMetrics say it.
_TOO_MUCH = re.compile(
    "too many (?:samples|points|chunks)|max-?samples|maxuniquetimeseries|max-series"
    r"|limit exceeded|exceeds the limit|exceeded the|limit \d+ violated"
)
_TOO_LONG = re.compile("too long query|maxquerylen|max-query-expression-size")
_NO_TENANT = re.compile("no org id|no tenant|x-scope-orgid")


class PrometheusError(Exception):
    """A failed query, in one sentence without a password or token.

    ``too_much``: it asked for more than the server reads at once, so less may work.
    ``too_long``: the text of the query has more bytes than the server accepts.
    ``is_outage``: it may end without any change to the settings.
    """

    def __init__(
        self,
        failure: Failure,
        detail: str,
        *,
        too_much: bool = False,
        too_long: bool = False,
        status: int = 0,
    ) -> None:
        super().__init__(detail)
        self.failure = failure
        self.detail = detail
        self.too_much = too_much
        self.too_long = too_long
        self.is_outage = failure in _OUTAGES or status == 429 or (status >= 500 and not too_much)


class ErrorBody(msgspec.Struct):
    """The body of an error."""

    error: str = ""


def of_transport(error: EtcdError, where: str) -> PrometheusError:
    """Return the error of a request without an answer."""
    if error.failure is _F.TLS_MISMATCH:  # it says which side uses TLS
        return PrometheusError(error.failure, f"--prometheus: {error.detail}")
    message = _MESSAGES.get(error.failure, "{where} does not answer like Prometheus.")
    large = error.failure is _F.TOO_LARGE
    return PrometheusError(error.failure, message.format(where=where), too_much=large)


def of_status(status: int, body: bytes, where: str) -> PrometheusError:
    """Return the error of an HTTP status, with the server's own words if it has any."""
    try:
        said = msgspec.json.decode(body, type=ErrorBody).error
    except (ValueError, RecursionError):
        said = body[:200].decode(errors="replace") if body[:1] not in (b"<", b"") else ""
    whole = said.lower()  # VictoriaMetrics repeats the query before it gives the reason
    said = " ".join(said.split())[:300].rstrip(" .")
    failure, advice = _BY_STATUS.get(status, (_F.REJECTED, ""))
    if _NO_TENANT.search(whole):
        advice = "set --tenant"
    reason = said or f"HTTP status {status}"
    too_much = status in {400, 413, 422, 500, 503} and bool(_TOO_MUCH.search(whole))
    too_long = status in {413, 414} or bool(_TOO_LONG.search(whole))
    text = f"{where}: {reason}; {advice}." if advice else f"{where}: {reason}."
    return PrometheusError(failure, text, too_much=too_much, too_long=too_long, status=status)
