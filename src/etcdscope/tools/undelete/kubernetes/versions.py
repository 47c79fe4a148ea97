"""Finds a served API version in which a stored object can be sent as it is."""

from collections.abc import Collection
from dataclasses import dataclass, field
from typing import Final

from etcdscope.tools.undelete.errors import KeyRejectedError
from etcdscope.tools.undelete.kubernetes.api import ObjectApi
from etcdscope.tools.undelete.kubernetes.old_objects import OldObjects
from etcdscope.tools.undelete.kubernetes.stored import ObjectHead, StoredObject

# The release that makes an API stable still stores the beta version, which it does not serve by
# default. The messages of these versions are equal to those of v1 (k8s.io/api, generated.proto).
_SAME_AS_V1: Final = (
    "networking.k8s.io/v1beta1/ServiceCIDR",
    "resource.k8s.io/v1beta2/",
    "storage.k8s.io/v1beta1/VolumeAttributesClass",
)


@dataclass
class ServedVersions:
    api: ObjectApi
    objects: OldObjects
    _missing: Collection[bytes] = field(default=(), init=False)
    _found: dict[str, str | None] = field(default_factory=dict, init=False)

    async def adapt(self, stored: StoredObject) -> StoredObject:
        """Errors: KeyRejectedError."""
        if (version := await self.version_for(stored.head)) != stored.head.api_version:
            stored.relabel(version)
        return stored

    async def version_for(self, head: ObjectHead) -> str:
        """Errors: KeyRejectedError."""
        if head.type not in self._found:
            self._found[head.type] = await self._find(head)
        if version := self._found[head.type]:
            return version
        unserved = (
            f"The API server does not serve {head.kind} in {head.api_version}, as it is stored."
        )
        if self.objects.definition_of(head):
            raise KeyRejectedError(f"{unserved} Set served: true for that version in its CRD.")
        raise KeyRejectedError(
            f"{unserved} Install its CRD, or for a built-in kind start the API server with"
            f" --runtime-config {head.api_version}=true."
        )

    def expect(self, missing: Collection[bytes]) -> None:
        """Count the versions of the CRDs among these keys as served, since they come first."""
        self._missing = missing
        self._found.clear()

    async def _find(self, head: ObjectHead) -> str | None:
        group = head.api_version.rpartition("/")[0]
        versions = [head.api_version]
        if head.type.startswith(_SAME_AS_V1):
            versions.append(f"{group}/v1")
        elif key := self.objects.definition_of(head):
            definition = self.objects.load(key)
            listed = definition.section("spec").get("versions") or ()
            served = [f"{group}/{one.get('name')}" for one in listed if one.get("served")]
            if definition.section("spec", "conversion").get("strategy") != "Webhook":
                versions += served  # then the versions differ only in their names
            if key in self._missing:
                return next((one for one in versions if one in served), None)
        for version in versions:
            if await self.api.served(version, head.kind):
                return version
        return None
