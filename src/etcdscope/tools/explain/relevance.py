"""Leaves out the advice for platforms that a pasted text does not mention.

This only shortens the summary. The complete answer keeps every remark, because a text without a
sign of Kubernetes may still come from a Kubernetes cluster.
"""

from collections.abc import Collection, Mapping, Sequence
from typing import Final

from etcdscope.model.incident import Step
from etcdscope.model.text.regex import regex

KUBERNETES: Final = "kubernetes"
_SIGNS: Final[Mapping[str, tuple[str, ...]]] = {
    "kubeadm": ("kubeadm", "static pod", "/etc/kubernetes"),
    "k3s": ("k3s",),
    "rke2": ("rke2", "k3s"),  # RKE2 contains k3s, and logs its name
    "rke": ("rke ",),
    "k0s": ("k0s",),
    "talos": ("talos",),
    "openshift": ("openshift",),
    "bitnami": ("bitnami",),
}
_OF_KUBERNETES: Final = regex(
    r"kube|k8s|api.?server|/registry|\bpods?\b|helm|chart|statefulset|\.svc|crictl|cilium|milvus"
    r"|cluster api|rancher|kops"
)
_TOOL: Final = regex(r"(?:^|&& )(kubeadm|kubectl) ")
_ANYWHERE: Final = {"kubeadm certs check-expiration": "openssl x509 -noout -dates -in CERT_FILE"}
# A remark on such a command can prevent the loss of data, such as --bump-revision for a restore.
_DANGEROUS: Final = regex(r"snapshot restore|member (?:add|remove)|force-new-cluster|reset|\brm ")


def platforms_in(text: str) -> set[str]:
    """Return the distributions that a text mentions, and `kubernetes` for any sign of it."""
    lower = f"{text.lower()} "
    found = {name for name, signs in _SIGNS.items() if any(sign in lower for sign in signs)}
    return found | {KUBERNETES} if found or _OF_KUBERNETES.search(lower) else found


def relevant_steps(steps: Sequence[Step], platforms: Collection[str]) -> tuple[Step, ...]:
    """Return the steps without the remarks and commands that are only for other platforms."""
    kept = (_relevant(step, platforms) for step in steps)
    return tuple(filter(None, kept)) or tuple(steps)


def _relevant(step: Step, platforms: Collection[str]) -> Step | None:
    if _DANGEROUS.search(step.run):
        return step
    if not _applies(step.platforms, platforms):
        return None
    say, run = step.say, step.run
    for remark in step.remarks:
        if not _applies(remark.platforms, platforms):
            say, run = say.replace(remark.text, ""), run.replace(remark.text, "")
    if (tool := _TOOL.search(run)) and not _applies(platforms_in(tool[1]), platforms):
        run = _ANYWHERE.get(run, "")
    return step.reworded(say, run)


def _applies(limited_to: Collection[str], mentioned: Collection[str]) -> bool:
    """Return whether advice may apply. Kubernetes without a distribution matches any of them."""
    if not limited_to:
        return True
    if KUBERNETES not in mentioned:
        return False
    required, known = set(limited_to) - {KUBERNETES}, set(mentioned) - {KUBERNETES}
    return not required or not known or not required.isdisjoint(known)
