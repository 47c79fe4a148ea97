"""Backups that are old, broken, small or not there."""

import pytest
from tests.core.detect.windows import NOW, Signals, ago, found, window

from etcdscope.core.detect.facts.backups import backup_status
from etcdscope.core.detect.facts.cron import longest_gap_seconds
from etcdscope.core.detect.families.database.backups import backup_stale
from etcdscope.model.backup_status import BackupStatus
from etcdscope.model.records import replace
from etcdscope.model.signal import DB_IN_USE_BYTES
from etcdscope.model.signal_kubernetes import BACKUP, BACKUPS, KUBE_BACKUP_JOBS, KUBERNETES
from etcdscope.model.values.kubernetes import BackupJob, BackupSnapshot

HOUR = 3600.0
WARNS = [("cluster", "warning")]


def snapshot(hours: float = 3.0, mib: float = 80.0, whole: bool = True) -> BackupSnapshot:
    return BackupSnapshot(
        "/b/1.db", NOW - hours * HOUR, int(mib * 2**20), whole, "" if whole else "cut"
    )


def of_first_friday(hours: float) -> BackupSnapshot:
    return replace(snapshot(hours), possible_pause=72 * HOUR)


def job(
    hours: float | None, schedule: str = "0 3 * * *", made: float = 900.0, suspended: bool = False
) -> BackupJob:
    last = NOW - hours * HOUR if hours is not None else 0.0
    return BackupJob("ops", "nightly", schedule, NOW - made * HOUR, last, suspended)


def began(hours, before, *, running=False):
    return replace(before, scheduled=NOW - hours * HOUR, running=running)


@pytest.mark.parametrize(
    ("file", "jobs", "finds"),
    [
        pytest.param(None, (), [], id="neither files nor jobs are seen"),
        pytest.param(snapshot(), (), [], id="a young one that is whole"),
        pytest.param(snapshot(25), (), [], id="a daily one that runs late"),
        pytest.param(snapshot(30), (), WARNS, id="older than a day"),
        pytest.param(snapshot(-0.5), (), [], id="the file server's clock is a little ahead"),
        pytest.param(snapshot(-100), (), WARNS, id="dated in the future, it hides newer ones"),
        pytest.param(snapshot(whole=False), (), WARNS, id="one that was cut off"),
        pytest.param(snapshot(mib=5), (), WARNS, id="of another database, by its size"),
        pytest.param(
            BackupSnapshot("", 0.0, 0, False, "nothing in /b"), (), WARNS, id="no file at all"
        ),
        pytest.param(snapshot(), (job(80),), [], id="a good file outweighs its job"),
        pytest.param(None, (job(10),), [], id="a job that succeeded"),
        pytest.param(None, (job(80),), WARNS, id="a job that fails"),
        pytest.param(None, (job(None),), WARNS, id="a job that never succeeded"),
        pytest.param(None, (job(None, made=2.0),), [], id="a job that is new"),
        pytest.param(None, (job(80, suspended=True),), WARNS, id="a job that is suspended"),
        pytest.param(None, (job(5, "0 * * * *"),), WARNS, id="an hourly job"),
        pytest.param(None, (job(100, "0 3 * * 0"),), [], id="a weekly job"),
        pytest.param(None, (job(72, "0 3 * * 1,2,3,4,5"),), [], id="a job rests at the weekend"),
        pytest.param(None, (job(75, "0 3 * * 1-5"),), WARNS, id="it does not start on Monday"),
        pytest.param(None, (job(15, "0 9,12,15,18 * * *"),), [], id="a job rests at night"),
        pytest.param(snapshot(72), (job(72, "0 3 * * 1-5"),), [], id="its files rest too"),
        pytest.param(snapshot(75), (job(1, "0 3 * * 1-5"),), WARNS, id="it leaves no file"),
        pytest.param(replace(snapshot(72), weekly_pause=72 * HOUR), (), [], id="as last week"),
        pytest.param(replace(snapshot(75), weekly_pause=72 * HOUR), (), WARNS, id="a longer pause"),
        pytest.param(of_first_friday(25), (), [], id="the first Saturday"),
        pytest.param(of_first_friday(73), (), [("cluster", "info")], id="the first weekend"),
        pytest.param(of_first_friday(75), (), WARNS, id="it has stopped at its first weekend"),
        pytest.param(of_first_friday(30), (job(30),), WARNS, id="its job should run daily"),
        pytest.param(None, (job(80), job(10)), [], id="another job succeeds"),
        pytest.param(None, (began(0.1, job(6)),), WARNS, id="its latest run failed"),
        pytest.param(None, (began(0.1, job(None, made=1)),), WARNS, id="its first run failed"),
        pytest.param(None, (began(0.1, job(6), running=True),), [], id="its latest run goes on"),
        pytest.param(None, (began(6.1, job(6)),), [], id="its latest run succeeded"),
        pytest.param(None, (began(2, job(1)),), [], id="a manual run succeeded since"),
        pytest.param(snapshot(), (began(0.1, job(3)),), WARNS, id="it failed after a good file"),
        pytest.param(None, (began(0.1, job(6)), job(1)), WARNS, id="one of two jobs failed"),
        pytest.param(
            None, (began(70, job(80, suspended=True)), job(1)), [], id="a failed job was replaced"
        ),
    ],
)
def test_backups(
    file: BackupSnapshot | None, jobs: tuple[BackupJob, ...], finds: list[tuple[str, str]]
) -> None:
    reported: dict[str, Signals] = {"m1": {DB_IN_USE_BYTES: 100 * 2.0**20}}
    if file:
        reported[BACKUPS] = {BACKUP: file}
    reported[KUBERNETES] = {KUBE_BACKUP_JOBS: jobs}

    assert found(backup_stale, window(reported)) == finds


