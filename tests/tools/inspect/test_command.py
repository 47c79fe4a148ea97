"""The paths and archives that `inspect` takes, and what it prints."""

import os
import shutil

import pytest
from tests.tools.inspect.directories import DB, WAL, directory, inspect, overwrite

from etcdscope.cli import main


@pytest.mark.parametrize("below", ["", "/", "/member", "/member/wal", "/member/snap"])
def test_any_level_of_a_data_directory_may_be_named(tmp_path, capsys, below):
    code, report = inspect(capsys, f"{directory(tmp_path)}{below}")

    assert (code, report["best"]) == (0, f"{tmp_path}{below}")


@pytest.mark.parametrize("packing", ["zip", "tar", "gztar", "xztar"])
def test_an_archive_reads_like_its_directory(tmp_path, capsys, packing):
    data = directory(tmp_path / "root/var/lib/etcd")
    archive = shutil.make_archive(tmp_path / "copy", packing, tmp_path / "root")

    code, report = inspect(capsys, data, archive)

    assert code == 0
    assert report["members"][1] == report["members"][0] | {"path": archive}


def test_an_archive_may_hold_several_members(tmp_path, capsys):
    directory(tmp_path / "all/a", 1, members=2)
    directory(tmp_path / "all/b", 2, members=2, last=21)
    archive = shutil.make_archive(tmp_path / "copy", "tar", tmp_path / "all")

    assert inspect(capsys, archive)[1]["best"] == f"{archive}:b/member"


@pytest.mark.parametrize(
    ("name", "words"),
    [
        ("absent", "no such file"),
        ("", "name etcd's --data-dir, such as"),
        (f"etcd/{DB}", "backup verify"),
        ("cut.tar", "truncated or damaged"),
    ],
)
def test_what_cannot_be_read_is_not_called_damaged(tmp_path, capsys, name, words):
    os.truncate(shutil.make_archive(tmp_path / "cut", "tar", directory(tmp_path / "etcd")), 20_000)

    code, report = inspect(capsys, tmp_path / name)

    (member,) = report["members"]
    assert (code, member["wal"], member["revision"], report["best"]) == (3, "unknown", None, None)
    assert words in member["notes"][0]


def test_the_wal_may_be_elsewhere(tmp_path, capsys):
    data = directory(tmp_path / "etcd")
    wal = (data / "member/wal").rename(tmp_path / "log")

    assert "--wal-dir" in inspect(capsys, data)[1]["members"][0]["problems"][0]["message"]
    assert inspect(capsys, data, "--wal-dir", wal)[0] == 0


def test_the_text_names_the_recovery_and_no_file_changes(tmp_path, capsys):
    def state():
        return {
            p: (p.stat().st_mtime_ns, p.is_file() and p.read_bytes()) for p in tmp_path.rglob("*")
        }

    overwrite(directory(tmp_path) / WAL, 0, bytes(4096))
    before = state()

    assert main(["inspect", str(tmp_path), "--runs-in", "systemd"]) == 2

    text = capsys.readouterr().out
    assert "etcd would not start." in text
    assert "Any write after revision 20." in text
    assert "--initial-cluster m1=https://m1:2380" in text
    assert state() == before


@pytest.mark.parametrize(
    "words", [[], [""], ["a", "b", "--wal-dir", "c"], ["a", "--runs-in", "mainframe"]]
)
def test_wrong_arguments_give_no_verdict(capsys, words):
    assert main(["inspect", *words]) == 3
    assert not capsys.readouterr().out


def test_explain_points_to_inspect(tmp_path, capsys):
    main(["explain", str(directory(tmp_path / "my data"))])

    assert f"etcdscope inspect '{tmp_path}/my data'" in capsys.readouterr().err
