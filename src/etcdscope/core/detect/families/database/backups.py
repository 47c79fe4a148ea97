"""Detects that the cluster has no recent, intact backup."""

from collections.abc import Iterator, Sequence

from etcdscope.core.detect.detector import detector
from etcdscope.core.detect.facts.backups import MAX_CLOCK_SKEW_SECONDS, missed_size_bytes
from etcdscope.core.detect.facts.cron import longest_gap_seconds
from etcdscope.core.detect.facts.nodes import backup_jobs
from etcdscope.model.finding import CLUSTER, Evidence, Finding, Limits, Severity
from etcdscope.model.incident import Step
from etcdscope.model.remedy import Procedure, remedy
from etcdscope.model.signal_kubernetes import BACKUP, BACKUPS, KUBE_BACKUP_JOBS
from etcdscope.model.source import SourceName
from etcdscope.model.text.formatting import rough_duration
from etcdscope.model.timeseries.hourly import DAY_SECONDS, HOUR_SECONDS
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.kubernetes import BackupJob, BackupSnapshot

# A backup may end this late. One of the hours is for the end of daylight saving time.
_LATE_SECONDS = 2 * HOUR_SECONDS
_OF_FILES, _MAY_PAUSE = "files", "may-pause"
_KEEP_EARLIER = "Keep the earlier backups: if the newest is suspect, only they may have your data."


@detector(
    "backup-stale",
    depends_on=(SourceName.BACKUP, SourceName.KUBERNETES),
    # This allows a daily backup to be two hours late.
    limits={"hours": 26.0},
    hysteresis={"hours": 1.0},  # a failed run stays reported while the next one runs
    closes_after=30.0,
    kubernetes="no backup",
    impact="If the members lose their data, all writes since the last good backup are lost.",
    runbook=(
        remedy(Procedure.SAVE_SNAPSHOT, f"Take a snapshot now. {_KEEP_EARLIER}"),
        Step("Check it.", "etcdscope backup verify SNAPSHOT"),
        Step("Find the failed job, and read its log.", "kubectl get jobs -A | grep -i etcd"),
    ),
    runbook_variants={
        _OF_FILES: (
            Step(
                f"Take a snapshot now, into the directory that --backup names. {_KEEP_EARLIER}",
                "etcdscope backup save {backup_directory} --endpoints {endpoints}",
            ),
            Step("Find out why the job that saves the backups has left no good one."),
        ),
        _MAY_PAUSE: (Step("If backups run at weekends too, find out why the job has stopped."),),
    },
)
def backup_stale(window: Window, limits: Limits) -> Iterator[Finding]:
    """There is no recent backup that could be restored.

    Signal:  age, size and checksum of the newest backup file; a CronJob that saves etcd, and whose
             latest run failed or whose last success is older than its schedule allows.
    Source:  the files of --backup; cronjobs of the Kubernetes API.
    Means:   The backup job fails, its target disk is full, or its certificate has expired. A
             suspect backup was taken after data was lost, under a CORRUPT alarm, or while the
             members had different data: keep the earlier ones. `etcdscope backup verify DIR
             --latest` names the last good one. If the data is right, run
             `etcdscope backup save --accept-new-state` once.
    Not:     a pause that the job's schedule has, or a weekend on which no files were saved a week
             earlier either. If the files do not reach back that far, a weekend without backups is
             a note until Monday's run is late. A suspended job is reported as suspended. Without
             backup files and CronJobs etcdscope does not check backups.
    """
    max_age = limits["hours"] * HOUR_SECONDS
    newest = window.typed_value(BACKUPS, BACKUP, BackupSnapshot)
    jobs = backup_jobs(window)
    if newest and (
        problem := _backup_problem(window, newest, _max_file_age(newest, jobs, max_age))
    ):
        yield Finding(CLUSTER, Severity.WARNING, *problem, confidence=0.9, variant=_OF_FILES)
        return
    failed = [
        job
        for job in jobs
        if job.scheduled > job.last
        and not job.suspended
        and (limits.hysteresis_applied or not job.running)
    ]
    # Without a failure, a good file or one recent success is enough.
    stale = jobs if not newest and all(_is_overdue(window, job, max_age) for job in jobs) else []
    job = max(failed or stale, key=lambda j: j.last, default=None)
    if job is None:
        if newest and _may_pause(newest, jobs, max_age):
            yield from _possible_pause(window, newest, max_age)
        return
    last = (
        f"succeeded {rough_duration(window.now - job.last)} ago" if job.last else "never succeeded"
    )
    state = f"has failed, and {'last ' * bool(job.last)}{last}" if failed else last
    yield Finding(
        CLUSTER,
        Severity.WARNING,
        f"The backup CronJob {job.namespace}/{job.name} {state}"
        + (" and is suspended" if job.suspended else ""),
        (
            Evidence(
                "backup_age",
                round(window.now - (job.last or job.created)),
                "s",
                None if failed else _max_job_age(job.schedule, max_age),
                KUBE_BACKUP_JOBS.source,
                says=f"schedule {job.schedule}",
            ),
        ),
        confidence=0.85,
    )


