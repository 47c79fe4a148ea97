"""`etcdscope bench` against real clusters."""

import asyncio
import signal

import jsonschema
import pytest
from tests.deadline import HANG_S
from tests.system.e2e.agents import agent
from tests.system.e2e.commands import run, running

from etcdscope.tools.bench.sentences import schema
from etcdscope_lab.cluster import Lab, LabSpec
from etcdscope_lab.gateway import after, encoded

pytestmark = pytest.mark.etcd
PREFIX = b"/etcdscope-bench/"
BRIEF = ("--yes", "--json", "--duration=1s", "--target-p99=20s")


@pytest.fixture
async def lab():
    # A frozen follower must not cause an election.
    spec = LabSpec(version="3.5", network="loopback", tls=True, auth=True, election_ms=5_000)
    async with Lab.start(spec) as started:
        yield started


def access(lab):
    files = lab.certificates
    return (
        f"--endpoints={lab.endpoints[0]}",
        f"--user=root:{lab.password}",
        *(f"--cacert={files.ca}", f"--cert={files.cert}", f"--key={files.key}"),
        "--command-timeout=5s",
    )


async def state(lab):
    """Return the revision, and the number of the test's keys."""
    found = await lab.call(
        "kv/range", key=encoded(PREFIX), range_end=encoded(after(PREFIX)), count_only=True
    )
    return int(found["header"]["revision"]), int(found.get("count", 0))


async def until(lab, holds):
    async with asyncio.timeout(HANG_S):
        while not holds(*await state(lab)):  # noqa: ASYNC110
            await asyncio.sleep(0.1)


async def disturbed(lab, disturb, *flags):
    """Start a test, disturb it once its load has begun, and return its exit code and output."""
    before, _ = await state(lab)
    async with running("bench", "--yes", *access(lab), *flags) as command:
        await until(lab, lambda revision, _: revision > before + 50)
        await disturb(command)
        async with asyncio.timeout(HANG_S):
            code = await command.process.wait()
    return code, next(iter(command.lines), None)


@pytest.mark.sampled(1)
@pytest.mark.parametrize("workload", ["put", "read", "watch", "kubernetes"])
async def test_a_run_reports_each_write_and_leaves_no_key(lab, workload):
    before, _ = await state(lab)
    used = int((await lab.call("maintenance/status"))["dbSizeInUse"])

    ran = await run("bench", *access(lab), *BRIEF, "--rate=500", f"--workload={workload}")

    assert ran.code == 0, ran.told
    jsonschema.validate(ran.json, schema())
    assert (ran.json["requests"], ran.json["errors"]) == (500, 0)
    assert await state(lab) == (before + ran.json["writes"], 0)
    grown = int((await lab.call("maintenance/status"))["dbSizeInUse"]) - used
    assert grown <= ran.json["estimated_bytes"] < 2 * grown
    assert ran.json["latency"]["count"] >= (1500 if workload == "watch" else 500)


@pytest.mark.parametrize(
    ("flags", "code", "words"),
    [
        ((), 3, "Add --yes"),
        (("--dry-run", "--yes"), 0, "grows by about"),
        (("--yes", "--rate=10000", "--duration=1h"), 3, "exceeds 80 % of its quota"),
        (("--yes", "--max-bytes=1kB"), 3, "exceeds --max-bytes"),
    ],
)
async def test_nothing_is_written_without_consent_or_space(lab, flags, code, words):
    before = await state(lab)

    ran = await run("bench", *access(lab), *flags)

    assert words in ran.told
    assert (ran.code, await state(lab)) == (code, before)


async def test_the_search_stops_at_its_budget(lab):
    ran = await run("bench", *access(lab), *BRIEF, "--find-max", "--max-bytes=1MB")

    assert [step["target_rate"] for step in ran.json["steps"]] == [100, 400]
    assert (ran.code, "--max-bytes" in ran.json["stopped"]) == (3, True)


@pytest.mark.live
async def test_a_freeze_of_two_seconds_shows_in_the_p99(lab):
    async def freeze(_):
        await lab.fault("freeze", "follower")
        await asyncio.sleep(2)
        await lab.heal()

    code, result = await disturbed(lab, freeze, "--target-p99=1s")

    assert result["latency"]["p99"] > 1.5
    assert code == 2


async def test_an_election_stops_the_run(lab):
    async def move_leader(_):
        leader = await lab.leader()
        other = next(member for member in lab.members if member.name != leader)
        await lab.call("maintenance/transfer-leadership", targetID=str(int(other.member_id, 16)))

    code, result = await disturbed(lab, move_leader, "--duration=10m")

    assert "election" in result["stopped"]
    assert code != 0
    assert (await state(lab))[1] == 0


@pytest.mark.sampled(1)
@pytest.mark.parametrize("sent", [signal.SIGINT, signal.SIGTERM, signal.SIGKILL])
async def test_the_keys_go_away_after_a_signal(lab, sent):
    await disturbed(lab, lambda command: command.end(sent), "--duration=10m")

    if sent is signal.SIGKILL:
        await until(lab, lambda _, keys: keys == 0)
    assert (await state(lab))[1] == 0


async def test_an_agent_shows_the_result_also_after_a_restart(lab, tmp_path):
    tiles = []
    for restarted in (False, True):
        async with agent(lab.endpoints[0], *access(lab)[1:], "--data-dir", tmp_path) as served:
            await served.judged("ok")
            if not restarted:
                ran = await run("bench", *access(lab), *BRIEF, "--agent", served.url)
                assert ran.code == 0, ran.told
            tiles.append((await served.ask("/clusters/default"))["bench"])
            await served.run.end()

    assert tiles[0] == tiles[1]
    assert tiles[0]["verdict"] == "pass"
    assert tiles[0]["summary"] == ran.json["summary"]


async def test_an_alarm_or_a_missing_voter_prevents_the_run():
    async with Lab.start(LabSpec(version="3.4", network="loopback")) as lab:
        command = ("bench", "--endpoints", ",".join(lab.endpoints), *BRIEF)
        alarm = {"alarm": "NOSPACE", "memberID": str(int(lab.members[0].member_id, 16))}
        await lab.call("maintenance/alarm", action="ACTIVATE", **alarm)
        with_alarm = await run(*command)
        await lab.call("maintenance/alarm", action="DEACTIVATE", **alarm)
        fault = await lab.fault("kill", "follower")
        without_voter = await run(*command)

        assert await state(lab) == (1, 0)
    assert "NOSPACE alarm. Run etcdscope check --endpoints " in with_alarm.json["stopped"]
    assert f"{fault.members[0]} cannot be reached" in without_voter.json["stopped"]
