"""Published defects of defragmentation, from etcd's changelogs."""

from typing import Final

from msgspec import Struct

from etcdscope.model.knowledge.version import Version, version_of


class DefragDefect(Struct, frozen=True):
    """A defect that was introduced in version ``first`` and fixed in version ``fixed``.

    ``avoidable``: it cannot occur on a member that stays caught up and has enough disk space.
    """

    first: Version
    fixed: Version
    issue: str
    summary: str
    avoidable: bool = False
    needs_peers: bool = False
    needs_full_disk: bool = False


_CORRUPTS = "a defragmentation can corrupt the database"
_REVISION = "after a crash during a defragmentation, a member can be at another revision"
_SNAPSHOT = "a member that receives a raft snapshot during a defragmentation can corrupt its data"
_DISK_FULL = "a member crashes if its disk fills up during a defragmentation"
# Ordered from the most to the least severe.
DEFRAG_DEFECTS: Final = (
    DefragDefect((3, 4, 0), (3, 4, 4), "etcd-io/etcd#11613", _CORRUPTS),
    DefragDefect((3, 5, 0), (3, 5, 6), "etcd-io/etcd#14733", _REVISION, needs_peers=True),
    DefragDefect(
        (3, 4, 0), (3, 4, 38), "etcd-io/etcd#20653", _SNAPSHOT, avoidable=True, needs_peers=True
    ),
    DefragDefect(
        (3, 5, 0), (3, 5, 23), "etcd-io/etcd#20653", _SNAPSHOT, avoidable=True, needs_peers=True
    ),
    DefragDefect(
        (3, 6, 0), (3, 6, 5), "etcd-io/etcd#20653", _SNAPSHOT, avoidable=True, needs_peers=True
    ),
    DefragDefect(
        (3, 4, 0),
        (3, 4, 35),
        "etcd-io/etcd#18810",
        _DISK_FULL,
        avoidable=True,
        needs_full_disk=True,
    ),
    DefragDefect(
        (3, 5, 0),
        (3, 5, 17),
        "etcd-io/etcd#18810",
        _DISK_FULL,
        avoidable=True,
        needs_full_disk=True,
    ),
)


def crashes_on_full_disk(version: str) -> bool:
    numbers = version_of(version)
    return numbers is not None and any(
        defect.needs_full_disk and defect.first <= numbers < defect.fixed
        for defect in DEFRAG_DEFECTS
    )


def defrag_defects(version: str, *, only_unavoidable: bool = False) -> list[str]:
    """Return a sentence about each defect of a version."""
    numbers = version_of(version)
    return [
        f"In etcd {version}, {defect.summary}"
        f" ({defect.issue}, fixed in {'.'.join(map(str, defect.fixed))})."
        for defect in DEFRAG_DEFECTS
        if numbers
        and defect.first <= numbers < defect.fixed
        and not (only_unavoidable and defect.avoidable)
    ]
