"""The node, pod, unit and directories of each member, as far as they are proven to be its own."""

from math import inf

from etcdscope.core.detect.facts.member_pods import pod_of
from etcdscope.core.detect.facts.nodes import BY_NAME, bindings, is_stacked
from etcdscope.model.cluster import Member
from etcdscope.model.knowledge.place import pod_named_by
from etcdscope.model.records import replace
from etcdscope.model.signal import DATA_DIR, PROC_PID, PROCESS_SETUP
from etcdscope.model.timeseries.window import Window, cached_per_window
from etcdscope.model.values.location import MemberLocation, ProcessSetup


def location_of(window: Window, member: Member) -> MemberLocation:
    known = window.persisted.member(member.id)
    return updated_location(window, member, known.location if known else MemberLocation())


@cached_per_window
def updated_location(window: Window, member: Member, last_known: MemberLocation) -> MemberLocation:
    """Return the last known location with what the window shows now."""
    location = last_known
    if pod := pod_of(window, member):
        location = replace(
            location,
            node=pod.node,
            pod=pod.name,
            namespace=pod.namespace,
            statefulset=pod.statefulset,
            claim=pod.claim,
            data_dir=_absolute(pod.flag("data-dir")) or location.data_dir,
        )
    elif node := _node_of(window, member):
        location = replace(location, node=node)
    if not location.pod and member.peer_urls:
        name, namespace = pod_named_by(member.peer_urls[0])
        location = replace(location, pod=name, namespace=namespace)
    if data_dir := _absolute(window.string(member.id, DATA_DIR, within=DATA_DIR.keep) or ""):
        location = replace(location, data_dir=data_dir)
    if setup := process_setup(window, member.id):
        location = replace(location, unit=setup.unit)
        if setup.data_dir:
            location = replace(location, data_dir=setup.data_dir, wal_dir=setup.wal_dir)
    return location


@cached_per_window
def process_setup(window: Window, member: str) -> ProcessSetup | None:
    """A host that answers before its member is known is stored under the URL, not the id."""
    urls = (url for url, owner in window.endpoints.items() if owner == member)
    points = (window.last(subject, PROCESS_SETUP, within=inf) for subject in (member, *urls))
    return next((p.value for p in points if p and isinstance(p.value, ProcessSetup)), None)


def pid_of(window: Window, member: str) -> int | None:
    """Return the pid only while the process runs, because pids are reused."""
    urls = (url for url, owner in window.endpoints.items() if owner == member)
    pids = (window.number(subject, PROC_PID) for subject in (member, *urls))
    running = next((pid for pid in pids if pid is not None), 0.0)
    setup = process_setup(window, member)
    return setup.pid if setup and running and setup.pid == running else None


def _node_of(window: Window, member: Member) -> str:
    """An equal name proves nothing, unless the cluster is known to run on these nodes."""
    for match in bindings(window):
        if match.member.id == member.id and match.node:
            return match.node.name if match.by != BY_NAME or is_stacked(window) else ""
    return ""


def _absolute(path: str) -> str:
    return path if path.startswith("/") else ""
