"""The keys that `undelete` and `registry changes` are asked about."""

from msgspec import Struct


class KeySelection(Struct, frozen=True, kw_only=True):
    """A key must match one entry of each field that is not empty."""

    prefixes: tuple[bytes, ...] = ()
    namespaces: frozenset[str] = frozenset()
    resources: frozenset[str] = frozenset()
    names: frozenset[str] = frozenset()

    @property
    def names_objects(self) -> bool:
        return bool(self.namespaces or self.resources or self.names)
