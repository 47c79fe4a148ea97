"""The first step of an incident whose reason is known: limit the culprit, or lift etcd's limit.

Names are users' text. They reach a step only as placeholders, which are checked for the shell.
"""

import json
import shlex
from typing import Final

from etcdscope.diagnose.placeholders import ShellText
from etcdscope.model.culprit import ResourceShortage, ShortageReason
from etcdscope.model.incident import Step
from etcdscope.model.text.printable import shell_word
from etcdscope.model.usage import (
    CLIENT,
    CONTAINER,
    CPU,
    DISK,
    MEMORY,
    POD,
    UNIT,
    Consumer,
    UsageOwner,
)
from etcdscope.model.values.kubernetes import CONTROL_PLANE_NAMESPACES

# The suggested limit, as a share of what the culprit uses now.
LIMIT_SHARE: Final = 0.25
_ON_HOST: Final = "   # on the host of {culprit_host}"
_SET_PROPERTY: Final = "systemctl set-property --runtime {culprit_name} "
_LIMIT: Final = "Limit {culprit}, or move it to another "
_KILLS: Final = " The kernel kills it if it cannot do with less."

_LIMITS: Final = {
    (UNIT, CPU): Step(_LIMIT + "host.", _SET_PROPERTY + "CPUWeight=1 CPUQuota={limit_percent}%"),
    (UNIT, DISK): Step(
        _LIMIT + "disk.", _SET_PROPERTY + "IOWriteBandwidthMax='/dev/{disk} {limit_kib}K'"
    ),
    (UNIT, MEMORY): Step(_LIMIT + "host." + _KILLS, _SET_PROPERTY + "MemoryMax={limit_kib}K"),
    (CONTAINER, CPU): Step(
        _LIMIT + "host.", "docker update --cpu-shares 2 --cpus {limit_cores} {culprit_name}"
    ),
    (CONTAINER, DISK): Step(
        "Stop {culprit}, and run it with --device-write-bps or on another disk.",
        "docker stop {culprit_name}",
    ),
    (CONTAINER, MEMORY): Step(
        "Stop {culprit}, and run it with --memory or on another host.", "docker stop {culprit_name}"
    ),
}
_PAUSE: Final = Step(
    "Pause {culprit} if it can wait, and then move it away. kill -CONT resumes it.",
    "kill -STOP {culprit_pids}",
)
_END: Final = Step("End {culprit} if it can be spared, or move it away.", "kill {culprit_pids}")
_MOVE_POD: Final = Step(
    "Move {culprit} off the node. A pod without a controller is gone then, and one of a DaemonSet"
    " returns. Give its workload a limit, and uncordon the node afterwards.",
    "kubectl cordon {member_node} && kubectl -n {culprit_namespace} delete pod {culprit_name}",
)
_RELIEVE_POD: Final = Step(
    "Find out what keeps {culprit} busy, and reduce that load. The cluster may need this pod.",
    "kubectl -n {culprit_namespace} logs {culprit_name} --tail 50",
)
# The priority level catch-all has the fewest seats, and rejects what does not fit into them.
_THROTTLE_CLIENT: Final = Step(
    "Throttle the lists of {culprit} until it paginates or watches. To undo that, delete the"
    " FlowSchema throttled-lists.",
    "echo {flow_schema} | kubectl apply -f -",
)
_RELIEVE_CLIENT: Final = Step("Find out in its log why {culprit} lists again and again.")
_OWN_LIMITS: Final = {
    CPU: ("Raise or remove etcd's CPU limit.", "CPUQuota="),
    DISK: ("Raise or remove the limit on etcd's writes.", "IOWriteBandwidthMax= IOWriteIOPSMax="),
    MEMORY: ("Raise or remove etcd's memory limit.", "MemoryMax=infinity"),
}
_DEVICES: Final = {
    CPU: Step("Move the virtual machine to a host with spare CPU, or give it dedicated cores."),
}


def first_steps(shortage: ResourceShortage | None) -> tuple[Step, ...]:
    """Return the steps that come before the detector's own."""
    if shortage is None:
        return ()
    if shortage.culprit:
        return (_for_culprit(shortage.resource, shortage.culprit),)
    if shortage.reason is ShortageReason.OWN_LIMIT:
        say, unlimited = _OWN_LIMITS[shortage.resource]
        run = f"systemctl set-property {{etcd_unit}} {unlimited}{_ON_HOST}"
        return (Step(say, run if shortage.unit else ""),)
    is_device = shortage.reason is ShortageReason.DEVICE and shortage.resource in _DEVICES
    return (_DEVICES[shortage.resource],) if is_device else ()


def _for_culprit(resource: str, culprit: Consumer) -> Step:
    owner = culprit.owner
    if owner.kind == CLIENT:
        return _RELIEVE_CLIENT if _is_system(owner) else _THROTTLE_CLIENT
    if owner.kind == POD:
        return _RELIEVE_POD if owner.namespace in CONTROL_PLANE_NAMESPACES else _MOVE_POD
    if step := _LIMITS.get((owner.kind, resource)):
        return Step(step.say, step.run + _ON_HOST)
    step = _END if resource == MEMORY else _PAUSE
    if not culprit.pids:
        return Step("Stop {culprit}, or move it away.")
    return Step(step.say, step.run + _ON_HOST)


def _is_system(client: UsageOwner) -> bool:
    return client.namespace in CONTROL_PLANE_NAMESPACES or client.name.startswith("system:")


def step_values(shortage: ResourceShortage, host: str) -> dict[str, str]:
    """Return the placeholders of ``first_steps``. ``host``: the name of the member."""
    values = {"culprit_host": host, "etcd_unit": shortage.unit, "disk": shortage.device}
    if culprit := shortage.culprit:
        limit = LIMIT_SHARE * culprit.amount
        values |= {
            "culprit": culprit.owner.label,
            "culprit_name": culprit.owner.name,
            "culprit_namespace": culprit.owner.namespace,
            "culprit_pids": ShellText(" ".join(map(str, culprit.pids))),
            "flow_schema": _flow_schema(culprit.owner),
            "limit_cores": f"{max(limit, 0.01):.2f}",
            "limit_percent": _round_number(100 * limit),
            "limit_kib": _round_number(limit / 1024),
        }
    return {name: value for name, value in values.items() if value}


def _flow_schema(client: UsageOwner) -> ShellText:
    """Return the manifest as one quoted word."""
    user = f"system:serviceaccount:{client.namespace}:" * bool(client.namespace) + client.name
    everything = {name: ["*"] for name in ("apiGroups", "resources", "namespaces")}
    rule = {
        "subjects": [{"kind": "User", "user": {"name": shell_word(user, "USER")}}],
        "resourceRules": [{"verbs": ["list"], **everything, "clusterScope": True}],
    }
    manifest = {
        "apiVersion": "flowcontrol.apiserver.k8s.io/v1",
        "kind": "FlowSchema",
        "metadata": {"name": "throttled-lists"},
        "spec": {
            "matchingPrecedence": 900,
            "priorityLevelConfiguration": {"name": "catch-all"},
            "rules": [rule],
        },
    }
    return ShellText(shlex.quote(json.dumps(manifest, separators=(",", ":"))))


def _round_number(number: float) -> str:
    """Keep one digit, so that the command does not change with each reading."""
    return f"{float(f'{max(number, 1.0):.1g}'):.0f}"
