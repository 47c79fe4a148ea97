"""The situations by name, in the order in which they run."""

from collections.abc import Awaitable, Callable

from tests.system.kubeadm.three_nodes import faults, planned_work, restore
from tests.system.kubeadm.three_nodes.on_call import OnCall

SITUATIONS: dict[str, Callable[[OnCall], Awaitable[None]]] = {
    situation.__name__.replace("_", "-"): situation
    for situation in (
        planned_work.install,
        planned_work.idle,
        planned_work.application,
        planned_work.certificates_renewed,
        planned_work.manifests_edited,
        planned_work.drained_and_rebooted,
        planned_work.agent_drained,
        faults.each_node_dies,
        faults.kubelet_stopped,
        faults.apiserver_cut_off,
        faults.nospace,
        faults.node_lost,
        planned_work.reset_and_joined,
        faults.two_nodes_lost,
        restore.all_data_lost,
    )
}
LAST_ON_THEIR_CLUSTER = (
    "nospace",  # a member that joined later would replay its writes, and fill its own small quota
    "two-nodes-lost",  # the agents would still report that recovery beside a restore
)
