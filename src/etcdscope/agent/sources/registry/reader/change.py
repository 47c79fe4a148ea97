"""One write or deletion without its value, and the rule that names its writer."""

from typing import Final

from msgspec import Struct

from etcdscope.agent.sources.registry.envelopes import ENCRYPTED_PREFIX
from etcdscope.agent.sources.registry.object_marks import Manager, WriteMarks, marks_of
from etcdscope.agent.sources.registry.selection import ROOT_PREFIXES
from etcdscope.clients.etcd.proto import Message

# Objects have whole seconds, and the API server takes the time before it sends the write.
_SAME_MOMENT_SECONDS: Final = 1.0
_NO_MARKS: Final = WriteMarks()
_PODS: Final = tuple(root + b"pods/" for root in ROOT_PREFIXES)


class KeyChange(Struct, frozen=True, gc=False):
    """``version`` is 0 for a deletion.

    ``is_context``: it precedes the revisions that are read, and only shows the key's former state.
    """

    key: bytes
    revision: int
    version: int = 0
    size: int = 0
    created: int = 0
    lease: int = 0
    marks: WriteMarks = _NO_MARKS
    encrypted: bool = False
    is_context: bool = False


def write_of(pair: Message, *, is_context: bool = False) -> KeyChange:
    """Convert a KeyValue."""
    key, value = pair.key, pair.value
    encrypted = value.startswith(ENCRYPTED_PREFIX)
    is_object = not encrypted and key.startswith(ROOT_PREFIXES)
    return KeyChange(
        key,
        pair.mod_revision,
        pair.version or 1,
        len(key) + len(value),
        pair.create_revision,
        pair.lease,
        marks_of(value, with_managers=True) if is_object else _NO_MARKS,
        encrypted,
        is_context,
    )


def writer_of(write: KeyChange, previous: KeyChange | None, now: float, stamped_at: float) -> str:
    """Return the field manager that made a write, or "" if the object does not prove it.

    The API server sets the time of a manager's entry in managedFields when that manager adds or
    changes a field. It does not when fields are only removed, an object is marked for deletion, or
    a pod is bound. The newest entry can therefore belong to an earlier write. The entry for the
    subresource scale has no time at all, so only the replicas show that its manager wrote again.

    ``now``: the newest time in all objects up to this write.
    ``stamped_at``: what that was when the key's entries last changed.
    """
    marks = write.marks
    if not marks.managers:
        return ""
    undated = {name for name, at, _ in marks.managers if not at}
    if previous is None:
        is_new = write.version == 1
        return "" if undated else _newest(marks, marks.not_before if is_new else now)
    before = previous.marks.managers
    if marks.managers != before:
        return _changed(marks.managers, before)
    if marks.replicas != previous.marks.replicas:
        return _only(undated)
    may_be_undated = bool(undated) and marks.replicas is None
    if may_be_undated or now - stamped_at > _SAME_MOMENT_SECONDS or write.key.startswith(_PODS):
        return ""
    return _newest(marks, marks.not_before)


def _newest(marks: WriteMarks, now: float) -> str:
    at = max(at for _, at, _ in marks.managers)
    if marks.is_terminating or now - at > _SAME_MOMENT_SECONDS:
        return ""
    return _only({name for name, time, _ in marks.managers if time == at})


def _changed(managers: tuple[Manager, ...], before: tuple[Manager, ...]) -> str:
    """Return the manager whose entry has a new time, or else the one that gained fields."""
    old, new = _field_bytes(before), _field_bytes(managers)
    stamped = {name for name, _ in new.keys() - old.keys()}
    return _only(stamped or {entry[0] for entry, size in new.items() if size > old[entry]})


def _field_bytes(managers: tuple[Manager, ...]) -> dict[tuple[str, float], int]:
    """A manager has one entry for each subresource and operation."""
    sizes: dict[tuple[str, float], int] = {}
    for name, at, size in managers:
        sizes[name, at] = sizes.get((name, at), 0) + size
    return sizes


def _only(names: set[str]) -> str:
    return names.pop() if len(names) == 1 else ""
