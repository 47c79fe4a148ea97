"""A member serves only some time after its start, so the check that follows must wait."""

import re

import pytest
from tests.core.runbooks.simulation import cluster_of, member

from etcdscope.core.reference import places
from etcdscope.core.runbooks import stopped
from etcdscope.core.runbooks.recover import plan_recovery
from etcdscope.core.runbooks.render import render
from etcdscope.core.runbooks.replace import plan_join
from etcdscope.core.runbooks.restore import plan_restore
from etcdscope.core.runbooks.returning import plan_return
from etcdscope.model.cluster import Alarm
from etcdscope.model.plan import ClusterState
from etcdscope.model.records import replace

CHECK = re.compile(r"endpoint (?:health|status|hashkv)|/health\b|/readyz|talosctl .* etcd status")
BOUNDED = re.compile(r"\(n=0; until .* -lt 300 \] \|\| exit 1; sleep 2; done\)")
M1, M2, M3 = member(1), member(2), member(3, up=False)
CLUSTER = cluster_of(M1, M2, M3)
CORRUPT = replace(CLUSTER, alarms=(Alarm("CORRUPT", M3.id),))


def procedures(platform):
    for cluster in (CLUSTER, CORRUPT):
        for plan in (
            plan_restore(cluster, platform),
            plan_recovery(ClusterState(), platform),
            plan_join(cluster, M3, platform),
            plan_return(cluster, [M3.id]),
        ):
            yield render(plan, cluster, platform)
        if not stopped.is_managed(platform):
            for stages in (
                stopped.start([M1, M2], [M3]),
                stopped.replacement(cluster, [M3], platform),
                stopped.restored_cluster(cluster, M1, [M2, M3], "db", platform),
            ):
                yield stopped.steps_of(stages, platform)


@pytest.mark.parametrize("platform", places())
def test_each_health_step_after_a_start_waits_and_gives_up(platform):
    checks = [one.run for steps in procedures(platform) for one in steps if CHECK.search(one.run)]

    assert len(checks) >= 4
    assert [run for run in checks if not BOUNDED.search(run)] == []


def test_the_wait_for_a_member_is_not_sent_to_its_host():
    *_, wait = render(plan_return(CLUSTER, [M3.id]), CLUSTER)

    assert "Run this on" not in wait.say
    assert wait.run.endswith("done)")
