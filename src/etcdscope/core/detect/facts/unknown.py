"""Why the state of a cluster is unknown."""

from collections.abc import Sequence

from etcdscope.core.detect.facts.health import missing_evidence
from etcdscope.model.reading import Failure, TargetHealth
from etcdscope.model.source import SourceName
from etcdscope.model.text.formatting import join_with_and
from etcdscope.model.timeseries.window import Window
from etcdscope.model.vitals import TOPICS, VitalSign

# Receivers get one notification for all clusters with the same reason, so these name no address.
_REASONS = {
    Failure.TLS_EXPIRED: "a certificate has expired",
    Failure.TLS_UNTRUSTED: "the server's certificate is not trusted",
    Failure.TLS_REJECTED: "the client certificate is rejected",
    Failure.TLS_BROKEN: "the server fails the TLS handshake",
    Failure.TLS_MISMATCH: "only one side uses TLS",
    Failure.UNAUTHENTICATED: "the credentials are rejected",
    Failure.PERMISSION_DENIED: "a permission is missing",
    Failure.DNS: "a host name does not resolve",
}
# The sources that evidence of health comes from; a failure of an earlier one explains the others.
_SOURCES = (
    SourceName.SELF,
    SourceName.PROMETHEUS,
    SourceName.STATUS,
    SourceName.KUBERNETES,
    SourceName.APISERVER,
    SourceName.METRICS,
)


def why_unknown(window: Window) -> tuple[str, str]:
    """Return the kind of reason, which clusters may share, and this cluster's own details."""
    failed = [t for t in window.targets.values() if t.failure and t.source in _SOURCES]
    first = rejected_login(window) or min(
        failed, key=lambda t: (t.failure not in _REASONS, _SOURCES.index(t.source)), default=None
    )
    if window.interval:
        reason = "Prometheus has no recent, complete scrapes"
        return reason, first.detail if first else reason
    if first is None or first.failure is None:
        return "nothing shows that the cluster works", missing_evidence(window)
    return _REASONS.get(first.failure, "requests fail"), first.detail or str(first.failure)


def rejected_login(window: Window) -> TargetHealth | None:
    """Return a failed poll if etcd rejects the password that etcdscope was given.

    Raft's state needs no password, but without one etcdscope sees no alarms.
    """
    polls = [t for t in window.targets.values() if t.source is SourceName.STATUS]
    if not all(t.failure for t in polls):
        return None
    rejected = (t for t in polls if t.failure is Failure.UNAUTHENTICATED)
    return next((t for t in rejected if t.last_ok or "authentication failed" in t.detail), None)


def describe_unknown(signs: Sequence[VitalSign]) -> str:
    """Return a clause such as "free space is unknown: …", with each reason once."""
    names = {sign.name for sign in signs}
    topics = [topic for name, topic in TOPICS.items() if name in names]
    reasons = "; ".join(dict.fromkeys(sign.reason for sign in signs))
    others = f", and so is {join_with_and(topics[1:])}" if topics[1:] else ""
    return f"{topics[0]} is unknown{others}: {reasons}"
