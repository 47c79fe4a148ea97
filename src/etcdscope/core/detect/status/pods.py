"""What differs for a member that is polled through its pod: an API server and a kubelet relay."""

from etcdscope.core.detect.facts.apiservers import apiserver_on_node
from etcdscope.core.detect.facts.liveness import NEXT_POLL_SECONDS, failed_by, silence_duration
from etcdscope.core.detect.facts.nodes import bindings
from etcdscope.core.detect.facts.reachability import peer_reachability
from etcdscope.model.reading import CONNECTION_FAILURES, TargetHealth
from etcdscope.model.signal import PORT_STATE
from etcdscope.model.source import FAST_POLL_SOURCES, SourceName
from etcdscope.model.timeseries.window import POD_POLL_STALE_SECONDS, Window


def node_is_silent(window: Window, member: str) -> bool:
    """Return whether neither the kubelet nor the API server of its node has answered since."""
    kubelet, since = window.targets_of(member).get(SourceName.PORTS), failed_by(window, member)
    if not window.through_pod(member) or not kubelet or kubelet.failure not in CONNECTION_FAILURES:
        return False
    # If the API server on the node responds, the node is up, and the kubelet is only blocked by an
    # API server that has lost etcd.
    polls = kubelet, *local_apiserver_polls(window, member)
    return not any((poll.last_ok or 0.0) > since for poll in polls)


def local_apiserver_polls(window: Window, member: str) -> list[TargetHealth]:
    """Return the poll results of the API server on the member's node."""
    nodes = (
        binding.node.name
        for binding in bindings(window)
        if binding.node and binding.member.id == member
    )
    return [poll for node in nodes if (poll := apiserver_on_node(window, node))]


def relay_may_hang(window: Window, member: str) -> bool:
    """Return whether the API server that relays the poll may hang, rather than the member.

    The next poll goes through a different API server.
    """
    interval = window.pod_poll_interval(member)
    if not interval or silence_duration(window, member) > interval + NEXT_POLL_SECONDS:
        return False
    return not peer_reachability(window, member, failed_by(window, member)).lost


def just_reconnected(window: Window, member: str) -> bool:
    """Return whether its port can be probed again, and no poll has had time to end since.

    Through a pod, a failed probe records no port state, so a gap shows the failure.
    """
    responded_at, failed_at = window.last_response_at(member), failed_by(window, member)
    probes = window.points(member, PORT_STATE, "client", over=window.now - failed_at)
    if not probes or (responded_at or 0.0) <= window.began:
        return False
    polls = (t for source, t in window.targets_of(member).items() if source in FAST_POLL_SOURCES)
    was_cut_off = probes[0].at > failed_at + POD_POLL_STALE_SECONDS
    return was_cut_off and all(poll.at < probes[0].at + POD_POLL_STALE_SECONDS for poll in polls)
