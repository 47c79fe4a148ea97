"""The unit, directories, platform and pid of a member, from /proc and from systemd's files."""

import pytest

from etcdscope.agent.sources.procfs.files import Files
from etcdscope.agent.sources.procfs.setup import read_setup
from etcdscope.agent.sources.procfs.unit_files import UnitFiles
from etcdscope.model.values.location import ProcessSetup

SCOPE = f"docker-{'a1' * 32}.scope"
UNITS = "etc/systemd/system"


def write(root, files):
    for name, text in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)


def setup_of(root, cgroup, beside=(), **files):
    """Process 7 is in this cgroup, with programs of these names. Others are for the line of v1."""
    _, controllers, path = cgroup.splitlines()[0].split(":")
    others = {f"proc/{8 + index}/comm": f"{name}\n" for index, name in enumerate(beside or ())}
    own = {"cgroup": cgroup, "cmdline": "/usr/bin/etcd\0", **files}
    write(root, {"proc/1/comm": "systemd\n"} | others | {f"proc/7/{n}": t for n, t in own.items()})
    if beside is not None:
        hierarchy = controllers.replace("name=", "/")
        pids = "\n".join(map(str, range(7, 8 + len(beside))))
        write(root, {f"sys/fs/cgroup{hierarchy}{path}/cgroup.procs": pids})
    return read_setup(Files(f"{root}/proc", f"{root}/sys"), 7)


@pytest.mark.parametrize(
    ("cgroup", "beside", "unit"),
    [
        ("0::/system.slice/etcd-events.service", (), "etcd-events"),
        ("1:name=systemd:/system.slice/etcd.service\n0::/", (), "etcd"),
        ("0::/system.slice/system-db.slice/db@shop.service", ("bash", "tee"), "db@shop"),
        ("0::/system.slice/k3s.service", ("containerd",), "k3s"),
        ("0::/system.slice/k0scontroller.service", ("k0s",), "k0scontroller"),
        ("0::/system.slice/ssh.service", ("sshd", "bash"), ""),
        ("0::/system.slice/ssh.service", (), ""),
        ("0::/system.slice/cron.service", ("cron", "sh"), ""),
        ("0::/system.slice/containerd.service", ("containerd",), ""),
        ("0::/system.slice/containerd.service/kubepods-pod1.slice", (), ""),
        ("0::/user.slice/user-0.slice/user@0.service/app.slice/etcd.service", (), ""),
        pytest.param("0::/system.slice/etcd-all.service", ("etcd",), "", id="two members in one"),
        pytest.param("0::/../etcd.service", None, "etcd", id="only the name is visible"),
        pytest.param("0::/../supervisor.service", None, "", id="and it says nothing"),
    ],
)
def test_a_unit_counts_only_if_this_etcd_is_its_job(tmp_path, cgroup, beside, unit):
    assert setup_of(tmp_path, cgroup, beside).unit == unit


@pytest.mark.parametrize(
    ("cgroup", "files", "platform", "data_dir"),
    [
        ("/", {}, "", ""),
        ("/", {"cmdline": "etcd\0--data-dir\0/a\0"}, "", "/a"),
        (
            "/",
            {"cmdline": "etcd\0--config-file=/c.yml\0", "root/c.yml": "data-dir: /b\n"},
            "",
            "/b",
        ),
        ("/kubepods", {"environ": "ETCD_DATA_DIR=/bitnami/etcd\0"}, "bitnami", "/bitnami/etcd"),
        ("/kubepods", {"environ": "ETCD_DATA_DIR=/rootfs/mnt/a\0"}, "kops", "/rootfs/mnt/a"),
        (f"/{SCOPE}", {"cmdline": "/opt/bitnami/etcd/bin/etcd\0"}, "docker", ""),
        (f"/{SCOPE}", {"cmdline": "/bin/k3s\0--data-dir=/k3s\0"}, "k3s", ""),
        (f"/kubepods.slice/{SCOPE}", {}, "", ""),
        (f"/{SCOPE}", {"../self/cgroup": f"0::/{SCOPE}"}, "", ""),
        ("/etcd.service", {"cmdline": "etcd\0--cert-file=/etc/kubernetes/pki/a\0"}, "systemd", ""),
    ],
)
def test_flags_variables_and_the_file_are_read(tmp_path, cgroup, files, platform, data_dir):
    setup = setup_of(tmp_path, f"0::{cgroup}", **files)

    assert (setup.platform, setup.data_dir) == (platform, data_dir)


def test_a_gateway_is_not_the_member(tmp_path):
    assert setup_of(tmp_path, "0::/etcd.service", cmdline="etcd\0gateway\0start\0") is None


@pytest.mark.parametrize(
    ("cgroup", "files", "pid"),
    [
        pytest.param("/etcd.service", {"status": "NSpid:\t7\n"}, 7, id="on the host"),
        pytest.param("/kubepods", {"status": "NSpid:\t7\t1\n"}, 7, id="in a pod"),
        pytest.param("/lxc/etcd.service", {"status": "NSpid:\t7\t90\n"}, 0, id="on a nested host"),
        pytest.param("/", {"../1/comm": "pause\n"}, 0, id="etcdscope is in its pod"),
    ],
)
def test_the_pid_is_that_of_the_host(tmp_path, cgroup, files, pid):
    assert setup_of(tmp_path, f"0::{cgroup}", **files).pid == pid


def kubespray(name, port):
    return {
        f"{UNITS}/{name}.service": f"[Service]\nEnvironmentFile=-/etc/{name}.env\n"
        "ExecStart=/usr/bin/etcd\n",
        f"etc/{name}.env": f"ETCD_DATA_DIR=/var/lib/{name}\nETCD_ROOT_PASSWORD=secret\n"
        f'ETCD_LISTEN_CLIENT_URLS="https://10.0.0.1:{port},https://127.0.0.1:{port}"\n',
    }


BOTH = kubespray("etcd", 2379) | kubespray("etcd-events", 2383)
FLAGS = (
    "[Service]\nExecStart=\n"
    "ExecStart=/usr/bin/etcd \\\n --listen-client-urls https://10.0.0.1:1 --data-dir=/d"
)
FILED = {
    f"{UNITS}/etcd.service": "[Service]\nExecStart=/usr/bin/etcd --config-file=/c.yml",
    "c.yml": "advertise-client-urls: https://10.0.0.1:2379\ndata-dir: /c\n",
}


@pytest.mark.parametrize(
    ("files", "address", "expected"),
    [
        (BOTH, "10.0.0.1:2379", ("etcd", "/var/lib/etcd")),
        (BOTH, "10.0.0.1:2383", ("etcd-events", "/var/lib/etcd-events")),
        (BOTH | {f"{UNITS}/etcd.service.d/a.conf": FLAGS}, "10.0.0.1:1", ("etcd", "/d")),
        (FILED, "10.0.0.1:2379", ("etcd", "/c")),
        pytest.param(BOTH, "10.0.0.2:2379", None, id="another host"),
        pytest.param(BOTH, "127.0.0.1:2379", None, id="perhaps a tunnel"),
        pytest.param(BOTH | kubespray("etcd-old", 2379), "10.0.0.1:2379", None, id="two units"),
    ],
)
def test_the_unit_of_a_dead_member_is_found_by_its_address(tmp_path, files, address, expected):
    write(tmp_path, files)
    units = UnitFiles(tmp_path)

    units.scan(0.0)

    assert units.at(f"https://{address}") == (expected and ProcessSetup(*expected, "", "systemd"))
