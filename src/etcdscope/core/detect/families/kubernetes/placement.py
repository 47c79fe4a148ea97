"""Detects mismatches between etcd members and Kubernetes nodes, their addresses and their pods."""

from collections.abc import Iterator

from etcdscope.core.detect.causality import UNLIMITED_SECONDS, on_same_subject
from etcdscope.core.detect.detector import detector
from etcdscope.core.detect.facts.liveness import responds
from etcdscope.core.detect.facts.member_lists import is_new, reported_member_lists, seconds_listed
from etcdscope.core.detect.facts.member_pods import pod_history
from etcdscope.core.detect.facts.nodes import (
    BY_ADDRESS,
    NODE_JOIN_SECONDS,
    NodeBinding,
    binding,
    binding_of,
    bindings,
    is_joining,
    is_stacked,
    kubernetes_evidence,
    nodes,
    pods,
    pods_visible,
)
from etcdscope.core.detect.status.voters import voters
from etcdscope.model.cluster import Member
from etcdscope.model.finding import Finding, Limits, RuledOut, Severity, Subject
from etcdscope.model.incident import Step
from etcdscope.model.remedy import Procedure, remedy, restart
from etcdscope.model.signal import MEMBER_LIST, PROCESS_START
from etcdscope.model.signal_kubernetes import KUBE_NODES, KUBE_PODS, KUBERNETES
from etcdscope.model.source import SourceName
from etcdscope.model.text.addresses import hosts, is_address
from etcdscope.model.text.formatting import join_with_and
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.kubernetes import ETCD, Node, Nodes

# The mirror pod of a new member may show this much later than the member.
NEW_POD_SECONDS = 120.0
_NOT_EXTERNAL_ETCD = RuledOut("an external etcd", "other members run on nodes of this Kubernetes")
_MEMBER_RUNS, _NODE_SILENT = "member-runs", "node-silent"


def _recently_had_node(window: Window, member: Member) -> bool:
    """Return whether the member matched a node within the last two minutes.

    Such a member is being removed or has just joined.
    """
    etcd_pods = pods(window, ETCD)
    points = window.points(KUBERNETES, KUBE_NODES)
    node_lists = (p.value for p in points if isinstance(p.value, Nodes))
    return any(
        binding(member, node_list, etcd_pods).node for node_list in dict.fromkeys(node_lists)
    )


def _may_be_joining(window: Window, member: Member) -> bool:
    """Return whether the member is so new that its kubelet may not have registered the node yet.

    kubeadm's kubelet waits for its own API server, which waits until the member votes.
    """
    just_added = is_new(window, member.id) and seconds_listed(window, member.id) < NODE_JOIN_SECONDS
    if member.is_learner or just_added:
        return True
    # If it was added before the first poll, only the start of its process shows its age.
    started_at = window.number(member.id, PROCESS_START)
    return started_at is not None and window.now - min(started_at, window.began) < NODE_JOIN_SECONDS


def _age_is_unknown(window: Window, member: Member) -> bool:
    """Without a node it has no pod, so a check with only a kubeconfig cannot read its metrics."""
    just_began = window.now - window.began < NODE_JOIN_SECONDS
    return just_began and window.number(member.id, PROCESS_START) is None


