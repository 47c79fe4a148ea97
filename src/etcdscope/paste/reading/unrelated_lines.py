"""Finds the lines of a node's journal that have nothing to do with etcd.

Any program may meet an expired certificate or a full disk, and containerd and Docker even crash in
etcd's own libraries. Nobody must repair etcd for that.
"""

from typing import Final, NamedTuple

from etcdscope.model.logs import ENDING
from etcdscope.model.regex import regex
from etcdscope.paste.reading.evidence import PastedText, SeenLine

_TAG: Final = regex(
    r'^[^"{]{0,120}?(?<![^\s/])(?![Tt]race\[)([\w.@\-]++)\[\d++\]: '
    r'|"SYSLOG_IDENTIFIER" ?: ?"([\w.@\-]++)"'
)
_BY_ETCD: Final = regex(
    r'local-member-id|(?:caller\\?":\\?"| [A-Z] \| )'
    r"(?:etcdserver|etcdmain|rafthttp|embed|mvcc|wal/|traceutil|v3rpc)"
)
# These run etcd, or report on it.
_HOST: Final = regex(r"etcd|k3s|rke2|k0s|microk8s|^systemd$|^kernel$")
# These never do, unless they pass on the output of its container.
_UNRELATED: Final = regex(
    r"^(?:containerd|dockerd|crio|buildkitd|consul|nomad|vault|influxd|loki|prometheus|snapd|sshd)$"
    r"|exporter$"
)
_NAMES_ETCD: Final = regex(
    r"(?i)(?<![a-z])(?<!go\.)etcd|:23(?:79|8\d|99)\b|/registry/"
    r"|storage backend|data ?store|/member/|/server/db/|\.(?:db\.)?part\b"
)
# How Kubernetes, the supervisor of k3s and their web servers write; etcd does not.
_OTHER_FORM: Final = regex(r'(?:^|\s)(?:[IWE]\d{4} \d\d:|time="\d{4}-|http: )')
# What Kubernetes does for its pods, in whichever log.
_OF_PODS: Final = (
    "failed calling webhook", "conversion webhook", "metrics.k8s.io", "pullimage", "subpath",
    "failed to get image", "failed to pull ", "sandbox for pod", "kubernetes.io/csi",
    "/kubelet/plugins", "device plugin", "forwarding port", "fsnotify", "konnectivity", ":10250/",
    "from runtime service failed",
)  # fmt: skip
_ETCD_POD: Final = regex(r'[/"(\-]etcd\b|:23(?:79|80)\b')  # its image, its name, its ports
_UNTAGGED: Final = "Kubernetes"
_WHOLE_LOG: Final = 100  # lines; fewer without a journal's tags, somebody has chosen


class Bystander(NamedTuple):
    """Who wrote a line. ``unrelated``: even words of etcd's libraries are about its own data."""

    program: str
    unrelated: bool = False


def bystanders(text: PastedText) -> dict[int, Bystander]:
    """Return who wrote the lines that neither come from etcd nor name it, by their number.

    Without any line of etcd's, an unknown program may be its start script or its client.
    """
    tagged = [(_tag(line), line) for line in text.lines]
    found = {line.number: Bystander(tag or _UNTAGGED) for tag, line in tagged if _is_of_pods(line)}
    if text.total < _WHOLE_LOG and not any(tag for tag, _ in tagged):
        return found
    hosts = {tag for tag, line in tagged if "etcd" in tag or _BY_ETCD.search(line.raw)}
    naming = {line.number: tag for tag, line in tagged if _NAMES_ETCD.search(line.whole)}
    clients = {tag for tag, line in tagged if ":2379" in line.whole}
    involved = {"", *hosts, *naming.values()}
    for tag, line in tagged:
        if line.number in naming or "etcd" in tag:
            continue
        if tag not in hosts | clients and _UNRELATED.search(tag):
            found[line.number] = Bystander(tag, unrelated=True)
        elif hosts and (_is_of_another_part(line) or not (tag in involved or _HOST.search(tag))):
            found[line.number] = Bystander(tag or _UNTAGGED)
    return found


def _tag(line: SeenLine) -> str:
    found = ("]: " in line.raw or "SYSLOG_" in line.raw) and _TAG.search(line.raw)
    return found[1] or found[2] if found else ""


def _is_of_pods(line: SeenLine) -> bool:
    low = line.whole.lower()
    other = any(words in low for words in _OF_PODS) and not _BY_ETCD.search(line.raw)
    return other and not _ETCD_POD.search(low)


def _is_of_another_part(line: SeenLine) -> bool:
    """Return whether a program that runs or uses etcd reports on its other work, and goes on."""
    passed_on = "component=etcd" in line.raw or _BY_ETCD.search(line.raw)
    goes_on = line.parsed.level not in ENDING or "Observed a panic" in line.raw
    return bool(_OTHER_FORM.search(line.raw)) and goes_on and not passed_on
