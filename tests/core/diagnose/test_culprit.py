"""The reason for a shortage: who is blamed, the title, and the first step."""

import pytest
from tests.core.detect.families.disks.test_disk import FINE, fsyncs
from tests.core.detect.windows import NOW, ago, timing_out, window

from etcdscope.agent.sources.consumers import use_observations
from etcdscope.core.detect.families.disks.disk import wal_fsync_slow
from etcdscope.core.detect.families.members.memory_sharing import memory_shared
from etcdscope.core.detect.families.members.process import cpu_starved
from etcdscope.core.diagnose.culprit import with_reason
from etcdscope.core.diagnose.culprit_steps import first_steps, step_values
from etcdscope.core.diagnose.placeholders import fill_step
from etcdscope.core.diagnose.risks import Redundancy
from etcdscope.core.diagnose.titles.wording import title_of
from etcdscope.model import signal as s
from etcdscope.model.incident import Incident
from etcdscope.model.protocols import Evaluation
from etcdscope.model.reading import Reading
from etcdscope.model.source import SourceName
from etcdscope.model.text.formatting import certainty
from etcdscope.model.usage import Consumer, ResourceUse, UsageOwner
from etcdscope.tools.replay.masking.masker import Masker

GIB = 2.0**30
SLOW = fsyncs(ms500=20)
BUILD, INDEXER = UsageOwner("unit", "build.service"), UsageOwner("program", "indexer")
POD = UsageOwner("pod", "web-65744b8455-lqhkt", "shop")


def using(resource, use):
    return {s.HOST_VIEW: "proc", s.RESOURCE_USE: {resource: ago((2, use), (1, use))}}


def cores(*consumers, stalls=2.0):
    return using("cpu", ResourceUse(2.0, 2.0, 0.01, consumers, stalls))


def grown(per_second):
    return ago((5.1, 0.0), (0.1, 5.0 * per_second))


def disk(busy, write_seconds):
    rates = {s.DISK_BUSY: busy, s.DISK_WRITES: 10, s.DISK_WRITE_SECONDS: 10 * write_seconds}
    return {s.DISK_NAME: "sda", **{signal: grown(rate) for signal, rate in rates.items()}}


def findings(detector, m2, **options):
    seen = window({"m1": FINE, "m2": m2, "m3": FINE}, **options)
    return [with_reason(seen, finding) for finding in detector(seen)]


def cause_in_title(finding):
    head = "id", "cluster", finding.detector, finding.subject, finding.severity, finding.summary
    incident = Incident(*head, finding.confidence, NOW, NOW, finding.evidence)
    return title_of(incident, Redundancy()).cause.present


def first_command(finding):
    values = step_values(finding.shortage, "m2") | {"member_node": "cp-2"}
    return fill_step(first_steps(finding.shortage)[0], values).run.partition("   #")[0]


@pytest.mark.parametrize(
    ("owner", "pids", "command"),
    [
        (BUILD, (), "systemctl set-property --runtime build.service CPUWeight=1 CPUQuota=40%"),
        (UsageOwner("program", "cc1"), (7, 8), "kill -STOP 7 8"),
        (UsageOwner("program", "cc1"), (), ""),
        (POD, (), f"kubectl cordon cp-2 && kubectl -n shop delete pod {POD.name}"),
        (UsageOwner("pod", "api", "kube-system"), (), "kubectl -n kube-system logs api --tail 50"),
        (
            UsageOwner("unit", "{x}$(reboot).service"),
            (),
            "systemctl set-property --runtime CULPRIT_NAME CPUWeight=1 CPUQuota=40%",
        ),
    ],
)
def test_the_title_names_the_culprit_and_the_first_step_limits_it(owner, pids, command):
    host = cores(Consumer(owner, 1.7, pids=pids, ties=()), Consumer(INDEXER, 0.2))

    (finding,) = findings(cpu_starved, SLOW | host)

    assert cause_in_title(finding) == f"{owner.label} is taking the CPU of member m2"
    assert "uses 85 % of the 2 cores" in finding.summary
    assert first_command(finding) == command
    assert findings(wal_fsync_slow, SLOW | host) == []


def test_the_largest_user_is_not_blamed_unless_it_stands_out():
    (finding,) = findings(cpu_starved, SLOW | cores(Consumer(BUILD, 1.1), Consumer(INDEXER, 0.8)))

    assert finding.summary.endswith("No single user of the CPU stands out")
    assert cause_in_title(finding) == "member m2 is short of CPU"
    assert first_steps(finding.shortage) == ()


def test_users_that_are_hidden_from_etcdscope_are_not_called_small():
    (finding,) = findings(cpu_starved, SLOW | cores(Consumer(INDEXER, 0.05)))

    assert finding.summary.endswith("etcdscope cannot see who uses most of the CPU")


def test_a_throttled_member_does_not_blame_a_busy_neighbour():
    limit = {s.CPU_LIMIT: 0.1, s.CPU_PERIODS: grown(10), s.CPU_PERIODS_THROTTLED: grown(9)}

    (finding,) = findings(cpu_starved, SLOW | cores(Consumer(INDEXER, 1.9)) | limit)

    assert cause_in_title(finding) == "member m2 is held back by its own CPU limit"
    assert "indexer" not in repr(finding)


