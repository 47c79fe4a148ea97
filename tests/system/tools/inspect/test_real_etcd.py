"""A sample of bench/damaged_data.py: etcd itself shows whether a verdict is right."""

import pytest
from bench.damaged_data import (
    VERSIONS,
    damage_trials,
    fill,
    inspected,
    kill_trials,
    single_member,
    starts,
)
from tests.tools.inspect.directories import overwrite

from etcdscope.clients.etcd.wal import WalReader, segments_of
from etcdscope.tools.inspect.member import inspect_path
from etcdscope.tools.inspect.recovery import conclude
from etcdscope_lab.cluster import Lab
from etcdscope_lab.gateway import encoded

pytestmark = [pytest.mark.etcd, pytest.mark.parametrize("version", VERSIONS)]


@pytest.mark.sampled(1)
@pytest.mark.parametrize("age", ["snapshots", pytest.param("purged", marks=pytest.mark.slow)])
async def test_inspect_predicts_whether_etcd_starts(version, age):
    trials = [trial async for trial in damage_trials(version, age, range(14), same_pages=True)]

    assert {trial.started for trial in trials} == {True, False}
    assert [one for one in trials if one.report.starts != one.started] == []


@pytest.mark.sampled(1)
async def test_what_kill_9_leaves_under_load_is_intact(version):
    trials = [trial async for trial in kill_trials(version, 1)]

    assert [(one.report.status, one.started) for one in trials] == [("intact", True)] * 3


async def test_the_figures_are_those_of_etcd_and_a_rebuilt_database_has_all_keys(version):
    everything = {"key": encoded(b"\0"), "range_end": encoded(b"\0")}
    async with Lab.start(single_member(version)) as lab:
        (member,) = lab.members
        await fill(lab)
        status, keys = (
            await lab.call("maintenance/status"),
            await lab.call("kv/range", **everything),
        )
        assert inspected(member).status == "unknown"  # it is running

        await member.stop()
        report = inspected(member)
        assert (report.status, report.member_id) == ("intact", member.member_id)
        assert report.revision == int(status["header"]["revision"])
        assert report.committed_index == int(status["raftIndex"])

        (member.data_dir / "member/snap/db").unlink()
        assert (
            conclude(inspect_path(str(member.data_dir))).recovery[0].procedure == "rebuild-database"
        )
        assert await starts(lab, member)
        assert (await lab.call("kv/range", **everything))["kvs"] == keys["kvs"]


async def test_etcd_starts_after_a_record_whose_field_is_too_long(version):
    async with Lab.start(single_member(version)) as lab:
        (member,) = lab.members
        await member.stop()
        (path,) = member.data_dir.glob("member/wal/*.wal")
        reader = WalReader(segments_of({path.name: path}))
        assert list(reader)
        overwrite(path, reader.offset, (8).to_bytes(8, "little") + b"\x08\x02\x1a\x7fdata")

        report = inspected(member)

        assert (report.wal, report.starts, await starts(lab, member)) == ("damaged", True, True)
