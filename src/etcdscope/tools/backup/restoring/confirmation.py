"""Decides whether a restore is complete, from what a check has observed."""

from collections.abc import Iterator, Mapping

from etcdscope.core.detect.facts.apiservers import health
from etcdscope.core.detect.facts.nodes import apiserver_name, apiservers
from etcdscope.core.diagnose.cluster_state import cluster_state
from etcdscope.model.plan import ClusterState, MemberFacts
from etcdscope.model.signal import CLUSTER_ID, PROCESS_START, REVISION
from etcdscope.model.signal_kubernetes import APISERVER_NODE, APISERVER_START
from etcdscope.model.text.formatting import join_with_and
from etcdscope.model.timeseries.window import Window
from etcdscope.tools.backup.restoring.results import RestoreCheck

_FINISH_THE_STEPS = (
    "On each, check that the restored data was put in place of the old. If not, stop etcd there, do"
    " that step, and start it again. Otherwise start it, or read its log."
)
_EACH_SERVER = (
    "To check each, etcdscope must be able to list them, to reach them, and to verify their"
    " certificates."
)


def restore_checks(
    window: Window, revision: int, peer_urls: Mapping[str, str], *, kubernetes: bool
) -> tuple[RestoreCheck, ...]:
    """``revision``: the lowest that the restore can have given. ``peer_urls``: by name."""
    cluster = cluster_state(window)
    if not cluster.members:
        return (RestoreCheck(None, "No member answers with its list of members."),)
    servers = _apiservers(window) if kubernetes else ()
    return (_agreement(window, cluster, peer_urls), _revision(window, revision), *servers)


def awaits_apiservers(window: Window) -> bool:
    return not apiservers(window) or any(
        window.number(server, APISERVER_START) is None for server in apiservers(window)
    )


def _named(member: MemberFacts, peer_urls: Mapping[str, str]) -> str:
    """A restored cluster lists a member without its name until that has joined."""
    own = set(member.peer_url.split(","))
    planned = (name for name, urls in peer_urls.items() if own & set(urls.split(",")))
    name = member.name or next(planned, member.label)
    return f"{name} at {member.peer_url}" if member.peer_url else name


def _agreement(window: Window, cluster: ClusterState, peer_urls: Mapping[str, str]) -> RestoreCheck:
    clusters = {window.string(member, CLUSTER_ID) for member in window.endpoints.values()}
    if len(ids := sorted(filter(None, clusters))) > 1:
        say = f"The endpoints belong to the clusters {join_with_and(ids)}."
        return RestoreCheck(False, f"{say} Not every member was restored by the same steps.")
    if missing := [_named(one, peer_urls) for one in cluster.voters if not one.healthy]:
        say = f"These members do not serve: {join_with_and(missing)}."
        return RestoreCheck(False, f"{say} {_FINISH_THE_STEPS}")
    names = join_with_and(one.label for one in cluster.voters)
    if cluster.single:
        return RestoreCheck(True, f"The only member, {names}, serves.")
    if cluster.data_agrees is None:
        return RestoreCheck(None, f"{names} serve, but their hashes could not be compared.")
    if cluster.data_agrees:
        return RestoreCheck(True, f"{names} are one cluster, and have the same data.")
    return RestoreCheck(False, f"The data of {names} differs.")


def _revision(window: Window, expected: int) -> RestoreCheck:
    seen = [value for one in window.voters if (value := window.number(one.id, REVISION))]
    if not seen:
        return RestoreCheck(None, "No member reports its revision.")
    if min(seen) >= expected:
        return RestoreCheck(True, f"The revision is {min(seen):.0f}, not below {expected}.")
    return RestoreCheck(
        False,
        f"The revision is {min(seen):.0f}, below {expected}: this is not the restored data.",
    )


def _apiservers(window: Window) -> Iterator[RestoreCheck]:
    """An API server that is younger than the restored cluster has never seen the old one."""
    starts = [at for one in window.voters if (at := window.number(one.id, PROCESS_START))]
    if not apiservers(window):
        yield RestoreCheck(None, "No API server answers.")
    for server in apiservers(window):
        name, state = f"API server {apiserver_name(window, server)}", health(window, server)
        started = window.number(server, APISERVER_START)
        if started is None or not starts:
            whose = "its own" if started is None else "etcd's"
            say = f"It is unknown whether {name} was restarted: {whose} metrics cannot be read."
            yield RestoreCheck(None, say)
        elif started < min(starts):
            yield RestoreCheck(False, f"{name} has run for longer than etcd. Restart it.")
        elif state is None or state.failing:
            yield RestoreCheck(False, f"{name} has been restarted, but is not ready.")
        elif not window.last(server, APISERVER_NODE):
            say = f"{name} has been restarted, but that address may lead to several API servers."
            yield RestoreCheck(None, f"{say} {_EACH_SERVER}")
        else:
            yield RestoreCheck(True, f"{name} has been restarted, and is ready.")
