"""When the cluster was last saved in a backup that could be restored."""

from math import inf

from etcdscope.core.detect.facts.nodes import backup_jobs
from etcdscope.model.backup_status import BackupStatus
from etcdscope.model.signal import DB_IN_USE_BYTES
from etcdscope.model.signal_kubernetes import BACKUP, BACKUPS, KUBE_BACKUP_JOBS, KUBERNETES
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.hourly import HOUR_SECONDS
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.kubernetes import BackupSnapshot

# A backup smaller than a tenth of the data in use is truncated, or comes from another cluster.
MIN_SIZE_RATIO = 0.1
# The size check is skipped below this expected size, because a small database is mostly empty
# pages.
MIN_CHECKED_BYTES = 4 * 2.0**20
# A file server sets the modification time by its own clock.
MAX_CLOCK_SKEW_SECONDS = HOUR_SECONDS


def backup_status(window: Window) -> BackupStatus:
    """Return the last good backup. Files come first, because a job's success proves less."""
    if window.has_backup_files or (SourceName.BACKUP, BACKUPS) in window.targets:
        return _of_files(window)
    if jobs := backup_jobs(window):
        return _good_at(max(job.last for job in jobs))
    earlier = window.last(KUBERNETES, KUBE_BACKUP_JOBS, within=inf)
    had_jobs = earlier is not None and earlier.value != ()
    is_outdated = had_jobs and not window.fresh(KUBERNETES, KUBE_BACKUP_JOBS)
    return BackupStatus("unknown" if is_outdated else "not-monitored")


def missed_size_bytes(window: Window, backup: BackupSnapshot) -> float | None:
    """Return the size that a backup of this cluster must have, if this one is smaller."""
    used = [window.number(m.id, DB_IN_USE_BYTES) or 0.0 for m in window.members]
    min_bytes = MIN_SIZE_RATIO * min((u for u in used if u), default=0.0)
    # If ``why`` is set on an intact backup, its size is unknown.
    is_too_small = min_bytes > MIN_CHECKED_BYTES and backup.bytes < min_bytes and not backup.why
    return min_bytes if is_too_small else None


def _of_files(window: Window) -> BackupStatus:
    newest = window.typed_value(BACKUPS, BACKUP, BackupSnapshot)
    poll = window.targets.get((SourceName.BACKUP, BACKUPS))
    if newest is None or (poll and poll.failure):
        return BackupStatus("unknown")
    if not newest.path:
        return BackupStatus("none")
    if not newest.whole or newest.suspect:
        return _good_at(newest.earlier_good_at)
    # The source has found no fault in such a file, and so has not checked the earlier ones.
    if missed_size_bytes(window, newest) or newest.at > window.now + MAX_CLOCK_SKEW_SECONDS:
        return BackupStatus("unknown")
    return _good_at(newest.at)


def _good_at(at: float | None) -> BackupStatus:
    if at is None:
        return BackupStatus("unknown")
    return BackupStatus("found", at) if at else BackupStatus("none")
