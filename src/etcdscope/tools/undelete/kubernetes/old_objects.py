"""The old keys as Kubernetes objects."""

from contextlib import suppress

from etcdscope.agent.sources.registry.selection import CRDS, name_of
from etcdscope.tools.undelete.errors import KeyRejectedError
from etcdscope.tools.undelete.kubernetes.encryption import (
    EncryptionKey,
    decrypt,
    decrypt_if_possible,
)
from etcdscope.tools.undelete.kubernetes.stored import ObjectHead, StoredObject, parse_object
from etcdscope.tools.undelete.old_keys import OldKeys


class OldObjects:
    def __init__(self, old: OldKeys, encryption_keys: tuple[EncryptionKey, ...] | None) -> None:
        self.keys = {one.key: one for one in old.keys}
        self.encryption_keys = encryption_keys
        self._value_of = old.value_of
        self._definitions: dict[str, bytes | None] = {}

    def load(self, key: bytes) -> StoredObject:
        """Return a new copy. Errors: KeyRejectedError."""
        return parse_object(decrypt(key, self._value_of(self.keys[key]), self.encryption_keys))

    def plain_value(self, key: bytes) -> bytes:
        return decrypt_if_possible(key, self._value_of(self.keys[key]), self.encryption_keys)

    def definition_of(self, head: ObjectHead) -> bytes | None:
        """Return the key of the CRD of a custom object."""
        if head.type not in self._definitions:
            ending = f".{head.api_version.rpartition('/')[0]}".encode(errors="replace")
            keys = (key for key in self.keys if key.endswith(ending) and self._defines(key, head))
            self._definitions[head.type] = next(keys, None)
        return self._definitions[head.type]

    def _defines(self, key: bytes, head: ObjectHead) -> bool:
        with suppress(KeyRejectedError):
            if name_of(key).resource == CRDS:
                spec = self.load(key).section("spec")
                is_in_group = head.api_version.startswith(f"{spec.get('group')}/")
                return is_in_group and spec.get("names", {}).get("kind") == head.kind
        return False
