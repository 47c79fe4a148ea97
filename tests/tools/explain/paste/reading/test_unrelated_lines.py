"""A node's journal has the errors of many programs. None of them is etcd's trouble."""

import pytest
from tests.tools.explain.paste.test_cases import answer, steps
from tests.tools.explain.paste.test_whole_logs import line

KLOG = "E0301 10:00:00.123456     812 work.go:73]"
EXPIRED = "x509: certificate has expired or is not yet valid"
FREELIST = "panic: invalid freelist page: 0, page type is unknown<00>"
NOISE = (
    f"dockerd[7]: {FREELIST}",
    "dockerd[7]: 2025-03-01 10:00:00.123456 W | wal: sync duration of 1.8s, expected less than 1s",
    "node_exporter[7]: flag provided but not defined: -collector.foo",
    "sshd[7]: fatal: Timeout before authentication for 203.0.113.7 port 50122",
    f"some-agent[7]: Error: {EXPIRED}",
    f'k3s[9]: {KLOG} "Unable to authenticate the request" err="{EXPIRED}"',
    f"k3s[9]: {KLOG} inotify_add_watch /sys/fs/cgroup/x: no space left on device",
    f"k3s[9]: {KLOG} listen tcp :32380: bind: address already in use",
    "k3s[9]: http: TLS handshake error from 10.42.1.4:39012: remote error: tls: bad certificate",
    "kernel: blk_update_request: I/O error, dev fd0, sector 0",
    "kernel: EXT4-fs error (device loop3): ext4_find_entry:1455: inode #2",
)
OWN = {"local-member-id": "84d9cbd4d4c957a0"}
WELL = line("finished scheduled compaction", level="info", **OWN)
LOST = line("prober detected unhealthy status", error="dial tcp 10.0.0.2:2380: i/o timeout", **OWN)


def journal(*lines: str) -> str:
    return "".join(f"Mar 01 10:00:00 cp1 {one.strip()}\n" for one in lines)


@pytest.mark.parametrize("noise", NOISE)
def test_it_hides_no_trouble_of_etcd(noise: str) -> None:
    assert answer(journal(noise, f"k3s[9]: {LOST}", noise)).name == "peer-lost"


@pytest.mark.parametrize("noise", NOISE)
def test_a_healthy_etcd_is_not_repaired(noise: str) -> None:
    advice = steps(answer(journal(noise, f"k3s[9]: {WELL}")))

    assert not [word for word in ("restart", "remove", "rotate", "restore") if word in advice]


@pytest.mark.parametrize("program", ["etcd", "k3s", "bash", "docker", "50fecf9b079f"])
def test_whatever_may_run_etcd_speaks_for_it(program: str) -> None:
    assert answer(journal(f"{program}[7]: {FREELIST}")).name == "database-file-damaged"


def test_a_runtime_that_passes_on_the_log_of_etcd_speaks_for_it() -> None:
    text = journal(f"dockerd[7]: {WELL}", f"dockerd[7]: {FREELIST}")

    assert answer(text).name == "database-file-damaged"


def test_a_client_of_etcd_is_no_bystander() -> None:
    text = journal(f"etcd[9]: {WELL}", "app[7]: connecting to etcd", f"app[7]: Error: {EXPIRED}")

    assert answer(text).name == "certificates-expired"


def test_a_full_disk_concerns_every_program_of_the_host() -> None:
    full = "containerd[7]: write /var/lib/containerd/tmp/x: no space left on device"

    assert answer(journal(full, f"etcd[9]: {WELL}")).name == "host-disk-full"
