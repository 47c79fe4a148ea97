"""`backup save` on real clusters that are corrupt, wiped, or behind a wrong address."""

import asyncio
import re
import shutil
from contextlib import aclosing, closing
from pathlib import Path
from urllib.parse import urlsplit

import pytest
from tests.clients.etcd.servers import free_port, serving
from tests.deadline import HANG_S
from tests.haproxy import haproxy
from tests.system.e2e.commands import run
from tests.system.tools.backup.test_live import SAVE, etcd_path, names, write_keys
from tests.versions import SERIES, STAGED_SERIES

from etcdscope.clients.etcd.clients import Clients
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.settings import Access
from etcdscope.clients.etcd.snapshot_marks import Mark, mark_of
from etcdscope.model.records import replace
from etcdscope.model.text import formatting
from etcdscope.tools.backup.directory import BackupDirectory
from etcdscope.tools.backup.results import BackupError
from etcdscope.tools.backup.save import save_snapshot
from etcdscope.tools.backup.source_member import choose_member
from etcdscope_lab.cluster import Lab, LabSpec
from etcdscope_lab.gateway import encoded

pytestmark = pytest.mark.etcd
SINGLE = LabSpec(members=1, network="loopback", version=SERIES)
RIGHT, WRONG = b"the right value", b"the wrong value"


def clients_of(*endpoints):
    return aclosing(Clients(Access(endpoints), deadline_seconds=HANG_S))


def content(path):
    return Path(path).read_bytes()


async def edit_database(lab, name, old, new):
    member = lab.member(name)
    async with clients_of(member.client_url) as clients:
        await clients(member.client_url).get(b"all writes are applied")
    await member.stop()
    path = member.data_dir / "member/snap/db"
    assert old in content(path)
    path.write_bytes(content(path).replace(old, new))
    await member.start()
    await lab.ready()


async def test_a_cluster_that_restarted_empty_replaces_no_backup(tmp_path):
    async with Lab.start(SINGLE) as lab:
        member, target = lab.member("m1"), ("--endpoints", lab.endpoints[0])
        await write_keys(lab, 5)
        good = await run(*SAVE, tmp_path, *target)
        await member.stop()
        await asyncio.to_thread(shutil.rmtree, member.data_dir)
        await member.start()
        await lab.ready()

        wiped = await run("check", "--json", "--for=0s", "--backup", tmp_path, *target)
        empty = await run(*SAVE, tmp_path, *target)
        await write_keys(lab, 10)
        overtaken = await run("backup", "save", "--name=prod", "--keep=1", tmp_path, *target)
        checked = await run("check", "--json", "--backup", tmp_path, *target)
        latest = await run("backup", "verify", "--json", "--latest", tmp_path)

        assert (good.code, empty.code, overtaken.code) == (0, 2, 2)
        assert wiped.code == 2
        assert "The data is gone: etcd is at revision 1, but its last good backup" in wiped.out
        assert "went backwards, from 6" in empty.json["problems"][0]
        assert "--accept-new-state" in overtaken.out
        assert "The newest backup is suspect" in checked.out
        assert Path(good.json["path"]).name in names(tmp_path)
        assert (latest.code, latest.json["snapshots"][0]["last_good"]) == (2, good.json["path"])
        accepted = await run(*SAVE, tmp_path, *target, "--accept-new-state")
        settled = await run("check", "--json", "--for=0s", "--backup", tmp_path, *target)

    assert (accepted.code, names(tmp_path)) == (0, [Path(accepted.json["path"]).name])
    assert settled.code == 0


@pytest.mark.parametrize("version", STAGED_SERIES)
async def test_under_a_corrupt_alarm_the_majority_is_saved_and_nothing_is_pruned(tmp_path, version):
    async with Lab.start(LabSpec(network="loopback", version=version)) as lab:
        await lab.call("kv/put", key=encoded(b"key"), value=encoded(RIGHT))
        save = (*SAVE, tmp_path, "--endpoints", lab.member("m2").client_url)
        good = await run(*save)
        await edit_database(lab, "m2", RIGHT, WRONG)
        alarm = {"member": "m2", "memberID": "0", "alarm": "CORRUPT"}
        await lab.call("maintenance/alarm", action="ACTIVATE", **alarm)

        alarmed = await run(*save)
        verified = await run("backup", "verify", alarmed.json["path"])
        await lab.call("maintenance/alarm", action="DEACTIVATE", **alarm)
        only_disarmed = await run(*save)

        assert (alarmed.code, verified.code, only_disarmed.code) == (2, 2, 2)
        assert "CORRUPT" in alarmed.json["problems"][0]
        assert "CORRUPT" in verified.out
        assert RIGHT in content(alarmed.json["path"])
        assert RIGHT in content(good.json["path"])
        await edit_database(lab, "m2", WRONG, RIGHT)
        repaired = await run(*save)

    assert (repaired.code, names(tmp_path)) == (0, [Path(repaired.json["path"]).name])


async def test_a_member_with_wrong_data_is_avoided_without_an_alarm(tmp_path):
    async with Lab.start(LabSpec(network="loopback", version=SERIES)) as lab:
        await lab.call("kv/put", key=encoded(b"key"), value=encoded(RIGHT))
        save = (*SAVE, tmp_path, "--endpoints", ",".join(lab.endpoints))
        usual = (await run(*save)).json["endpoint"]
        name = next(name for name in ("m1", "m2", "m3") if lab.member(name).client_url == usual)
        await edit_database(lab, name, RIGHT, WRONG)

        saved = await run(*save)

    assert saved.code == 0
    assert RIGHT in content(saved.json["path"])
    assert [one["name"] for one in saved.json["members"] if one["result"] == "differs"] == [name]


