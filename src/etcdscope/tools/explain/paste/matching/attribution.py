"""Checks which program failed, so that another program's crash is not blamed on etcd.

The known problems in ``core/reference/situations/`` refer to these checks by name. A check returns
None if it does not match. Otherwise it returns the values for the placeholders in the description
of the problem, which may be an empty mapping.
"""

from collections.abc import Callable, Mapping
from typing import Final

from etcdscope.model.text.regex import regex
from etcdscope.tools.explain.paste.reading.evidence import HEAD_BYTES, PastedText

_KUBEADM: Final = regex(r"k8s\.io/kubernetes/cmd/kubeadm|kubeadm (?:init|join|reset|upgrade)")
_SERVER_FRAME: Final = regex(
    r"etcdmain|etcd server|etcdserver[/.]|b?bolt\.\(|wal\.\(|/raft|embed[/.]"
)
_MODULE: Final = regex(r"(?<!\S)github\.com/([\w\-]++/[\w\-]++)[\w./\-]*+\(")
_VENDORED: Final = regex(r"github\.com/([\w\-]++/[\w\-]++)/vendor/")
# etcd, its libraries, and programs that contain it or open its files.
_ETCD_RELATED_MODULE: Final = regex(
    r"etcd|bolt|k3s|rke2|k0s|talos|rancher|openshift|/pd$|milvus|soheilhy|spf13|robfig"
    r"|^(?:coreos|go|grpc|prometheus|urfave)"
)
_ETCD_FRAME: Final = regex(
    r"etcdmain|etcd ?server|mvcc|backend[./]|member/|etcd[cu]tl|etcd/(?:server|wal|raft)"
)
_DISTRIBUTION: Final = regex(r"/(?:k3s|rke2|k0s|talos|wrangler)$")
_FAILED_TASK: Final = regex(r"(?:fatal|failed): \[")
_IGNORED: Final = regex(r"\.\.\.ignoring")


def _has_panic(paste: PastedText) -> Mapping[str, str] | None:
    """Match if the text has a panic, and return the panic message."""
    panics = (line.parsed.text for line in paste.lines if line.parsed.level == "panic")
    return next(({"error": text.removeprefix("runtime error: ")[:120]} for text in panics), None)


def _not_installer_crash(paste: PastedText) -> Mapping[str, str] | None:
    """Match unless the stack trace is from kubeadm or a distribution and has no etcd frames."""
    text = paste.head.decode(errors="replace")
    in_kubeadm = _KUBEADM.search(text) and not _SERVER_FRAME.search(text)
    return None if in_kubeadm or _distribution_crash(paste) is not None else {}


def _distribution_crash(paste: PastedText) -> Mapping[str, str] | None:
    """Match if the last stack trace has frames of a distribution such as k3s, but none of etcd."""
    after = paste.head.decode(errors="replace").rpartition(" [running]:")[2]
    stack = after.partition("created by ")[0]
    in_distribution = any(map(_DISTRIBUTION.search, _MODULE.findall(stack)))
    complete = len(paste.head) < HEAD_BYTES  # otherwise a later stack trace may be missing
    return (
        {}
        if in_distribution
        and complete
        and not (_SERVER_FRAME.search(stack) or _ETCD_FRAME.search(stack))
        else None
    )


def _other_program_crash(paste: PastedText) -> Mapping[str, str] | None:
    """Match if a stack trace has frames of another project, but none of the etcd server."""
    text = paste.head.decode(errors="replace")
    modules = _MODULE.findall(text) + _VENDORED.findall(text)
    foreign = [module for module in modules if not _ETCD_RELATED_MODULE.search(module)]
    return {"program": foreign[0]} if foreign and not _ETCD_FRAME.search(text) else None


def _all_failures_ignored(paste: PastedText) -> Mapping[str, str] | None:
    """Match if Ansible ignored every failed task."""
    return {} if 0 < paste.count_lines(_FAILED_TASK) <= paste.count_lines(_IGNORED) else None


CHECKS: Final[Mapping[str, Callable[[PastedText], Mapping[str, str] | None]]] = {
    "all-ignored": _all_failures_ignored,
    "crash-follows": _has_panic,
    "not-of-installer": _not_installer_crash,
    "stack-of-another": _other_program_crash,
    "stack-of-distribution": _distribution_crash,
}
