"""The keys of an earlier revision. Their values stay on disk until they are needed."""

from collections.abc import Callable, Hashable, Iterable, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, field

import numpy as np
from msgspec import Struct

from etcdscope.agent.sources.registry import envelopes, places
from etcdscope.agent.sources.registry.key_set import KeySet
from etcdscope.clients.etcd.proto import Message

Progress = Callable[[int, int], None]  # done, total
ShowProgress = Callable[[str, str], AbstractContextManager[Progress]]  # what is done, and its unit


class OldKey(Struct, frozen=True, gc=False):
    """``digest``: the value's ``hash``. ``offset``, ``length``: of the record that holds it."""

    key: bytes
    mod_revision: int
    value_bytes: int
    has_lease: bool
    is_object: bool
    offset: int
    length: int
    digest: int = 0


def old_key(pair: Message, offset: int, length: int) -> OldKey:
    key, value = pair.key, pair.value
    facts = pair.mod_revision, len(value), bool(pair.lease), is_object(key, value)
    return OldKey(key, *facts, offset, length, hash(value))


@dataclass
class OldKeys:
    """``incomplete``: why these are not all keys that were asked for.

    ``unchanged``: further keys, which were not read because nothing has written them since.
    """

    revision: int
    value_of: Callable[[OldKey], bytes]
    keys: list[OldKey] = field(default_factory=list)
    incomplete: str = ""
    unchanged: list[bytes] = field(default_factory=list)


@dataclass(frozen=True)
class KeyFilter:
    """The keys to read: below ``prefixes``, and accepted by ``matches``.

    ``present``: returns the keys of a batch that are not needed because they exist.
    ``unchanged``: pairs of a key and its current mod_revision, whose values are not needed.
    """

    prefixes: tuple[bytes, ...]
    matches: Callable[[bytes], bool] = lambda _: True
    present: Callable[[Sequence[bytes]], set[bytes]] = lambda _: set()
    unchanged: KeySet = field(default_factory=KeySet)


def add_new(seen: KeySet, keys: Sequence[Hashable]) -> list[bool]:
    """Add the keys to the set, and return for each whether it was new."""
    new: list[bool] = seen.new(np.fromiter(map(hash, keys), np.int64)).tolist()
    return new


def contained(known: KeySet, keys: Sequence[Hashable]) -> list[bool]:
    found: list[bool] = known.has(np.fromiter(map(hash, keys), np.int64)).tolist()
    return found


def outermost(prefixes: Iterable[bytes]) -> tuple[bytes, ...]:
    """Return the prefixes in order, without those that another one includes."""
    found: list[bytes] = []
    for prefix in sorted(prefixes):
        if not (found and prefix.startswith(found[-1])):
            found.append(prefix)
    return tuple(found)


def is_object(key: bytes, value: bytes) -> bool:
    """Return whether an API server wrote the value. Other programs use /registry too."""
    encoding = envelopes.detect_encoding(value)
    if encoding == envelopes.JSON:
        return places.is_kubernetes_key(key) and b'"apiVersion"' in value
    if encoding == envelopes.CBOR:
        return places.is_kubernetes_key(key)
    return encoding in (envelopes.PROTOBUF, envelopes.ENCRYPTED)