@pytest.mark.slow
async def test_a_diverged_member_that_is_the_only_endpoint_replaces_no_backup(tmp_path):
    async def save(*flags):
        ran = await run(*SAVE, tmp_path, "--endpoints", lab.member("m2").client_url, *flags)
        return ran.code, ran.json, Path(ran.json["path"])

    async with Lab.start(LabSpec(network="loopback", version=SERIES)) as lab:
        await lab.call("kv/put", key=encoded(b"key"), value=encoded(RIGHT))
        await edit_database(lab, "m2", RIGHT, WRONG)

        code, report, good = await save()
        assert (code, RIGHT in content(good), WRONG in content(good)) == (0, True, False)
        assert "The data of m2 differs from that of the majority" in report["notes"][0]

        for name in ("m1", "m3"):
            lab.member(name).with_advertised(f"http://127.0.0.1:{free_port()}")
            await lab.restart_member(name)
        await lab.ready()
        code, report, blind = await save()
        assert (code, report["unconfirmed"], names(tmp_path)) == (0, True, [good.name, blind.name])
        assert "--trust-member" in report["notes"][-1]

        code, report, split = await save("--endpoints", lab.member("m1").client_url)
        assert (code, mark_of(split.name)) == (2, Mark.DIVERGED)
        assert names(tmp_path) == [good.name, blind.name, split.name]

        code, report, trusted = await save("--trust-member", "--accept-new-state")
        assert (code, report["members"], names(tmp_path)) == (0, [], [trusted.name])


@pytest.mark.slow
async def test_a_members_database_is_restored_without_a_checksum():
    async with Lab.start(SINGLE) as lab:
        await write_keys(lab, 30)
        await lab.member("m1").stop()
        path = lab.member("m1").data_dir / "member/snap/db"

        verified = await run("backup", "verify", "--restore", path, PATH=etcd_path())

    assert verified.code == 3
    assert "Intact without a checksum" in verified.out
    assert "All keys and values match" in verified.out


@pytest.mark.slow
async def test_another_cluster_at_an_advertised_address_is_never_saved(tmp_path):
    async with Lab.start(SINGLE) as stranger, Lab.start(replace(SINGLE, members=2)) as lab:
        await write_keys(stranger, 9)
        lab.member("m2").with_advertised(stranger.endpoints[0])
        await lab.restart_member("m2")
        await write_keys(lab, 3)
        survivor = lab.member("m1").client_url
        async with clients_of(survivor) as clients:
            await clients(survivor).get(b"all writes are applied")
        await lab.member("m2").kill()

        async with clients_of(survivor) as clients:
            source = await choose_member([survivor], clients, allow_stale=True)
            saved = await save_snapshot(source, clients, BackupDirectory(tmp_path))
            taken_over = replace(source, endpoint=stranger.endpoints[0])
            with pytest.raises(BackupError, match="leads to cluster"):
                await save_snapshot(taken_over, clients, BackupDirectory(tmp_path))

    assert (saved.keys, saved.caught_up, len(names(tmp_path))) == (3, False, 1)


@pytest.mark.slow
@pytest.mark.sampled(1)
@pytest.mark.parametrize("mode", ["tcp", "http"])
async def test_behind_a_balancer_the_snapshot_comes_from_the_chosen_member(tmp_path, mode):
    async with (
        Lab.start(LabSpec(network="loopback", version=SERIES)) as lab,
        haproxy(tmp_path, lab.endpoints, mode) as url,
        clients_of(url) as clients,
    ):
        source = await choose_member([url], clients)
        for _ in range(4):
            await save_snapshot(source, clients, BackupDirectory(tmp_path / "backups"))

        for member in map(lab.member, ("m1", "m2", "m3")):
            chosen = source.identity.matches(await clients(member.client_url).status())
            sent = content(member.log_path).count(b'"sending database snapshot to client"')
            assert sent == (4 if chosen else 0)


async def test_a_snapshot_that_is_cut_off_is_not_blamed_on_the_port():
    async with Lab.start(SINGLE) as lab:
        address = urlsplit(url := lab.endpoints[0])
        async with clients_of(url) as clients, clients.caller(url, HANG_S) as caller:
            for key in (b"a", b"b"):
                await caller.unary("KV", "Put", key=key, value=bytes(2**20))

        async def cut_after_a_mebibyte(reader, writer):
            answers, back = await asyncio.open_connection(address.hostname, address.port)

            async def carry(source, sink, left):
                while left and (piece := await source.read(min(left, 65536))):
                    sink.write(piece)
                    left -= len(piece)
                    await sink.drain()
                sink.close()

            with closing(back):
                await asyncio.gather(carry(reader, back, 2**30), carry(answers, writer, 2**20))

        async with serving(cut_after_a_mebibyte) as port, clients_of() as clients:
            relayed = clients.caller(f"http://127.0.0.1:{port}", HANG_S)
            with pytest.raises(EtcdError) as broken:
                async with relayed, relayed.stream("Maintenance", "Snapshot") as stream:
                    _ = [message async for message in stream]
            # The file has 2 or 3 MiB, depending on whether etcd committed between the two writes.
            whole = formatting.size((await clients(url).status()).db_bytes)

    assert re.search(f"broke after .* of {re.escape(whole)}; check proxies", str(broken.value))
