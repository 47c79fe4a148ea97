"""The snapshot from which a cluster is to be restored."""

from msgspec import Struct

from etcdscope.model.plan import MemberFacts


class ChosenSnapshot(Struct, frozen=True, kw_only=True):
    """A verified snapshot. ``address``: its absolute path or URL. ``sha256``: of it when unpacked.

    ``members``: as its database lists them. ``series``: the cluster's version, such as 3.5.
    ``saved_at``: Unix seconds; unless ``is_dated``, only the time of the file's last change.
    """

    address: str
    sha256: str
    revision: int
    keys: int
    saved_at: float
    is_dated: bool
    members: tuple[MemberFacts, ...] = ()
    series: str = ""
    kubernetes: bool = False
    notes: tuple[str, ...] = ()
