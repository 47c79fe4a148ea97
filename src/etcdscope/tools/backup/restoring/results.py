"""What ``backup restore`` plans from, and what it and ``backup confirm`` report."""

from msgspec import Struct

from etcdscope.core.runbooks.chosen_snapshot import ChosenSnapshot
from etcdscope.model.incident import Step


class RestoreRequest(Struct, frozen=True, kw_only=True):
    """The user's choices. ``peer_urls`` and ``data_dirs`` are by member name; "" stands for all.

    ``last_revision``: the highest that the cluster is known to have reached.
    ``access``: the flags with which `backup unpack` reads the snapshot.
    """

    peer_urls: dict[str, str] = {}
    data_dirs: dict[str, str] = {}
    last_revision: int = 0
    bump: int | None = None
    access: tuple[str, ...] = ()


class RestorePlan(Struct, frozen=True, kw_only=True):
    """``loss``: what a restore would lose. ``alternatives``: what may lose less.

    ``versions``: those of etcd, in the snapshot and in the cluster.
    """

    snapshot: ChosenSnapshot
    age_seconds: float
    versions: str
    loss: str
    alternatives: tuple[Step, ...]
    notes: tuple[str, ...]
    steps: tuple[Step, ...]


class RestoreCheck(Struct, frozen=True):
    """One condition of a finished restore. ``holds``: None if it could not be observed."""

    holds: bool | None
    say: str
