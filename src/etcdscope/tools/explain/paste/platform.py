"""Detects the platform that runs etcd, and its data directory, from a pasted text.

``core/reference/places.toml`` has three kinds of patterns, or markers, for each platform. ``seen``
patterns identify the platform, and ``hints`` only suggest it. ``hosted`` patterns identify an
application's own etcd, and take precedence unless the text shows the etcd of the node.
"""

import re
from collections.abc import Sequence
from functools import cache, partial
from typing import Final

from etcdscope.core.reference import places
from etcdscope.core.reference.entries import PlaceEntry
from etcdscope.core.reference.patterns import Patterns
from etcdscope.model.incident import Step
from etcdscope.model.knowledge.place import platform_from_flags
from etcdscope.model.text.regex import regex
from etcdscope.tools.explain.paste.reading.evidence import PastedText
from etcdscope.tools.explain.paste.reading.unrelated_lines import journal_tag

_MAX_SCANNED_LINES: Final = 500
_NODE_RUNTIMES: Final = ("docker", "systemd")  # these also appear on any node that runs pods
_STATEFULSET, _CHART = ("statefulset", False), ("bitnami", False)  # the chart creates one
# These identify the node's own etcd, even if the log also names an application.
_HOST_ETCD: Final = regex(r" (?:etcd|k3s|k0s)\[\d|/etc/kubernetes/pki/etcd|/server/db/etcd")
_NEGATED_PLATFORM: Final = regex(
    r"(?:[Nn]ot(?: using| on)?|(?:migrat|mov|switch)ed from) (?i:k[03]s|rke2?|talos|kubeadm)\b"
)
_HOSTNAME: Final = regex(r":\d\d [\w.\-]++ (?=\S{1,40}\[\d)|@[\w.\-]++(?=[: ][~/])")
_RUNS_IN_FLAG: Final = regex(r"--runs-in[ =](\w+)")  # the web search box has no separate flags


def resolve_platform(paste: PastedText) -> tuple[str, PlaceEntry | None]:
    """Return the platform that the user specified, or else the detected one."""
    name = paste.runs_in or detect_platform(paste)[0]
    return name, places().get(name)


def detect_platform(paste: PastedText) -> tuple[str, bool]:
    """Return the platform that the text indicates, and whether that is only a guess."""
    lines = paste.lines[:_MAX_SCANNED_LINES]
    if any(journal_tag(line) == "etcd" for line in lines):
        # Docker or a kubelet in the same journal says nothing about how etcd runs.
        lines = [line for line in lines if "etcd" in line.raw or not journal_tag(line)]
    # An etcd that systemd runs beside Kubernetes often has its certificates at kubeadm's paths.
    text = "\n".join(
        line.raw.replace("/etc/kubernetes/pki", "") if " etcd[" in line.raw else line.raw
        for line in lines
    )
    if (name := "".join(_RUNS_IN_FLAG.findall(text)[-1:])) in places():
        return name, False
    text = _NEGATED_PLATFORM.sub("", text)
    without_hosts = _HOSTNAME.sub(" ", text)  # host names are arbitrary
    found = _patterns().found_in(without_hosts) or (
        without_hosts != text and _patterns().found_in(text)
    )
    markers = [_markers()[index] for index in found or ()]
    if not _HOST_ETCD.search(text):
        markers.sort(key=lambda marker: marker[0] not in places()[marker[1]].hosted)
    detected = [marker[1:] for marker in markers]
    if detected[:1] == [_STATEFULSET] and _CHART in detected:
        return _CHART
    return detected[0] if detected else (platform_from_flags([text]), False)


@cache
def _markers() -> list[tuple[str, str, bool]]:
    """Return (pattern, platform, is only a hint) for each marker, most specific first."""
    markers = [
        (pattern, name, pattern in platform.hints)
        for name, platform in places().items()
        for pattern in platform.hosted + platform.seen + platform.hints
    ]
    return sorted(markers, key=lambda marker: (marker[1] in _NODE_RUNTIMES, marker[2]))


@cache
def _patterns() -> Patterns:
    return Patterns([f"(?m){pattern}" for pattern, _, _ in _markers()])


def relocate_paths(steps: Sequence[Step], paste: PastedText) -> Sequence[Step]:
    """Put the data directory from the log into the steps. The default one may hold stale data."""
    platform = resolve_platform(paste)[1]
    # ``moved`` maps each default path to a pattern that finds the actual path in the log.
    for default, pattern in platform.moved.items() if platform else ():
        lines = paste.last_start or paste.lines
        seen = {path for line in lines for path in re.findall(pattern, line.full_text)}
        if len(seen) == 1 and default not in seen:
            relocate = partial(_replace_path, default=default, actual=min(seen))
            steps = [step.reworded(relocate(step.say), relocate(step.run)) for step in steps]
    return steps


def _replace_path(text: str, default: str, actual: str) -> str:
    text = text.replace(default, actual)
    return text.replace("server --cluster-reset", f"server --data-dir {actual} --cluster-reset")
