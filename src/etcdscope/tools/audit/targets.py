"""The members to audit, as the monitor knows them."""

from collections.abc import Mapping, Sequence
from typing import Final

from msgspec import Struct

from etcdscope.agent.sources.procfs.by_url import process_at
from etcdscope.agent.sources.procfs.matches import ProcessMatcher
from etcdscope.core.detect.facts.nodes import pods
from etcdscope.model.cluster import Member
from etcdscope.model.records import replace
from etcdscope.model.signal import AUTH_ON, AUTH_REVISION, PROCESS_START, VERSION
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.kubernetes import ETCD

# A member that answered within so many seconds can be audited, even if it is slow.
RECENT: Final = 30.0


class AuditTarget(Struct, frozen=True):
    """A member, or an endpoint whose member is not known.

    ``endpoint``: where etcdscope reaches it. ``pid``: 0 if it runs on another host. ``pod_flags``:
    None unless it is known to be a static pod. ``started_at``: of its process, if known.
    ``auth_off``: it was seen to run without authentication.
    """

    name: str
    endpoint: str
    client_urls: tuple[str, ...] = ()
    peer_urls: tuple[str, ...] = ()
    version: str = ""
    answers: bool = False
    pid: int = 0
    pod_flags: Mapping[str, str] | None = None
    started_at: float | None = None
    auth_off: bool = False


def targets_of(window: Window, endpoints: Sequence[str]) -> list[AuditTarget]:
    """Without a member list, the ports of the given endpoints can still be audited."""
    members = [_of_member(window, member) for member in window.members]
    return members or [AuditTarget(url, url) for url in endpoints] or [AuditTarget("", "")]


def _of_member(window: Window, member: Member) -> AuditTarget:
    own = (pod for pod in pods(window, ETCD) if (pod.flag("name") or pod.node) == member.name)
    return AuditTarget(
        member.label,
        window.polled_url(member.id),
        member.client_urls,
        member.peer_urls,
        window.string(member.id, VERSION, within=RECENT) or "",
        window.last_response_at(member.id) is not None,
        pod_flags=next((dict(pod.flags) for pod in own), None),
        started_at=window.number(member.id, PROCESS_START),
        auth_off=_auth_is_off(window, member.id),
    )


def _auth_is_off(window: Window, member: str) -> bool:
    """Authentication needs the user root, and the first user raises the auth revision above 1."""
    is_on = window.number(member, AUTH_ON)
    return window.number(member, AUTH_REVISION) == 1 if is_on is None else not is_on


def with_local_pids(targets: Sequence[AuditTarget]) -> list[AuditTarget]:
    """Find the processes of the members on this host. Blocks."""
    matcher = ProcessMatcher()
    return [replace(target, pid=_pid(matcher, target.endpoint)) for target in targets]


def _pid(matcher: ProcessMatcher, url: str) -> int:
    process = process_at(matcher, url)
    return process.pid if process else 0
