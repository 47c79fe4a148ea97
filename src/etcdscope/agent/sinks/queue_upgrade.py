"""Converts a queue file of an earlier release. The rest of the package knows only today's format.

All changes and the new format number are written in one transaction, so that an interrupted
conversion begins again at the next start. A release passed on what its predecessors had queued, and
each step therefore looks at the values rather than at the format number.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, Final, TypeVar

import msgspec

from etcdscope.agent.sinks.alert_identity import AlertIdentity
from etcdscope.agent.sinks.alert_keys import AlertKeys
from etcdscope.agent.sinks.compression import compress
from etcdscope.agent.sinks.deliver import ReceiverQueue, encode_event
from etcdscope.agent.sinks.notification import Notification, NotificationThread
from etcdscope.agent.sinks.queue_file import FORMAT, QueueEntry, QueueFile, QueueFileError
from etcdscope.agent.sinks.succession import fingerprint, successors
from etcdscope.agent.sinks.tracking import TrackedIncident
from etcdscope.inputs import zstd
from etcdscope.model.finding import Severity
from etcdscope.model.incident import Event, EventKind
from etcdscope.model.records import replace
from etcdscope.model.stored_incident import completed_incident

AnyEvent = TypeVar("AnyEvent", bound=Event)

# Version 0.1 queued notes for these too, and left them out at the delivery.
_CHATS: Final = frozenset({"slack", "google-chat", "ntfy"})


def open_upgraded(path: Path, receivers: Mapping[str, ReceiverQueue]) -> QueueFile:
    """Open the file, and convert it if it is older. Errors: ``QueueFileError``."""
    file = QueueFile(path)
    try:
        if file.format < FORMAT:
            _upgrade(file, receivers)
    except QueueFileError:
        file.close()
        raise
    return file


def _upgrade(file: QueueFile, receivers: Mapping[str, ReceiverQueue]) -> None:
    saved_entries, saved_records = file.entries(), file.records()
    heirs = _mail_recipients(saved_records.get(("receivers", "")), receivers)
    entries = {*_with_own_queues([*_entries(saved_entries)], heirs)}
    file.upgrade(
        added=entries.difference(saved_entries),
        removed=[(entry.sink, entry.seq) for entry in saved_entries if entry not in entries],
        records=[*_records(saved_records, heirs)],
    )


def _kind(sink: str) -> str:
    """Return "slack" for "slack 2", and for "team: slack" of a named receiver."""
    return sink.rpartition(": ")[2].partition(" ")[0]


def _mail_recipients(
    saved_fingerprints: bytes | None, receivers: Mapping[str, ReceiverQueue]
) -> dict[str, list[str]]:
    """Return the queues of the recipients by the one that they shared in version 0.2."""
    saved: dict[str, str] = {}
    with suppress(ValueError):
        saved = msgspec.msgpack.decode(saved_fingerprints or b"", type=dict[str, str])
    renamed = successors(saved, {name: fingerprint(one) for name, one in receivers.items()}, saved)
    heirs: dict[str, list[str]] = {}
    for name in receivers.keys() - renamed.values():
        shared = receivers[name].qualified("email")
        if _kind(name) == "email" and shared in saved and shared not in renamed:
            heirs.setdefault(shared, []).append(name)
    return heirs


def _with_own_queues(
    entries: Sequence[QueueEntry], heirs: Mapping[str, Sequence[str]]
) -> Iterator[QueueEntry]:
    last_seq = max((entry.seq for entry in entries), default=0)
    for entry in entries:
        if entry.sink in heirs:
            seq = last_seq + entry.seq
            yield from (replace(entry, sink=name, seq=seq) for name in heirs[entry.sink])
        else:
            yield entry


def _entries(entries: Sequence[QueueEntry]) -> Iterator[QueueEntry]:
    messages: dict[QueueEntry, Notification] = {}
    for entry in entries:
        if _kind(entry.sink) == "remote":  # version 0.1 did not compress the requests
            is_compressed = entry.body.startswith(zstd.MAGIC)
            yield entry if is_compressed else replace(entry, body=compress(entry.body))
            continue
        try:
            message = msgspec.msgpack.decode(entry.body, type=Notification)
            messages[entry] = _completed(message, msgspec.msgpack.decode(entry.body))
        except ValueError:  # its delivery reports the error
            yield entry
    ended = {(e.sink, m.about.id) for e, m in messages.items() if m.kind is EventKind.CLOSED}
    for entry, message in messages.items():
        if message.incident is None:
            yield entry
        elif message.about.severity > Severity.INFO or _kind(entry.sink) not in _CHATS:
            yield replace(entry, body=encode_event(_queued(message, entry.sink, ended)))


def _completed(event: AnyEvent, stored: Mapping[str, Any]) -> AnyEvent:
    if event.incident is None:
        return event
    return replace(event, incident=completed_incident(event.incident, stored["incident"]))


def _queued(message: Notification, sink: str, ended: Collection[tuple[str, str]]) -> Notification:
    """Version 0.1 saved no open incidents, so nothing would end those that are over by now.

    Alertmanager therefore gets their messages as ends. Under another id, they do not resolve the
    alert of an incident that the agent continues.
    """
    incident = message.about
    if _kind(sink) == "alertmanager" and not (message.thread.key or (sink, incident.id) in ended):
        twin = replace(incident, id=f"{incident.id}/queued")
        message = replace(message, kind=EventKind.CLOSED, incident=twin)
    return _notification(message, sink)


def _notification(message: Notification, sink: str) -> Notification:
    """Write out the thread, the labels and the keys under which the receiver knows the incident."""
    incident, thread, keys = message.about, message.thread, message.keys
    # Up to version 0.6, an alert had the key of its thread. Apprise got none, and chose its own.
    key = "" if _kind(sink) == "apprise" else thread.key
    if not thread.key:  # version 0.1
        cluster = incident.cluster_name or incident.cluster
        thread = NotificationThread(incident.id, cluster, incident.title, incident.opened_at)
    return replace(
        message,
        thread=thread,
        alert=message.alert or AlertIdentity(*incident.fault),  # up to version 0.5
        keys=AlertKeys(keys.current or key, tuple(one or key for one in keys.replaced)),
    )


def _records(
    records: Mapping[tuple[str, str], bytes], heirs: Mapping[str, Sequence[str]]
) -> Iterator[tuple[tuple[str, str], bytes | None]]:
    for (kind, key), body in records.items():
        if kind == "recurring silence":  # version 0.7
            yield (kind, key), None
            yield ("silence", key), body
        elif kind == "incident":
            with suppress(ValueError):  # the router reports the error
                yield (kind, key), msgspec.msgpack.encode(_tracked(body, heirs))


def _tracked(body: bytes, heirs: Mapping[str, Sequence[str]]) -> TrackedIncident:
    tracked = msgspec.msgpack.decode(body, type=TrackedIncident)
    stored = msgspec.msgpack.decode(body)
    return replace(
        tracked,
        event=_completed(tracked.event, stored["event"]),
        sent={
            heir: _notification(_completed(last, stored["sent"][name]), name)
            for name, last in tracked.sent.items()
            for heir in heirs.get(name, [name])
        },
        behind={heir for name in tracked.behind for heir in heirs.get(name, [name])},
    )
