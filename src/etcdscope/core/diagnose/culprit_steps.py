"""The first step of an incident whose reason is known: limit the culprit, or lift etcd's limit.

A culprit that `spared.py` spares gets a step that only investigates.
Names are users' text. They reach a step only as placeholders, which are checked for the shell.
"""

import json
import shlex
import zlib
from typing import Final

from etcdscope.core.diagnose.placeholders import ShellText
from etcdscope.core.diagnose.spared import why_spared
from etcdscope.model.culprit import ResourceShortage, ShortageReason
from etcdscope.model.incident import Step
from etcdscope.model.records import replace
from etcdscope.model.text.printable import shell_word
from etcdscope.model.usage import (
    CLIENT,
    CONTAINER,
    CPU,
    DISK,
    HOLD_LISTS,
    MEMORY,
    POD,
    PROGRAM,
    UNIT,
    WITH_ETCD,
    Consumer,
)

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
_HOLD_LISTS: Final = Step(
    "Stop the lists of {listed} by {culprit} until it paginates or watches. They then wait, and"
    " fail with status 429; its other requests go on. To undo that, run"
    " `kubectl delete flowschema,prioritylevelconfiguration {hold_name}`.",
    "echo {hold_manifests} | kubectl apply -f -",
)
_INVESTIGATE: Final = "Find out what keeps {culprit} busy, and reduce that load."
_INVESTIGATIONS: Final = {
    POD: Step(_INVESTIGATE, "kubectl -n {culprit_namespace} logs {culprit_name} --tail 50"),
    UNIT: Step(_INVESTIGATE, "journalctl --unit {culprit_name} --lines 50" + _ON_HOST),
    CONTAINER: Step(_INVESTIGATE, "docker logs --tail 50 {culprit_name}" + _ON_HOST),
    PROGRAM: Step(_INVESTIGATE, "ps -f -p {culprit_pids}" + _ON_HOST),
    CLIENT: Step("Find out in its log why {culprit} lists again and again."),
}
_LEAVE_IT: Final = " Do not limit or stop it: {}."
_OWN_LIMITS: Final = {
    CPU: (
        "Raise or remove etcd's CPU limit. It may also be that of its slice or pod.",
        "CPUQuota=",
    ),
    DISK: ("Raise or remove the limit on etcd's writes.", "IOWriteBandwidthMax= IOWriteIOPSMax="),
    MEMORY: ("Raise or remove etcd's memory limit.", "MemoryMax=infinity MemoryHigh=infinity"),
}
_SHARED_LIMIT: Final = Step(
    "Raise the CPU limit of the slice or pod that contains etcd, or move its other processes out."
)
_DEVICES: Final = {
    CPU: Step("Move the virtual machine to a host with spare CPU, or give it dedicated cores."),
}


def first_steps(shortage: ResourceShortage | None) -> tuple[Step, ...]:
    """Return the steps that come before the detector's own."""
    if shortage is None:
        return ()
    if culprit := _addressed(shortage):
        return (_for_culprit(shortage.resource, culprit),)
    if shortage.reason is ShortageReason.OWN_LIMIT:
        say, unlimited = _OWN_LIMITS[shortage.resource]
        run = f"systemctl set-property {{etcd_unit}} {unlimited}{_ON_HOST}"
        return (Step(say, run if shortage.unit else ""),)
    if shortage.reason is ShortageReason.SHARED_LIMIT:
        return (_SHARED_LIMIT,)
    is_device = shortage.reason is ShortageReason.DEVICE and shortage.resource in _DEVICES
    return (_DEVICES[shortage.resource],) if is_device else ()


def writer_step(writer: Consumer, who: str) -> Step:
    """Return the first step for a database that a writer fills. ``who``: its name in a sentence."""
    if why := why_spared(writer):
        say = f"Find out why {who} writes so much: that fills the database."
        return Step(say + _LEAVE_IT.format(why))
    return Step(f"Stop or throttle {who}, unless its writes are intended: they fill the database.")


