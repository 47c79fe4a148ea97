import asyncio
import json
import sys
from pathlib import Path

import pytest
from tests.agent.sinks.fakes import FakeClock, closed, incident, opened
from tests.deadline import until

from etcdscope.agent.sinks.http import RefusedError
from etcdscope.agent.sinks.receivers.command import CommandOptions, CommandSink
from etcdscope.clients.etcd.errors import SettingsError
from etcdscope.model.protocols import DeliveryError
from etcdscope.model.public.contract import line


def program(folder: Path, text: str) -> Path:
    path = folder / "notify"
    path.write_text(f"#!{sys.executable}\nimport json, os, sys, time\n{text}\n")
    path.chmod(0o755)
    return path


@pytest.mark.system
async def test_program_gets_one_incident_per_run_and_no_secret(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("ETCDCTL_PASSWORD", "geheim")
    monkeypatch.setenv("ETCDSCOPE_TOKEN", "geheim")
    out = tmp_path / "out"
    text = (
        "seen = json.dumps([json.load(sys.stdin), {**os.environ}])\n"
        f"open({str(out)!r}, 'a').write(seen + '\\n')"
    )
    events = [opened(incident()), closed(incident())]

    await CommandSink(program(tmp_path, text)).deliver(events)

    reported = [json.loads(one) for one in out.read_text().splitlines()]
    assert [event for event, _ in reported] == [json.loads(line(event)) for event in events]
    assert all("geheim" not in environ.values() and environ["PATH"] for _, environ in reported)


@pytest.mark.system
@pytest.mark.parametrize(
    ("text", "error", "sentence"),
    [
        ("sys.exit(3)", DeliveryError, "failed with exit code 3"),
        ("sys.exit(65)", RefusedError, "refused an incident"),
        ("os.kill(os.getpid(), 15)", DeliveryError, "failed with SIGTERM"),
    ],
)
async def test_exit_code_decides_whether_to_retry(
    text: str, error: type[DeliveryError], sentence: str, tmp_path: Path
) -> None:
    with pytest.raises(DeliveryError, match=sentence) as raised:
        await CommandSink(program(tmp_path, text)).deliver([opened(incident())])

    assert type(raised.value) is error


@pytest.mark.system
async def test_program_that_times_out_is_killed_with_its_children(tmp_path: Path) -> None:
    pids = tmp_path / "pids"
    text = (
        "child = os.fork()\n"
        f"if child: open({str(pids)!r}, 'w').write(f'{{os.getpid()}} {{child}} ')\n"
        "time.sleep(600)"
    )
    running = asyncio.create_task(
        CommandSink(program(tmp_path, text)).deliver([opened(incident())])
    )
    await until(lambda: pids.exists() and pids.read_text().endswith(" "))
    running.cancel()
    with pytest.raises(asyncio.CancelledError):
        await running

    await until(lambda: not any(alive(pid) for pid in pids.read_text().split()))


def alive(pid: str) -> bool:
    try:
        return ") Z " not in Path(f"/proc/{pid}/stat").read_text()
    except FileNotFoundError:
        return False


def test_a_program_must_be_executable(tmp_path: Path) -> None:
    plain = tmp_path / "plain"
    plain.write_text("")
    for path in (plain, tmp_path / "nowhere", tmp_path, Path("relative")):
        with pytest.raises(SettingsError, match="absolute path of a program"):
            [*CommandOptions(notify_command=(path,)).queues(FakeClock())]
