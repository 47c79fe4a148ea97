"""`make uninstall` removes what `make install` has created, and nothing else."""

import os
import subprocess
from pathlib import Path

import pytest

pytestmark = pytest.mark.system
ROOT = Path(__file__).parents[2]


def uninstall(prefix):
    words = ["make", "uninstall", f"PREFIX={prefix}"]
    return subprocess.run(words, cwd=ROOT, capture_output=True, text=True, check=True)


def test_a_command_of_another_installer_stays(tmp_path):
    home, commands = tmp_path / "libexec/etcdscope", tmp_path / "bin"
    (home / "bin").mkdir(parents=True)
    commands.mkdir()
    for name in ("made-with", "bin/etcdscope", "bin/kubectl-etcdscope"):
        (home / name).touch()
    (commands / "kubectl-etcdscope").symlink_to(home / "bin/kubectl-etcdscope")
    (commands / "etcdscope").write_text("installed by pip")

    uninstall(tmp_path)

    assert not home.exists()
    assert [path.name for path in commands.iterdir()] == ["etcdscope"]


def test_the_prefix_becomes_absolute(tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path))

    for prefix in ("~/tools", os.path.relpath(tmp_path / "tools", ROOT.resolve())):
        assert f"into {tmp_path}/tools." in uninstall(prefix).stderr


def test_a_directory_that_make_did_not_create_stays(tmp_path):
    (foreign := tmp_path / "libexec/etcdscope").mkdir(parents=True)

    assert "PREFIX=DIR" in uninstall(tmp_path).stderr
    assert foreign.exists()
