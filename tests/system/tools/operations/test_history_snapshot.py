"""`fix` keeps the history that it compacts, and a missing snapshot never blocks the repair."""

import os
import resource
import shutil
import stat
from pathlib import Path

import jsonschema
import pytest
from tests.system.e2e.commands import run
from tests.system.e2e.terminals import terminal
from tests.system.lab.looks import metric
from tests.system.live.test_operations import alarms, completed, spec
from tests.tools.operations.simulation import ALARM, MIB, cluster_of
from tests.tools.undelete.running import step

from etcdscope.core.runbooks.preconditions import WAL_FILE_BYTES, defragmentation_bytes
from etcdscope.core.runbooks.space import plan_reclaim
from etcdscope.tools.backup.covering import covering_backup
from etcdscope.tools.operations.history_snapshot import defragmentation_reserve
from etcdscope.tools.operations.objects import schema
from etcdscope_lab.access import caller_of, flags_of
from etcdscope_lab.cluster import Lab
from etcdscope_lab.gateway import encoded
from etcdscope_lab.writes import fill

VARIANT = pytest.mark.sampled(2)
QUESTION = "Compact without a snapshot, and lose the old revisions for good? [y/N]"
LOST = encoded(b"/app/lost")
ROOMY = {"disk_free_bytes": 10_000 * MIB}


@pytest.fixture
async def lab():
    """Yield a member under NOSPACE, whose history has a deleted key at revision 2."""
    async with Lab.start(spec(members=1, quota_bytes=8 * MIB)) as started:
        await started.call("kv/put", key=LOST, value=encoded(b"precious"))
        await started.call("kv/deleterange", key=LOST)
        await fill(started, b"/data/", keys=5)
        yield started


async def fix(lab, *words, code=0, **environ):
    ran = await run("fix", "--json", *words, *flags_of(lab), **environ)
    assert ran.code == code, ran.told
    jsonschema.validate(ran.json, schema())
    return ran.json


async def has_history(lab):
    return await metric(lab, "m1", "etcd_debugging_mvcc_compact_revision") <= 0


@pytest.mark.etcd
async def test_a_key_that_only_the_compacted_history_had_comes_back(lab, state_home):
    ran = await run("fix", "--yes", *flags_of(lab), XDG_STATE_HOME=str(state_home))

    (path,) = (state_home / "etcdscope/snapshots").iterdir()
    plan, _, end = " ".join(ran.out.split()).partition("Compact the history ...")
    assert (ran.code, await alarms(lab), await has_history(lab)) == (0, set(), False), ran.told
    assert f"1. Save a snapshot to {path}. It takes about" in plan
    assert "including Secrets" in plan
    assert all(text in end for text in (str(path), "undelete --from-snapshot", "Delete it"))
    modes = [stat.S_IMODE(one.stat().st_mode) for one in (path, *path.parents[:2])]
    assert modes == [0o600, 0o700, 0o700]

    (path.parent / "etcdscope-fix-0123456789abcdef-29990101T000000.000Z.db").touch()
    home = {"XDG_STATE_HOME": str(state_home)}
    words = ("undelete", "--prefix=/app/", "--json", *flags_of(lab))
    by_revision = await run(*words, "--from-revision=2", **home)
    by_time = await run(*words, "--since=10m", **home)
    back = await run(*step(by_time.json, str(path)), "--yes")
    again = await run("fix", "--json", "--dry-run", "--observe=0s", *flags_of(lab), **home)

    assert (by_revision.code, by_time.code) == (2, 3)
    assert f"{path} --from-revision 2 " in by_revision.json["next_steps"][0]["run"]
    assert f"An earlier run saved {path}. It contains" in again.json["notes"][-1]
    assert back.code == 0, back.told
    assert (await lab.call("kv/range", key=LOST))["kvs"][0]["value"] == encoded(b"precious")


@pytest.mark.etcd
async def test_without_a_snapshot_yes_needs_a_flag_and_a_person_only_confirms(lab, tmp_path):
    (file := tmp_path / "file").touch()
    unwritable = {"XDG_STATE_HOME": str(file)}

    refused = await fix(lab, "--yes", code=2, **unwritable)

    assert (refused["status"], await has_history(lab)) == ("refused", True)
    assert "--allow-no-snapshot" in refused["summary"]
    assert f"{file}/etcdscope/snapshots cannot be written" in refused["warnings"][-1]
    async with terminal("fix", *flags_of(lab), columns=200, rows=60, **unwritable) as screen:
        assert "No snapshot can be saved" in await screen.until(lambda text: QUESTION in text)
        screen.press("y\n")
        assert await screen.process.wait() == 0
    assert not await alarms(lab)


