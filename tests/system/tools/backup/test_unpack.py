"""`backup restore`, `backup unpack` and `backup confirm` with real etcd, also on bad days."""

import hashlib
import os
import shlex
import signal
import subprocess
import sys
import time

import pytest
from pyrage import encrypt, x25519
from tests.clients.etcd.bolt.written import Put, history
from tests.core.runbooks.terminal import Terminal
from tests.deadline import HANG_S
from tests.system.drill.reading import restore_steps
from tests.tools.backup.test_verify import database, flipped
from tests.versions import OLDER_SERIES, SERIES

from etcdscope_lab.cluster import Lab, LabSpec
from etcdscope_lab.network import NAMESPACES_WANTED, may_make_namespaces
from etcdscope_lab.programs import find
from etcdscope_lab.spec import HostUnsupported

pytestmark = pytest.mark.etcd

EMPTY_BUCKETS = dict.fromkeys(("cluster", "lease", "members", "members_removed", "meta"), ())
PLAIN = database(key=history([Put(b"key-%d" % n, b"v" * 100) for n in range(50)]), **EMPTY_BUCKETS)
MEMBER = ("--name=m1", "--initial-cluster=m1=http://127.0.0.1:1", "--initial-cluster-token=t")


def tools_in(folder, series=SERIES, first=""):
    """Return a PATH with the real tool. ``first``: shell code that runs before its restore."""
    name = "etcdctl" if series == "3.4" else "etcdutl"
    folder.mkdir(exist_ok=True)
    real = shlex.join(find(name, series).argv)
    hook = f"[ $1 = version ] || {{ {first or ':'}; }}"
    script = f'#!/bin/sh\nreal() {{ {real} "$@"; }}\n{hook}\nreal "$@"'
    (folder / name).write_text(script)
    (folder / name).chmod(0o755)
    return str(folder)


class Host:
    """A member's host with an encrypted snapshot. ``volume`` has the old data directory."""

    def __init__(self, folder):
        self.folder, self.volume = folder, folder / "volume"
        self.target, self.path = self.volume / "etcd-restored", tools_in(folder / "bin")
        (self.volume / "etcd").mkdir(parents=True)
        self.identity = x25519.Identity.generate()
        (folder / "key").write_text(str(self.identity))
        self.store(PLAIN)

    def store(self, data):
        (self.folder / "a.db.age").write_bytes(encrypt(data, [self.identity.to_public()]))

    def command(self, flags=(*MEMBER, "--bump-revision=1000")):
        return (
            *(sys.executable, "-m", "etcdscope", "backup", "unpack", self.folder / "a.db.age"),
            *(self.target, "--sha256", hashlib.sha256(PLAIN).hexdigest()),
            *("--identity", self.folder / "key", *flags),
        )

    def run(self, command=None):
        return subprocess.run(
            command or self.command(),
            env={"PATH": self.path},
            capture_output=True,
            text=True,
            check=False,
            timeout=HANG_S,
        )

    def assert_fails(self, words):
        done = self.run()
        assert (done.returncode, words in done.stderr) == (2, True), done.stderr
        assert [one.name for one in self.volume.iterdir()] == ["etcd"]


@pytest.fixture
def host(tmp_path):
    return Host(tmp_path)


def test_a_wrong_key_leaves_nothing(host):
    (host.folder / "key").write_text(str(x25519.Identity.generate()))

    host.assert_fails("no key of --identity opens it")


def test_a_damaged_snapshot_leaves_nothing(host):
    host.store(flipped(PLAIN, 9000))

    host.assert_fails("a.db.age is damaged")


def test_a_newer_snapshot_under_the_same_name_is_refused(host):
    host.store(database(key=history([Put(b"newer", b"v")])))

    host.assert_fails("is not the snapshot of the plan")


@pytest.mark.nightly
def test_a_tool_that_cannot_bump_the_revision_is_refused(host):
    if find("etcdctl", "3.4").version != "3.4.23":
        pytest.skip("this etcdctl may have the flag")
    host.path = tools_in(host.folder / "old", "3.4")

    host.assert_fails("cannot raise the revision")


