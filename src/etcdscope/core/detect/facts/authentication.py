"""Whether etcd's authentication is enabled. No metric says so directly."""

from etcdscope.model.reading import Failure
from etcdscope.model.signal import GRPC_ERRORS, GRPC_STARTED
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.window import Window

_DENIALS = frozenset({Failure.UNAUTHENTICATED, Failure.PERMISSION_DENIED})
# An HTTP page may be denied by a proxy, and hashes are polled too rarely to show a change.
_GRPC_SOURCES = frozenset({SourceName.STATUS, SourceName.MEMBERS, SourceName.PROBE})


def authentication_is_on(window: Window, members: list[str]) -> bool:
    """Return whether etcd denies the agent's calls, or has counted calls that show it.

    ``members``: those with metrics. Each counts the calls that it served since its start.
    """
    if any(t.source in _GRPC_SOURCES and t.failure in _DENIALS for t in window.targets.values()):
        return True
    enabled, disabled, logins = (
        sum(_successful_calls(window, member, f"etcdserverpb.Auth/{method}") for member in members)
        for method in ("AuthEnable", "AuthDisable", "Authenticate")
    )
    return enabled > disabled or (logins > 0 and not disabled)


def _successful_calls(window: Window, member: str, method: str) -> float:
    """These series are absent until their first call."""
    errors = (key for key in window.keys(member, GRPC_ERRORS) if key.startswith(f"{method}/"))
    failed = sum(window.number(member, GRPC_ERRORS, key) or 0.0 for key in errors)
    return (window.number(member, GRPC_STARTED, method) or 0.0) - failed
