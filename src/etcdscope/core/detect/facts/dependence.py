"""The parts whose faults can make an API server or a node unready.

Each function returns nothing if any part can: that is so if the service as a whole was disrupted,
or if it is not known which members an API server uses.
"""

from etcdscope.core.detect.facts.apiserver_storage import BACKOFF_SECONDS
from etcdscope.core.detect.facts.apiservers import (
    apiserver_on_node,
    apiserver_pod,
    apiserver_subject,
)
from etcdscope.core.detect.facts.nodes import binding_of, members_used_by
from etcdscope.model.disruption import KUBERNETES_API, Harm
from etcdscope.model.finding import CLUSTER, Subject
from etcdscope.model.timeseries.window import Window


def apiserver_depends_on(window: Window, endpoint: str) -> tuple[Subject, ...]:
    """Return the API server itself, what runs on its node, and the members that it uses."""
    pod = apiserver_pod(window, endpoint)
    members = pod and members_used_by(window, pod)
    if not (pod and members) or _was_disrupted(window, CLUSTER):
        return ()
    used = map(Subject.member, members)
    return apiserver_subject(window, endpoint), *_on_node(window, pod.node), *used


def node_depends_on(window: Window, node: str, *, reports: bool) -> tuple[Subject, ...]:
    """Return the node and its member. Unless its kubelet ``reports``, its API server counts too."""
    if _was_disrupted(window, CLUSTER) or _was_disrupted(window, KUBERNETES_API):
        return ()
    poll = None if reports else apiserver_on_node(window, node)
    return apiserver_depends_on(window, poll.endpoint) if poll else _on_node(window, node)


def _on_node(window: Window, node: str) -> tuple[Subject, ...]:
    local = binding_of(window, node)
    return Subject("node", node), *([Subject.member(local.member.id)] if local else [])


def _was_disrupted(window: Window, whole: Subject) -> bool:
    """The stall of an election is too short to leave anything unready."""
    return any(
        one.affected == whole and one.harm not in (Harm.STALLED, Harm.UNOBSERVED)
        for one in window.persisted.record.during(window.now - BACKOFF_SECONDS)
    )
