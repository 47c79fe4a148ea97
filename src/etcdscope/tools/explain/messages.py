"""Pages of etcd's log messages, found by the message or a whole log line."""

from functools import cache

from etcdscope.clients.etcd.logs.messages import is_foreign, kind_of, recognise
from etcdscope.core.reference import messages, steps
from etcdscope.core.reference.entries import MessageEntry
from etcdscope.model.incident import Step
from etcdscope.model.values.logs import UNKNOWN
from etcdscope.tools.explain.page import ManualPage, entry_page, releases

# Without steps of its own, a page shows the first step of up to this many causes.
_MOST_BORROWED = 3
# Shorter messages are too common to identify within a longer text.
_SPECIFIC = 12
# Go's errors have four or five; each is looked up with all that follow it.
_MOST_PARTS = 16
# Minimum length of a message that a pager has cut off.
_MIN_START = 20


def line_page(text: str) -> ManualPage | None:
    """Return the page of a whole message, or of the message in a log line."""
    name = text if text in messages() else _recognised(text)
    return known_message_page(name, text) if name else None


def message_page(text: str) -> ManualPage | None:
    """Return the page of a message or of a part of one."""
    name = _quoted(text)
    return line_page(text) or (known_message_page(name, text) if name else None)


def _recognised(text: str) -> str:
    found = (recognise(text)[0], _of_line(text), _innermost(text))
    known = [name for name in found if name and name != UNKNOWN]
    # Prefer a specific entry to a kind: "removed all voters" to "panic".
    return next((name for name in known if messages()[name].kind), known[0] if known else "")


def _quoted(text: str) -> str | None:
    lower = text.lower()
    inside = [known for known in _by_text() if len(known) >= _SPECIFIC and known in lower]
    inside = [known for known in inside if not is_foreign(known, lower)]
    return _by_text()[max(inside, key=len)] if inside else _cut_off(lower)


def _cut_off(lower: str) -> str | None:
    """Return the entry of a message without its end: `journalctl` prints ">" instead."""
    left = lower.rstrip(">…")
    if left == lower:
        return None
    for text, name in _by_text().items():
        at = left.rfind(text[:_MIN_START])
        if at >= 0 and len(left) - at >= _MIN_START and text.startswith(left[at:]):
            return name
    return None


def _of_line(text: str) -> str:
    """Return the entry of a whole log line in any format, by its message and fields."""
    from etcdscope.clients.etcd.logs.reader import Reader
    from etcdscope.clients.etcd.logs.wrappings import fields_of, unwrap

    event = Reader().read(text, 0.0)
    if event is None:
        return UNKNOWN
    fields = fields_of(unwrap(text)) or {}
    if cause := _innermost(str(fields.get("error") or fields.get("panic") or event.error)):
        return cause  # the error is more specific than a message like "discovery failed"
    said = str(fields.get("msg", event.text))
    if not said.strip():  # JSON without a message
        return UNKNOWN
    name, _ = recognise(said, fields)
    return name if kind_of(name) == event.kind else event.kind  # the error may determine the kind


def _innermost(error: str) -> str:
    """Return the entry of an error's last part that has one: Go writes "what: why: why that"."""
    parts = error.split(": ")[-_MOST_PARTS:]
    ends = (": ".join(parts[start:]) for start in reversed(range(len(parts))))
    found = (recognise(end)[0] for end in ends if not is_foreign(end, error))
    return next((name for name in found if name != UNKNOWN and messages()[name].kind), "")


@cache
def _by_text() -> dict[str, str]:
    # Entries that ask for fields as well come first, so that the others replace them.
    entries = sorted(messages().items(), key=lambda entry: not entry[1].where)
    return {text.lower(): name for name, one in entries for text in one.messages}


def known_message_page(name: str, text: str) -> ManualPage:
    """Return the page of an entry, under that one of its messages which is most like the text."""
    entry = messages()[name]
    kind = messages()[kind_of(name)]
    causes = entry.causes or kind.causes
    shown = max(entry.messages, key=lambda one: max(_shared(one, text), 0), default=name)
    facts, runbook = _facts(entry, kind_of(name), shown), _runbook(entry, causes)
    return entry_page(entry, shown, "message", "etcd's log", facts, runbook=runbook, causes=causes)


def _shared(message: str, text: str) -> int:
    """Return how many of its letters the text has, less those that it lacks, by whole words."""
    said = text.replace('"', " ").split()
    words = [word for word in message.split() if "%" not in word]
    return sum(len(word) if word in said else -len(word) for word in words)


def _facts(entry: MessageEntry, kind: str, shown: str) -> dict[str, str]:
    return {
        "Kind": kind,
        "Level": entry.level or "",
        "Fields": "; ".join(f"{field}: {means}" for field, means in entry.fields.items()),
        "Importance": "shown on the timeline of incidents"
        if entry.timeline or messages()[kind].timeline
        else "not shown on the timeline of incidents",
        "Harmless": entry.harmless,
        "etcd": releases(entry.since, entry.until),
        "Similar": "; ".join([one for one in entry.messages if one != shown][:3]),
        "Source": entry.source,
    }


def _runbook(entry: MessageEntry, causes: tuple[str, ...]) -> tuple[Step, ...]:
    if entry.steps:
        return steps(entry.steps)
    from etcdscope.tools.explain.causes import first_steps

    return tuple(dict.fromkeys(first_steps(causes[:_MOST_BORROWED])))