def _addressed(shortage: ResourceShortage) -> Consumer | None:
    if unit := shortage.busy_distribution:
        return replace(unit, ties=(WITH_ETCD,))
    return shortage.culprit


def _for_culprit(resource: str, culprit: Consumer) -> Step:
    owner = culprit.owner
    if why := why_spared(culprit):
        step = _INVESTIGATIONS.get(owner.kind, Step(_INVESTIGATE))
        has_command = owner.kind != PROGRAM or culprit.pids
        return Step(step.say + _LEAVE_IT.format(why), step.run if has_command else "")
    if owner.kind == CLIENT:
        return _HOLD_LISTS
    if owner.kind == POD:
        return _MOVE_POD
    if limit := _LIMITS.get((owner.kind, resource)):
        return Step(limit.say, limit.run + _ON_HOST)
    step = _END if resource == MEMORY else _PAUSE
    if not culprit.pids:
        return Step("Stop {culprit}, or move it away.")
    return Step(step.say, step.run + _ON_HOST)


def step_values(shortage: ResourceShortage, host: str) -> dict[str, str]:
    """Return the placeholders of ``first_steps``. ``host``: the name of the member."""
    values = {"culprit_host": host, "etcd_unit": shortage.unit, "disk": shortage.device}
    if culprit := _addressed(shortage):
        limit = LIMIT_SHARE * culprit.amount
        values |= {
            "culprit": culprit.owner.label,
            "culprit_name": culprit.owner.name,
            "culprit_namespace": culprit.owner.namespace,
            "culprit_pids": ShellText(" ".join(map(str, culprit.pids))),
            "limit_cores": f"{max(limit, 0.01):.2f}",
            "limit_percent": _round_number(100 * limit),
            "limit_kib": _round_number(limit / 1024),
        }
        values |= _hold_values(culprit) if culprit.owner.kind == CLIENT else {}
    return {name: value for name, value in values.items() if value}


def _hold_values(culprit: Consumer) -> dict[str, str]:
    """Return a priority level without seats, and a flow schema that sends the lists to it.

    Seats limit concurrency, not rate: even one lets a client list as fast as it can. The level must
    queue, because one that rejects admits a request whenever it is idle (queueset.go in
    k8s.io/apiserver). Each hold has a name of its own, so that a second one keeps the first.
    """
    client, listed = culprit.owner, shell_word(culprit.target, "RESOURCE")
    user = f"system:serviceaccount:{client.namespace}:" * bool(client.namespace) + client.name
    user = shell_word(user, "USER")
    name = f"{HOLD_LISTS}{zlib.crc32(f'{user} {listed}'.encode()):08x}"
    limited = {
        "nominalConcurrencyShares": 0,
        "borrowingLimitPercent": 0,
        "limitResponse": {"type": "Queue", "queuing": {"queues": 1, "handSize": 1}},
    }
    anywhere = {"apiGroups": ["*"], "namespaces": ["*"], "clusterScope": True}
    rule = {
        "subjects": [{"kind": "User", "user": {"name": user}}],
        "resourceRules": [{"verbs": ["list"], "resources": [listed], **anywhere}],
    }
    specs = {
        "PriorityLevelConfiguration": {"type": "Limited", "limited": limited},
        "FlowSchema": {
            "matchingPrecedence": 900,
            "priorityLevelConfiguration": {"name": name},
            "rules": [rule],
        },
    }
    head = {"apiVersion": "flowcontrol.apiserver.k8s.io/v1", "metadata": {"name": name}}
    items = [{"kind": kind, **head, "spec": spec} for kind, spec in specs.items()]
    text = json.dumps({"apiVersion": "v1", "kind": "List", "items": items}, separators=(",", ":"))
    return {"listed": listed, "hold_name": name, "hold_manifests": ShellText(shlex.quote(text))}


def _round_number(number: float) -> str:
    """Keep one digit, so that the command does not change with each reading."""
    return f"{float(f'{max(number, 1.0):.1g}'):.0f}"
