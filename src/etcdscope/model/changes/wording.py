"""The sentences about a summary of changes, which commands, incidents and the web UI share."""

from typing import Final

from etcdscope.model.changes.summary import ChangeRow, ChangeSummary, DeletionBurst
from etcdscope.model.text.formatting import count, elapsed, join_with_and, share
from etcdscope.model.text.keys import OTHER_KEYS
from etcdscope.model.text.printable import one_line

UNKNOWN_WRITER: Final = "unknown"
# A writer that has been idle for longer has stopped. Node leases are renewed every 10 s.
_ACTIVE_SECONDS: Final = 15.0
_MAX_NAME_CHARS, _MAX_NAMES = 120, 3
_NUMBERS: Final = dict(
    enumerate(("three", "four", "five", "six", "seven", "eight", "nine", "ten"), 3)
)
_KINDS: Final = {
    kind.lower(): kind
    for kind in ("ConfigMaps", "Deployments", "Events", "Leases", "Nodes", "Pods", "Secrets")
}


def change_headline(summary: ChangeSummary) -> str:
    """Return who writes most, without a full stop."""
    row = summary.loudest
    if row is None:
        if not summary.complete:
            return "Not all changes of this period have been read"
        is_cut_off = summary.oldest_revision >= max(summary.from_revision, 2)
        reach = " in the revisions that are not compacted" if is_cut_off else ""
        if summary.deletions:
            return f"Nothing was written, and {plural(summary.deletions, 'key')} deleted{reach}"
        return f"Nothing was written or deleted{reach}"
    stopped = (summary.until or 0) - (row.last_at or 0) > _ACTIVE_SECONDS
    rate = None if stopped else row.per_second
    if 2 * row.created > row.writes:
        action = "has created" if rate else "created"
        pace = "" if row.undated else _period(summary)
        pace += ", {} {}".format(*_frequency(rate)) if rate else ""
    else:
        action = "rewrites" if rate else "rewrote"
        number, unit = _frequency(rate) if rate else (row.writes, "")
        pace = f"{_times(number)} {unit}".rstrip()
    return (
        f"{_short(row.writer) or 'An unknown client'} {action} {_objects(row)}{pace}:"
        f" {share(row.bytes, summary.bytes)} of the bytes written"
        f"{'' if summary.complete else ' in the part that was read'}"
    )


def period_headline(summary: ChangeSummary) -> str:
    """Return the sentence that answers a question about a period."""
    row = summary.loudest
    is_undated = row is not None and 2 * row.undated > row.writes
    return f"{change_headline(summary)}{', at unknown times' * is_undated}."


def _period(summary: ChangeSummary) -> str:
    """The count is that of the period which was read, and not all that the writer has created."""
    since, until = summary.since, summary.until
    return f" within {elapsed(until - since)}" if since and until else ""


def describe_keys(row: ChangeRow) -> str:
    """Return "configmaps in team-3", or the prefix."""
    if not row.resource:
        return _short(row.prefix) or OTHER_KEYS
    return f"{_short(row.resource)}{_where(row)}"


def describe_burst(burst: DeletionBurst) -> str:
    """Return "namespace shop, 301 keys"."""
    keys = plural(burst.keys, "key")
    named = [
        f"{kind}{'s' * (len(names) > 1)} {_some(names)}"
        for kind, names in (("namespace", burst.namespaces), ("CRD", burst.definitions))
        if names
    ]
    under = f" under {_short(burst.prefix)}" if burst.prefix else ""
    text = ", ".join([*named, keys]) if named else f"{keys}{under}"
    if rewritten := burst.keys - burst.missing:
        text += f" ({count(rewritten)} written again since)"
    return f"{text}; it may have begun earlier" if burst.truncated else text


def plural(number: int, noun: str) -> str:
    return f"{count(number)} {noun}{'' if number == 1 else 's'}"


def _objects(row: ChangeRow) -> str:
    if row.keys == 1 and row.top_key:
        return _short(row.top_key)
    if not row.resource:
        return plural(row.keys, "key") + (f" under {_short(row.prefix)}" if row.prefix else "")
    return f"{count(row.keys)} {_KINDS.get(row.resource) or _short(row.resource)}{_where(row)}"


def _where(row: ChangeRow) -> str:
    place = plural(row.namespaces, "namespace") if row.namespaces else _short(row.namespace)
    return (f" in {place}" if place else "") + (" (encrypted)" if row.encrypted else "")


def _frequency(per_second: float) -> tuple[int, str]:
    for seconds, unit in ((1, "a second"), (60, "a minute")):
        if per_second * seconds >= 1.5:
            return round(per_second * seconds), unit
    return max(round(per_second * 3600), 1), "an hour"


def _times(number: int) -> str:
    """Digits need a comma before them, since a name such as team-3 may precede."""
    if number <= 2:
        return " once" if number == 1 else " twice"
    return f" {_NUMBERS[number]} times" if number in _NUMBERS else f", {count(number)} times"


def _some(names: tuple[str, ...]) -> str:
    more = len(names) - _MAX_NAMES
    return join_with_and([*map(_short, names[:_MAX_NAMES]), *([f"{more} more"] * (more > 0))])


def _short(name: str) -> str:
    return one_line(name, _MAX_NAME_CHARS)
