"""Whether an API server can use its storage, and the evidence for why it cannot."""

from collections.abc import Iterator

from msgspec import Struct

from etcdscope.core.detect.facts import logs
from etcdscope.core.detect.facts.apiservers import (
    apiserver_pod,
    apiserver_url,
    fails_etcd_check,
    health,
)
from etcdscope.core.detect.facts.hashes import under_corrupt_alarm
from etcdscope.core.detect.facts.health import missing_evidence
from etcdscope.core.detect.facts.leader import leader_reported_by
from etcdscope.core.detect.facts.liveness import responds
from etcdscope.core.detect.facts.nodes import (
    apiserver_name,
    apiservers,
    binding_of,
    members_used_by,
)
from etcdscope.core.detect.facts.sources import DENIED
from etcdscope.model.finding import Subject
from etcdscope.model.signal import LINEARIZABLE_OK, PROCESS_START
from etcdscope.model.signal_kubernetes import (
    APISERVER_CACHE_FILL_ERRORS,
    APISERVER_DECODE_ERRORS,
    APISERVER_DECRYPT_FAILURES,
    APISERVER_FAILED_LISTS,
    APISERVER_HEALTH,
    APISERVER_REFUSED_WATCHES,
    APISERVER_START,
)
from etcdscope.model.source import SourceName
from etcdscope.model.text.addresses import host_of, is_loopback
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.kubernetes import Health
from etcdscope.model.values.logs import CONNECTION_REJECTED, LogEvent

# Within this time a member has answered again, or has an incident of its own.
_CONFIRM_SECONDS = 4.0
# After a fault of its member, an API server must reconnect, and be polled again.
_RECONNECT_SECONDS = 20.0
# gRPC waits for up to 120 s and a jitter of 20 % before it connects again.
BACKOFF_SECONDS = 150.0


class RejectedCertificate(Struct, frozen=True):
    """A line in the log of ``writer`` about a client certificate that it did not accept."""

    writer: str
    event: LogEvent


def lacks_etcd(window: Window, endpoint: str) -> bool:
    report = health(window, endpoint)
    return report is not None and fails_etcd_check(report)


def healthy_members_out_of_use(window: Window, endpoint: str) -> tuple[str, ...]:
    """Return the members of an API server that fails its etcd check, if all have served since."""
    members = _members_without_fault(window, endpoint)
    proven = all(_served_at(window, m) >= _failing_since(window, endpoint) for m in members)
    return members if proven else ()


def awaits_members(window: Window, endpoint: str, seconds: float = _CONFIRM_SECONDS) -> bool:
    """Return whether the API server may just be the first to notice a fault of its members."""
    return (
        bool(_members_without_fault(window, endpoint))
        and window.now - _failing_since(window, endpoint) < seconds
        and not healthy_members_out_of_use(window, endpoint)
    )


def _failing_since(window: Window, endpoint: str) -> float:
    since = window.now
    for at, report in reversed(window.columns(endpoint, APISERVER_HEALTH)):
        if not (isinstance(report, Health) and fails_etcd_check(report)):
            break
        since = at
    return since


def _served_at(window: Window, member: str) -> float:
    """Return the time of the last linearizable read. Through a pod, any response must do."""
    read = window.last(member, LINEARIZABLE_OK, within=_RECONNECT_SECONDS)
    return read.at if read else window.last_response_at(member) or 0.0


def _members_without_fault(window: Window, endpoint: str) -> tuple[str, ...]:
    """Return the members of an API server that fails its etcd check, unless one shows a fault.

    Where its --etcd-servers are unknown or lead to a proxy, these are all voters.
    """
    if not lacks_etcd(window, endpoint) or missing_evidence(window) or under_corrupt_alarm(window):
        return ()
    pod = apiserver_pod(window, endpoint)
    members = (pod and members_used_by(window, pod)) or tuple(m.id for m in window.voters)
    return members if all(_serves(window, member) for member in members) else ()


def _serves(window: Window, member: str) -> bool:
    status = window.targets_of(member).get(SourceName.STATUS)
    # A member that was frozen has left no failed read.
    recent = window.persisted.record.during(window.now - _RECONNECT_SECONDS)
    return (
        responds(window, member)
        and not any(one.affected == Subject.member(member) and one.stops_writes for one in recent)
        and (status is None or status.failure in (None, *DENIED))
        and any(voter.id == member for voter in window.voters)
        and leader_reported_by(window, member) != ""
        and all(window.numbers(member, LINEARIZABLE_OK, over=_RECONNECT_SECONDS))
        and (window.number(member, PROCESS_START) or 0.0) < window.now - _RECONNECT_SECONDS
    )


def certificate_rejections(window: Window, endpoint: str) -> Iterator[RejectedCertificate]:
    """Yield the rejections of connections from the host of an API server that lacks etcd."""
    if not lacks_etcd(window, endpoint):
        return
    pod, host = apiserver_pod(window, endpoint), host_of(apiserver_url(window, endpoint))
    addresses = {host, pod.address if pod else ""} - {""}
    local = binding_of(window, apiserver_name(window, endpoint))
    for writer in logs.writers(window):
        same_host = local.member.id == writer if local else is_loopback(host)
        for event in logs.events(window, writer, CONNECTION_REJECTED, within=BACKOFF_SECONDS):
            client = event.client.strip("[]")
            from_there = client in addresses or (same_host and is_loopback(client))
            if from_there and _is_about_a_client_certificate(event):
                yield RejectedCertificate(writer, event)


def _is_about_a_client_certificate(event: LogEvent) -> bool:
    """Older releases do not name the port, and a peer port may reject etcdscope's authority."""
    if "x509" not in event.error or "peer" in event.text:
        return False
    return "client" in event.text or "expired" in event.error


_UNREADABLE_OBJECTS = (
    APISERVER_DECRYPT_FAILURES,
    APISERVER_DECODE_ERRORS,
    APISERVER_CACHE_FILL_ERRORS,
)
_FAILED_READS = APISERVER_FAILED_LISTS, APISERVER_REFUSED_WATCHES


def decryption_in_doubt(window: Window) -> bool:
    """Return whether a first scrape shows failures, and only the next shows if they go on."""
    return any(
        len(window.points(endpoint, APISERVER_START)) == 1
        and any(window.keys(endpoint, signal) for signal in _UNREADABLE_OBJECTS)
        and any(window.keys(endpoint, signal) for signal in _FAILED_READS)
        for endpoint in apiservers(window)
    )
