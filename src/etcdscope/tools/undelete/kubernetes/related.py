"""Finds the objects outside the selection that went with the deleted ones, from their content."""

from collections.abc import Callable, Collection, Iterable, Iterator
from contextlib import suppress
from typing import Final

from etcdscope.agent.sources.registry.selection import name_of
from etcdscope.tools.undelete.errors import KeyRejectedError
from etcdscope.tools.undelete.kubernetes.planner import MAX_OWNER_DEPTH
from etcdscope.tools.undelete.kubernetes.stored import StoredObject, parse_object

_HELM_RECORD: Final = "sh.helm.release.v1."
_HELM_ANNOTATIONS: Final = ("meta.helm.sh/release-namespace", "meta.helm.sh/release-name")
# Searching a value for up to this many words is faster than decoding it.
_MAX_SEARCHED_WORDS: Final = 50

PlainValue = Callable[[bytes], bytes]


def dependents(
    gone: Iterable[bytes], others: Collection[bytes], value_of: PlainValue
) -> list[bytes]:
    """Return those of the others that the garbage collector deletes with the ones that are gone."""
    found: dict[bytes, None] = {}
    if not others:
        return []
    uids = {stored.head.metadata.uid for _, stored in _objects(gone, value_of)} - {""}
    for _ in range(MAX_OWNER_DEPTH):
        owned = {
            key: stored.head.metadata.uid
            for key, stored in _objects((k for k in others if k not in found), value_of, uids)
            if any(owner.uid in uids for owner in stored.head.metadata.owner_references)
        }
        found |= dict.fromkeys(owned)
        if not (uids := set(owned.values()) - {""}):
            break
    return sorted(found)


def companions(
    gone: Iterable[bytes], others: Collection[bytes], value_of: PlainValue
) -> list[bytes]:
    """Return those of the others that were in a namespace, CRD or Helm release that is gone."""
    names = set(map(name_of, gone))
    found = {key for key in others if not names.isdisjoint(name_of(key).prerequisites)}
    releases = {
        (name.namespace, name.name.removeprefix(_HELM_RECORD).rpartition(".")[0])
        for name in names
        if name.name.startswith(_HELM_RECORD)
    }
    for key, stored in _objects(others if releases else (), value_of, _HELM_ANNOTATIONS[:1]):
        annotations = stored.section("metadata", "annotations")
        if tuple(map(annotations.get, _HELM_ANNOTATIONS)) in releases:
            found.add(key)
    return sorted(found)


def _objects(
    keys: Iterable[bytes], value_of: PlainValue, words: Collection[str] | None = None
) -> Iterator[tuple[bytes, StoredObject]]:
    """Yield those that can be decoded. Those that contain none of ``words`` may be left out."""
    needles = None
    if words is not None and len(words) <= _MAX_SEARCHED_WORDS:
        needles = [word.encode(errors="replace") for word in words]
    for key in keys:
        value = value_of(key)
        if needles is None or any(needle in value for needle in needles):
            with suppress(KeyRejectedError):
                yield key, parse_object(value)
