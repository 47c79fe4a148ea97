"""The test restore and `backup unpack` accept and refuse the same real programs."""

import hashlib

import pytest
from tests.system.e2e.commands import run
from tests.system.tools.backup.test_live import SAVE, write_keys
from tests.system.tools.backup.test_unpack import MEMBER
from tests.versions import SERIES, is_before

from etcdscope_lab.cluster import Lab, LabSpec
from etcdscope_lab.programs import find

pytestmark = [pytest.mark.etcd, pytest.mark.slow]
OLDER = "3.4" if SERIES == "3.5" else "3.5"  # the lab can download no later series


def restorer(series):
    return {"etcdctl" if series == "3.4" else "etcdutl": series}


async def snapshot_of(series, folder):
    async with Lab.start(LabSpec(members=1, network="loopback", version=series)) as lab:
        await write_keys(lab, 3)
        await run(*SAVE, folder / "backups", "--endpoints", lab.endpoints[0])
    (file,) = (folder / "backups").glob("*.db")
    return file


async def both(file, folder, *flags, **programs):
    """Return the results of the test restore and of the real one, with only these on PATH."""
    folder.mkdir()
    for name, series in programs.items():
        (folder / name).symlink_to(find(name, series).path)
    sha256 = hashlib.sha256(file.read_bytes()).hexdigest()
    unpack = ("unpack", file, folder / "data", "--sha256", sha256, *MEMBER)
    return (
        await run("backup", "verify", "--restore", "--json", file, *flags, PATH=str(folder)),
        await run("backup", *unpack, *(flags or ["--bump-revision=1000000000"]), PATH=str(folder)),
    )


def assert_refused(trial, real, words):
    (problem,) = trial.json["snapshots"][0]["problems"]
    assert (trial.code, words in problem) == (3, True), trial.told
    assert (real.code, words in " ".join(real.err.split())) == (2, True), real.told


@pytest.mark.skipif(SERIES == "3.4", reason="no older series is tested")
async def test_programs_that_are_older_than_the_snapshot_are_refused(tmp_path):
    file = await snapshot_of(SERIES, tmp_path)
    words = f"is older than the snapshot, which is of etcd {SERIES}"

    old_tool = await both(file, tmp_path / "a", etcd=SERIES, **restorer(OLDER))
    old_etcd, _ = await both(file, tmp_path / "b", etcd=OLDER, **restorer(SERIES))

    assert_refused(*old_tool, words)
    assert (old_etcd.code, f"{words}, and a restore is no downgrade" in old_etcd.out) == (3, True)


@pytest.mark.skipif(SERIES == "3.4", reason="no older series is tested")
@pytest.mark.parametrize("etcd", [OLDER, SERIES])
async def test_a_newer_etcdutl_restores_an_older_snapshot(etcd, tmp_path):
    file = await snapshot_of(OLDER, tmp_path)

    trial, real = await both(file, tmp_path / "bin", etcd=etcd, **restorer(SERIES))

    assert (trial.code, trial.json["snapshots"][0]["restore"]["matches"]) == (0, True), trial.told
    assert (real.code, "Revision 1000000004, 3 keys" in real.out) == (0, True), real.told


async def test_a_program_that_cannot_raise_the_revision_needs_the_same_flag_in_both(tmp_path):
    if not is_before("3.4.27", find("etcdctl", "3.4").version):
        pytest.skip("this etcdctl can raise it")
    file, programs = await snapshot_of("3.4", tmp_path), {"etcd": "3.4", "etcdctl": "3.4"}

    assert_refused(*await both(file, tmp_path / "a", **programs), "cannot raise the revision")
    results = await both(file, tmp_path / "b", "--bump-revision=0", **programs)
    assert [one.code for one in results] == [0, 0], [one.told for one in results]


async def test_etcdctl_stands_in_for_etcdutl_only_if_it_can_restore(tmp_path):
    file, flag = await snapshot_of(SERIES, tmp_path), "--bump-revision=0"

    trial, real = await both(file, tmp_path / "bin", flag, etcd=SERIES, etcdctl=SERIES)

    if is_before("3.6", SERIES):
        assert (trial.code, real.code) == (0, 0), (trial.told, real.told)
    else:
        assert (trial.code, "needs etcd and etcdutl on PATH" in trial.err) == (3, True)
        assert (real.code, f"needs etcdutl {SERIES} or later on PATH" in real.err) == (2, True)
