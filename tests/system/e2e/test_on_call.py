"""Real faults and real agents: routing through a crash, silences, and reloads."""

import asyncio
import json
import signal
import socket
from collections import Counter

import pytest
from tests.agent.sinks.services import (
    AIOSMTPD_WARNING,
    PASSWORD,
    ROUTING_KEY,
    any_json,
    card_lines,
    mail_server,
    pagerduty,
    teams,
)
from tests.deadline import HANG_S, until
from tests.system.e2e.agents import configured
from tests.system.e2e.commands import PROGRAM, assert_pages, run
from tests.system.e2e.prometheus import prometheus, query
from tests.system.e2e.test_remote_write import scraping

from etcdscope_lab.cluster import Lab, LabSpec

pytestmark = [pytest.mark.etcd, pytest.mark.filterwarnings(AIOSMTPD_WARNING)]

# A busy machine causes incidents of its own.
DOWN = "cause=~member-down|quorum-lost|cluster-unreachable"
THREE = LabSpec(members=3, network="loopback")


def cluster(name, endpoints, team="db"):
    return f"[clusters.{name}]\nendpoints = {json.dumps(endpoints)}\nlabels.team = '{team}'\n"


def hook(name, service, matchers=DOWN):
    return f"[receivers.{name}]\nmatchers = '{matchers}'\nwebhook = ['{service.url}']\n"


def events(service):
    """Return the starts and ends that a webhook got, as (cluster name, event)."""
    lines = (body["event"] for body in service.accepted)
    return [(one.get("cluster_name"), one["event"]) for one in lines if one["event"] != "changed"]


async def answers(served, path, holds):
    async with asyncio.timeout(HANG_S):
        while not holds(await served.ask(path)):  # noqa: ASYNC110
            await asyncio.sleep(0.3)


async def shows(served, names):
    await answers(
        served, "/clusters", lambda body: {c["key"] for c in body["clusters"]} == {*names}
    )


async def sees_members(served, count):
    def reachable(body):
        return sum(member["reachable"] for one in body["clusters"] for member in one["members"])

    await answers(served, "/clusters", lambda body: reachable(body) == count)


async def logged(served, text, times=1):
    await served.run.until(lambda: sum(text in line for line in served.run.complaints) >= times)


async def test_a_fault_is_one_start_and_one_end_through_outages_and_a_crash(tmp_path, exact):
    config = tmp_path / "etcdscope.toml"
    async with (
        Lab.start(THREE) as lab,
        pagerduty() as pager,
        teams() as channel,
        mail_server(tmp_path) as mailbox,
        any_json() as others,
        any_json() as switch,
    ):
        config.write_text(f"""{cluster("prod", lab.endpoints)}{hook("web", others, "team=web")}
            [agent]
            data-dir = "{tmp_path}/data"
            heartbeat = ["{switch.url}"]
            smtp = "{mailbox.url}"
            smtp-user = "agent"
            email-from = "agent@example.com"
            [receivers.db]
            matchers = ["team=db", "cause=member-down"]
            pagerduty-url = "{pager.url}"
            pagerduty-key = "{ROUTING_KEY}"
            teams = ["{channel.url}"]
            email = ["db@example.com"]
            notify-after = "2s"
        """)
        environ = {"SSL_CERT_FILE": mailbox.ca, "ETCDSCOPE_SMTP_PASSWORD": PASSWORD}
        channel.outage = 500
        async with configured("--config", config, **environ) as first:
            await sees_members(first, 3)
            fault = await lab.fault("kill", "follower")
            await until(lambda: pager.accepted and mailbox.accepted and channel.refused > 3)
            await first.run.end(signal.SIGKILL)
        pager.outage, channel.outage = 429, 0
        async with configured("--config", config, **environ) as second:
            await sees_members(second, 2)
            await lab.heal(fault)
            await until(lambda: pager.refused > 1)
            pager.outage = 0
            await until(lambda: all(len(one.accepted) > 1 for one in (channel, mailbox)))
            await until(lambda: pager.accepted[-1]["event_action"] == "resolve")
            assert await second.run.end() == 0

    assert_pages([first.run, second.run], ["member-down"], exact=exact)
    # On a busy machine the fault lasts a minute, after which the trigger is repeated.
    assert {one["event_action"] for one in pager.accepted[:-1]} == {"trigger"}
    assert len({one["dedup_key"] for one in pager.accepted}) == 1
    assert [card_lines(one)[0].split(":")[0].partition("] ")[2] for one in channel.accepted] == [
        "warning",
        "Resolved",
    ]
    start, end = mailbox.accepted
    assert end["In-Reply-To"] == start["Message-ID"]
    assert switch.accepted
    assert not others.accepted


