"""What `serve` keeps without --data-dir, and how other commands find it."""

import os
import signal
import stat
import time

import pytest
from tests.clients.etcd.servers import free_port
from tests.system.e2e.agents import Receiver, agent, configured
from tests.system.e2e.commands import run

from etcdscope_lab.cluster import Lab, LabSpec

pytestmark = pytest.mark.system

NOWHERE = "127.0.0.1:1"
THREE = LabSpec(members=3, network="loopback")


def at(host="127.0.0.1", port=None):
    return "--listen", f"{host}:{port or free_port()}"


async def silence(served, comment):
    ran = await run("silence", "add", "cluster=default", "-c", comment, "--agent", served.url)
    assert ran.code == 0, ran.told


async def comments(served):
    return [one["comment"] for one in (await served.ask("/silences"))["silences"]]


async def member_down(lab, served):
    await served.judged("ok")
    await lab.fault("kill", "follower")
    await served.run.until(lambda: served.run.events("opened", cause="member-down"))
    return served.run.events("opened", cause="member-down")[0]["incident"]


@pytest.mark.etcd
async def test_a_restart_loses_neither_the_history_nor_a_message(tmp_path, state_home):
    receiver, listen = Receiver(), at()
    (config := tmp_path / "etcdscope.toml").write_text(f"[agent]\nlisten = '{listen[1]}'\n")
    async with Lab.start(THREE) as lab:
        flags = (",".join(lab.endpoints), *listen, "--webhook", receiver.url)
        async with agent(*flags) as first:
            incident = await member_down(lab, first)
            running = await run("report", "--since", "1h")
            assert await first.run.end() == 0
        report = await run("report", "member-down", "--config", config)
        replay = await run("replay", "--incident", "member-down")

        async with receiver.open(), agent(*flags) as second:
            while ("opened", incident) not in receiver.events:
                await receiver.until(len(receiver.events) + 1)
            listed = await second.ask("/clusters/default/incidents")

    assert incident in [one["incident"] for one in listed["incidents"]]
    assert (report.code, replay.code) == (0, 0), report.told + replay.told
    assert "Incident report: member-down" in report.out
    assert "member-down" in replay.out
    assert running.code == 0, running.told
    (history,) = state_home.rglob("history.db")
    assert stat.S_IMODE(history.parent.stat().st_mode) == 0o700


@pytest.mark.etcd
async def test_another_cluster_does_not_inherit_the_incidents_of_the_last_one(state_home):
    async with Lab.start(THREE) as broken, agent(",".join(broken.endpoints)) as first:
        await member_down(broken, first)
        assert await first.run.end() == 0

    async with (
        Lab.start(LabSpec(members=1, network="loopback")) as other,
        agent(",".join(other.endpoints)) as second,
    ):
        await second.judged("ok")
        assert await second.run.end() == 0
    report = await run("report", "member-down", "--data-dir", next(state_home.glob("*/port-0")))

    assert "no longer monitored" in report.out, report.told
    assert [line for line in second.run.lines if "member-down" in str(line)] == []


@pytest.mark.sampled(1)
@pytest.mark.parametrize("differs", ["port", "host"])
async def test_two_agents_keep_their_own_data_in_whichever_order_they_start(differs):
    port = free_port()
    one, other = at(port=port), at() if differs == "port" else at("127.0.0.2", port)
    async with agent(NOWHERE, *one) as first, agent(NOWHERE, *other) as second:
        await silence(first, "first")
        await silence(second, "second")
        third = await run("serve", "--endpoints", NOWHERE, *one)
        replay = await run("replay")

    async with agent(NOWHERE, *other) as second, agent(NOWHERE, *one) as first:
        assert (await comments(first), await comments(second)) == (["first"], ["second"])
    assert (third.code, "another agent already runs" in third.err) == (64, True)
    assert (replay.code, "choose one with --data-dir" in replay.err) == (64, True)


@pytest.mark.sampled(1)
@pytest.mark.parametrize(
    "choice", [["--no-history"], ["--history-from", f"http://{NOWHERE}"]], ids=lambda c: c[0]
)
async def test_an_agent_without_a_history_still_keeps_its_silences(choice, state_home):
    async with agent(NOWHERE, *choice) as first:
        await silence(first, "kept")
        await first.run.end(signal.SIGTERM)

    async with agent(NOWHERE, *choice) as second:
        assert await comments(second) == ["kept"]
    assert not [*state_home.rglob("history.db")]


async def test_an_agent_that_can_keep_nothing_monitors_and_says_so_until_the_user_chooses():
    unwritable = {"XDG_STATE_HOME": f"{os.devnull}/state"}
    async with (
        agent(NOWHERE, "--no-history", **unwritable) as chosen,
        agent(NOWHERE, **unwritable) as plain,
    ):
        await silence(plain, "in memory")
        await plain.run.until(lambda: plain.run.events("opened", cause="store-failing"))
        await plain.judged("critical")

    assert "Give --data-dir, or --no-history" in str(plain.run)
    assert not chosen.run.events("opened", cause="store-failing")


async def test_a_cluster_keeps_its_history_when_it_gets_a_name(tmp_path):
    data, config = tmp_path / "data", tmp_path / "etcdscope.toml"
    async with Lab.start(LabSpec(members=1, network="loopback")) as lab:
        async with agent(lab.endpoints[0], "--data-dir", data) as unnamed:
            await unnamed.judged("ok")
            await lab.fault("kill", "leader")
            await unnamed.run.until(lambda: unnamed.run.events("opened", cause="member-down"))
            assert await unnamed.run.end() == 0
        before = f"--to={time.time()}"
        await lab.heal()
        config.write_text(
            f"clusters.prod.endpoints = {list(lab.endpoints)}\n"
            f"clusters.new.endpoints = ['127.0.0.1:{free_port()}']\n"
        )
        async with configured("--config", config, "--data-dir", data) as named:
            await named.run.until(lambda: named.run.events("closed", cause="member-down"))
            assert await named.run.end() == 0

    replayed = await run("replay", "--data-dir", data, "--cluster=prod", "--from=now-1h", before)
    reported = await run("report", "--data-dir", data, "--since=1h", "--json")

    assert "member-down" in replayed.told
    clusters = {one["name"]: one for one in reported.json["clusters"] if one["name"] != "new"}
    assert [*clusters] == ["prod"]
