"""Retention, partial files and S3 settings."""

from datetime import UTC, datetime

import pytest

from etcdscope.inputs.errors import SettingsError
from etcdscope.tools.backup.directory import BackupDirectory
from etcdscope.tools.backup.naming import snapshot_name
from etcdscope.tools.backup.retention import expired
from etcdscope.tools.backup.s3_settings import s3_settings

KEYS = {"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "hunter2"}


def name(day, cluster="prod"):
    return snapshot_name(cluster, datetime(2026, 1, day, tzinfo=UTC))


@pytest.mark.parametrize(("keep", "days"), [(1, [3, 2, 1]), (3, [1]), (4, [])])
def test_only_older_files_of_the_same_cluster_expire(keep, days):
    foreign = ["a.db", name(1, "prod-1"), name(1) + ".keep", "etcdscope-prod-1.db"]

    assert expired([*map(name, range(1, 6)), *foreign], name(4), keep) == [*map(name, days)]


def test_only_abandoned_partial_files_are_removed(tmp_path):
    directory = BackupDirectory(tmp_path)
    (tmp_path / f".{name(1)}.part").touch()
    (tmp_path / ".foreign.part").touch()

    with directory.staged(name(2), 1) as running, directory.staged(name(3), 1):
        assert running.exists()

    assert directory.names() == [".foreign.part"]


@pytest.mark.parametrize(
    ("url", "environ", "message"),
    [
        ("s3://bucket", {}, "needs credentials"),
        ("s3://bucket", {"AWS_ROLE_ARN": "role"}, "needs credentials"),
        ("s3://id:hunter2@bucket", KEYS, "s3://BUCKET"),
        ("gs://bucket", KEYS, "s3://BUCKET"),
        ("s3://bucket", KEYS | {"AWS_ENDPOINT_URL": "127.0.0.1:9000"}, "must be a URL"),
    ],
)
def test_wrong_s3_settings_are_refused(url, environ, message):
    with pytest.raises(SettingsError, match=message) as refused:
        s3_settings(url, environ)

    assert "hunter2" not in str(refused.value)
