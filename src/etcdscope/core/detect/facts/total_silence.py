"""An etcd of which no endpoint has answered since etcdscope started."""

from typing import Final

from etcdscope.core.detect.facts.apiservers import all_apiservers_lost_etcd, any_apiserver_ready
from etcdscope.model.reading import CONNECTION_FAILURES, Failure
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.window import Window

# Polls time out after one second, and a restarting member responds again within a few seconds.
UNREACHABLE_AFTER_SECONDS: Final = 5.0
NO_RESPONSE: Final = CONNECTION_FAILURES | {Failure.DNS}


def is_silent_through_pods(window: Window) -> bool:
    """Return whether all polls go through pods and time out, as they also do on a busy machine."""
    polls = [one for one in window.targets.values() if one.source is SourceName.STATUS]
    return bool(polls) and all(
        window.through_pod(one.endpoint) and one.failure in (Failure.TIMEOUT, Failure.UNREACHABLE)
        for one in polls
    )


def silent_from_the_start(window: Window) -> float | None:
    """Return since when no endpoint answers, unless one ever has, or etcd serves Kubernetes."""
    targets = window.targets.values()
    polls = [one for one in targets if one.source is SourceName.STATUS]
    if (
        window.members
        or not all(one.failure in NO_RESPONSE and one.last_ok is None for one in polls)
        or any(one.source is SourceName.RAFTVARS and one.failure is None for one in targets)
        or any_apiserver_ready(window)
        or (is_silent_through_pods(window) and not all_apiservers_lost_etcd(window))
    ):
        return None
    return max((one.since for one in polls), default=window.began)


def outage_undecided_until(window: Window) -> float | None:
    """Return when the silence of the endpoints will prove an outage, if that is still ahead.

    That includes the time in which the first polls have yet to time out.
    Endpoints in pods prove nothing, because they are silent whenever the API servers fail.
    """
    since = silent_from_the_start(window)
    if since is None or any(window.through_pod(endpoint) for _, endpoint in window.targets):
        return None
    until = since + UNREACHABLE_AFTER_SECONDS
    return until if window.now < until else None
