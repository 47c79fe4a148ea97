"""The result of one poll of one endpoint: observations, or the reason for the failure."""

from collections.abc import Hashable
from enum import StrEnum
from operator import ge, sub

from msgspec import Struct

from etcdscope.model.signal import Signal, Unit
from etcdscope.model.source import SourceName

# No counter of etcd, Kubernetes or Linux has more than 64 bits.
MAX_SAMPLE_VALUE = 2.0**64
# The latest time that ``datetime`` can represent.
MAX_UNIX_SECONDS = 253_402_300_799.0


class Failure(StrEnum):
    """Why a poll failed. Classified where the library is called, never later."""

    REFUSED = "refused"  # connection refused: nothing listens on the port
    TIMEOUT = "timeout"  # no connection or no response within the deadline
    UNREACHABLE = "unreachable"  # no route to the host, or the host is down
    CLOSED = "closed"  # the server closed the connection before it responded
    DNS = "dns"  # the host name does not resolve
    TLS_UNTRUSTED = "tls-untrusted"  # our CA did not sign the server's certificate
    TLS_REJECTED = "tls-rejected"  # the server rejects our client certificate, or requires one
    TLS_EXPIRED = "tls-expired"  # the server's certificate or ours has expired
    TLS_BROKEN = "tls-broken"  # the server fails its own handshake, as without a usable key
    TLS_MISMATCH = "tls-mismatch"  # http:// to a TLS port, or https:// to a plaintext port
    NOT_ETCD = "not-etcd"  # the response is not etcd's
    GRPC_PROXY = "grpc-proxy"  # etcd's gRPC proxy responds, not a member
    TOO_LARGE = "too-large"  # the response exceeds our size limit
    UNAUTHENTICATED = "unauthenticated"  # user or password missing or wrong
    PERMISSION_DENIED = "permission-denied"  # the user lacks the permission
    UNSUPPORTED = "unsupported"  # this etcd version or port does not offer it
    REJECTED = "rejected"  # etcd returned one of its own errors
    BUG = "bug"  # a bug in etcdscope


# Failures of the network path or of the process, unlike a rejected certificate or password.
CONNECTION_FAILURES = frozenset(
    {Failure.REFUSED, Failure.TIMEOUT, Failure.UNREACHABLE, Failure.CLOSED}
)
TLS_FAILURES = frozenset(
    {
        Failure.TLS_EXPIRED,
        Failure.TLS_UNTRUSTED,
        Failure.TLS_REJECTED,
        Failure.TLS_BROKEN,
        Failure.TLS_MISMATCH,
    }
)


# gc=False: these records are numerous and form no reference cycles, so tracking them is wasteful.
class Histogram(Struct, frozen=True, gc=False):
    """A cumulative histogram: ``bounds`` in the signal's unit, the last is infinity."""

    bounds: tuple[float, ...]
    counts: tuple[float, ...]
    total: float

    @property
    def count(self) -> float:
        return self.counts[-1] if self.counts else 0.0

    def since(self, before: "Histogram") -> "Histogram":
        """Return the increase since an earlier histogram of the same process."""
        counts = tuple(map(sub, self.counts, before.counts))
        return Histogram(self.bounds, counts, self.total - before.total)

    def follows(self, before: "Histogram") -> bool:
        """Return whether no bucket shrank since ``before``; otherwise the process restarted.

        The total is not enough: a process that restarts early may have counted more by the next
        scrape. Another version may have other bounds.
        """
        return self is before or (
            self.bounds == before.bounds and all(map(ge, self.counts, before.counts))
        )


# float for gauges and counters, str for states, a Histogram, or a frozen value like a member list
Value = float | str | Histogram | Hashable


class Observation(Struct, frozen=True, gc=False):
    """One value of one signal. ``key``: the value of the signal's ``by`` label, else empty."""

    signal: Signal
    value: Value
    key: str = ""

    @property
    def in_bounds(self) -> bool:
        """Return False for NaN, infinity and numbers that are too large to calculate with."""
        value = self.value.total if isinstance(self.value, Histogram) else self.value
        if not isinstance(value, (int, float)):
            return True
        return abs(value) <= (
            MAX_UNIX_SECONDS if self.signal.unit is Unit.UNIX else MAX_SAMPLE_VALUE
        )


class Reading(Struct, frozen=True, gc=False):
    """The result of one poll of one endpoint.

    ``at``: start of the poll, unix seconds; ``took``: seconds. ``member``: the hex member id, if
    the response contains one. ``detail``: the error message of a failure.
    """

    source: SourceName
    endpoint: str
    at: float
    took: float = 0.0
    member: str = ""
    observations: tuple[Observation, ...] = ()
    failure: Failure | None = None
    detail: str = ""

    @classmethod
    def failed(
        cls,
        source: SourceName,
        endpoint: str,
        at: float,
        failure: Failure,
        detail: str = "",
        took: float = 0.0,
    ) -> "Reading":
        return cls(source, endpoint, at, took, failure=failure, detail=detail)

    @property
    def ended(self) -> float:
        """Return when the response or the failure arrived, unix seconds."""
        return self.at + self.took


def quantile(histogram: Histogram, q: float) -> float:
    """Return the ``q`` quantile; above the last finite bound it returns that bound."""
    rank = q * histogram.count
    lower_bound, lower_count = 0.0, 0.0
    for bound, count in zip(histogram.bounds, histogram.counts, strict=True):
        if count >= rank:
            if bound == float("inf"):
                return lower_bound
            bucket_count = count - lower_count
            fraction = (rank - lower_count) / bucket_count if bucket_count else 1.0
            return lower_bound + (bound - lower_bound) * fraction
        lower_bound, lower_count = bound, count
    return lower_bound


class TargetHealth(Struct, frozen=True, gc=False):
    """The health of one poll target: a source at an endpoint.

    ``since``: start of the current run of successes or failures. ``failures``: consecutive
    failures, 0 after a success. ``last_ok``: end of the last success, None for never. ``took``:
    the seconds of the last poll, which ended ``at``. ``tls_failed_at``: when a handshake last
    failed, which only a running process does.
    """

    source: SourceName
    endpoint: str
    member: str
    at: float
    since: float
    failure: Failure | None = None
    detail: str = ""
    failures: int = 0
    last_ok: float | None = None
    took: float = 0.0
    tls_failed_at: float = 0.0
