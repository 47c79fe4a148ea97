"""Which snapshot `backup restore` chooses, and the plan that it makes of it."""

import json
import os
import re

import pytest
from tests.clients.etcd.bolt.written import Put, history
from tests.core.detect.windows import window
from tests.tools.backup.test_verify import database, flipped

from etcdscope.cli import main
from etcdscope.core.reference import places
from etcdscope.core.runbooks.chosen_snapshot import ChosenSnapshot
from etcdscope.core.runbooks.connection import UsedConnection
from etcdscope.core.runbooks.restore import has_own_backups
from etcdscope.inputs.errors import SettingsError
from etcdscope.model.plan import ClusterState, MemberFacts
from etcdscope.model.records import replace
from etcdscope.tools.backup.choice import choose_snapshot
from etcdscope.tools.backup.directory import BackupDirectory
from etcdscope.tools.backup.restoring.confirmation import restore_checks
from etcdscope.tools.backup.restoring.plan import restore_plan
from etcdscope.tools.backup.restoring.results import RestoreRequest
from etcdscope.tools.backup.restoring.text import plan_lines
from etcdscope.tools.backup.results import BackupError, no_progress

MEMBERS = tuple(
    MemberFacts(
        name=f"m{n}", peer_url=f"https://10.0.0.{n}:2380", endpoint=f"https://10.0.0.{n}:2379"
    )
    for n in (1, 2, 3)
)
LIST = ",".join(f"{one.name}={one.peer_url}" for one in MEMBERS)
DOWN = ClusterState()
SNAPSHOT = ChosenSnapshot(
    address="s3://backups/my prod/a.db.age",
    sha256="ab" * 32,
    revision=500,
    keys=40,
    saved_at=0.0,
    is_dated=True,
    members=MEMBERS,
    series="3.5",
    kubernetes=True,
)


def snapshot_at(revision):
    keys = history([Put(b"key-%d" % n, b"v") for n in range(revision - 1)])
    member = json.dumps({"name": "m1", "peerURLs": ["https://10.0.0.1:2380"]}).encode()
    version = [(b"clusterVersion", b"3.5.0")]
    return database(key=keys, members=[(b"a1", member)], cluster=version, lease=[], meta=[])


def own(day, cluster="prod", mark=""):
    return f"etcdscope-{cluster}-202601{day:02}T000000.000Z{mark}.db"


async def chosen(directory, files, cluster="", name=""):
    """``files``: the oldest first."""
    for number, (file, data) in enumerate(files.items()):
        (directory / file).write_bytes(data)
        os.utime(directory / file, (2e9 + number, 2e9 + number))
    return await choose_snapshot(BackupDirectory(directory / name), cluster, (), no_progress)


async def test_the_newest_good_snapshot_is_chosen_and_newer_ones_are_explained(tmp_path):
    files = {
        own(1): snapshot_at(10),
        own(2): snapshot_at(20),
        own(3): flipped(snapshot_at(30), 9000),
        own(4, mark=".suspect-rollback"): snapshot_at(3),
    }

    found = await chosen(tmp_path, files)

    assert (found.address, found.revision, found.series) == (str(tmp_path / own(2)), 20, "3.5")
    assert [one.name for one in found.members] == ["m1"]
    assert all(name in " ".join(found.notes) for name in [*files][2:])


async def test_a_suspect_snapshot_is_restored_only_if_it_is_named(tmp_path):
    name = own(4, mark=".suspect-rollback")

    with pytest.raises(BackupError, match="To restore a suspect file anyway, name it"):
        await chosen(tmp_path, {name: snapshot_at(3)})
    assert "saved as suspect" in (await chosen(tmp_path, {}, name=name)).notes[0]


async def test_a_missing_key_does_not_lead_to_an_older_snapshot(tmp_path):
    files = {own(1): snapshot_at(10), own(2) + ".age": b"age-encryption.org/v1\n" + bytes(600)}

    with pytest.raises(BackupError, match="--identity"):
        await chosen(tmp_path, files)


async def test_the_snapshots_of_two_clusters_need_a_name(tmp_path):
    files = {own(1): snapshot_at(10), own(2, "test"): snapshot_at(20)}

    with pytest.raises(BackupError, match=r"prod and test\. Choose one of them with --name"):
        await chosen(tmp_path, files)
    assert (await chosen(tmp_path, files, "prod")).revision == 10


async def test_another_tools_snapshots_from_after_a_wipe_are_not_chosen(tmp_path):
    files = {"a.db": snapshot_at(50), "b.db": snapshot_at(4), "c.db": snapshot_at(6)}

    with pytest.raises(BackupError, match=r"c\.db has revision 6 .*a\.db has revision 50"):
        await chosen(tmp_path, files)