@pytest.mark.etcd
@VARIANT
async def test_a_save_that_fails_midway_leaves_no_file_and_asks_again(lab, tmp_path):
    words = ("fix", "--snapshot-dir", str(directory := tmp_path / "kept"), *flags_of(lab))

    async with terminal(*words, columns=200, rows=60) as screen:
        await screen.until(lambda text: "Run this plan?" in text)
        # The write fails as on a disk that has filled up meanwhile.
        resource.prlimit(screen.process.pid, resource.RLIMIT_FSIZE, (2 * MIB, 2 * MIB))
        screen.press("y\n")
        assert "The snapshot failed" in await screen.until(lambda text: QUESTION in text)
        assert ([*directory.iterdir()], await has_history(lab)) == ([], True)
        screen.press("y\n")
        assert await screen.process.wait() == 0, screen.glass.text

    assert not await alarms(lab)


@pytest.mark.etcd
@VARIANT
async def test_a_backup_counts_only_if_it_is_sound_and_has_every_value(lab, tmp_path):
    async def reused():
        planned = await fix(lab, "--dry-run", "--backup", tmp_path / "backups")
        return planned["snapshot"]["reused"]

    await run("backup", "save", tmp_path / "backups", *flags_of(lab))
    (path,) = (tmp_path / "backups").iterdir()
    intact = path.read_bytes()
    await lab.call("kv/deleterange", key=encoded(b"/data/0000000"))

    path.write_bytes(intact[:-32] + bytes(32))
    assert not await reused()
    path.write_bytes(intact)
    (tmp_path / "new").mkdir()
    (tmp_path / "new" / f".{path.name}.part").write_bytes(b"of a killed run")
    result = await fix(lab, "--yes", "--backup", path.parent, "--snapshot-dir", tmp_path / "new")
    assert (result["snapshot"]["path"], completed(result)[0]) == (str(path), "compact")
    assert str(path) in result["notes"][-1]
    assert [*(tmp_path / "new").iterdir()] == []


@pytest.mark.etcd
@VARIANT
async def test_a_backup_of_another_cluster_or_before_a_write_does_not_count(tmp_path):
    async def covering(lab):
        revision = int((await lab.call("maintenance/status"))["header"]["revision"])
        async with caller_of(lab) as caller:
            return await covering_backup([tmp_path / "backups"], revision, caller)

    async with Lab.start(spec(members=1)) as own, Lab.start(spec(members=1)) as other:
        for lab, value in ((own, b"own"), (other, b"other")):
            await lab.call("kv/put", key=LOST, value=encoded(value))
        await run("backup", "save", tmp_path / "backups", "--compress", *flags_of(own))

        assert ((await covering(own)).revision, await covering(other)) == (2, None)
        await own.call("kv/put", key=encoded(b"/brief"))
        await own.call("kv/deleterange", key=encoded(b"/brief"))
        assert await covering(own) is None


@pytest.mark.etcd
@pytest.mark.skipif(os.geteuid() != 0, reason="a small file system needs root")
@VARIANT
async def test_a_snapshot_does_not_take_the_room_of_a_defragmentation():
    async with Lab.start(spec(members=1, quota_bytes=8 * MIB)) as lab:
        (member,) = lab.members
        await member.kill()
        # Only the member sees this mount, on which it starts anew.
        mount = 'mount -t tmpfs -o size=256m none "$0" && exec "$@"'
        member.inside = ("unshare", "-m", "sh", "-c", mount, str(member.data_dir))
        await member.start()
        await lab.ready()
        await fill(lab, b"/data/", keys=5)
        disk = Path(f"/proc/{member.pid}/root{member.data_dir}")
        leave_free(disk, WAL_FILE_BYTES + 4 * MIB)

        result = await fix(lab, "--yes", "--allow-no-snapshot", "--snapshot-dir", disk / "kept")

        assert (completed(result), await alarms(lab)) == (
            ["compact", "defragment", "disarm"],
            set(),
        )
        assert "more if etcd uses the same disk" in str(result["warnings"])
        assert "snapshot" not in result


def leave_free(disk, octets):
    with (disk / "filler").open("wb") as file:
        os.posix_fallocate(file.fileno(), 0, shutil.disk_usage(disk).free - octets)


@pytest.mark.parametrize(
    ("members", "reserved"),
    [
        pytest.param({}, True, id="the members' disks are unknown"),
        pytest.param(
            {"m1": ROOMY, "m2": ROOMY, "m3": {"disk_free_bytes": 1500 * MIB}},
            True,
            id="one is tight",
        ),
        pytest.param({"m1": ROOMY, "m2": ROOMY, "m3": ROOMY}, False, id="all have room for both"),
    ],
)
def test_room_for_a_defragmentation_is_reserved_unless_no_member_needs_it(members, reserved):
    cluster = cluster_of(size=1000, used=900, alarms=ALARM, **members)

    reserve = defragmentation_reserve(1000 * MIB, cluster, plan_reclaim(cluster))

    assert reserve == reserved * defragmentation_bytes(cluster, cluster.leader)