async def test_receivers_test_prints_each_reply():
    async with pagerduty() as pager, teams() as channel:
        channel.outage = 404
        flags = ("--pagerduty-url", pager.url, "--teams", channel.url)
        ran = await run("receivers", "test", *flags, ETCDSCOPE_PAGERDUTY_KEY=ROUTING_KEY)

    assert sorted(" ".join(line.split()) for line in ran.out.splitlines()) == [
        f"FAILED teams start {channel.url.removesuffix('/hook')} answered 404; is the URL right?",
        "ok pagerduty end 202 Accepted",
        "ok pagerduty start 202 Accepted",
    ]
    assert ran.code == 1
    assert "[TEST]" in pager.accepted[0]["payload"]["summary"]


@pytest.mark.nightly
async def test_silences_reach_workers_through_another_agent(tmp_path, exact):
    config, front_config = tmp_path / "agent.toml", tmp_path / "front.toml"
    async with Lab.start(THREE) as lab, any_json() as receiver:
        config.write_text(
            cluster("a", lab.endpoints) + cluster("b", lab.endpoints) + hook("all", receiver)
        )
        front_config.write_text(f"agent.agents = ['{lab.endpoints[0]}']")  # which is no agent
        async with (
            configured("--config", config, "--workers", "2", ETCDSCOPE_WRITE_TOKEN="w") as served,
            configured("--config", front_config, ETCDSCOPE_AGENTS_TOKEN="w") as front,
        ):
            front_config.write_text(f"agent.agents = ['{served.url}']")
            await shows(front, "ab")
            await sees_members(front, 6)
            there = {"ETCDSCOPE_AGENT": front.url}
            first = await run("silence", "add", "cluster=a", "-c", "disk", **there)
            await run("silence", "add", "cluster=b", "-c", "disk", "--for", "1d", **there)
            await lab.fault("kill", "m1")
            await served.run.until(
                lambda: len(served.run.events("opened", "changed", cause="member-down")) > 1
            )

            script = f"{PROGRAM} silence list member=m9; exit 7"
            during = await run("silence", "run", "member=m9", "--", "sh", "-c", script, **there)
            assert (during.code, "While sh runs" in during.out) == (7, True), during.told
            assert "etcdscope_silences_active 2.0" in (await served.get("/metrics"))[1]
            assert events(receiver) == []

            assert (await run("silence", "expire", first.out.strip(), **there)).code == 0
            await until(lambda: events(receiver))
            assert events(receiver) == [("a", "opened")]
            await lab.fault("kill", "m2")  # a lost quorum passes the silence of b
            await until(lambda: ("b", "opened") in events(receiver))
            assert await served.run.end() == 0

    # The second fault either opens an incident of its own, or escalates that of the first.
    opened = served.run.events("opened", cause="quorum-lost")
    first_fault = ["member-down"] if any(one["cluster_name"] == "b" for one in opened) else []
    assert_pages([served.run], [*first_fault, "quorum-lost"], "b", exact=exact)


