"""Words for what every overview shows: the members' versions, and the last good backup."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from etcdscope.model.backup_status import BackupState, BackupStatus
from etcdscope.model.incident import Verdict
from etcdscope.model.knowledge.version import version_of
from etcdscope.model.status import Condition
from etcdscope.model.text.formatting import join_with_and, rough_duration

# In a sentence, and in a table's column.
_WITHOUT_TIME: Final[dict[BackupState, tuple[str, str]]] = {
    "none": ("no good backup", "none"),
    "not-monitored": ("backups not monitored", "not monitored"),
}
_UNKNOWN: Final = ("last good backup unknown", "unknown")


# A member in one of these conditions cannot be leader, even if its peers still say so.
DOWN = (Condition.DOWN, Condition.STARTING, Condition.FROZEN, Condition.ISOLATED, Condition.STALLED)


def down_members(verdict: Verdict | None) -> Mapping[str, str]:
    """Return the members that are down, frozen, cut off or stalled, with that condition."""
    return {m.id: m.condition for m in (verdict.members if verdict else ()) if m.condition in DOWN}


def distinct_versions(versions: Iterable[str | None]) -> tuple[str, ...]:
    """Return each known version once, the oldest first."""
    known = {version for version in versions if version}
    return tuple(sorted(known, key=lambda version: (version_of(version) or (), version)))


def versions_of(verdict: Verdict | None) -> tuple[str, ...]:
    if verdict is None:
        return ()
    return distinct_versions([verdict.version, *(member.version for member in verdict.members)])


def versions_text(versions: Sequence[str]) -> str:
    """Return "etcd 3.5.30", during an upgrade "etcd 3.5.30 and 3.6.4"; empty if none is known."""
    return f"etcd {join_with_and(versions)}" if versions else ""


def backup_text(backup: BackupStatus | None, now: float) -> str:
    """Return words such as "last good backup 3 h ago"; empty for a verdict of an older release."""
    if backup is None:
        return ""
    if backup.last_good_at is None:
        return _WITHOUT_TIME.get(backup.state, _UNKNOWN)[0]
    return f"last good backup {backup_cell(backup, now)}"


def backup_cell(backup: BackupStatus | None, now: float) -> str:
    if backup is None or backup.last_good_at is None:
        return _WITHOUT_TIME.get(backup.state if backup else "unknown", _UNKNOWN)[1]
    return f"{rough_duration(max(now - backup.last_good_at, 0.0))} ago"


def version_and_backup(versions: Sequence[str], backup: BackupStatus | None, now: float) -> str:
    return " · ".join(filter(None, (versions_text(versions), backup_text(backup, now))))
