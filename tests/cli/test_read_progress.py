"""A long log shows its progress on a terminal, and nowhere else."""

import sys
from pathlib import Path

import pytest

from etcdscope.cli.terminal.read_progress import with_progress


@pytest.mark.parametrize("terminal", [True, False])
def test_a_bar_is_shown_on_a_terminal(
    tmp_path: Path,
    capsys: pytest.CaptureFixture[str],
    monkeypatch: pytest.MonkeyPatch,
    *,
    terminal: bool,
) -> None:
    halves = [b"x" * 5_000_000] * 2
    (log := tmp_path / "etcd.log").write_bytes(b"".join(halves))
    monkeypatch.setattr(sys.stderr, "isatty", lambda: terminal)

    assert list(with_progress(iter(halves), str(log))) == halves
    assert ("] 50%" in capsys.readouterr().err) == terminal
