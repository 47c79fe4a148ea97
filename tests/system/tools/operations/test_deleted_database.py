"""A real member whose database file was deleted is not healthy, and must not be stopped."""

import asyncio
import shlex
import shutil
from pathlib import Path

import pytest
from tests.system.e2e.commands import run
from tests.versions import is_before

from etcdscope.model.plan import ClusterState, MemberFacts
from etcdscope.tools.operations.local_files import with_local_files
from etcdscope_lab.access import flags_of
from etcdscope_lab.cluster import Lab, LabSpec
from etcdscope_lab.gateway import encoded
from etcdscope_lab.programs import find

pytestmark = pytest.mark.etcd


def files_of(member):
    cluster = ClusterState(members=(MemberFacts(endpoint=member.client_url),))
    return with_local_files(cluster).members[0]


def copy_the_open_file(pid, target):
    """Follow the step for releases whose snapshot of a deleted file never ends."""
    files = Path(f"/proc/{pid}/fd").iterdir()
    deleted = next(one for one in files if str(one.resolve()).endswith("/snap/db (deleted)"))
    target.write_bytes(deleted.read_bytes())


@pytest.mark.parametrize("members", [1, 3])
async def test_a_copy_in_place_of_the_open_file_is_refused_until_a_defragmentation(members):
    async with Lab.start(LabSpec(members=members, version="3.5", network="loopback")) as lab:
        member = lab.members[0]
        database = member.data_dir / "member/snap/db"
        shutil.copy(database, copy := member.data_dir / "copy")
        await lab.call("kv/put", key=encoded(b"/kept"), value=encoded(b"a value that is kept"))
        copy.rename(database)

        refused = await run("ok-to-stop", member.name, "--json", *flags_of(lab))

        assert refused.code == 2, refused.told
        assert f"{database} was replaced" in refused.json["summary"]
        await lab.call("maintenance/defragment", member=member.name)
        assert b"a value that is kept" in database.read_bytes()


async def test_nothing_may_be_stopped_until_a_defragmentation_has_written_the_file(tmp_path):
    async with Lab.start(LabSpec(members=3, version="3.5", network="loopback")) as lab:
        first, second, third = lab.members
        await lab.call("kv/put", key=encoded(b"/kept"), value=encoded(b"a value that is kept"))
        (database := second.data_dir / "member/snap/db").unlink()

        for name in (second.name, first.name):
            refused = await run("ok-to-stop", name, "--json", *flags_of(lab))
            assert refused.code == 2, refused.told
            assert f"The database file of {second.name} was deleted" in refused.json["summary"]
        checked = await run("check", "--json", *flags_of(lab))
        (incident,) = (i for i in checked.json["incidents"] if i["cause"] == "db-file-deleted")
        assert (checked.code, incident["subject"]["member"]) == (2, second.name)

        etcdctl = await asyncio.to_thread(find, "etcdctl", "3.5")
        for command in (one.get("run", "") for one in incident["runbook"]):
            if "snapshot save" in command and is_before("3.5.30", lab.version):
                copy_the_open_file(second.pid, tmp_path / "rescued")
            elif " etcdctl " in command:
                script = command.replace(" etcdctl ", f" {shlex.join(map(str, etcdctl.argv))} ")
                step = await asyncio.create_subprocess_shell(script, cwd=tmp_path)
                assert await step.wait() == 0
        (snapshot,) = tmp_path.glob("rescued*")
        for file in (snapshot, database):
            assert b"a value that is kept" in file.read_bytes()
        assert (await run("ok-to-stop", second.name, "--wait=1m", *flags_of(lab))).code == 0

        (first.data_dir / "member/snap/db").rename(first.data_dir / "moved")
        shutil.rmtree(third.data_dir)
        assert [files_of(one).db_deleted for one in lab.members] == [True, False, True]
        assert [files_of(one).wal_deleted for one in lab.members] == [False, False, True]

        (first.data_dir / "member/wal").rename(first.data_dir / "moved-wal")
        await lab.fault("files-deleted", second.name, files="wal")
        assert [files_of(one).wal_deleted for one in lab.members] == [True, True, True]