async def test_a_link_that_moves_on_is_not_printed(tmp_path):
    (tmp_path / "latest.db").symlink_to("a.db")

    found = await chosen(tmp_path, {"a.db": snapshot_at(5)}, name="latest.db")

    assert found.address == str(tmp_path / "a.db")


def planned(platform="", live=DOWN, snapshot=SNAPSHOT, endpoints="", **request):
    connection = UsedConnection(endpoints=endpoints)
    return restore_plan(snapshot, live, RestoreRequest(**request), platform, connection, now=60.0)


def running(revision, members=MEMBERS, leader="m1"):
    up = tuple(replace(one, id=one.name, up=True, caught_up=True) for one in members)
    return ClusterState(members=up, complete=True, revision=revision, leader_id=leader)


def commands(steps):
    return "\n".join(step.run for step in steps)


@pytest.mark.parametrize("platform", ["systemd", "kubeadm"])
def test_every_value_is_filled_in_and_all_hosts_get_the_same(platform):
    plan = planned(platform, data_dirs={"": "/data/my etcd"}, access=("--identity", "/key"))

    unpacks = [step.run for step in plan.steps if " unpack " in step.run]
    assert [run.rpartition("# on ")[2] for run in unpacks] == ["m1", "m2", "m3"]
    (same,) = {re.sub(r"--name m\d |   # on m\d", "", run) for run in unpacks}
    assert same == (
        "etcdscope backup unpack 's3://backups/my prod/a.db.age' '/data/my etcd'-restored"
        f" --sha256 {SNAPSHOT.sha256} --identity /key --initial-cluster {LIST}"
        " --initial-cluster-token restored-abababababab-1000000000 --bump-revision 1000000000"
    )
    assert re.findall(r"\b(?!ETCDCTL)[A-Z_]{4,}\b", commands(plan.steps)) == []
    assert re.search(r"backup confirm --revision 1000000000 .* --kube", plan.steps[-1].run)


@pytest.mark.parametrize("platform", places())
def test_each_platform_gets_the_verified_snapshot_first_or_a_warning(platform):
    plan = planned(platform)

    if has_own_backups(platform):
        assert any("only the backups of its own tool" in note for note in plan.notes)
    else:
        assert plan.steps[0].run.startswith("etcdscope backup unpack ")
        assert "SNAPSHOT" not in commands(plan.steps)


def test_k3s_restores_the_prepared_file_and_is_told_that_the_revision_falls():
    plan = planned("k3s")

    file = "$HOME/snapshot-abababababab.db"
    assert f" {file} --sha256 " in plan.steps[0].run
    assert f"--cluster-reset-restore-path={file}" in commands(plan.steps)
    assert any("does not raise the revision" in note for note in plan.notes)


def test_new_addresses_reach_the_members_the_clients_and_the_confirmation():
    plan = planned(peer_urls={"a": "https://10.9.0.1:2380"})

    said = " ".join(step.say for step in plan.steps)
    assert "a at https://10.9.0.1:2380" in said
    assert "stays stopped at https://10.0.0.1:2380" in said
    assert "new endpoints https://10.9.0.1:2379:" in said
    assert "10.0.0." not in commands(plan.steps)


@pytest.mark.parametrize(
    ("live", "last_revision", "loss", "instead"),
    [
        (DOWN, 0, "No member answers.*unknown how many", "inspect"),
        (DOWN, 570, "No member answers.* 70 revisions", "inspect"),
        (running(530), 0, "has its data.* 30 revisions", "undelete"),
        (running(530, leader=None), 0, "has its data.* 30 revisions", "check"),
        (running(1_000_000_523), 0, ": 23 revisions.* 1000000000 of these .* bump", "undelete"),
        (running(1_000_000_400), 0, "unknown how many.* bump", "undelete"),
        (running(7), 0, "has lost its data.*discards what clients have written", "inspect"),
    ],
)
def test_the_plan_says_what_is_lost_and_what_loses_less(live, last_revision, loss, instead):
    plan = planned(live=live, last_revision=last_revision)

    assert re.search(loss, plan.loss)
    assert commands(plan.alternatives).split()[:2] == ["etcdscope", instead]


def test_the_bump_exceeds_that_of_an_earlier_restore():
    assert "--bump-revision 2000000000 " in planned(last_revision=1_000_000_600).steps[0].run


def test_a_wiped_member_that_lists_only_itself_does_not_shrink_the_cluster():
    assert f" {LIST} " in planned(live=running(7, MEMBERS[:1])).steps[0].run


def test_a_member_that_was_replaced_after_the_backup_is_restored_in_its_place():
    now = (*MEMBERS[:2], MemberFacts(name="m4", peer_url="https://10.0.0.4:2380"))

    assert ",m4=https://10.0.0.4:2380 " in planned(live=running(600, now)).steps[0].run


