"""Which programs can restore a snapshot. The plan, `backup unpack` and the test restore ask here.

``series`` is the cluster's version as the snapshot records it, such as 3.6, or "" if it does not.
"""

from etcdscope.model.knowledge.behaviours import BUMPS_REVISION, ETCDCTL_RESTORES, HAS_ETCDUTL
from etcdscope.model.knowledge.version import USUAL_BUMP, Version, version_of


def usual_bump(revision: int) -> int:
    """No revision may repeat, not even one that an earlier bump has produced."""
    return (revision // USUAL_BUMP + 1) * USUAL_BUMP


def needed_restorer(series: str, bump: int) -> str:
    """Name the programs to which ``restorer_objection`` does not object."""
    if not (oldest := _first_release(series)):
        return "etcdutl of the cluster's version" + ", at least 3.5.10" * bool(bump)
    if not HAS_ETCDUTL.of(oldest):
        return (
            "etcdctl 3.4.27 or a later 3.4, or etcdutl 3.5.10 or later"
            if bump
            else "etcdctl 3.4, or any etcdutl"
        )
    return f"etcdutl {'3.5.10' if bump and not BUMPS_REVISION.of(oldest) else series} or later"


def has_restore_command(program: str, version: Version) -> bool:
    return program == "etcdutl" or ETCDCTL_RESTORES.holds_for(version)


def restorer_objection(version: Version, series: str, bump: int) -> str:
    """Return why that etcdutl or etcdctl must not be used, as the end of a sentence, or ""."""
    needed = f"The restore needs {needed_restorer(series, bump)}."
    if _is_older(version, series):
        return f"is older than the snapshot, which is of etcd {series}. {needed}"
    if bump and not BUMPS_REVISION.of(version):
        return (
            f"cannot raise the revision. {needed} To do without, give --bump-revision 0 to both"
            " backup verify and backup restore, and use that plan on every host."
        )
    return ""


def etcd_objection(version: Version, series: str) -> str:
    """Return why that etcd must not get the restored data, as the end of a sentence, or "".

    etcd 3.6 exits on the data of 3.7. Earlier versions start on newer data without a check.
    """
    if not _is_older(version, series):
        return ""
    return (
        f"is older than the snapshot, which is of etcd {series}, and a restore is no downgrade."
        f" Install etcd {series} or later, or take a snapshot from before the upgrade."
    )


def _is_older(version: Version, series: str) -> bool:
    return version < (_first_release(series) or version)


def _first_release(series: str) -> Version | None:
    return version_of(f"{series}.0")
