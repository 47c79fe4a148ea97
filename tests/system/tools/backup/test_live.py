"""`backup save` and `backup verify --restore` with a real etcd and a real S3 server."""

import asyncio
import os
import signal
import subprocess
import sys
from contextlib import aclosing, nullcontext
from functools import partial
from pathlib import Path

import pytest
from pyrage import x25519
from tests.clients.etcd.bolt.written import Put, history
from tests.deadline import HANG_S
from tests.inputs.packings import PACKINGS
from tests.system.e2e.commands import PROGRAM, run
from tests.system.tools.backup.s3_server import BUCKET, s3_server
from tests.tools.backup.test_verify import SOUND, database, flipped, with_checksum
from tests.versions import SERIES, STAGED_SERIES

from etcdscope.clients.etcd.clients import Clients
from etcdscope.clients.etcd.settings import Access
from etcdscope.model.records import replace
from etcdscope.tools.backup.directory import BackupDirectory
from etcdscope.tools.backup.packing import Packing
from etcdscope.tools.backup.results import BackupError, no_progress
from etcdscope.tools.backup.s3 import BackupBucket
from etcdscope.tools.backup.s3_settings import s3_settings
from etcdscope.tools.backup.save import save_snapshot
from etcdscope.tools.backup.source_member import choose_member
from etcdscope.tools.backup.trial_restore import restore_and_compare, trial_restore
from etcdscope.tools.backup.verify import check_file
from etcdscope_lab.cluster import Lab, LabSpec
from etcdscope_lab.gateway import encoded
from etcdscope_lab.programs import find

pytestmark = pytest.mark.etcd
OLD = "etcdscope-prod-20200101T000000.000Z.db"
EARLIER = database(key=history([Put(b"key-1", b"")]))  # a past state of these clusters
SAVE = ("backup", "save", "--name=prod", "--keep=1", "--json", f"--command-timeout={HANG_S:.0f}s")
# Runs etcdscope, and kills it once 2 MB of the snapshot have arrived.
KILLED_MIDWAY = """
import contextlib, os, sys
from etcdscope.cli.commands import backup
from etcdscope.cli import main
backup.progress = lambda _: contextlib.nullcontext(lambda n, _: n > 2e6 and os.kill(os.getpid(), 9))
main(sys.argv[1:])
"""


@pytest.fixture
def backups(tmp_path):
    (tmp_path / "backups").mkdir()
    (tmp_path / "backups" / OLD).write_bytes(EARLIER)
    return tmp_path / "backups"


@pytest.fixture
async def lab():
    """One member with more data than the buffers of a stream or one part of an upload hold."""
    async with Lab.start(LabSpec(members=1, network="loopback", version=SERIES)) as lab:
        await write_keys(lab, 20, 750_000)
        yield lab


async def write_keys(lab, count, size=10):
    for number in range(count):
        key, value = encoded(b"key-%d" % number), encoded(os.urandom(size))
        await lab.call("kv/put", key=key, value=value)


def names(directory):
    return sorted(path.name for path in directory.iterdir())


def etcd_path(version=SERIES):
    return ":".join(str(find(name, version).path.parent) for name in ("etcd", "etcdctl"))


async def execute(*command):
    return await asyncio.to_thread(subprocess.run, command, capture_output=True, text=True)