@pytest.mark.parametrize(
    ("size", "meanwhile"),
    [
        pytest.param("8m", "", id="before"),
        pytest.param(
            "160m",
            "/usr/bin/fallocate -l 159M {volume}/other",
            id="halfway",
            marks=pytest.mark.nightly,
        ),
    ],
)
def test_a_full_disk_leaves_nothing(host, size, meanwhile):
    if not may_make_namespaces():
        raise HostUnsupported(NAMESPACES_WANTED)
    host.path = tools_in(host.folder / "bin", first=meanwhile.format(volume=host.volume))
    host.path += os.pathsep + os.environ["PATH"]
    script = f'mount -t tmpfs -o size={size} none "$0" && "$@"; echo $?; ls -A "$0" | grep -v other'

    done = host.run(("unshare", "--mount", "sh", "-c", script, host.volume, *host.command()))

    assert (done.stdout, "has too little space" in done.stderr) == ("2\n", True), done.stderr


def test_after_kill_9_there_is_no_target_and_the_next_run_cleans_up(host):
    """etcdutl has written all, so this is the last moment before the directory would appear."""
    mark = host.folder / "written"
    tools_in(host.folder / "bin", first=f'real "$@"; echo $$ >{mark}; exec /bin/sleep {HANG_S}')
    with subprocess.Popen(host.command(), env={"PATH": host.path}) as process:
        deadline = time.monotonic() + HANG_S
        while not (mark.exists() and mark.read_text()) and time.monotonic() < deadline:
            time.sleep(0.05)
        process.send_signal(signal.SIGKILL)

    (left,) = host.volume.glob(".*.unfinished")
    assert not host.target.exists()
    assert (left / "data/member/wal").is_dir()
    assert left.stat().st_mode & 0o077 == 0
    tools_in(host.folder / "bin")
    done = host.run()
    assert "Revision 1051, 50 keys" in done.stdout, done.stderr
    assert sorted(one.name for one in host.volume.iterdir()) == ["etcd", "etcd-restored"]


@pytest.mark.nightly
def test_a_killed_etcdutl_leaves_nothing(host):
    tools_in(host.folder / "bin", first='real "$@"; kill -9 $$')

    host.assert_fails("etcdutl was killed by signal 9")


def test_existing_data_is_never_touched(host):
    host.target = host.volume / "etcd"
    (host.target / "member").write_text("old")

    host.assert_fails("is never overwritten")
    assert [(one.name, one.read_text()) for one in host.target.iterdir()] == [("member", "old")]


def test_a_plain_file_for_another_program_is_private(host):
    assert host.run(host.command(flags=())).returncode == 0
    assert (host.target.read_bytes(), host.target.stat().st_mode & 0o777) == (PLAIN, 0o600)


@pytest.mark.nightly
@pytest.mark.parametrize(
    ("series", "flags"), [(SERIES, ""), *((one, " --bump-revision 0") for one in OLDER_SERIES)]
)
async def test_a_running_cluster_is_restored_by_the_printed_steps(
    series, flags, tmp_path, monkeypatch
):
    monkeypatch.setenv("PATH", tools_in(tmp_path / "bin", series) + os.pathsep + os.environ["PATH"])
    spec = LabSpec(version=series, network="loopback", tls=True, auth=True, election_ms=2000)
    async with Lab.start(spec) as lab:
        terminal, endpoints = Terminal(lab, tmp_path), f"--endpoints {','.join(lab.endpoints)}"
        await terminal.etcdctl("put /kept value")
        await terminal.run(f"etcdscope backup save backups {endpoints}")
        await terminal.etcdctl("del /kept")

        code, plan = await terminal.run(f"etcdscope backup restore backups {endpoints}{flags}")
        assert (code, "etcd is running, and has its data" in plan) == (0, True), plan
        steps = restore_steps(plan)
        if not flags:
            early = await terminal.run(steps[-1].run.replace("--wait 3m", ""))
            assert (early[0], "this is not the restored data" in early[1]) == (2, True), early
        await terminal.follow(steps)

        assert await terminal.etcdctl("get /kept") == "/kept\nvalue\n"


@pytest.mark.slow
async def test_the_health_step_waits_for_a_member_that_serves_late(tmp_path):
    async with Lab.start(LabSpec(version=SERIES, members=1, network="loopback")) as lab:
        terminal, endpoints = Terminal(lab, tmp_path), f"--endpoints {lab.endpoints[0]}"
        await terminal.run(f"etcdscope backup save backups {endpoints}")
        _, plan = await terminal.run(f"etcdscope backup restore backups {endpoints}")
        (step,) = (one for one in restore_steps(plan) if "endpoint health" in one.run)
        await lab.member("m1").stop()
        starts_in_a_pause = "sleep() { systemctl start; sleep() { :; }; }"

        code, output = await terminal.run(f"{starts_in_a_pause}; {step.run}", lab.member("m1"))

    assert (code, "is unhealthy" in output, "is healthy" in output) == (0, True, True), output