@pytest.mark.parametrize(
    ("own_cores", "periods", "limit_is"),
    [
        pytest.param(0.45, 10, "its own CPU limit", id="etcd uses it"),
        pytest.param(0.02, 10, "a CPU limit that it shares with others", id="a sibling does"),
        pytest.param(0.1, 2, "its own CPU limit", id="etcd is idle between its bursts"),
    ],
)
def test_a_cpu_limit_is_the_members_own_only_if_the_member_uses_it(own_cores, periods, limit_is):
    rates = {s.CPU_PERIODS: periods, s.CPU_PERIODS_THROTTLED: 0.9 * periods, s.PROC_CPU: own_cores}
    host = {s.CPU_LIMIT: 0.5, **{signal: grown(rate) for signal, rate in rates.items()}}

    (finding,) = findings(cpu_starved, SLOW | cores() | host)

    is_shared = "shares" in limit_is
    assert cause_in_title(finding) == f"member m2 is held back by {limit_is}"
    assert ("shares a limit of 0.5 cores with other processes" in finding.summary) is is_shared
    assert ("move its other processes out" in first_steps(finding.shortage)[0].say) is is_shared


@pytest.mark.parametrize(
    ("member", "stalls"),
    [
        pytest.param(FINE | {s.RAFT_STATUS_SECONDS: [0.002] * 6}, 0.9, id="etcd is fast"),
        pytest.param(SLOW, 0.15, id="etcd hardly waits for a core"),
        pytest.param(SLOW, None, id="its wait is unknown, and it responds quickly from memory"),
    ],
)
def test_a_busy_process_that_does_no_harm_is_not_reported(member, stalls):
    seen = member | cores(Consumer(INDEXER, 1.9), stalls=stalls)

    assert findings(cpu_starved, seen) == []
    assert "indexer" not in repr(findings(wal_fsync_slow, seen))


@pytest.mark.parametrize(("from_memory", "blamed"), [(0.002, False), (0.03, False), (0.15, True)])
def test_a_member_that_answers_far_faster_than_it_syncs_waits_for_its_disk(from_memory, blamed):
    answers = dict.fromkeys((s.STATUS_SECONDS, s.RAFT_STATUS_SECONDS), [from_memory] * 6)

    found = findings(cpu_starved, SLOW | answers | cores(Consumer(INDEXER, 1.9)))

    assert bool(found) is blamed


def test_an_idle_disk_is_not_almost_certain_to_be_slow():
    (finding,) = findings(wal_fsync_slow, SLOW | disk(0.01, 0.0001))

    assert certainty(finding.confidence) != "almost certain"
    assert [one.signal for one in finding.evidence if not one.for_] == ["disk_await", "disk_busy"]


def test_a_limit_on_writes_explains_an_idle_disk():
    use = ResourceUse(1e4, limit=5.0, limit_counts_writes=True)

    (finding,) = findings(wal_fsync_slow, SLOW | disk(0.01, 0.0001) | using("disk", use))

    assert finding.summary.endswith("has reached its own limit of 5 writes a second to sda")
    assert certainty(finding.confidence) == "almost certain"


def test_a_small_writer_is_not_blamed_for_a_slow_device():
    use = ResourceUse(3e5, own=5e4, consumers=(Consumer(INDEXER, 2.5e5),))

    (finding,) = findings(wal_fsync_slow, SLOW | disk(1.0, 0.3) | using("disk", use))

    assert "The device is slow by itself" in finding.summary
    assert cause_in_title(finding) == "the disk of member m2 is slow"


def test_a_device_is_not_slow_by_itself_while_others_write_much_to_it():
    use = ResourceUse(2e7, own=5e4, consumers=(Consumer(INDEXER, 2e7),))

    (finding,) = findings(wal_fsync_slow, SLOW | disk(0.32, 0.07) | using("disk", use))

    assert "by itself" not in finding.summary


def memory(faults):
    holders = Consumer(INDEXER, 5 * GIB), Consumer(BUILD, 2.5 * GIB, growth=2.4 * GIB)
    return using("memory", ResourceUse(7.9 * GIB, 8 * GIB, 0.2 * GIB, holders, faults))


def test_who_has_taken_the_memory_is_blamed_and_not_who_holds_most():
    (finding,) = findings(memory_shared, memory(300.0), away={"m2": timing_out(5.0)})

    assert cause_in_title(finding) == "build.service is taking the memory of member m2"


def test_full_memory_alone_is_no_fault():
    assert findings(memory_shared, FINE | memory(300.0)) == []
    assert findings(memory_shared, memory(0.0), away={"m2": timing_out(5.0)}) == []


def test_a_neighbour_is_not_blamed_for_the_memory_that_the_distribution_has_taken():
    k3s = Consumer(UsageOwner("unit", "k3s.service"), 4.5 * GIB, growth=3 * GIB)
    grown = (Consumer(BUILD, 3 * GIB, growth=1 * GIB, ties=()),)
    use = ResourceUse(7.9 * GIB, 8 * GIB, 0.2 * GIB, grown, 300.0, distribution=k3s)

    (finding,) = findings(memory_shared, using("memory", use), away={"m2": timing_out(5.0)})

    assert finding.summary.endswith("user of the memory is k3s.service, which contains etcd")
    assert first_command(finding) == "journalctl --unit k3s.service --lines 50"


def test_an_export_masks_the_names():
    consumers = Consumer(POD, 1.0, target="widgets"), Consumer(BUILD, 0.9)
    seen = tuple(use_observations("cpu", ResourceUse(2.0, 2.0, consumers=consumers)))
    masker = Masker()

    masked = masker.mask(Evaluation(NOW, (Reading(SourceName.HOST, "", NOW, observations=seen),)))

    assert len(masked.readings[0].observations) == len(seen) == 3
    assert not masker.left_out
    assert not [name for name in ("web", "shop", "build", "widgets") if name in repr(masked)]
