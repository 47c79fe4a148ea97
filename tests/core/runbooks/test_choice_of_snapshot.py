"""Backups go on after a loss of data, so the newest one may be of the empty cluster."""

import re

import pytest

from etcdscope.core.detect.families.database.identity import data_dir_empty
from etcdscope.core.reference import places
from etcdscope.core.reference.tables import TABLES, table
from etcdscope.core.runbooks.incidents import cause_runbook
from etcdscope.core.runbooks.restore import has_own_backups
from etcdscope.model.finding import CLUSTER
from etcdscope.model.plan import ClusterState

NEWEST = re.compile(
    r"(?<!-)\b(?:restore|put)\b[^.$\"]{0,60}\b(?:newest|latest|last) (?:one|backup|snapshot)"
    r"(?! from before)",
    re.IGNORECASE,
)


@pytest.mark.parametrize("name", TABLES)
def test_no_step_restores_the_newest_backup_whatever_it_holds(name):
    assert NEWEST.findall(table(name).decode()) == []


@pytest.mark.parametrize("platform", places())
def test_after_a_wipe_nothing_is_saved_and_an_earlier_snapshot_is_restored(platform):
    written = data_dir_empty.about(CLUSTER).runbook

    steps = cause_runbook(platform, ClusterState(), written, {})

    choice = "the platform's own tool" if has_own_backups(platform) else "choose the newest good"
    assert any(choice in step.say for step in steps)
    assert [step.run for step in steps if re.search(r"(snapshot|backup) save", step.run)] == []
