"""What polls show of a cluster whose members cannot be listed, because no login finishes."""

from etcdscope.model.knowledge.login import LOGIN_STALLS
from etcdscope.model.reading import CONNECTION_FAILURES
from etcdscope.model.source import SourceName
from etcdscope.model.text.formatting import host
from etcdscope.model.timeseries.window import Window


def seconds_without_login(window: Window) -> float | None:
    """Return for how long logins have stalled on every endpoint that answers; None if not so."""
    polls = [t for t in window.targets.values() if t.source is SourceName.MEMBERS]
    answering = [t for t in polls if t.failure not in CONNECTION_FAILURES]
    if window.members or not answering or not all(LOGIN_STALLS in t.detail for t in answering):
        return None
    return window.now - max(t.since for t in answering)


def silent_endpoints(window: Window) -> list[str]:
    """Return the addresses that do not answer, while the others wait for a login."""
    if seconds_without_login(window) is None:
        return []
    polls = (t for t in window.targets.values() if t.source is SourceName.MEMBERS)
    return sorted(host(t.endpoint) for t in polls if t.failure in CONNECTION_FAILURES)
