"""What the printed steps have filled in. test_printed_recovery.py runs them."""

import re
import shutil

import pytest
from tests.tools.inspect.directories import WAL, inspect, overwrite
from tests.tools.inspect.histories import GROWN, joins, lived

from etcdscope.cli import main
from etcdscope.core.reference import places
from etcdscope.tools.inspect.member import inspect_path
from etcdscope.tools.inspect.recovery import conclude


def members(root, events=GROWN, damaged=(), count=3):
    paths = [lived(root / f"m{number}", number, events) for number in range(1, count + 1)]
    for number in damaged:
        overwrite(paths[number - 1] / WAL, 3000, b"damage")
    return paths


def commands(report):
    steps = (step for one in report["recovery"] if not one["alternative"] for step in one["steps"])
    return [step["run"] for step in steps if step.get("run")]


def changes(report):
    return re.findall(r"member (add m\d|remove \d|promote)", "\n".join(commands(report)))


def test_a_quorum_recovery_is_whole_and_short(tmp_path, capsys):
    _, report = inspect(capsys, *members(tmp_path, damaged=(1, 3)))

    assert len(commands(report)) == 13
    assert "export ETCDCTL_CACERT" in str(report["notes"])
    assert re.findall(r"\b(?!ETCDCTL_)[A-Z][A-Z_]{2,}\b", str(commands(report))) == []
    assert all("ETCDCTL_ENDPOINTS=https" in run for run in commands(report) if "etcdctl " in run)
    assert changes(report) == ["add m1", "promote", "add m3", "promote"]
    assert re.findall(r"--initial-cluster=(\S+)", str(report["recovery"])) == [
        "m2=https://m2:2380,m1=https://m1:2380",
        "m2=https://m2:2380,m1=https://m1:2380,m3=https://m3:2380",
    ]


def test_separate_wal_directories_are_copied_and_moved(tmp_path, capsys):
    words = members(tmp_path, damaged=(1, 3))
    for path in list(words):
        words += ("--wal-dir", (path / "member/wal").rename(tmp_path / f"{path.name} {{log}}"))
    shutil.rmtree(tmp_path / "m3 {log}")

    printed = "\n".join(commands(inspect(capsys, *words)[1]))

    assert f"cp -a '{tmp_path}/m2 {{log}}' " in printed
    assert f"mv '{tmp_path}/m1 {{log}}' " in printed
    assert f"mv {tmp_path}/m3/member " in printed


def test_all_lost_voters_are_removed_before_one_is_added(tmp_path, capsys):
    paths = members(tmp_path, [*GROWN, *joins(4), *joins(5)], damaged=(1, 2), count=5)

    assert changes(inspect(capsys, *paths)[1]) == [
        *("remove 1", "remove 2"),
        *("add m1", "promote", "add m2", "promote"),
    ]


def test_a_learner_makes_room_for_the_replacement_and_returns(tmp_path, capsys):
    paths = members(tmp_path, [*GROWN, *joins(4)[:2]], damaged=(1,), count=4)

    assert changes(inspect(capsys, *paths)[1]) == [
        *("remove 1", "remove 4"),
        *("add m1", "promote", "add m4"),
    ]


@pytest.mark.parametrize(
    ("packed", "flags", "moved"),
    [
        (True, [], "DATA_DIR"),
        (True, ["--host-data-dir", "/data/etcd/"], "/data/etcd"),
        (False, ["--host-data-dir", "/data/etcd"], "/data/etcd"),
        (False, ["--runs-in", "kubeadm"], "/var/lib/etcd"),
    ],
)
def test_the_path_of_a_copy_is_not_taken_for_that_on_the_host(
    tmp_path, capsys, packed, flags, moved
):
    first, *others = members(tmp_path, damaged=(1,))
    first = shutil.make_archive(tmp_path / "copy", "tar", first) if packed else first
    platform = [] if "--runs-in" in flags else ["--runs-in", "systemd"]

    main(["inspect", *map(str, (first, *others)), *flags, *platform])

    assert re.findall(r"mv (\S+)/member ", capsys.readouterr().out) == [moved]


@pytest.mark.parametrize("platform", ["", *places()])
@pytest.mark.parametrize("damaged", [(1,), (1, 3), (1, 2, 3)])
def test_every_platform_gets_steps_without_blanks(tmp_path, platform, damaged):
    paths = members(tmp_path, damaged=damaged)

    report = conclude([one for path in paths for one in inspect_path(str(path))], platform)

    assert any(step.run for step in report.recovery[-1].steps)
    assert re.findall(r"(?<!%)\{[a-z_]+\}", str(report.recovery)) == []
