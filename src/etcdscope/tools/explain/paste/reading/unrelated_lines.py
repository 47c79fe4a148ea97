"""Finds the lines of a node's journal that are unrelated to etcd.

Any program can hit an expired certificate or a full disk, and containerd and Docker can even crash
in etcd's libraries. Such errors must not lead to advice to repair etcd.

A line's tag is the program name that the journal puts before it, as in ``sshd[812]:``.
"""

from typing import Final, NamedTuple

from etcdscope.clients.etcd.logs.wrappings import CLIENT_PROGRAM
from etcdscope.model.text.regex import regex
from etcdscope.model.values.logs import FATAL_LEVELS
from etcdscope.tools.explain.paste.reading.evidence import PastedText, SeenLine

_TAG: Final = regex(
    r'^[^"{]{0,120}?(?<![^\s/])(?![Tt]race\[)([\w.@\-]++)\[\d++\]: '
    r'|"SYSLOG_IDENTIFIER" ?: ?"([\w.@\-]++)"'
)
_LOGGED_BY_ETCD: Final = regex(
    r'local-member-id|(?:caller\\?":\\?"| [A-Z] \| )'
    r"(?:etcdserver|etcdmain|rafthttp|embed|mvcc|wal/|traceutil|v3rpc)"
)
# Programs that run etcd or report on it.
_RUNS_ETCD: Final = regex(r"etcd|k3s|rke2|k0s|microk8s|^systemd$|^kernel$")
# Programs that are unrelated to etcd, unless they forward the output of its container.
_UNRELATED: Final = regex(
    r"^(?:containerd|dockerd|crio|buildkitd|consul|nomad|vault|influxd|loki|prometheus|snapd|sshd)$"
    r"|exporter$"
)
# Shells and container runtimes, under whose name the journal has the output of other programs.
_FORWARDS: Final = regex(r"(?:^|\.)(?:ba)?sh$|docker|podman|conmon|rkt|^env$|^[0-9a-f]{12}$")
_WRITERS: Final = {"klog": "a Kubernetes component", CLIENT_PROGRAM: "an application"}
_MENTIONS_ETCD: Final = regex(
    r"(?i)(?<![a-z])(?<!go\.)etcd|:23(?:79|8\d|99)\b|/registry/"
    r"|storage backend|data ?store|/member/|/server/db/|\.(?:db\.)?part\b"
)
# A controller's exit, which newer releases log as a mere error, and gRPC to any TCP port.
_MAY_CONCERN_ETCD: Final = regex(r'[Ll]eaderelection lost|failed to connect to \{Addr: "[^/"]++"')
# The log formats of Kubernetes, containerd, Talos, k3s and their HTTP servers; not those of etcd.
_OTHER_FORMAT: Final = regex(
    r'(?:^|\s|"log":")(?:[IWE]\d{4} \d\d:|time="\d{4}-|http: |\{"ts":\d|\[talos\] )'
    r'|,"time":"[^"]{20,40}"\}$'
)
# Messages about Kubernetes managing its pods, which can appear in any log.
_POD_MESSAGES: Final = (
    "failed calling webhook", "conversion webhook", "metrics.k8s.io", "pullimage", "subpath",
    "failed to get image", "failed to pull ", "sandbox for pod", "kubernetes.io/csi",
    "/kubelet/plugins", "device plugin", "forwarding port", "fsnotify", "konnectivity", ":10250/",
    "from runtime service failed",
)  # fmt: skip
_ETCD_POD: Final = regex(r'[/"(\-]etcd\b|:23(?:79|80)\b')  # its image, its name, its ports
_MIN_WHOLE_LOG_LINES: Final = 40
_UNTAGGED: Final = "Kubernetes"
_MAX_EXCERPT_LINES: Final = 100  # a shorter text without journal tags is an excerpt


class OtherProgram(NamedTuple):
    """The program that logged a line.

    ``unrelated`` means that even errors from etcd's libraries concern the program's own data.
    """

    program: str
    unrelated: bool = False


def find_other_programs(text: PastedText) -> dict[int, OtherProgram]:
    """Return the program of each line that is neither from nor about etcd, by line number.

    If the text has no line from etcd, an unknown program may be etcd's start script or client.
    """
    tagged = [(journal_tag(line), line) for line in text.lines]
    found = {
        line.number: OtherProgram(tag or _UNTAGGED)
        for tag, line in tagged
        if _is_about_other_pods(line)
    }
    if is_whole_log(text):
        found |= {
            line.number: OtherProgram(tag or _UNTAGGED)
            for tag, line in tagged
            if is_about_other_work(line)
        }
    if text.total < _MAX_EXCERPT_LINES and not any(tag for tag, _ in tagged):
        return found
    etcd_tags = {tag for tag, line in tagged if "etcd" in tag or _LOGGED_BY_ETCD.search(line.raw)}
    mentions = {line.number: tag for tag, line in tagged if _MENTIONS_ETCD.search(line.full_text)}
    client_tags = {tag for tag, line in tagged if ":2379" in line.full_text}
    involved = {"", *etcd_tags, *mentions.values()}
    for tag, line in tagged:
        if line.number in mentions or "etcd" in tag:
            continue
        if tag not in etcd_tags | client_tags and _UNRELATED.search(tag):
            found[line.number] = OtherProgram(tag, unrelated=True)
        elif etcd_tags and (
            _is_from_other_component(line) or not (tag in involved or _RUNS_ETCD.search(tag))
        ):
            found[line.number] = OtherProgram(tag or _UNTAGGED)
    return found


def is_whole_log(text: PastedText) -> bool:
    """Return whether a text is too long for a user to have picked its lines for what they say."""
    return text.total >= _MIN_WHOLE_LOG_LINES


def is_about_other_work(line: SeenLine) -> bool:
    """Return whether Kubernetes or a container runtime logs a nonfatal line without etcd in it."""
    text = line.full_text
    may_matter = _MENTIONS_ETCD.search(text) or _MAY_CONCERN_ETCD.search(text)
    return _is_from_other_component(line) and not may_matter


def writer_of(line: SeenLine) -> str:
    """Return the program that logged a line, as far as its tag or its format shows it."""
    if _LOGGED_BY_ETCD.search(line.raw):
        return "etcd"
    return journal_tag(line) or _WRITERS.get(line.parsed.program, line.parsed.program)


def foreign_program(line: SeenLine) -> str:
    """Return the tag of a line that has no log format, unless that program may be running etcd."""
    tag = "" if line.parsed.level or line.parsed.fields else journal_tag(line)
    return "" if _RUNS_ETCD.search(tag) or _FORWARDS.search(tag) else tag


def journal_tag(line: SeenLine) -> str:
    found = ("]: " in line.raw or "SYSLOG_" in line.raw) and _TAG.search(line.raw)
    return found[1] or found[2] if found else ""


def _is_about_other_pods(line: SeenLine) -> bool:
    lower = line.full_text.lower()
    other = any(words in lower for words in _POD_MESSAGES) and not _LOGGED_BY_ETCD.search(line.raw)
    return other and not _ETCD_POD.search(lower)


def _is_from_other_component(line: SeenLine) -> bool:
    """Return whether a program that runs or uses etcd logs a nonfatal line about other work."""
    forwarded = "component=etcd" in line.raw or _LOGGED_BY_ETCD.search(line.raw)
    nonfatal = line.parsed.level not in FATAL_LEVELS or "Observed a panic" in line.raw
    return bool(_OTHER_FORMAT.search(line.raw)) and nonfatal and not forwarded