@pytest.mark.parametrize("version", STAGED_SERIES)
@pytest.mark.quick
async def test_a_secured_cluster_is_saved_and_restored(backups, tmp_path, version):
    (backups / "foreign.db").write_bytes(SOUND)
    (scratch := tmp_path / "scratch").mkdir()
    spec = LabSpec(network="loopback", version=version, tls=True, auth=True)
    async with Lab.start(spec) as lab:
        await write_keys(lab, 30)
        await lab.call("kv/deleterange", key=encoded(b"key-0"))
        files = lab.certificates
        tls = ("--cacert", files.ca, "--cert", files.cert, "--key", files.key)
        flags = (*SAVE, backups, "--endpoints", ",".join(lab.endpoints), *tls)

        refused = await run(*flags, ETCDCTL_USER=f"reader:{lab.password}")
        assert (refused.code, names(backups)) == (2, [OLD, "foreign.db"])
        assert "root" in refused.err
        saved = await run(*flags, ETCDCTL_USER=f"root:{lab.password}")

    assert saved.code == 0, saved.told
    file = backups / Path(saved.json["path"]).name
    assert (saved.json["revision"], saved.json["keys"]) == (32, 29)
    assert (names(backups), file.stat().st_mode & 0o777) == ([file.name, "foreign.db"], 0o600)

    (packed := tmp_path / "k3s.zip").write_bytes(PACKINGS["zip"](file.read_bytes()))
    verified = await run(
        "backup", "verify", "--restore", "--json", file, packed,
        *["--bump-revision=0"] * (version == "3.4"),
        PATH=etcd_path(version), TMPDIR=str(scratch), ETCD_WAL_DIR=str(scratch / "members-wal"),
    )  # fmt: skip

    assert verified.code == 0, verified.told
    assert [one["restore"]["keys"] for one in verified.json["snapshots"]] == [29, 29]
    assert names(scratch) == []


@pytest.mark.slow
async def test_a_killed_run_leaves_no_backup_and_the_next_one_cleans_up(lab, backups):
    flags = (*SAVE, backups, "--endpoints", lab.endpoints[0])

    killed = await execute(sys.executable, "-c", KILLED_MIDWAY, *flags)

    assert killed.returncode == -signal.SIGKILL
    assert names(backups)[0].endswith(".part")
    assert [*BackupDirectory(backups).snapshots()] == [OLD]
    assert [Path((await run(*flags)).json["path"]).name] == names(backups)


@pytest.mark.slow
async def test_a_full_disk_leaves_no_file_and_prunes_nothing(lab, backups):
    save = (PROGRAM, *SAVE, backups, "--endpoints", lab.endpoints[0])

    midway = await execute("prlimit", "--fsize=3000000", *save)

    assert (midway.returncode, names(backups)) == (2, [OLD])
    assert "file too large" in midway.stderr
    if (await execute("unshare", "--mount", "true")).returncode:
        pytest.skip("a small file system needs root")
    script = f'mount -t tmpfs -o size=4m none "$0" && touch "$0/{OLD}" && "$@"; ls -A "$0"'
    full = await execute("unshare", "--mount", "sh", "-c", script, backups, *save)
    assert "too little space" in full.stderr
    assert full.stdout.split() == [OLD]


@pytest.mark.slow
async def test_an_outdated_snapshot_and_a_killed_member_fail_the_backup(lab, backups):
    def kill(done, _):
        if done > 2e6 and lab.member("m1").running:
            lab.member("m1").signal(signal.SIGKILL)

    async with aclosing(Clients(Access(tuple(lab.endpoints)), deadline_seconds=HANG_S)) as clients:
        source = await choose_member(lab.endpoints, clients)
        target = {"location": BackupDirectory(backups), "cluster": "prod", "keep": 1}
        with pytest.raises(BackupError, match="ends at revision 21"):
            await save_snapshot(replace(source, revision=22), clients, **target)
        with pytest.raises(BackupError, match="nothing was pruned"):
            await save_snapshot(source, clients, **target, progress=lambda _: nullcontext(kill))

    assert names(backups) == [OLD]


@pytest.mark.slow
async def test_without_a_quorum_a_backup_must_be_allowed_and_prunes_nothing(backups):
    async with Lab.start(LabSpec(members=2, network="loopback", version=SERIES)) as lab:
        await write_keys(lab, 2)
        await lab.member("m2").kill()
        flags = (*SAVE, backups, "--endpoints", lab.endpoints[0])

        refused, allowed = await asyncio.gather(run(*flags), run(*flags, "--allow-stale"))

    assert (refused.code, "--allow-stale" in refused.err) == (2, True)
    assert allowed.json["caught_up"] is False
    assert names(backups) == [OLD, Path(allowed.json["path"]).name]


