"""Checks whose failure a text shows: no member is replaced because another program has crashed."""

from collections.abc import Callable, Mapping
from typing import Final

from etcdscope.model.regex import regex
from etcdscope.paste.reading.evidence import HEAD, PastedText

_KUBEADM: Final = regex(r"k8s\.io/kubernetes/cmd/kubeadm|kubeadm (?:init|join|reset|upgrade)")
_SERVER: Final = regex(r"etcdmain|etcd server|etcdserver[/.]|b?bolt\.\(|wal\.\(|/raft|embed[/.]")
_MODULE: Final = regex(r"(?<!\S)github\.com/([\w\-]++/[\w\-]++)[\w./\-]*+\(")
_VENDORED: Final = regex(r"github\.com/([\w\-]++/[\w\-]++)/vendor/")
# etcd, its libraries, and programs that contain it or open its files.
_OWN_MODULE: Final = regex(
    r"etcd|bolt|k3s|rke2|k0s|talos|rancher|openshift|/pd$|milvus|soheilhy|spf13|robfig"
    r"|^(?:coreos|go|grpc|prometheus|urfave)"
)
_OF_ETCD: Final = regex(
    r"etcdmain|etcd ?server|mvcc|backend[./]|member/|etcd[cu]tl|etcd/(?:server|wal|raft)"
)
_DISTRIBUTION: Final = regex(r"/(?:k3s|rke2|k0s|talos|wrangler)$")
_FAILED_TASK: Final = regex(r"(?:fatal|failed): \[")
_IGNORED: Final = regex(r"\.\.\.ignoring")


def _crash_follows(evidence: PastedText) -> Mapping[str, str] | None:
    """Agree if the text has a panic, and return its words."""
    panics = (line.parsed.text for line in evidence.lines if line.parsed.level == "panic")
    return next(({"error": text.removeprefix("runtime error: ")[:120]} for text in panics), None)


def _not_of_installer(evidence: PastedText) -> Mapping[str, str] | None:
    """Disagree if a text has the stack of kubeadm or of a distribution, and none of a server."""
    text = evidence.head.decode(errors="replace")
    of_kubeadm = _KUBEADM.search(text) and not _SERVER.search(text)
    return None if of_kubeadm or _stack_of_distribution(evidence) is not None else {}


def _stack_of_distribution(evidence: PastedText) -> Mapping[str, str] | None:
    """Agree if the last stack has calls of k3s or the like, and none of the etcd within it."""
    after = evidence.head.decode(errors="replace").rpartition(" [running]:")[2]
    stack = after.partition("created by ")[0]
    own = any(map(_DISTRIBUTION.search, _MODULE.findall(stack)))
    whole = len(evidence.head) < HEAD  # else a later stack may be another one
    return {} if own and whole and not (_SERVER.search(stack) or _OF_ETCD.search(stack)) else None


def _stack_of_another(evidence: PastedText) -> Mapping[str, str] | None:
    """Agree if a stack has calls of another project, and none of etcd's server."""
    text = evidence.head.decode(errors="replace")
    modules = _MODULE.findall(text) + _VENDORED.findall(text)
    foreign = [one for one in modules if not _OWN_MODULE.search(one)]
    return {"program": foreign[0]} if foreign and not _OF_ETCD.search(text) else None


def _all_ignored(evidence: PastedText) -> Mapping[str, str] | None:
    """Agree if Ansible went on after each failure."""
    return {} if 0 < evidence.times(_FAILED_TASK) <= evidence.times(_IGNORED) else None


CHECKS: Final[Mapping[str, Callable[[PastedText], Mapping[str, str] | None]]] = {
    "all-ignored": _all_ignored,
    "crash-follows": _crash_follows,
    "not-of-installer": _not_of_installer,
    "stack-of-another": _stack_of_another,
    "stack-of-distribution": _stack_of_distribution,
}
