"""Members without a node, nodes without a member, and members at another address."""

from collections.abc import Iterator

from etcdscope.detect.causality import EVER, same
from etcdscope.detect.detector import detector
from etcdscope.detect.facts.member_lists import published
from etcdscope.detect.facts.nodes import (
    BY_ADDRESS,
    NodeBinding,
    binding,
    binding_of,
    bindings,
    is_joining,
    nodes,
    pods,
    pods_seen,
    said,
    stacked,
)
from etcdscope.model.addresses import hosts, is_address
from etcdscope.model.cluster import Member
from etcdscope.model.finding import Finding, Limits, RuledOut, Severity, Subject
from etcdscope.model.formatting import listed
from etcdscope.model.incident import Step
from etcdscope.model.kubernetes import ETCD, Node, Nodes, StaticPod
from etcdscope.model.remedy import Procedure, remedy
from etcdscope.model.signal import MEMBER_LIST
from etcdscope.model.signal_kubernetes import KUBE_NODES, KUBE_PODS, KUBERNETES
from etcdscope.model.window import Window

_STACKED = RuledOut("an external etcd", "other members run on nodes of this Kubernetes")


def _had_node(window: Window, member: Member) -> bool:
    """Return whether it had a node in the last two minutes: it is being removed or just joined."""
    etcds = pods(window, ETCD)
    points = window.points(KUBERNETES, KUBE_NODES)
    known = (p.value for p in points if isinstance(p.value, Nodes))
    return any(binding(member, one, etcds).node for one in dict.fromkeys(known))


@detector(
    "member-without-node",
    closes_after=10.0,
    explains=(same("member-down", "member-unreachable", before=EVER),),
    kubernetes="no margin",
    impact="If its node is gone, the member still counts for the quorum: the cluster tolerates"
    " fewer failures, and the next join or upgrade of the control plane fails with 'etcd cluster is"
    " not healthy'.",
    runbook=(
        Step("Check whether the machine still exists; its node may have been deleted by mistake."),
        remedy(Procedure.SAVE_SNAPSHOT, "If you must remove the member, save a snapshot first."),
        remedy(
            Procedure.REMOVE_MEMBER,
            "If it is gone for good and the other members are healthy, remove the member.",
        ),
        Step("If it is up, make its kubelet register again.", "systemctl restart kubelet"),
    ),
)
def member_without_node(window: Window, limits: Limits) -> Iterator[Finding]:
    """A member runs on no node that Kubernetes knows.

    Signal:  a member whose addresses, pod and name match no node, while other members match theirs.
    Source:  Cluster.MemberList compared with nodes and static pods of the Kubernetes API.
    Means:   If the member is down: its node was deleted without `member remove`. If it is up: the
             Node object was deleted while kubelet and etcd run on.
    Not:     an etcd outside of Kubernetes, where no member matches a node; a member that is being
             removed, which may take two minutes; names that can be matched only through DNS.
    """
    if not stacked(window) or nodes(window) is None:
        return
    for one in bindings(window):
        at = hosts(one.member.peer_urls)
        if one.node or not all(is_address(host) for host in at) or _had_node(window, one.member):
            continue
        alive = window.reachable(one.member.id)
        where = ", ".join(sorted(at)) or "no peer URL"
        yield Finding(
            Subject.member(one.member.id),
            Severity.WARNING,
            f"{one.member.label} at {where} has no node: "
            + (
                "its Node object was deleted while etcd runs on"
                if alive
                else "its node was deleted, but the member still counts for the quorum"
            ),
            (
                said(KUBE_NODES, _names(nodes(window)), "none has its address or name"),
                window.evidence(one.member.id, MEMBER_LIST, ", ".join(one.member.peer_urls)),
            ),
            ruled_out=(_STACKED,),
            confidence=0.9,
        )


def _names(known: Nodes | None) -> str:
    return listed(sorted(n.name for n in known.servers)) if known else ""


@detector(
    "node-without-member",
    closes_after=10.0,
    kubernetes="no margin",
    impact="The control plane tolerates fewer failures than its number of nodes suggests.",
    runbook=(
        Step(
            "Find out why etcd is missing.",
            "crictl ps -a --name etcd; ls /etc/kubernetes/manifests",
        ),
        Step(
            "Check for an old data directory, then join etcd again.",
            "kubeadm join phase control-plane-join etcd --control-plane",
        ),
    ),
)
def node_without_member(window: Window, limits: Limits) -> Iterator[Finding]:
    """A control-plane node has no etcd member.

    Signal:  a node with the control-plane role, which no member matches by address, pod or name.
    Source:  nodes of the Kubernetes API compared with Cluster.MemberList.
    Means:   A join failed half-way, or somebody removed the member and kept the node.
    Not:     a node that is just joining, which may take five minutes; an etcd outside of
             Kubernetes. Where nodes have the role etcd, only they need a member.
    """
    known = nodes(window)
    if known is None or not stacked(window):
        return
    voters = len(window.voters)
    for node in _expected(known):
        if binding_of(window, node.name) or is_joining(window, node) or _had_member(window, node):
            continue
        pod = next((p for p in pods(window, ETCD) if p.node == node.name), None)
        yield Finding(
            Subject("node", node.name),
            Severity.WARNING,
            f"Control-plane node {node.name} has no etcd member: {len(_expected(known))} nodes,"
            f" {voters} voters, tolerates {_failures(voters, len(_expected(known)))}",
            (
                said(KUBE_NODES, ", ".join(node.addresses), "no member has any of its addresses"),
                said(KUBE_PODS, _condition(pod) if pods_seen(window) else "not seen"),
            ),
            ruled_out=(_STACKED,),
            confidence=0.9,
        )