@pytest.mark.parametrize(
    ("schedule", "hours"),
    [
        ("0 3 * * *", 24),
        ("0 */6 * * *", 6),
        ("0 1,13 * * *", 12),
        ("*/15 * * * *", 0.25),
        ("30 * * * *", 1),
        ("0 3 * * 0", 168),
        ("0 3 * * 1,4", 96),
        ("0 3 * * 1,2,3,4,5", 72),
        ("0 3 * * 1-5", 72),
        ("0 9-17 ? * mon-fri", 64),
        ("0 9,12,15,18 * * *", 15),
        ("0 3 */2 * *", 48),
        ("0 2 */2 * 1", 48),
        ("0 2 ?/2 * mon", 48),
        ("0 2 1 * */2", 48),
        ("0 2 */1 * 1", 168),
        ("0 2 15,* * 1", 168),
        ("0 2 * * 1/2", 72),
        ("0 2 * * 6/2", 168),
        ("CRON_TZ=Asia/Tokyo 0 3 * * 0", 168),
        ("@weekly", 168),
        ("@every 90m", 1.5),
        ("* * * * *", 1 / 60),
        ("0 3 1 * *", 744),
        ("@daily", 24),
        ("@hourly", 1),
    ],
)
def test_a_schedule_has_a_longest_gap(schedule: str, hours: float) -> None:
    assert longest_gap_seconds(schedule) == hours * HOUR


@pytest.mark.parametrize("schedule", ["whenever", "", "0 3 31 2 *", "61 * * * *", "@every day"])
def test_a_job_with_an_unreadable_schedule_counts_as_daily(schedule: str) -> None:
    for hours, finds in ((25, []), (27, WARNS)):
        reported = {KUBERNETES: {KUBE_BACKUP_JOBS: (job(hours, schedule),)}}
        assert found(backup_stale, window(reported)) == finds


@pytest.mark.parametrize(
    ("file", "jobs", "state", "hours"),
    [
        pytest.param(None, (), "not-monitored", None, id="neither files nor jobs"),
        pytest.param(snapshot(3), (), "found", 3, id="a good file"),
        pytest.param(snapshot(300), (), "found", 300, id="an old file is still the last good one"),
        pytest.param(snapshot(3), (job(1),), "found", 3, id="a file proves more than a job"),
        pytest.param(BackupSnapshot("", 0.0, 0, False), (), "none", None, id="no file"),
        pytest.param(
            replace(snapshot(whole=False), earlier_good_at=NOW - 27 * HOUR),
            *((), "found", 27),
            id="the newest is damaged",
        ),
        pytest.param(
            replace(snapshot(), suspect="it has no keys", earlier_good_at=0.0),
            *((), "none", None),
            id="the only one is suspect",
        ),
        pytest.param(snapshot(mib=5), (), "unknown", None, id="of another database"),
        pytest.param(snapshot(-100), (), "unknown", None, id="dated in the future"),
        pytest.param(None, (job(80), job(10)), "found", 10, id="the last success of any job"),
        pytest.param(None, (job(None),), "none", None, id="a job that never succeeded"),
    ],
)
def test_the_last_good_backup(file, jobs, state, hours):
    reported = {"m1": {DB_IN_USE_BYTES: 100 * 2.0**20}, KUBERNETES: {KUBE_BACKUP_JOBS: jobs}}
    seen = window(reported | ({BACKUPS: {BACKUP: file}} if file else {}))

    status = backup_status(replace(seen, has_backup_files=bool(file)))

    assert status == BackupStatus(state, hours and NOW - hours * HOUR)


def test_backups_that_cannot_be_read_at_present_are_unknown_but_monitored():
    before_the_first_check = replace(window(), has_backup_files=True)
    without_api_server = window({KUBERNETES: {KUBE_BACKUP_JOBS: ago((3600, (job(10),)))}})

    assert backup_status(before_the_first_check) == BackupStatus("unknown")
    assert backup_status(without_api_server) == BackupStatus("unknown")


def test_a_first_weekend_names_both_possibilities_unless_the_limit_is_hours():
    seen = window({BACKUPS: {BACKUP: of_first_friday(30)}})
    hourly = replace(backup_stale.limits, values={"hours": 2.0})

    (note,) = backup_stale(seen)
    (warning,) = backup_stale.function(seen, hourly)

    assert note.summary.endswith("whether the job has stopped, or pauses at weekends")
    assert str(warning.severity) == "warning"
