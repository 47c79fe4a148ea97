"""Whether a claim finds its volume again."""

import json
import re
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from etcdscope.agent.sources.registry.selection import CLAIMS, ObjectName, name_of
from etcdscope.model.incident import Step
from etcdscope.tools.undelete.errors import KeyRejectedError
from etcdscope.tools.undelete.kubernetes.api import ObjectApi, for_each
from etcdscope.tools.undelete.kubernetes.old_objects import OldObjects
from etcdscope.tools.undelete.kubernetes.stored import StoredObject
from etcdscope.tools.undelete.next_steps import command_line
from etcdscope.tools.undelete.results import KeyState
from etcdscope.tools.undelete.target import Ledger

_UNBIND: Final = json.dumps({"spec": {"claimRef": {"uid": None, "resourceVersion": None}}})


class ClaimedVolume(NamedTuple):
    """``claim_uid``: the claim that it is reserved for, if any. ``problem``: why it cannot bind."""

    name: str
    claim_uid: str = ""
    is_retained: bool = False
    problem: str = ""


async def _volume_of(api: ObjectApi, claim: StoredObject) -> ClaimedVolume | None:
    """Return None for a claim that had no volume."""
    if not (name := claim.section("spec").get("volumeName")):
        return None
    try:
        volume = await api.volume(name)
    except KeyRejectedError:
        why = "Its volume cannot be read. If that is Released, remove its spec.claimRef.uid."
        return ClaimedVolume(name, problem=why)
    if volume is None:
        return ClaimedVolume(name, problem="Its volume is gone, so it stays Pending.")
    spec, metadata = volume.get("spec", {}), claim.head.metadata
    reserved = spec.get("claimRef") or {"namespace": metadata.namespace, "name": metadata.name}
    if (reserved.get("namespace"), reserved.get("name")) != (metadata.namespace, metadata.name):
        return ClaimedVolume(name, problem="Its volume has another claim now, so it stays Pending.")
    is_retained = spec.get("persistentVolumeReclaimPolicy") == "Retain"
    return ClaimedVolume(name, reserved.get("uid", ""), is_retained)


@dataclass
class ClaimBindings:
    """``volumes``: by the keys of the claims that were looked up."""

    api: ObjectApi
    objects: OldObjects
    ledger: Ledger
    kubectl_flags: Sequence[str]
    volumes: dict[bytes, ClaimedVolume] = field(default_factory=dict, init=False)

    async def look_up(self, keys: Iterable[bytes]) -> None:
        async def look_up(key: bytes) -> None:
            with suppress(KeyRejectedError):  # planning it reports the reason
                if volume := await _volume_of(self.api, self.objects.load(key)):
                    self.volumes[key] = volume

        await for_each((key for key in keys if name_of(key).resource == CLAIMS), look_up)

    async def check_bindings(self, keys: Iterable[bytes]) -> None:
        """Enter a repair for each claim that exists, while its volume waits for the old one."""
        claims = [key for key in keys if key in self.volumes]
        await self.look_up(claims)
        for key in (key for key in claims if self.volumes[key].claim_uid):
            volume, (_, namespace, name) = self.volumes[key], name_of(key)
            with suppress(KeyRejectedError):
                claim = await self.api.find("v1", "PersistentVolumeClaim", namespace, name)
                if claim and claim.uid != volume.claim_uid:
                    self.ledger.repairs.append(self._release_step(volume.name))

    def rejected(self) -> list[ObjectName]:
        names = map(name_of, self.ledger.keys_in(KeyState.REJECTED))
        return [name for name in names if name.resource == CLAIMS]

    def _release_step(self, volume: str) -> Step:
        words = ("kubectl", *self.kubectl_flags, "patch", "pv", volume, "--type=merge", "-p")
        say = f"The volume {volume} still waits for the deleted claim. Let the new one bind to it."
        return Step(say, command_line((*words, _UNBIND)))


def require_claims(key: bytes, rejected: Sequence[ObjectName]) -> None:
    """Errors: KeyRejectedError for a StatefulSet that one of the rejected claims is named after."""
    if rejected and (name := name_of(key)).resource == "statefulsets":
        own = re.compile(rf".+-{re.escape(name.name)}-[0-9]+")
        if any(one.namespace == name.namespace and own.fullmatch(one.name) for one in rejected):
            raise KeyRejectedError("A claim of it is rejected, and it would create an empty one.")
