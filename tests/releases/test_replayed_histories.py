"""An incident in the history of each release can be exported and replayed."""

import json

import pytest

from etcdscope.cli import main


@pytest.mark.replay
@pytest.mark.parametrize("kind", ["single", "fleet"])
def test_a_stored_incident_replays_to_its_cause(release, kind, tmp_path, capsys, monkeypatch):
    monkeypatch.setattr("time.time", lambda: 4e9)  # after any release
    incident = "--data-dir", str(release / kind), "--incident", "member-down"

    assert main(["replay", *incident, "--json", "--export", str(tmp_path / "bug")]) == 0

    out, notices = capsys.readouterr()
    lines = [json.loads(text) for text in out.splitlines()]
    assert ("opened", "member-down") in [(one["event"], one.get("cause")) for one in lines]
    assert "cannot mask" not in notices
