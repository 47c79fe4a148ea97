"""Which drop-ins apply to a unit, here and in a real systemd."""

import os
import re
import shutil
import subprocess

import pytest
from tests.deadline import HANG_S

from etcdscope.agent.sources.procfs.unit_files import UnitFiles
from etcdscope.agent.sources.procfs.unit_syntax import UNIT_DIRECTORIES, drop_ins

ETC, LIB = "/etc/systemd/system", "/usr/local/lib/systemd/system"
UNIT = "etcd-a-b@m1"
# The directories of each file. The first one hides the others.
APPLIED = {
    "0.conf": (f"{ETC}/service.d", f"{LIB}/service.d"),
    "1.conf": (f"{LIB}/etcd-.service.d", f"{ETC}/service.d"),
    "2.conf": (f"{ETC}/etcd-a-.service.d", f"{ETC}/etcd-.service.d"),
    "3.conf": (f"{ETC}/etcd-a-b@.service.d", f"{LIB}/{UNIT}.service.d"),
    "4.conf": (f"{ETC}/{UNIT}.service.d", f"{ETC}/etcd-a-b@.service.d"),
    "5.conf": (f"{ETC}/etcd-.service.d", f"{ETC}/etcd-a-@m1.service.d"),
    "6.conf": (f"{ETC}/etcd-@m1.service.d", f"{ETC}/etcd-@.service.d"),
    "7.conf": ("/run/systemd/system.control/service.d", f"{ETC}/service.d"),
    "8.conf": ("/run/systemd/system.attached/service.d", f"{LIB}/service.d"),
    "9.conf": (f"{ETC}.attached/service.d", "/run/systemd/generator.late/service.d"),
}
IGNORED = (f"{ETC}/etcd.service.d/a.conf", f"{ETC}/socket.d/b.conf", f"{ETC}/service.d/c.conf~")
EXPECTED = [f"{first}/{name}" for name, (first, _) in APPLIED.items()]


def write(root, path, text="[Service]\n"):
    (root / path[1:]).parent.mkdir(parents=True, exist_ok=True)
    (root / path[1:]).write_text(text)


@pytest.fixture
def root(tmp_path):
    for path in (*IGNORED, *(f"{one}/{name}" for name, all_ in APPLIED.items() for one in all_)):
        write(tmp_path, path)
    return tmp_path


def test_templates_prefixes_and_the_type_have_drop_ins(root):
    assert drop_ins(UNIT, lambda path: [one.name for one in root.glob(f"{path[1:]}/*")]) == EXPECTED


def test_the_address_of_a_stopped_member_may_be_in_the_drop_in_of_a_prefix(tmp_path):
    write(tmp_path, f"{LIB}/etcd-main.service", "[Service]\nExecStart=/usr/bin/etcd")
    address = "[Service]\nEnvironment=ETCD_LISTEN_CLIENT_URLS=http://10.0.0.1:2379"
    write(tmp_path, f"{ETC}/etcd-.service.d/a.conf", address)

    (units := UnitFiles(tmp_path)).scan(0.0)

    assert units.at("http://10.0.0.1:2379").unit == "etcd-main"


def analyze(*arguments):
    if not shutil.which("systemd-analyze"):
        pytest.skip("systemd is not installed")
    return subprocess.run(
        ("systemd-analyze", *arguments),
        env={"PATH": os.environ["PATH"], "SYSTEMD_LOG_LEVEL": "debug"},
        capture_output=True,
        text=True,
        check=False,
        timeout=HANG_S,
    ).stdout


@pytest.mark.system
def test_systemd_applies_the_same_drop_ins(root):
    write(root, f"{LIB}/etcd-a-b@.service", "[Service]\nExecStart=/bin/true\n")

    dump = analyze("verify", "--man=no", "--generators=no", f"--root={root}", f"{UNIT}.service")

    assert re.findall(f"DropIn Path: {re.escape(str(root))}(.*)", dump) == EXPECTED


@pytest.mark.system
def test_systemd_searches_the_same_directories():
    def in_order(paths):  # /lib is a link to /usr/lib
        return [*dict.fromkeys(re.sub("^/lib/", "/usr/lib/", path) for path in paths)]

    assert in_order(analyze("unit-paths").split()) == in_order(UNIT_DIRECTORIES)