async def test_a_reload_changes_clusters_and_thresholds_and_keeps_the_incident(tmp_path, exact):
    config = tmp_path / "etcdscope.toml"
    async with Lab.start(THREE) as lab, any_json() as receiver:
        text = cluster("a", lab.endpoints) + hook("a", receiver, "cause=member-down, cluster=a")
        config.write_text(text)
        async with configured("--config", config, "--data-dir", tmp_path / "data") as served:
            await sees_members(served, 3)
            fault = await lab.fault("kill", "follower")
            await until(lambda: events(receiver))

            config.write_text(f"{text}oops = 1")
            await logged(served, "line 7: in receivers.a: there is no setting oops")
            assert "config_last_reload_successful 0.0" in (await served.get("/metrics"))[1]
            config.write_text(text := text + cluster("b", lab.endpoints))
            await logged(served, "reloaded")
            await sees_members(served, 4)
            served.run.process.send_signal(signal.SIGHUP)
            await logged(served, "reloaded", times=2)
            config.write_text(f"{text}[limits.quota-near]\nwarning = 1e-9")
            await served.run.until(lambda: len(served.run.events("opened", cause="quota-near")) > 1)
            assert len(events(receiver)) == 1

            await lab.heal(fault)
            await until(lambda: len(events(receiver)) > 1)
            assert "config_last_reload_successful 1.0" in (await served.get("/metrics"))[1]
            assert await served.run.end() == 0

    # The events of a have no name until there is a second cluster.
    assert_pages([served.run], ["member-down", "quota-near"], None, "a", exact=exact)
    assert events(receiver) == [(None, "opened"), ("a", "closed")]
    assert "Traceback" not in str(served.run)


@pytest.mark.sampled(1)
@pytest.mark.parametrize("workers", ["1", "2"])
async def test_replacing_10_of_50_clusters_during_incidents_repeats_no_message(tmp_path, workers):
    config, names = tmp_path / "etcdscope.toml", [f"c{number}" for number in range(60)]
    async with any_json() as receiver:
        with socket.socket() as down:  # it refuses connections, so every cluster has an incident
            down.bind(("127.0.0.1", 0))
            tables = [cluster(name, [f"127.0.0.1:{down.getsockname()[1]}"]) for name in names]
            config.write_text("".join(tables[:50]) + hook("all", receiver))
            flags = ("--workers", workers, "--data-dir", tmp_path / "data")
            async with configured("--config", config, *flags) as served:
                await until(lambda: len(receiver.accepted) >= 50)
                config.write_text("".join(tables[10:]) + hook("all", receiver))
                await shows(served, names[10:])
                await until(lambda: len(receiver.accepted) >= 70)
                assert await served.run.end() == 0

    expected = [(name, "opened") for name in names] + [(name, "closed") for name in names[:10]]
    assert Counter(events(receiver)) == Counter(expected)
    assert "Traceback" not in str(served.run)


async def test_a_reload_applies_to_clusters_that_prometheus_scrapes(tmp_path, unused_tcp_port):
    config = tmp_path / "etcdscope.toml"
    config.write_text("")
    async with (
        Lab.start(LabSpec(members=1, network="loopback")) as lab,
        prometheus(tmp_path, unused_tcp_port, scraping(lab)) as url,
        any_json() as receiver,
    ):
        async with asyncio.timeout(HANG_S):
            while not await query(url, "count_over_time(etcd_server_id[1m]) > 2"):  # noqa: ASYNC110
                await asyncio.sleep(0.5)
        async with configured("--prometheus", url, "--config", config) as served:
            await sees_members(served, 1)
            text = cluster("a", lab.endpoints) + hook("db", receiver, "team=db, cause=quota-near")
            config.write_text(f"{text}[limits.quota-near]\nwarning = 1e-9")
            await until(lambda: receiver.accepted)

    assert receiver.accepted[0]["labels"] == {"team": "db"}
    assert "Traceback" not in str(served.run)
