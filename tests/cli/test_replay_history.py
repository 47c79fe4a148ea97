"""`replay --data-dir` on the histories of simulated agents."""

import gzip
import json

import pytest
from tests.simulation.run import history_of
from tests.simulation.scenario import named, parse
from tests.tools.replay.masking.test_same_causes import RECORDINGS
from tests.virtual_time import T0

from etcdscope.cli import main
from etcdscope.model.public.contract import line
from etcdscope.tools.replay import earlier_state, excerpt

pytestmark = pytest.mark.replay

CLUSTER = "cluster m1 m2 m3 leader=m1 term=2 writes=50/s"
LENIENT = '[limits.wal-fsync-slow]\nwarning = "2s"\ncritical = "5s"\n'


@pytest.fixture
def replay(capsys, monkeypatch):
    """Return what runs the command ten minutes into the scenario, and gives its lines."""

    def run(*words, code=0):
        with monkeypatch.context() as patched:
            patched.setattr("time.time", lambda: T0 + 600.0)
            assert main(["replay", "--json", *map(str, words)]) == code
        out, run.notices = capsys.readouterr()
        return [json.loads(text) for text in out.splitlines()]

    return run


@pytest.fixture(scope="module")
def slow_disk(tmp_path_factory):
    data = tmp_path_factory.mktemp("slow-disk") / "data"
    history_of(named("wal-fsync-slow-follower"), data)
    return data


def causes(lines):
    return [(one["event"], one["cause"]) for one in lines if "incident" in one]


@pytest.mark.parametrize("name", ["monitor-restarted", "scraped-leader-killed"])
def test_a_whole_history_gives_the_events_of_its_agent(name, replay, tmp_path):
    live = history_of(named(name), tmp_path / "data")

    assert replay("--data-dir", tmp_path / "data") == [json.loads(line(one)) for one in live]


def test_a_cluster_of_a_busy_fleet_replays_at_the_times_of_its_agent(replay, tmp_path):
    script = f"{CLUSTER} fleet=30 failing=29\n15s m2 frozen\n30s end"
    live = [json.loads(line(one)) for one in history_of(parse(script), tmp_path / "data")]

    assert causes(live)
    assert replay("--data-dir", tmp_path / "data", "--cluster", "simulated") == live


@pytest.mark.parametrize(
    ("script", "begin", "searched", "expected"),
    [
        pytest.param(
            "\n15s all killed\n40s all restored to=200\n41s all started\n50s end",
            35,
            100.0,
            [("opened", "quorum-lost"), ("changed", "revision-rewound")],
            id="the revision before an outage",
        ),
        pytest.param(
            "\n5s all killed\n30s all started\n50s end",
            28,
            5.0,
            [("opened", "quorum-lost"), ("closed", "quorum-lost")],
            id="the members before a long outage",
        ),
        pytest.param(
            " scraped=15s\n200s m1 killed\n260s end",
            120,
            30.0,
            [("opened", "member-down")],
            id="what is recorded only once under Prometheus",
        ),
    ],
)
def test_a_replay_from_the_middle_of_a_run_knows(
    *, script, begin, searched, expected, replay, tmp_path, monkeypatch
):
    history_of(parse(CLUSTER + script), tmp_path / "data")
    monkeypatch.setattr(excerpt, "LEAD_IN_SECONDS", 10.0)
    monkeypatch.setattr(earlier_state, "_SEARCHED_SECONDS", searched)
    monkeypatch.setattr(earlier_state, "_ONE_ROUND_SECONDS", 8.0)
    period = "--data-dir", tmp_path / "data", "--from", int(T0 + begin)

    assert causes(replay(*period)) == expected
    assert causes(replay(*period, "--export", tmp_path / "bug"))[-1] == expected[-1]


def test_an_exported_incident_keeps_its_id_when_the_agent_restarts(replay, tmp_path):
    history_of(named("monitor-restarted"), tmp_path / "data")

    lines = replay("--data-dir", tmp_path / "data", "--export", tmp_path / "bug")

    opened = {one["incident"] for one in lines if one["event"] == "opened"}
    assert opened
    assert {one["incident"] for one in lines if one["event"] == "closed"} == opened


@pytest.mark.parametrize(
    ("text", "applied"),
    [(LENIENT, "wal-fsync-slow"), (LENIENT.replace("[", "[clusters.other."), "no cause")],
    ids=["of all clusters", "of another cluster"],
)
def test_the_thresholds_that_apply_are_named(text, applied, slow_disk, replay, tmp_path):
    (config := tmp_path / "new.toml").write_text(text)

    replay("--data-dir", slow_disk, "--config", config)

    assert f"--config has thresholds of {applied}. Those that it leaves out" in replay.notices


def test_other_thresholds_apply_and_travel_with_the_export(slow_disk, replay, tmp_path):
    (config := tmp_path / "lenient.toml").write_text(LENIENT)
    (defaults := tmp_path / "empty.toml").touch()
    incident, opened = ("--data-dir", slow_disk, "--incident", "last"), ("opened", "wal-fsync-slow")

    assert opened in causes(replay(*incident))
    assert opened not in causes(replay(*incident, "--config", config, "--export", tmp_path / "bug"))
    assert "with these thresholds, wal-fsync-slow is not reported" in replay.notices
    assert opened not in causes(replay(tmp_path / "bug"))
    assert opened in causes(replay(tmp_path / "bug", "--config", defaults))


@pytest.mark.parametrize(
    ("words", "code", "message"),
    [
        (("--cluster", "other"), 64, "--cluster other: the history has only"),
        (("--incident", "disk-full"), 64, "the history has no incident 'disk-full'"),
        (("--last", "1m"), 1, "The history has no observations of that time"),
    ],
)
def test_what_the_history_lacks_is_named_and_not_exported(
    *, words, code, message, slow_disk, replay, tmp_path
):
    assert not replay("--data-dir", slow_disk, *words, "--export", tmp_path / "bug", code=code)
    assert message in replay.notices
    assert not (tmp_path / "bug").exists()


def test_a_recording_is_exported_to_a_compressed_file_or_a_pipe(tmp_path, capsysbinary):
    recording, file = str(RECORDINGS / "certificates-end-together.recording"), tmp_path / "bug.gz"

    assert main(["replay", recording, "--export", str(file)]) == 0
    assert b"host-" in capsysbinary.readouterr().out
    assert main(["replay", recording, "--export", "-"]) == 0
    assert capsysbinary.readouterr().out == gzip.decompress(file.read_bytes())