@detector(
    "member-without-node",
    depends_on=(SourceName.KUBERNETES,),
    closes_after=10.0,
    explains=(on_same_subject("member-down", "member-unreachable", before=UNLIMITED_SECONDS),),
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
        remedy(Procedure.ADD_NODE),
    ),
    runbook_variants={
        _MEMBER_RUNS: (
            Step("If its node is just joining, check again in two minutes."),
            Step("Otherwise make its kubelet register again.", "systemctl restart kubelet"),
        )
    },
)
def member_without_node(window: Window, limits: Limits) -> Iterator[Finding]:
    """A member runs on no node that Kubernetes knows.

    Signal:  a member whose addresses, pod and name match no node, while other members match theirs.
    Source:  Cluster.MemberList compared with nodes and static pods of the Kubernetes API.
    Means:   If the member is down: its node was deleted without `member remove`. If it is up: its
             kubelet has not registered, or the Node object was deleted. That is info while the
             age of the member is unknown.
    Not:     an etcd outside of Kubernetes, where no member matches a node; a member that is being
             removed, which may take two minutes; a learner, or a member of the last five minutes,
             whose node is joining; names that can be matched only through DNS.
    """
    if not is_stacked(window):
        return
    for placement in bindings(window):
        peer_hosts = hosts(placement.member.peer_urls)
        if (
            placement.node
            or not all(is_address(host) for host in peer_hosts)
            or _recently_had_node(window, placement.member)
            or _may_be_joining(window, placement.member)
        ):
            continue
        is_down = placement.member.id in voters(window).unavailable
        addresses = ", ".join(sorted(peer_hosts)) or "no peer URL"
        may_be_new = not is_down and _age_is_unknown(window, placement.member)
        yield Finding(
            Subject.member(placement.member.id),
            Severity.INFO if may_be_new else Severity.WARNING,
            f"{placement.member.label} at {addresses} has no node: "
            + (
                "its node was deleted, but the member still counts for the quorum"
                if is_down
                else "its kubelet is not registered"
            ),
            (
                kubernetes_evidence(
                    KUBE_NODES, _server_node_names(nodes(window)), "none has its address or name"
                ),
                window.evidence(
                    placement.member.id, MEMBER_LIST, ", ".join(placement.member.peer_urls)
                ),
            ),
            ruled_out=(_NOT_EXTERNAL_ETCD,),
            confidence=0.9,
            variant="" if is_down else _MEMBER_RUNS,
        )


def _server_node_names(known_nodes: Nodes | None) -> str:
    return join_with_and(sorted(n.name for n in known_nodes.servers)) if known_nodes else ""


@detector(
    "node-without-member",
    depends_on=(SourceName.KUBERNETES,),
    closes_after=10.0,
    explains=(on_same_subject("node-not-ready", "node-leases-stale", before=UNLIMITED_SECONDS),),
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
    runbook_variants={
        _NODE_SILENT: (
            Step("Check whether the machine still exists: its kubelet does not report."),
            Step("If it does, add its member again.", "etcdscope explain member-was-removed"),
            remedy(Procedure.DELETE_NODE, "If it is lost for good, delete its node.", "{node}"),
            remedy(Procedure.ADD_NODE),
        )
    },
)
def node_without_member(window: Window, limits: Limits) -> Iterator[Finding]:
    """A control-plane node has no etcd member.

    Signal:  a node with the control-plane role, which no member matches by address, pod or name.
    Source:  nodes of the Kubernetes API compared with Cluster.MemberList.
    Means:   A join failed half-way, or somebody removed the member and kept the node.
    Not:     a node that is just joining, which may take five minutes; an etcd outside of
             Kubernetes. Where nodes have the role etcd, only they need a member.
    """
    known_nodes = nodes(window)
    if known_nodes is None or not is_stacked(window):
        return
    voter_count = len(window.voters)
    for node in _expected_etcd_nodes(known_nodes):
        if (
            binding_of(window, node.name)
            or is_joining(window, node)
            or _recently_had_member(window, node)
        ):
            continue
        yield Finding(
            Subject("node", node.name),
            Severity.WARNING,
            f"Control-plane node {node.name} has no etcd member:"
            f" {len(_expected_etcd_nodes(known_nodes))} nodes,"
            f" {voter_count} members, tolerates"
            f" {_describe_fault_tolerance(voter_count, len(_expected_etcd_nodes(known_nodes)))}",
            (
                kubernetes_evidence(
                    KUBE_NODES, ", ".join(node.addresses), "no member has any of its addresses"
                ),
                kubernetes_evidence(KUBE_PODS, _describe_etcd_pod(window, node)),
            ),
            ruled_out=(_NOT_EXTERNAL_ETCD,),
            confidence=0.9,
            variant=_NODE_SILENT if node.ready == "Unknown" else "",
        )


def _describe_fault_tolerance(voter_count: int, node_count: int) -> str:
    """Describe how many failures the voters tolerate, compared with one voter on every node."""
    actual, expected = (voter_count - 1) // 2, (node_count - 1) // 2
    failures = f"{actual or 'no'} failure{'s' if actual != 1 else ''}"
    return failures + (f", not {expected}" if expected > actual else "")


