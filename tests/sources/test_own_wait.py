"""The agent's own wait for a CPU, as evidence about its host."""

import pytest

from etcdscope.sources.procfs.files import Files
from etcdscope.sources.procfs.own_wait import OwnCpuWait

# The line of /proc/self/cgroup, the file system, and the counter of throttling with its unit.
V1 = "1:cpu,cpuacct:/pod/agent", "cgroup cgroup rw,cpu,cpuacct", "throttled_time", 10**9
V2 = "0::/pod/agent", "cgroup2 cgroup2 rw", "throttled_usec", 10**6
CONTAINER = "0::/", *V2[1:]


@pytest.mark.parametrize(
    ("cgroups", "limited", "waited", "throttled", "counted"),
    [
        pytest.param(V2, "pod/agent", 6, 0, 6, id="others take the CPU"),
        pytest.param(V2, "pod/agent", 6, 6, 0, id="its own limit"),
        pytest.param(V2, "pod", 6, 6, 0, id="the limit of its pod"),
        pytest.param(V1, "pod/agent", 6, 2, 4, id="both"),
        pytest.param(CONTAINER, ".", 6, 6, 0, id="a limit at the root of its namespace"),
        pytest.param(V2, "pod/agent", 0.5, 0, 0, id="a short wait"),
    ],
)
def test_only_waits_that_others_cause_count(tmp_path, cgroups, limited, waited, throttled, counted):
    line, file_system, counter, unit = cgroups
    own, mount = tmp_path / "self", tmp_path / "cgroup"
    own.mkdir()
    (mount / limited).mkdir(parents=True)
    (own / "cgroup").write_text(f"{line}\n")
    (own / "mountinfo").write_text(f"30 20 0:26 / {mount} rw - {file_system}\n")
    wait, files = OwnCpuWait(), Files(str(tmp_path))
    for step in (0, 1):
        (own / "schedstat").write_text(f"5 {round((100 + step * waited) * 1e9)} 7\n")
        (mount / limited / "cpu.stat").write_text(f"{counter} {(50 + step * throttled) * unit}\n")
        total = wait.total(files, 10.0 * step)

    assert total == pytest.approx(counted, abs=0.1)


def test_a_kernel_without_the_counter_gives_no_evidence(tmp_path):
    assert OwnCpuWait().total(Files(str(tmp_path)), 0.0) is None