def test_a_member_whose_record_etcd_never_updated_is_a_voter():
    stale = (*MEMBERS[:2], MemberFacts(peer_url=MEMBERS[2].peer_url, is_learner=True))

    plan = planned(snapshot=replace(SNAPSHOT, members=stale))

    assert " 10.0.0.3=https://10.0.0.3:2380,m1=" in plan.steps[0].run


def test_a_snapshot_of_another_cluster_is_noticed():
    other = MemberFacts(name="m1", peer_url="https://10.7.0.1:2380")

    with pytest.raises(SettingsError, match="They may be two clusters"):
        planned(live=running(600, [other]))
    assert "no member at 10.7.0.1" in " ".join(planned(endpoints="https://10.7.0.1:2379").notes)


@pytest.mark.parametrize("name", ["m2", "$(reboot)"])
def test_a_list_that_cannot_be_used_is_asked_for(name):
    members = (replace(MEMBERS[0], name=name), *MEMBERS[1:])

    with pytest.raises(SettingsError, match="Name the voters with --initial-cluster"):
        planned(snapshot=replace(SNAPSHOT, members=members))


@pytest.mark.parametrize(
    "flags",
    [
        "--initial-cluster m1=10.0.0.1",
        "--initial-cluster m1=http://a:1,m2=http://a:1",
        "--host-data-dir data",
        "--bump-revision=-1",
    ],
)
def test_a_wrong_flag_is_named(flags, tmp_path, capsys):
    assert main(["backup", "restore", str(tmp_path), *flags.split()]) == 3
    assert re.split("[ =]", flags)[0] in capsys.readouterr().err


def test_a_step_for_all_members_does_not_name_the_port_of_one():
    plan = planned("systemd", peer_urls={f"n{n}": f"http://127.0.0.1:273{n}2" for n in (1, 2, 3)})

    (stop,) = (step for step in plan.steps if "UNIT is " in step.say)
    assert "has the member's peer URL. Run this on n1, n2 and n3." in stop.say


def test_the_confirmation_names_a_member_that_has_not_joined():
    seen = window(members="e9238f", unstarted="e9238f")

    agreement, _ = restore_checks(seen, 1, {"n3": "http://e9238f:2380"}, kubernetes=False)

    assert agreement.holds is False
    assert "n3 at http://e9238f:2380. On each, check that the restored data" in agreement.say
    assert f" --initial-cluster {LIST} " in planned().steps[-1].run


def test_the_hint_for_the_data_directory_has_the_form_for_each_member():
    each = "--host-data-dir m1=PATH --host-data-dir m2=PATH --host-data-dir m3=PATH"

    assert each in planned("systemd").notes[-1]


def running_on(*versions):
    return running(600, [replace(m, version=v) for m, v in zip(MEMBERS, versions, strict=True)])


@pytest.mark.parametrize(
    ("series", "live", "said"),
    [
        ("3.6", running_on(*["3.7.5"] * 3), "It is of etcd 3.6. The cluster runs 3.7.5."),
        ("3.6", running_on("3.7.5", "3.6.18", ""), "3.6. The cluster runs 3.6.18 and 3.7.5."),
        ("3.7", DOWN, "It is of etcd 3.7. The version that the cluster runs is unknown."),
        ("", running_on(*["3.7.5"] * 3), "It does not record its version of etcd. The cluster"),
    ],
)
def test_the_plan_names_the_versions_of_the_snapshot_and_of_the_cluster(series, live, said):
    plan = planned(live=live, snapshot=replace(SNAPSHOT, series=series))

    assert said in "\n".join(map(str, plan_lines(plan)))
    assert not any("downgrade" in note for note in plan.notes)


def test_the_plan_warns_of_an_etcd_that_is_older_than_the_snapshot():
    live = running_on("3.7.5", "3.6.18", "3.6.18")

    plan = planned(live=live, snapshot=replace(SNAPSHOT, series="3.7"))

    (warning,) = (note for note in plan.notes if "downgrade" in note)
    assert warning.startswith("The cluster's etcd 3.6.18 is older than the snapshot")


@pytest.mark.parametrize("platform", ["systemd", "kubeadm", "statefulset"])
@pytest.mark.parametrize(
    ("series", "bump", "needed"),
    [
        ("3.7", None, "etcdutl 3.7 or later"),
        ("3.5", None, "etcdutl 3.5.10 or later"),
        ("3.5", 0, "etcdutl 3.5 or later"),
        ("3.4", None, "etcdctl 3.4.27 or a later 3.4, or etcdutl 3.5.10 or later"),
        ("3.4", 0, "etcdctl 3.4, or any etcdutl"),
        ("", None, "etcdutl of the cluster's version, at least 3.5.10"),
    ],
)
def test_the_step_that_restores_names_the_program_that_it_needs(platform, series, bump, needed):
    plan = planned(platform, snapshot=replace(SNAPSHOT, series=series), bump=bump)

    step = next(one for one in plan.steps if "--initial-cluster-token" in one.run)
    assert f" {needed}." in step.say
