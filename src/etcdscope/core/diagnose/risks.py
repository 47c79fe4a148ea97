"""What a fault can do. This is looked up from its cause, so it is always worded as a risk."""

from collections.abc import Iterator, Sequence
from typing import Final

from msgspec import Struct

from etcdscope.core.detect.detector import Detector, KubernetesImpact
from etcdscope.core.detect.facts.kubernetes_use import holds_kubernetes, serves_kubernetes
from etcdscope.core.detect.facts.leader import leader
from etcdscope.core.detect.facts.nodes import pinned_to
from etcdscope.core.detect.status.members import status
from etcdscope.core.detect.status.voters import voters
from etcdscope.core.diagnose.causes import STOPS_WRITES
from etcdscope.model.finding import Finding, Severity
from etcdscope.model.status import Condition, Service
from etcdscope.model.text.formatting import join_with_and
from etcdscope.model.timeseries.window import Window, cached_per_window

_IN_KUBERNETES: Final[dict[KubernetesImpact, str]] = {
    "writes stop": (
        "while writes fail, running pods keep running, but nothing can be deployed, changed or"
        " rescheduled. After 40 s without lease renewals, nodes can become NotReady."
    ),
    "writes are slow": (
        "deployments and status updates can be slow. If a write takes 10 s, the scheduler and the"
        " controller manager exit."
    ),
    "one API server": "an API server can fail with this member, if it uses no other.",
    "no margin": "if one more member fails, deployments and all changes stop.",
    "quota fills up": (
        "once the quota is used up, every create and update fails, also of node"
        " leases: nodes become NotReady, while their pods keep running."
    ),
    "data differ": (
        "API servers may return different objects, and controllers may undo each other's changes."
        " Do not drain or restart anything before you have compared the data."
    ),
    "reads wait": "gets and lists can be slow, and controllers can act on old state.",
    "overload": "one client or resource can slow down all others, and API servers may answer 429.",
    "informers relist": (
        "informers may list again (410 Gone), which loads API servers and etcd for minutes."
    ),
    "no membership changes": (
        "until this is fixed, control-plane nodes cannot join, leave or be upgraded."
    ),
    "certificates": (
        "API servers can lose etcd at their next connection, for example after a restart of either."
    ),
    "no backup": "if the data is lost, only the objects of the last good backup can be restored.",
}
# These risks assume that the cluster serves.
_WHILE_SERVING: Final = ("one API server", "no margin", "writes are slow")


class Redundancy(Struct, frozen=True, kw_only=True):
    """What the cluster has left to lose. The sets hold the ids of voters.

    ``lost``: they complete no request. ``down``: those of them whose process or host is gone.
    ``kubernetes``: it stores its state in this cluster.
    """

    kubernetes: bool = False
    voters: int = 0
    leader: str = ""
    lost: frozenset[str] = frozenset()
    down: frozenset[str] = frozenset()


@cached_per_window
def redundancy(window: Window) -> Redundancy:
    states, gone = voters(window), (Condition.DOWN, Condition.STOPPED)
    unserved = (m.id for m in window.voters if status(window, m.id).service is Service.NOT_AT_ALL)
    return Redundancy(
        kubernetes=holds_kubernetes(window),
        voters=len(window.voters),
        leader=leader(window),
        lost=frozenset((*states.unavailable, *states.lagging, *unserved)),
        down=frozenset(m for m in states.unavailable if status(window, m).condition in gone),
    )


def risks(window: Window, detector: Detector, root: Finding, effects: Sequence[str]) -> str:
    """Return what the cause of an incident can do in the present state of the cluster."""
    stopped = any(one.is_outage for one in window.persisted.record.ongoing)
    in_kubernetes = [*_in_kubernetes(window, detector, root, stopped=stopped)]
    only_etcd = in_kubernetes or not holds_kubernetes(window)
    parts = [detector.etcd_impact if only_etcd and detector.etcd_impact else detector.impact]
    if not stopped and len(voters(window).available) >= window.quorum:
        if len(window.members) > 1:  # these sentences are about the other members
            parts.append(detector.impact_if.get("the cluster serves", ""))
        if "quorum-margin-zero" in effects and detector.id not in STOPS_WRITES:
            parts.append("One more failure loses the quorum.")
        if leader_id := leader(window):
            leads = root.subject.name == leader_id
            parts.append(detector.impact_if.get("it leads" if leads else "it follows", ""))
    return " ".join(filter(None, (*parts, *in_kubernetes)))


def _in_kubernetes(
    window: Window, detector: Detector, root: Finding, *, stopped: bool
) -> Iterator[str]:
    risk = detector.kubernetes
    if not risk or not serves_kubernetes(window):
        return
    if risk in _WHILE_SERVING and (
        stopped or (risk == "one API server" and len(window.voters) == 1)
    ):
        risk = "writes stop"
    elif risk == "writes stop" and not stopped and root.severity < Severity.CRITICAL:
        # Such as a hung disk on a follower.
        risk = "one API server" if root.subject.kind == "member" else ""
    if risk == "one API server" and (nodes := pinned_to(window, root.subject.name)):
        several = len(nodes) > 1
        yield (
            f"In Kubernetes: the API server{'s' * several} on {join_with_and(sorted(nodes))} can"
            " use no other member."
        )
    elif risk:
        yield f"In Kubernetes: {_IN_KUBERNETES[risk]}"
