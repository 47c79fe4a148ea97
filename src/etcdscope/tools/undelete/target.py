"""What a run needs from the place where keys are created: etcd itself, or an API server."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Final, NamedTuple, Protocol

from etcdscope.model.incident import Step
from etcdscope.model.plan import CreateMissing
from etcdscope.tools.undelete.old_keys import KeyFilter, OldKey, OldKeys, Progress
from etcdscope.tools.undelete.results import KeyOutcome, KeyState

HAD_LEASE: Final = "It had a lease, and would never expire without it."
WRITTEN_MEANWHILE: Final = "Another client created it during the run, and that version stays."
DELETED_AGAIN: Final = "It was created, and then deleted again. Stop the client that deletes it."


@dataclass(frozen=True)
class KeyGroup:
    """The keys of one action."""

    action: CreateMissing
    keys: Sequence[OldKey]


class ExportedFile(NamedTuple):
    """``remark``: what keeps the user from applying the content as it is."""

    name: str
    content: bytes
    remark: str = ""


@dataclass
class Ledger:
    """The state of each selected key, and what else a run has to report.

    ``identical``: these keys have no outcome. They can be many more than all others.
    ``outside``: missing keys that the same deletion took, and that are not selected.
    ``repairs``: what the user must do before the created objects work.
    """

    outcomes: dict[bytes, KeyOutcome] = field(default_factory=dict)
    identical: list[bytes] = field(default_factory=list)
    outside: list[bytes] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)
    repairs: list[Step] = field(default_factory=list)
    files: dict[bytes, str] = field(default_factory=dict)

    def set(self, key: bytes, state: KeyState, reason: str = "") -> None:
        if state is KeyState.IDENTICAL:
            self.outcomes.pop(key, None)
            self.identical.append(key)
        else:
            self.outcomes[key] = KeyOutcome(key, state, reason)

    def remark(self, key: bytes, sentence: str) -> None:
        outcome = self.outcomes[key]
        self.set(key, outcome.state, f"{outcome.reason} {sentence}".strip())

    def state_of(self, key: bytes) -> KeyState | None:
        return outcome.state if (outcome := self.outcomes.get(key)) else None

    def keys_in(self, state: KeyState) -> list[bytes]:
        return [one.key for one in self.outcomes.values() if one.state is state]


class UndeleteTarget(Protocol):
    """Enters what it decides and does in a ledger.

    Errors: UndeleteError, EtcdError, KubernetesError.
    """

    async def key_filter(self) -> KeyFilter: ...

    def selects(self, key: bytes, /) -> bool: ...

    def is_loss(self, key: bytes, /) -> bool:
        """Return whether the key is selected, and its deletion is more than a daily routine."""

    def decrypted(self, key: bytes, value: bytes, /) -> bytes:
        """Return the plain value, or the given one if that is impossible."""

    def is_same(self, key: bytes, value: bytes, other: bytes, /) -> bool:
        """Return whether two stored values of a key would be restored alike."""

    async def recognizes(self, old: OldKeys, /) -> bool | None:
        """Return whether the keys are from this cluster; None if they do not show it."""

    async def plan(self, old: OldKeys) -> list[KeyGroup]:
        """Give each selected key a state, and return the missing ones that can be created."""

    async def create(self, group: KeyGroup, old: OldKeys, /, progress: Progress) -> None: ...

    async def read_back(self, groups: Sequence[KeyGroup], old: OldKeys, /) -> None:
        """Compare the keys of the groups with their old values, and correct their states."""

    async def exported(self, key: OldKey, old: OldKeys, /) -> ExportedFile:
        """Errors: also KeyRejectedError."""
