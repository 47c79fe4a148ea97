"""Whether the members are behind what the cluster once reached, by its history or by a backup."""

from collections.abc import Mapping

from etcdscope.core.detect.facts.backups import MAX_CLOCK_SKEW_SECONDS
from etcdscope.core.detect.facts.member_lists import commonest_cluster_id
from etcdscope.model.persisted import HighWaterMark, IdentityChange
from etcdscope.model.signal import LINEARIZABLE_OK, REVISION, Signal
from etcdscope.model.signal_kubernetes import BACKUP, BACKUPS
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.kubernetes import BackupSnapshot

# The timeout of linearizable reads. A read that ends more than this after an observation must have
# started after it.
READ_TIMEOUT_SECONDS = 2.0


def current_values(window: Window, signal: Signal) -> Mapping[str, float]:
    numbers = {m.id: window.number(m.id, signal) for m in window.members}
    return {m: value for m, value in numbers.items() if value is not None}


def confirmed_by_read(window: Window, member: str, signal: Signal, mark: HighWaterMark) -> bool:
    """Return whether the value was read after a linearizable read that began after the mark.

    Such a read returns once all earlier commits are applied, which rules out a lagging member.
    """
    observed = window.last(member, signal)
    return observed is not None and any(
        read.value == 1 and mark.at + READ_TIMEOUT_SECONDS < read.at < observed.at
        for read in window.points(member, LINEARIZABLE_OK)
    )


def backup_ahead(window: Window) -> HighWaterMark | None:
    """Return the revision of this cluster's last good backup, if no member shows as much.

    Its time is one at which the backup surely existed, whatever the clock of its file server.
    """
    backup = window.typed_value(BACKUPS, BACKUP, BackupSnapshot)
    if backup is None or not backup.cluster:
        return None
    revisions = current_values(window, REVISION)
    is_own = backup.cluster == commonest_cluster_id(window, revisions)
    if not is_own or max(revisions.values()) >= backup.revision:
        return None
    seen = (
        point.at
        for point in window.points(BACKUPS, BACKUP)
        if isinstance(point.value, BackupSnapshot) and point.value.revision == backup.revision
    )
    saved_at = backup.earlier_good_at or backup.at
    return HighWaterMark(backup.revision, min((saved_at + MAX_CLOCK_SKEW_SECONDS, *seen)))


def fall_below_backup(window: Window) -> IdentityChange | None:
    """Return the fall from that revision, once a linearizable read has confirmed it."""
    mark, revisions = backup_ahead(window), current_values(window, REVISION)
    if mark and any(confirmed_by_read(window, member, REVISION, mark) for member in revisions):
        return IdentityChange("revision", mark.at, "", mark.value, max(revisions.values()))
    return None
