"""Events from the members' logs, for detectors.

etcd's log is evidence, not a diagnosis: it blames a slow disk when CPU is missing, and a clock when
packets are lost. No finding repeats such guesses.

A writer is the etcd process that wrote a log. It is identified by its member id, or by ``log:NAME``
while that id is unknown.
"""

from collections.abc import Iterator

from etcdscope.model.finding import Evidence, Subject
from etcdscope.model.signal import LOG_EVENT
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.window import Window, cached_per_window
from etcdscope.model.values.logs import SERVER_READY, SERVER_STARTING, LogEvent

_LOG_PREFIX = "log:"
# A process exits this soon after a fatal log line. A later response comes from the next process.
EXIT_DELAY_SECONDS = 2.0


@cached_per_window
def writers(window: Window) -> tuple[str, ...]:
    """Return the logs that were read: hex member ids, or ``log:NAME`` if the id is not known."""
    names = (name for name, signal in window.series if signal is LOG_EVENT)
    return tuple(dict.fromkeys(_member_of(window, name) or name for name in names))


def events(
    window: Window, writer: str, *kinds: str, within: float | None = None
) -> tuple[LogEvent, ...]:
    """Return the writer's events of these kinds, oldest first.

    ``within``: seconds before now, by the events' own time; None for all.
    """
    oldest = float("-inf") if within is None else window.now - within
    names = [writer, *_logs_of(window, writer)]
    matching = [
        point.value
        for name in names
        for kind in kinds
        for point in window.points(name, LOG_EVENT, kind)
        if isinstance(point.value, LogEvent) and point.value.at >= oldest
    ]
    return tuple(sorted(matching, key=lambda event: (event.at, event.kind)))


@cached_per_window
def exit_events(window: Window, member: str) -> tuple[LogEvent, ...]:
    """Return the exit messages that the member logged since its last response, oldest first."""
    return exit_events_since(
        window, member, (window.last_response_at(member) or 0.0) - EXIT_DELAY_SECONDS
    )


def exit_events_since(window: Window, member: str, since: float) -> tuple[LogEvent, ...]:
    """Return the exit messages that the member logged after ``since``, oldest first."""
    matching = [
        event
        for name in (member, *_logs_of(window, member))
        for kind in window.keys(name, LOG_EVENT)
        for event in window.values(name, LOG_EVENT, kind, over=window.now - since)
        if isinstance(event, LogEvent) and event.ends and event.at > since
    ]
    return tuple(sorted(matching, key=lambda event: (event.at, event.kind)))


def last_event(
    window: Window, writer: str, *kinds: str, within: float | None = None
) -> LogEvent | None:
    """Return the writer's newest event of these kinds."""
    matching = events(window, writer, *kinds, within=within)
    return matching[-1] if matching else None


def fatal_event(window: Window, writer: str, *kinds: str) -> LogEvent | None:
    """Return the last event of a crashed process; None if the member runs again or was removed."""
    event = last_event(window, writer, *kinds)
    removed = (
        window.members and not writer.startswith(_LOG_PREFIX) and window.member(writer) is None
    )
    if event is None or removed:
        return None
    responded_at = window.last_response_at(writer)
    if responded_at is not None and responded_at > event.at + EXIT_DELAY_SECONDS:
        return None
    ready = last_event(window, writer, SERVER_READY)
    return event if ready is None or ready.at <= event.at else None


def last_exit_event(window: Window, member: str) -> LogEvent | None:
    """Return the member's last exit message, unless it has responded since."""
    return next(reversed(exit_events(window, member)), None)


def count_starts(window: Window, writer: str, over: float) -> int:
    """Return the number of process starts in the last ``over`` seconds."""
    return sum(event.count for event in events(window, writer, SERVER_STARTING, within=over))


def writer_subject(window: Window, writer: str) -> Subject:
    """Return the subject of a writer's findings."""
    return Subject.endpoint(writer) if writer.startswith(_LOG_PREFIX) else Subject.member(writer)


def writer_label(window: Window, writer: str) -> str:
    """Return the writer's member name, else the name of its log."""
    if window.member(writer):
        return window.label(writer)
    return next(_logs_of(window, writer), writer).removeprefix(_LOG_PREFIX)


def event_evidence(
    window: Window, writer: str, event: LogEvent, value: float | str | None = None
) -> Evidence:
    """Return the event as evidence: message, time and count."""
    ago = max(window.now - event.at, 0.0)
    repeats = f"{event.count} times, last " if event.count > 1 else ""
    message = "; ".join(part for part in (event.text, event.error) if part)
    return Evidence(
        event.kind.replace("-", "_"),
        value if value is not None else message or event.kind,
        source=LOG_EVENT.source,
        member="" if writer.startswith(_LOG_PREFIX) else writer,
        says=f"{repeats}{ago:.0f} s ago",
    )


def _member_of(window: Window, name: str) -> str:
    if not name.startswith(_LOG_PREFIX):
        return name
    target = window.targets.get((SourceName.LOGS, name))
    return target.member if target else ""


def _logs_of(window: Window, member: str) -> Iterator[str]:
    """Yield the names of a member's logs from before its id was known."""
    for target in window.targets.values():
        name = target.endpoint
        if target.source is SourceName.LOGS and target.member == member and name != member:
            yield name
