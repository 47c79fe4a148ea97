"""The text of a summary: its incidents by state and cause, and what they have in common."""

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Final

from etcdscope.agent.sinks import wording
from etcdscope.agent.sinks.notification import Notification, Summary
from etcdscope.model.finding import Severity
from etcdscope.model.incident import EventKind
from etcdscope.model.text.printable import one_line

NAMES_PER_LINE: Final = 10
# A text that is too long names fewer clusters of each group.
_NAME_LIMITS: Final = (300, 200, 150, 100, 75, 50, 40, 30, 20, 10, 5)


class _State(StrEnum):
    """What has happened to an incident since the previous message."""

    NEW = "new"
    UPDATED = "updated"
    STILL_OPEN = "still open"
    MERGED = "merged"
    SHORT_LIVED = "started and resolved"
    RESOLVED = "resolved"
    CLOSED = "closed without a recovery"


_IN_TITLE: Final = {
    _State.MERGED: "merged",
    _State.SHORT_LIVED: "resolved",
    _State.RESOLVED: "resolved",
    _State.CLOSED: "closed",
}


@dataclass(frozen=True, slots=True)
class _Group:
    """The latest notifications of incidents that are alike. ``severity``: None if resolved."""

    state: _State
    severity: Severity | None
    cause: str
    latest: Sequence[Notification]


def severity(summary: Summary) -> Severity | None:
    """Return the highest severity of the open incidents."""
    return _groups(summary)[0].severity


def title(summary: Summary) -> str:
    groups = _groups(summary)
    causes = {group.cause for group in groups}
    topic = groups[0].cause if len(causes) == 1 else f"{len(causes)} causes"
    counts = Counter(_IN_TITLE.get(group.state, "firing") for group in groups for _ in group.latest)
    if groups[0].severity is None:
        ended = "Closed" if "closed" in counts else "Resolved"
        return f"[{_scope(summary)}] {ended}: {counts.total()} incidents, {topic}"
    states = ", ".join(f"{count} {state}" for state, count in counts.items())
    return f"[{_scope(summary)}] {groups[0].severity}: {states}, {topic}"


def _scope(summary: Summary) -> str:
    scopes = {
        one_line(one.cluster_title, wording.MAX_SCOPE_CHARACTERS): one.thread.agent
        for one in summary.notifications
    }
    if len(scopes) == 1:
        return next(iter(scopes))
    clusters = [name for name, agent in scopes.items() if not agent]
    named = clusters[0] if len(clusters) == 1 else f"{len(clusters)} clusters"
    return f"{named} and the agent" if any(scopes.values()) else named


def versions(summary: Summary, command: str) -> Iterator[list[str]]:
    """Yield the text for a chat, and then ever shorter versions of it."""
    groups, all_names = _groups(summary), len(summary.notifications)

    def version(max_names: int, *, with_examples: bool) -> list[str]:
        lines: list[str] = []
        for group in groups:
            lines += (*_introduction(group), *_names(group, max_names))
            if with_examples:
                lines += _example(group, command)
        return [one_line(line) for line in lines if line]

    yield version(all_names, with_examples=True)
    yield version(all_names, with_examples=False)
    for max_names in _NAME_LIMITS:
        yield version(max_names, with_examples=True)
    yield version(_NAME_LIMITS[-1], with_examples=False)


def full_details(summary: Summary, command: str) -> list[str]:
    """Return the text for an e-mail, which has room for every incident and its link."""
    lines: list[str] = []
    for group in _groups(summary):
        lines += (*_introduction(group), *_example(group, command), "")
        for one in group.latest:
            lines.append(f"• {one.cluster_title}: {wording.headline(one)}")
            if one.thread.url:
                lines.append(f"  {one.thread.url}")
        lines.append("")
    return [one_line(line) for line in lines]


def _groups(summary: Summary) -> list[_Group]:
    """Return the critical incidents first, and the resolved ones last."""
    by_incident = defaultdict[tuple[str, str], list[Notification]](list)
    for one in summary.notifications:
        by_incident[one.cluster_title, one.about.id].append(one)
    by_group = defaultdict[tuple[_State, Severity | None, str], list[Notification]](list)
    for _, notifications in sorted(by_incident.items()):
        last = notifications[-1]
        level = None if last.resolved else last.about.severity
        by_group[_state(notifications), level, last.about.cause].append(last)
    groups = [_Group(*key, latest) for key, latest in by_group.items()]
    return sorted(groups, key=_sort_key)


def _sort_key(group: _Group) -> tuple[bool, int, int]:
    return group.severity is not Severity.CRITICAL, [*_State].index(group.state), -len(group.latest)


def _state(notifications: Sequence[Notification]) -> _State:
    if notifications[-1].about.merged_into:
        return _State.MERGED
    started = notifications[0].kind is EventKind.OPENED
    if notifications[-1].kind is EventKind.CLOSED:
        if wording.state(notifications[-1]) != wording.RESOLVED:
            return _State.CLOSED
        return _State.SHORT_LIVED if started else _State.RESOLVED
    if started:
        return _State.NEW
    return _State.STILL_OPEN if all(one.reminder for one in notifications) else _State.UPDATED


def _introduction(group: _Group) -> Iterator[str]:
    level = "" if group.severity is None else f" ({group.severity})"
    since = wording.utc_time(min(one.about.since for one in group.latest))
    yield f"{len(group.latest)} {group.state}: {group.cause}{level}, started {since}"
    if shared := ", ".join(_shared(group.latest)):
        yield one_line(f"In common: {shared}", wording.MAX_CONTEXT_CHARACTERS)


def _shared(latest: Sequence[Notification]) -> Iterator[str]:
    """Yield the locations and labels that most of the incidents have."""
    counts = Counter(
        pair for one in latest for pair in {**one.thread.location, **one.thread.labels}.items()
    )
    for (name, value), count in counts.most_common():
        if count > max(1, len(latest) / 2):
            yield f"{name}={value}" + (f" ({count} of them)" if count < len(latest) else "")


def _names(group: _Group, max_names: int) -> Iterator[str]:
    names = [*dict.fromkeys(one.cluster_title for one in group.latest)]
    shown = names[:max_names]
    for start in range(0, len(shown), NAMES_PER_LINE):
        yield f"• {', '.join(shown[start : start + NAMES_PER_LINE])}"
    if len(names) > len(shown):
        yield f"• and {len(names) - len(shown)} more"


def _example(group: _Group, command: str) -> Iterator[str]:
    first = group.latest[0]
    if group.severity is not None:
        prefix = f"For example {first.cluster_title}: " if len(group.latest) > 1 else ""
        yield f"{prefix}{wording.headline(first)}"
        yield wording.summary(first)
        yield from wording.impact(first.about)
        yield from wording.first_step(first.about, command)
    elif group.state is _State.CLOSED:
        yield f"{first.cluster_title}: {first.about.note}"
    elif len(group.latest) == 1:
        yield f"{wording.state(first)}: {wording.headline(first)}"
