"""The review of real clusters: by the command, through an agent, and of a member without fsync."""

import os
from contextlib import suppress

import pytest
from tests.system.e2e.agents import agent
from tests.system.e2e.commands import run
from tests.system.tools.audit.hardened import HardenedMember

from etcdscope.model.knowledge.releases import releases
from etcdscope.model.knowledge.version import version_of
from etcdscope_lab import programs
from etcdscope_lab.access import flags_of
from etcdscope_lab.cluster import Lab, LabSpec, LoadSpec
from etcdscope_lab.gateway import encoded
from etcdscope_lab.spec import KIB, MIB, LabError

pytestmark = pytest.mark.etcd
TRICKLE = LoadSpec(rate=10, watches=0, leases=0)


def lines(report, section):
    (found,) = (one for one in report["sections"] if one["id"] == section)
    return {line["id"]: line for line in reversed(found["lines"])}


@pytest.mark.live
@pytest.mark.parametrize("load", [None, TRICKLE], ids=["idle", "busy"])
async def test_the_defaults_of_kubeadm_get_no_advice_on_settings(load):
    async with Lab.start(LabSpec(version="3.5", like="kubeadm", load=load)) as lab:
        found = lines((await run("audit", "--json", *flags_of(lab))).json, "settings")

    has_defects = bool(releases().defects_of(version_of(lab.version)))
    not_fine = {name: line["level"] for name, line in found.items() if line["level"] != "fine"}
    assert not_fine == ({"version-known-bad": "advice"} if has_defects else {})
    assert found.keys() >= {"election-timeout", "quota-size", "compaction", "snapshot-count"}


async def test_a_member_without_fsync_fails_the_audit_and_never_leads():
    async with Lab.start(LabSpec(version="3.5", network="loopback")) as lab:
        leader = await lab.leader()
        unsafe, safe = (member.name for member in lab.members if member.name != leader)
        lab.member(unsafe).with_flags("--unsafe-no-fsync")
        await lab.restart_member(unsafe)
        async with agent(",".join(lab.endpoints)) as served:
            checked = await run("check", "--json", "--for=0", *flags_of(lab))
            audited = await run("audit", "--json", "--agent", served.url)
        refused = await run("move-leader", unsafe, "--yes", "--observe=0s", *flags_of(lab))
        moved = await run("move-leader", "--yes", "--observe=0s", *flags_of(lab))

        assert (refused.code, moved.code, await lab.leader()) == (2, 0, safe), refused.told
    assert (checked.code, [one["cause"] for one in checked.json["incidents"]]) == (1, ["fsync-off"])
    line = lines(audited.json, "settings")["fsync-off"]
    assert (audited.code, line["level"], line["member"]) == (2, "danger", unsafe)


@pytest.mark.live
@pytest.mark.parametrize("version", ["3.4", "3.5"])
async def test_the_metrics_show_that_a_variable_has_turned_fsync_off(version):
    async with Lab.start(LabSpec(version=version, network="loopback", load=TRICKLE)) as lab:
        for name in ("m1", "m2"):
            member = lab.member(name)
            member.inside += ("env", f"ETCD_UNSAFE_NO_FSYNC={name == 'm2'}")
            await lab.restart_member(name)
        checked = await run("check", "--json", *flags_of(lab))

    found = [one for one in checked.json["incidents"] if one["cause"] == "fsync-off"]
    assert [one["subject"]["member"] for one in found] == ["m2"]


@pytest.mark.nightly
async def test_a_configuration_file_counts_only_as_it_was_at_the_start(tmp_path):
    member, file = HardenedMember(tmp_path), tmp_path / "config"
    member.listen(client="http", peer="http")
    kept = {name: one for name, one in member.flags.items() if "cert" not in name}
    file.write_text("".join(f"{name}: {one}\n" for name, one in kept.items()) + "snapshot-count: 7")
    with member.running(arguments=["--config-file=config"]):
        before = lines((await run("audit", "--json", *member.access)).json, "settings")
        os.utime(file, (later := file.stat().st_mtime + 60, later))
        after = lines((await run("audit", "--json", *member.access)).json, "settings")

    assert "every 7 entries" in before["snapshot-count"]["value"]
    assert "snapshot-count" not in after
    assert "config-file-changed" not in before
    assert after["config-file-changed"]["level"] == "advice"


@pytest.mark.nightly
async def test_a_test_restore_is_remembered_and_the_writer_of_a_full_database_is_named(tmp_path):
    spec = LabSpec(members=1, version="3.5", network="loopback", quota_bytes=16 * MIB)
    found = (programs.find(name, "3.5").argv[0] for name in ("etcd", "etcdutl"))
    path = os.pathsep.join((*map(os.path.dirname, found), os.environ["PATH"]))
    async with Lab.start(spec) as lab:
        audit = ("audit", "--json", f"--backup={tmp_path}", *flags_of(lab))
        with suppress(LabError):  # until the quota is exhausted
            for _ in range(1_000):
                await lab.call("kv/put", key=encoded(b"/jobs/a"), value=encoded(bytes(124 * KIB)))
        await run("backup", "save", tmp_path, *flags_of(lab))
        before = (await run(*audit)).json
        verified = await run("backup", "verify", tmp_path, "--restore", PATH=path)
        after = (await run(*audit)).json

    assert verified.code == 0, verified.told
    levels = [lines(one, "recovery")["restore-test"]["level"] for one in (before, after)]
    assert levels == ["advice", "fine"]
    assert "/jobs" in lines(after, "capacity")["quota-exhausted"]["value"]


@pytest.mark.nightly
async def test_a_key_of_another_certificate_is_a_danger(tmp_path):
    member = HardenedMember(tmp_path)
    with member.running():
        before = (await run("audit", "--json", *member.access)).json
        (tmp_path / "peer.key").write_bytes((tmp_path / "client.key").read_bytes())
        after = await run("audit", "--json", *member.access)

    # No unit or manifest says how this member would be started.
    assert lines(before, "restart")["restart-would-fail"]["level"] == "unknown"
    (failed,) = (one for one in after.json["checks"] if one["id"] == "restart-would-fail")
    assert (after.code, failed["status"], failed["member"]) == (2, "fail", "m1")
    assert "peer.key" in after.json["headline"]