def _expected_etcd_nodes(known_nodes: Nodes) -> tuple[Node, ...]:
    etcd_nodes = tuple(n for n in known_nodes.servers if "etcd" in n.roles)
    control_plane_roles = ("control-plane", "master")
    return etcd_nodes or tuple(
        n for n in known_nodes.servers if any(r in n.roles for r in control_plane_roles)
    )


def _recently_had_member(window: Window, node: Node) -> bool:
    """Return whether an etcd member recently ran on the node.

    In that case the member's removal is reported, so the node needs no finding of its own.
    """
    addresses = {a.lower() for a in node.addresses}
    return any(
        hosts(m.peer_urls) & addresses
        for _, member_list in reported_member_lists(window)
        for m in member_list.members
    )


def _describe_etcd_pod(window: Window, node: Node) -> str:
    pod = next((p for p in pods(window, ETCD) if p.node == node.name), None)
    if pod is None:
        return "no etcd pod" if pods_visible(window) else "not seen"
    if node.ready == "Unknown":
        return "unknown, because the kubelet does not report"
    return f"etcd pod {pod.waiting or ('ready' if pod.ready else 'not ready')}"


@detector(
    "member-address-differs",
    depends_on=(SourceName.KUBERNETES,),
    closes_after=10.0,
    impact="It works until the member restarts or renews its certificate. Then the peers may not"
    " find each other.",
    runbook=(
        Step("See which addresses the node has.", "ip -brief address"),
        restart(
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
    placements = bindings(window)
    separate_network = len(placements) > 1 and not any(
        placement.by == BY_ADDRESS for placement in placements
    )
    for placement in placements:
        peer_hosts = hosts(placement.member.peer_urls)
        if placement.node is None or placement.by == BY_ADDRESS or not peer_hosts:
            continue
        if not all(is_address(host) for host in peer_hosts):
            continue
        yield Finding(
            Subject.member(placement.member.id),
            Severity.INFO if separate_network else Severity.WARNING,
            f"{placement.member.label} is registered at {', '.join(sorted(peer_hosts))},"
            " but its node"
            f" {placement.node.name} has {', '.join(placement.node.addresses)}"
            + (
                ": etcd has its own network, or all nodes changed their address"
                if separate_network
                else ""
            ),
            (
                window.evidence(
                    placement.member.id, MEMBER_LIST, ", ".join(placement.member.peer_urls)
                ),
                kubernetes_evidence(
                    KUBE_NODES,
                    ", ".join(placement.node.addresses),
                    f"found by the member's {placement.by}",
                ),
            ),
            confidence=0.9,
        )


@detector(
    "etcd-pod-missing",
    depends_on=(SourceName.KUBERNETES,),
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
    etcd_pods = pods(window, ETCD)
    if not etcd_pods:
        return
    for placement in bindings(window):
        if (
            placement.node is None
            or is_joining(window, placement.node)
            or _was_just_added(window, placement.member.id)
            or _recently_had_pod(window, placement)
        ):
            continue
        reachable = responds(window, placement.member.id)
        nodes_with_pod = join_with_and(sorted(p.node for p in etcd_pods))
        yield Finding(
            Subject.member(placement.member.id),
            Severity.WARNING if reachable else Severity.INFO,
            f"{placement.member.label} {'runs' if reachable else 'was'} on {placement.node.name},"
            " which has no etcd"
            f" pod: {'no kubelet manages it' if reachable else 'its manifest may be gone'}",
            (
                kubernetes_evidence(KUBE_PODS, nodes_with_pod, "nodes with an etcd pod"),
                kubernetes_evidence(
                    KUBE_NODES, f"{placement.node.name} Ready={placement.node.ready}"
                ),
            ),
            confidence=0.9,
        )


def _was_just_added(window: Window, member: str) -> bool:
    return is_new(window, member) and seconds_listed(window, member) < NEW_POD_SECONDS


def _recently_had_pod(window: Window, placement: NodeBinding) -> bool:
    """Return whether the node had an etcd pod within the last two minutes."""
    node = placement.node.name if placement.node else ""
    recent = pod_history(window, over=NEW_POD_SECONDS)
    return any(pod.node == node and pod.kind == ETCD for _, pod in recent)