def _possible_pause(window: Window, newest: BackupSnapshot, max_age: float) -> Iterator[Finding]:
    if problem := _age_problem(newest.path, window.now - newest.at, max_age):
        summary, evidence = problem
        yield Finding(
            CLUSTER,
            Severity.INFO,
            f"{summary}. The files do not show yet whether the job has stopped, or pauses at"
            " weekends",
            evidence,
            confidence=0.5,
            variant=_MAY_PAUSE,
        )


def _backup_problem(
    window: Window, newest: BackupSnapshot, max_age: float
) -> tuple[str, tuple[Evidence, ...]] | None:
    source = BACKUP.source
    if not newest.path:
        return f"There is no backup: {newest.why}", (Evidence("backup", "none", source=source),)
    if not newest.whole:
        return (
            f"The newest backup cannot be restored: {newest.path} {newest.why}",
            (Evidence("backup", newest.why, source=source, says=newest.path),),
        )
    if newest.suspect:
        return (
            f"The newest backup is suspect, because {newest.suspect}: {newest.path}",
            (Evidence("backup", "suspect", source=source, says=newest.path),),
        )
    if age_problem := _age_problem(newest.path, window.now - newest.at, max_age):
        return age_problem
    if min_bytes := missed_size_bytes(window, newest):
        return (
            f"The newest backup is smaller than 10 % of the database: {newest.path}",
            (
                Evidence(
                    "backup_bytes", float(newest.bytes), "B", min_bytes, source, says=newest.path
                ),
            ),
        )
    return None


def _age_problem(path: str, age: float, max_age: float) -> tuple[str, tuple[Evidence, ...]] | None:
    if age < -MAX_CLOCK_SKEW_SECONDS:
        return (
            f"A backup is dated {rough_duration(-age)} in the future, and hides newer ones: {path}",
            (Evidence("backup", "dated in the future", source=BACKUP.source, says=path),),
        )
    if age > max_age:
        return (
            f"The last backup is {rough_duration(age)} old: {path}",
            (Evidence("backup_age", round(age), "s", max_age, BACKUP.source, says=path),),
        )
    return None


def _is_overdue(window: Window, job: BackupJob, max_age: float) -> bool:
    since = job.last or job.created
    return window.now - since > _max_job_age(job.schedule, max_age)


def _max_job_age(schedule: str, max_age: float) -> float:
    """Return the maximum age of a job's last success. A frequent job may miss one run."""
    gap = longest_gap_seconds(schedule) or DAY_SECONDS
    return min(2 * gap + HOUR_SECONDS, _max_age_after(gap, max_age))


def _max_file_age(newest: BackupSnapshot, jobs: Sequence[BackupJob], max_age: float) -> float:
    """Any of the jobs may write the files, so the most frequent one counts."""
    gaps = (longest_gap_seconds(job.schedule) or DAY_SECONDS for job in jobs if not job.suspended)
    pause = newest.possible_pause if _may_pause(newest, jobs, max_age) else newest.weekly_pause
    return _max_age_after(min(gaps, default=pause), max_age)


def _may_pause(newest: BackupSnapshot, jobs: Sequence[BackupJob], max_age: float) -> bool:
    """Return whether nothing tells the schedule. A CronJob does, and so does a limit of hours."""
    return bool(newest.possible_pause) and not jobs and max_age >= DAY_SECONDS


def _max_age_after(gap: float, max_age: float) -> float:
    """Return the limit for backups that pause for up to ``gap``, given that for daily ones."""
    return max(gap + _LATE_SECONDS, max_age) if gap > DAY_SECONDS else max_age