@pytest.mark.slow
async def test_a_restore_notices_values_that_differ(lab, tmp_path, monkeypatch):
    file = tmp_path / "etcdctl.db"
    await execute(*find("etcdctl").argv, "--endpoints", lab.endpoints[0], "snapshot", "save", file)
    _, before = check_file(file, "", no_progress, fingerprint=True)
    monkeypatch.setenv("PATH", etcd_path())
    assert (await restore_and_compare(file, before, trial_restore())).matches

    file.write_bytes(with_checksum(file.read_bytes()[:-32].replace(b"key-19", b"key-99")))
    result = await restore_and_compare(file, before, trial_restore())

    assert (result.keys, result.matches) == (20, False)


async def assert_rot_is_not_counted(lab, store, variables):
    bucket = BackupBucket(s3_settings(f"s3://{BUCKET}/rot", variables))
    sealed = Packing(recipients=[x25519.Identity.generate().to_public()])
    async with aclosing(Clients(Access(tuple(lab.endpoints)), deadline_seconds=HANG_S)) as clients:
        source = await choose_member(lab.endpoints, clients)
        save = partial(save_snapshot, source, clients, bucket, cluster="prod")
        _, rotted = [(await save(packing=sealed)).path for _ in range(2)]
        key = rotted.removeprefix(f"s3://{BUCKET}/")
        store.put(key, flipped(bytes(store.get(key).bytes()), 5000))

        report = await save(keep=2, packing=sealed)

    assert (report.pruned, report.damaged) == ((rotted,), (rotted,))


@pytest.mark.slow
async def test_backups_in_s3(lab, tmp_path, monkeypatch):
    monkeypatch.delenv("AWS_ENDPOINT_URL_S3", raising=False)
    monkeypatch.setenv("NO_PROXY", "127.0.0.1")
    url = f"s3://{BUCKET}/etcd"
    save = (*SAVE, url, "--endpoints", lab.endpoints[0])
    key_pair = x25519.Identity.generate()
    (secret := tmp_path / "key.txt").write_text(str(key_pair))
    foreign = {
        f"etcd/archive/{OLD}": SOUND,
        f"etcd-2/{OLD}": SOUND,
        "etcd/SHA256SUMS": b"text",
        "etcd/k3s.zip": PACKINGS["zip"](SOUND),
        "etcd/flipped.db": flipped(SOUND, 20_000),
        "etcd/empty.db": b"",
    }
    async with s3_server(tmp_path) as (variables, store):
        variables["NO_PROXY"] = "127.0.0.1"
        for key, data in (foreign | {f"etcd/{OLD}": EARLIER}).items():
            store.put(key, data)

        denied = await run(*save, **variables | {"AWS_SECRET_ACCESS_KEY": "wrong"})
        assert (denied.code, "SignatureDoesNotMatch" in denied.err) == (2, True), denied.told
        sealed = await run(*save, "--compress", f"--encrypt-to={key_pair.to_public()}", **variables)
        opened = await run(
            "backup", "verify", sealed.json["path"], "--identity", secret, **variables
        )
        assert (sealed.code, opened.code) == (0, 0), opened.told
        saved = await run(*save, **variables)
        assert saved.code == 0, saved.told
        listed = await run("backup", "verify", "--json", url, f"{url}/missing", **variables)
        restore = ("backup", "verify", "--restore", saved.json["path"])
        restored = await run(*restore, PATH=etcd_path(), **variables)
        remaining = {one["path"] for one in store.list().collect()}
        for variable, value in variables.items():
            monkeypatch.setenv(variable, value)
        await assert_rot_is_not_counted(lab, store, variables)

    name = Path(saved.json["path"]).name
    assert remaining == {"ready", f"etcd/{name}", *foreign}
    assert {Path(one["path"]).name: one["status"] for one in listed.json["snapshots"]} == {
        name: "sound",
        "k3s.zip": "sound",
        "flipped.db": "damaged",
        "empty.db": "damaged",
        "missing": "unknown",
    }
    assert "All keys and values match" in restored.out, restored.told