def _failures(voters: int, nodes: int) -> str:
    """Return how many failures the voters tolerate, and how many the nodes suggest."""
    real, suggested = (voters - 1) // 2, (nodes - 1) // 2
    failures = f"{real or 'no'} failure{'s' if real != 1 else ''}"
    return failures + (f", not {suggested}" if suggested > real else "")


def _expected(known: Nodes) -> tuple[Node, ...]:
    by_role = tuple(n for n in known.servers if "etcd" in n.roles)
    control = ("control-plane", "master")
    return by_role or tuple(n for n in known.servers if any(r in n.roles for r in control))


def _had_member(window: Window, node: Node) -> bool:
    """Return whether it had a member lately: then the removal is reported, not the node."""
    here = {a.lower() for a in node.addresses}
    return any(hosts(m.peer_urls) & here for _, one in published(window) for m in one.members)


def _condition(pod: StaticPod | None) -> str:
    if pod is None:
        return "no etcd pod"
    return f"etcd pod {pod.waiting or ('ready' if pod.ready else 'not ready')}"


@detector(
    "member-address-differs",
    closes_after=10.0,
    impact="It works until the member restarts or renews its certificate. Then the peers may not"
    " find each other.",
    runbook=(
        Step("See which addresses the node has.", "ip -brief address"),
        Step(
            "Update the peer URL in the cluster, then the member's manifest and certificate."
            " If the member is a learner, replace it: an update can leave it without a vote.",
            "etcdctl --endpoints {endpoints} member update {member_id}"
            " --peer-urls={peer_scheme}://ADDRESS:{peer_port}",
        ),
    ),
)
def member_address_differs(window: Window, limits: Limits) -> Iterator[Finding]:
    """A member is registered with an address that its node does not have.

    Signal:  peer URLs whose host is none of the node's addresses. The member's pod or name
             identifies the node.
    Source:  Cluster.MemberList compared with nodes and static pods of the Kubernetes API.
    Means:   The node got another address (DHCP, another interface). Open connections hide the
             problem until they close.
    Not:     a separate network for etcd, where no member is registered with an address of its
             node; that is info.
    """
    known = bindings(window)
    separate = len(known) > 1 and not any(one.by == BY_ADDRESS for one in known)
    for one in known:
        at = hosts(one.member.peer_urls)
        if one.node is None or one.by == BY_ADDRESS or not at:
            continue
        if not all(is_address(host) for host in at):
            continue
        yield Finding(
            Subject.member(one.member.id),
            Severity.INFO if separate else Severity.WARNING,
            f"{one.member.label} is registered at {', '.join(sorted(at))}, but its node"
            f" {one.node.name} has {', '.join(one.node.addresses)}"
            + (
                ": etcd has its own network, or all nodes changed their address" if separate else ""
            ),
            (
                window.evidence(one.member.id, MEMBER_LIST, ", ".join(one.member.peer_urls)),
                said(KUBE_NODES, ", ".join(one.node.addresses), f"found by the member's {one.by}"),
            ),
            confidence=0.9,
        )


@detector(
    "etcd-pod-missing",
    closes_after=10.0,
    impact="etcd runs, but no kubelet manages it: nobody restarts it after an exit, and upgrades of"
    " the control plane skip it.",
    runbook=(
        Step("Check the manifest.", "ls -l /etc/kubernetes/manifests/etcd.yaml"),
        Step("Read the kubelet's log.", "journalctl -u kubelet --since -1h | grep -i etcd"),
    ),
)
def etcd_pod_missing(window: Window, limits: Limits) -> Iterator[Finding]:
    """A member's node has no etcd pod in Kubernetes, while the other members' nodes have one.

    Signal:  no static pod of etcd on the member's node.
    Source:  pods of kube-system in the Kubernetes API; Cluster.MemberList.
    Means:   The manifest was removed while the process runs on, the kubelet is stopped, or somebody
             started etcd by hand. Info if the member is down as well.
    Not:     a manifest that is being replaced, which may take two minutes; a node that is just
             joining.
    """
    etcds = pods(window, ETCD)
    if not etcds:
        return
    for one in bindings(window):
        if one.node is None or is_joining(window, one.node) or _has_pod(window, one):
            continue
        alive = window.reachable(one.member.id)
        others = listed(sorted(p.node for p in etcds))
        yield Finding(
            Subject.member(one.member.id),
            Severity.WARNING if alive else Severity.INFO,
            f"{one.member.label} {'runs' if alive else 'was'} on {one.node.name}, which has no etcd"
            f" pod: {'no kubelet manages it' if alive else 'its manifest may be gone'}",
            (
                said(KUBE_PODS, others, "nodes with an etcd pod"),
                said(KUBE_NODES, f"{one.node.name} Ready={one.node.ready}"),
            ),
            confidence=0.9,
        )


def _has_pod(window: Window, one: NodeBinding) -> bool:
    """Return whether the node had an etcd pod within the last two minutes."""
    node = one.node.name if one.node else ""
    recent = window.points(KUBERNETES, KUBE_PODS, over=120.0)
    lists = [p.value for p in recent if isinstance(p.value, tuple)]
    return any(pod.node == node and pod.kind == ETCD for pods in lists for pod in pods)
