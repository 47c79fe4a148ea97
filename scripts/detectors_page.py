"""Generates docs/detectors.md; `make docs` runs it, and a test fails if the page is stale."""

import re
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.reference import errors
from etcdscope.tools.explain.causes import cause
from etcdscope.tools.explain.page import ManualPage

ROOT = Path(__file__).parent.parent
PAGE = ROOT / "docs/detectors.md"


@dataclass(frozen=True, slots=True)
class Chapter:
    """Families that a reader looks for in one place."""

    title: str
    families: tuple[str, ...]
    finds: str


CHAPTERS = (
    Chapter(
        "Quorum and leadership",
        ("quorum", "leadership", "elections", "split", "leader_place"),
        "lost quorum, no margin, missing or duplicate leader, settings that cause elections",
    ),
    Chapter(
        "Members",
        (
            "member",
            "isolation",
            "unserved",
            "restarts",
            "next_start",
            "process",
            "memory",
            "memory_sharing",
            "descriptors",
            "clock",
        ),
        "down, frozen, isolated or restarting members; starved CPU, memory; clocks",
    ),
    Chapter(
        "Network",
        ("cuts", "network", "latency", "saturation", "advertised", "peers"),
        "links that are cut, lossy, slow or saturated; wrong names and addresses",
    ),
    Chapter(
        "Raft and requests",
        ("raft", "clients", "writes", "reads", "watchers", "leases", "requests"),
        "writes and reads that wait or fail, and the clients that cause it",
    ),
    Chapter(
        "Disks",
        ("disk", "slowdown", "hang", "disk_space", "disk_sharing", "backend", "upkeep"),
        "slow, hung, full or shared disks; pauses during compaction, defragmentation and backups",
    ),
    Chapter(
        "Space",
        ("space", "history", "forecast"),
        "quota exhausted, near or forecast; fragmentation, missing compaction",
    ),
    Chapter(
        "What fills it",
        ("registry",),
        "event floods, orphaned custom resources, giant objects, steady growth",
    ),
    Chapter(
        "Data",
        (
            "data",
            "deletions",
            "deleted_file",
            "durability",
            "files",
            "identity",
            "copies",
            "backups",
        ),
        "diverged members, corrupt files, lost or rewound data",
    ),
    Chapter(
        "Membership and versions",
        ("membership", "forced", "versions"),
        "members that never started, stuck learners, differing lists, known bugs",
    ),
    Chapter(
        "Security",
        ("security",),
        "certificates that expire or do not match; no TLS, no authentication",
    ),
    Chapter(
        "Kubernetes",
        (
            "placement",
            "static_pods",
            "kubelets",
            "managed",
            "apiservers",
            "apiserver_certificate",
            "stored_objects",
            "apiserver_cache",
            "namespaces",
            "scopes",
            "unseen",
        ),
        "members without a node, expired leases, slow API servers, flags that differ",
    ),
    Chapter(
        "Planned work",
        ("planned",),
        "restarts, replacements and leader transfers; they send no message",
    ),
    Chapter(
        "etcdscope itself",
        ("monitor", "presence"),
        "blind spots, and whether the agent itself is healthy",
    ),
)


def page() -> str:
    """Return docs/detectors.md."""
    return "\n".join(_page()) + "\n"


def _page() -> Iterator[str]:
    yield from (
        "# What etcdscope finds",
        "",
        (
            "Generated from the detectors by `make docs`; change them in"
            " `src/etcdscope/core/detect/`, not here."
        ),
        "`etcdscope explain ID` prints such an entry, with the causes and effects of the finding.",
        (
            "Words in capitals are placeholders, which an incident replaces with the member or"
            " address."
        ),
        (
            "*Limits* lists a cause's thresholds by name, with their defaults;"
            " [the configuration](configuration.md) gives their units and shows how to change them."
        ),
        "",
    )
    for chapter in CHAPTERS:
        ids = ", ".join(f"[`{shown.name}`](#{shown.name})" for shown in _pages(chapter))
        yield f"- **{chapter.title}** ({chapter.finds}): {ids}"
    for chapter in CHAPTERS:
        yield from ("", f"## {chapter.title}")
        for shown in _pages(chapter):
            yield from _entry(shown)
    yield from _errors()


def _errors() -> Iterator[str]:
    """Yield the table that leads a search for one of etcd's errors to its causes."""
    yield from (
        "",
        "## From an error of etcd to its cause",
        "",
        "The table has only faults of the cluster, and no mistakes such as a wrong password.",
        "`etcdscope explain 'TEXT'` gives all reasons for these and other errors, and what to do.",
        "",
        "| error | possible causes |",
        "|---|---|",
    )
    for text, error in sorted(errors().items()):
        if text.startswith("etcdserver: ") and error.causes:
            yield f"| `{text}` | {', '.join(f'[`{name}`](#{name})' for name in error.causes)} |"


def _pages(chapter: Chapter) -> list[ManualPage]:
    return [
        cause(known) for family in chapter.families for known in DETECTORS if known.family == family
    ]


def _entry(shown: ManualPage) -> Iterator[str]:
    yield from ("", f"### {shown.name}", "", _plain(shown.says), "")
    titled = {**shown.facts, "Impact": shown.impact}
    yield from (f"- **{title}:** {_plain(text)}" for title, text in titled.items() if text)
    if shown.instead:
        yield from ("", "Looks like:", "")
        yield from (f"- [`{o}`](#{o}). {_plain(text)}" for o, text in shown.instead.items())
    if shown.runbook:
        yield from ("", "What to do:", "")
    for number, step in enumerate(shown.runbook, 1):
        yield f"{number}. {_plain(step.say)}"
        if step.run:
            yield from ("", "   ```", f"   {step.run}", "   ```", "")


def _plain(text: str) -> str:
    """Keep Markdown from reading signs into words such as etcd_mvcc_put_total and <id>."""
    for sign in "\\`*_<>":
        text = text.replace(sign, "\\" + sign)
    return text


def released() -> set[str]:
    """Return the ids on the page as it is: they are permanent."""
    return set(re.findall(r"^### (\S+)$", PAGE.read_text(), re.MULTILINE))


if __name__ == "__main__":
    if gone := released() - {known.id for known in DETECTORS}:
        sys.exit(f"Ids are permanent, and these have no detector any more: {', '.join(gone)}.")
    PAGE.write_text(page())
