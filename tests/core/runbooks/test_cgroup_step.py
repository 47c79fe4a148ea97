"""The step that reads etcd's CPU throttling finds the file under both versions of cgroups."""

import subprocess

import pytest

from etcdscope.core.detect.catalog import DETECTORS


@pytest.mark.system
@pytest.mark.parametrize(
    ("cgroups", "directory"),
    [
        ("0::/system.slice/etcd.service", "system.slice/etcd.service"),
        ("5:cpuset:/\n4:cpu,cpuacct:/pod.slice:cri:a\n0::/", "cpu,cpuacct/pod.slice:cri:a"),
        ("9:name=systemd:/b\n2:cpuacct:/b\n1:cpu:/etcd.service\n0::/b", "cpu/etcd.service"),
    ],
    ids=["v2", "v1", "hybrid"],
)
def test_the_step_reads_the_statistics_of_the_cpu_controller(cgroups, directory, tmp_path):
    (tmp_path / "cgroup").write_text(f"{cgroups}\n")
    (tmp_path / directory).mkdir(parents=True)
    (tmp_path / directory / "cpu.stat").write_text("nr_throttled 7")
    (starved,) = (one for one in DETECTORS if one.id == "cpu-starved")
    (run,) = (step.run for step in starved.runbook if "cpu.stat" in step.run)
    here = run.replace("/proc/$(pidof etcd)", ".").replace("/sys/fs/cgroup", ".")

    assert subprocess.check_output(["sh", "-c", here], cwd=tmp_path) == b"nr_throttled 7"
