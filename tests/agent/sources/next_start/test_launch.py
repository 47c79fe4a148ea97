"""What systemd and a kubelet would run, from the files of a host."""

import os

import pytest

from etcdscope.agent.sources.next_start.files import READ, FileUser, StartFiles, stamp_of
from etcdscope.agent.sources.next_start.launch import RunningEtcd
from etcdscope.agent.sources.next_start.manifest import launch_by_manifest
from etcdscope.agent.sources.next_start.unit import launch_by_unit
from etcdscope.agent.sources.procfs.unit_syntax import file_variables
from etcdscope.clients.etcd.start_settings import StartError

UNIT, DROP_IN = "lib/systemd/system/etcd.service", "etc/systemd/system/etcd.service.d/a.conf"
MANIFEST = "etc/kubernetes/manifests/etcd.yaml"
CERTIFICATE = "--cert-file=/etc/kubernetes/pki/etcd/server.crt"
POD = f"""
apiVersion: v1
kind: Pod
metadata: {{name: etcd, creationTimestamp: null}}
spec:
  hostNetwork: true
  containers:
  - name: etcd
    image: registry.k8s.io/etcd:3.6.5-0
    command: [etcd, {CERTIFICATE}, --name=$(NODE)]
    env: [{{name: NODE, value: m1}}]
    ports: [{{name: probe-port, containerPort: 2381}}]
    livenessProbe: {{httpGet: {{port: probe-port}}}}
    resources: {{limits: {{memory: 1Gi}}}}
    volumeMounts: [{{name: certs, mountPath: /etc/kubernetes/pki/etcd}}]
  volumes: [{{name: certs, hostPath: {{path: /pki, type: Directory}}}}]
"""


def host_with(root, files):
    for name, text in ({"usr/bin/etcd": "", "pki/server.crt": "kept"} | files).items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)
    (root / "usr/bin/etcd").chmod(0o755)
    view = StartFiles(str(root))
    return RunningEtcd(os.getpid(), ["etcd", CERTIFICATE], {}, view, view, {}, False, "systemd", 0)


def test_a_unit_is_read_with_its_drop_ins_and_environment_files(tmp_path):
    running = host_with(
        tmp_path,
        {
            UNIT: "[Service]\nEnvironment=A=1 'B=2 3'\nEnvironmentFile=-/etc/default/%p\n"
            "EnvironmentFile=-/none\nExecStart=/usr/bin/old\n[Install]\nExecStart=/ignored\n",
            DROP_IN: "\ufeff[Service]\r\nExecStart=\r\n"
            "ExecStart=etcd $B \\\r\n# gone \\\r\n --a=${A}\r\n",
            "etc/default/etcd": "A='x y'\n",
        },
    )

    launch = launch_by_unit(running, "etcd")

    assert launch.argv == ["etcd", "2", "3", "--a=x y"]
    assert launch.read == (f"/{UNIT}", f"/{DROP_IN}", "/etc/default/etcd")


def test_limits_and_sandboxes_count_wherever_systemd_finds_them(tmp_path):
    files = {
        UNIT: "[Service]\nExecStart=/usr/bin/etcd\n",
        "run/systemd/system.control/etcd.service.d/50-MemoryMax.conf": "[Service]\nMemoryMax=1G",
        "usr/lib/systemd/system/service.d/10-all.conf": "[Service]\nProtectSystem=strict",
    }

    launch = launch_by_unit(host_with(tmp_path, files), "etcd")

    assert (launch.memory_limit, launch.files.read_only["/"]) == (2**30, True)


def test_an_environment_file_is_no_shell_script():
    text = '# A=0\nexport A=1\nB=2 # two\n C = "3\n4" \nD=5\\\n6\n'

    assert file_variables(text) == {"B": "2 # two", "C": "3\n4", "D": "56"}


@pytest.mark.parametrize(
    ("drop_in", "reason"),
    [
        ("ExecStart=/usr/bin/etcd", "2 ExecStart lines"),
        ("ExecStart=\nExecStart=/usr/bin/etcd '", "open quote"),
        ("ExecStart=\nExecStart=/opt/etcd", "/opt/etcd does not exist"),
        ("ExecStartPre=/opt/prepare", "/opt/prepare does not exist"),
        ("EnvironmentFile=/etc/etcd.env", "/etc/etcd.env does not exist"),
        ("WorkingDirectory=/var/lib/etcd", "/var/lib/etcd does not exist"),
        ("User=no-such-user", "no-such-user does not exist"),
    ],
)
def test_systemd_would_not_run_etcd(tmp_path, drop_in, reason):
    files = {UNIT: "[Service]\nExecStart=/usr/bin/etcd\n", DROP_IN: f"[Service]\n{drop_in}\n"}

    with pytest.raises(StartError, match=reason):
        launch_by_unit(host_with(tmp_path, files), "etcd")


def test_a_new_drop_in_changes_a_stamp(tmp_path):
    running = host_with(tmp_path, {UNIT: "[Service]\nExecStart=/usr/bin/etcd\n"})
    launch_by_unit(running, "etcd")
    stamps = running.host.stamps
    assert all(stamp_of(path) == was for path, was in stamps.items())

    (tmp_path / DROP_IN).parent.mkdir(parents=True)

    assert any(stamp_of(path) != was for path, was in stamps.items())


def test_a_manifest_gives_the_command_and_the_files_of_its_volumes(tmp_path):
    launch = launch_by_manifest(host_with(tmp_path, {MANIFEST: POD, f"{MANIFEST}.bak": POD}))

    assert launch.argv == ["etcd", CERTIFICATE, "--name=m1"]
    assert (launch.minor, launch.probe_ports, launch.memory_limit) == (6, (2381,), 2**30)
    assert launch.files.read(CERTIFICATE.partition("=")[2], "") == b"kept"


@pytest.mark.parametrize(
    ("files", "reason"),
    [
        ({MANIFEST: POD, f"{MANIFEST}.bak": POD.replace("3.6.5", "3.5.9")}, "reads both"),
        ({MANIFEST: POD.replace("value: m1", "value: 1")}, "not a valid pod"),
        ({MANIFEST: POD.replace("path: /pki", "path: /gone")}, "/gone does not exist"),
        ({MANIFEST: POD.replace("certs, mountPath", "cert, mountPath")}, "does not define"),
        ({"etc/kubernetes/manifests/.etcd.yaml": POD}, "no manifest"),
    ],
)
def test_the_kubelet_would_not_run_etcd(tmp_path, files, reason):
    with pytest.raises(StartError, match=reason):
        launch_by_manifest(host_with(tmp_path, files))


def test_links_stay_below_the_root_and_each_directory_must_admit_the_user(tmp_path):
    host_with(tmp_path, {})
    (tmp_path / "link").symlink_to("/pki/server.crt")
    (tmp_path / "pki").chmod(0o700)

    assert StartFiles(str(tmp_path)).read("/../link", "") == b"kept"
    with pytest.raises(StartError) as raised:
        StartFiles(str(tmp_path), user=FileUser(os.getuid() + 1)).require("/link", READ, "")
    assert raised.value.repair == "Correct the owner or the mode of /pki."
