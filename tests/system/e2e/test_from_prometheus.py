"""Two clusters under one job of a real Prometheus: live, and looked back upon."""

import asyncio
import json
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import pytest
from tests.clients.etcd.servers import saying, serving
from tests.system.e2e.commands import assert_pages, run, running
from tests.system.e2e.prometheus import prometheus, query
from tests.versions import skip_before

from etcdscope_lab.cluster import Lab, LabSpec
from etcdscope_lab.programs import find

pytestmark = [pytest.mark.system, pytest.mark.etcd]

SPEC = LabSpec(members=3, version="3.5", network="loopback")
LONGER_THAN_A_RECOVERY = 45.0
RULES = {
    "groups": [
        {
            "name": "etcd",
            "rules": [{"alert": "etcdMembersDown", "expr": 'up{job="etcd"} == 0', "for": "2s"}],
        }
    ]
}


def config(folder: Path, *labs: Lab) -> dict[str, Any]:
    """Return the configuration of a Prometheus that scrapes the labs as one job."""
    rules = folder / "rules.yml"
    rules.write_text(json.dumps(RULES))
    targets = [urlsplit(url).netloc for lab in labs for url in lab.endpoints]
    return {
        "global": {"scrape_interval": "2s", "scrape_timeout": "2s", "evaluation_interval": "2s"},
        "rule_files": [str(rules)],
        "scrape_configs": [{"job_name": "etcd", "static_configs": [{"targets": targets}]}],
    }


async def test_a_dead_member_is_named_live_and_afterwards(
    tmp_path: Path, unused_tcp_port: int, exact
) -> None:
    async with (
        Lab.start(SPEC) as lab,
        Lab.start(LabSpec(members=1, version="3.5", network="loopback")) as other,
        prometheus(tmp_path, unused_tcp_port, config(tmp_path, lab, other)) as url,
    ):
        while len(await query(url, "etcd_server_id")) < 4:  # noqa: ASYNC110
            await asyncio.sleep(0.2)
        async with running("watch", "--prometheus", url) as watch:
            await watch.until(lambda: len({one["cluster"] for one in watch.events("verdict")}) == 2)
            fault = await lab.fault("kill", "follower")
            await watch.until(lambda: watch.events("opened", cause="member-down"))
            await lab.heal(fault)
            await watch.until(lambda: watch.events("closed", cause="member-down"))
        page = tmp_path / "report.html"
        replay = await run("replay", "--prometheus", url, "--last", "10m", "--json", "--html", page)
        one = await run("check", "--prometheus", url, "--json")

    assert_pages([watch], ["member-down"], exact=exact)
    (opened,) = watch.events("opened", cause="member-down")
    broken, healthy = replay.json["clusters"]
    (incident,) = (one for one in broken["incidents"] if exact or one["cause"] == "member-down")
    *groupings, about_rules = watch.complaints
    assert len(groupings) == 2
    assert "clusters that share a job" in about_rules
    assert incident["cause"] == "member-down"
    assert incident["subject"]["member_id"] == opened["subject"]["member_id"]
    assert [alert["names_cause"] for alert in broken["alerts"]] == [True]
    assert not [one for one in healthy["incidents"] if exact or one["cause"] == "member-down"]
    assert incident["summary"] in page.read_text()
    checked = [json.loads(line) for line in one.out.splitlines()]
    assert sorted(len(cluster["members"]) for cluster in checked) == [1, 3]


@pytest.mark.live
async def test_a_frozen_member_stays_reported_when_another_dies(tmp_path, unused_tcp_port):
    async with (
        Lab.start(SPEC) as lab,
        prometheus(tmp_path, unused_tcp_port, config(tmp_path, lab)) as url,
    ):
        while len(await query(url, "etcd_server_id")) < 3:  # noqa: ASYNC110
            await asyncio.sleep(0.2)
        async with running("watch", "--prometheus", url) as watch:
            await watch.until(lambda: watch.events("verdict"))
            leader = await lab.leader()
            frozen = await lab.fault("freeze", "follower")
            await watch.until(lambda: watch.events("opened", cause="member-frozen"))
            (first,) = watch.events("opened", cause="member-frozen")
            killed = await lab.fault("kill", leader)
            await watch.until(lambda: watch.events("opened", "changed", cause="quorum-lost"))
            await asyncio.sleep(LONGER_THAN_A_RECOVERY)
            closed_meanwhile = [one["incident"] for one in watch.events("closed")]
            await lab.heal(frozen)
            await lab.heal(killed)
            await watch.until(
                lambda: first["incident"] in [one["incident"] for one in watch.events("closed")]
            )

    assert first["incident"] not in closed_meanwhile


async def test_a_cluster_in_trouble_is_polled_where_its_address_is_known(
    tmp_path: Path, unused_tcp_port: int, exact
) -> None:
    known = tmp_path / "clusters.toml"
    async with (
        Lab.start(SPEC) as lab,
        prometheus(tmp_path, unused_tcp_port, config(tmp_path, lab)) as url,
    ):
        known.write_text(f"[clusters.prod]\nendpoints = {json.dumps(lab.endpoints)}\n")
        while len(await query(url, "etcd_server_id")) < 3:  # noqa: ASYNC110
            await asyncio.sleep(0.2)
        async with running("watch", "--prometheus", url, "--config", known) as watch:
            await watch.until(lambda: watch.events("blind-spot"))
            fault = await lab.fault("kill", "follower")
            await watch.until(
                lambda: watch.events("opened", cause="member-down") and watch.events("sighted")
            )
            await lab.heal(fault)
            await watch.until(lambda: watch.events("closed", cause="member-down"))

    assert_pages([watch], ["member-down"], exact=exact)
    (opened,) = watch.events("opened", cause="" if exact else "member-down")
    assert {"signal": "client_port", "value": "refused"}.items() <= opened["evidence"][0].items()


HOSTILE = (
    "HTTP/1.0 200 OK\r\nContent-Type: text/plain; version=0.0.4\r\n\r\n"
    'grpc_server_handled_total{grpc_method="😀",grpc_code="OK"} 5\n'
    + "".join(f'etcd_server_id{{server_id="{n}",cluster="{n}","a.b"="c"}} 1\n' for n in range(300))
)


async def test_labels_that_a_member_invents_make_no_clusters_and_break_no_query(
    tmp_path: Path, unused_tcp_port: int
) -> None:
    skip_before("3.0", find("prometheus").version, "a Prometheus with UTF-8 in the names of labels")
    async with serving(saying(HOSTILE.encode())) as port:
        scraped = config(tmp_path)
        target = {"targets": [f"127.0.0.1:{port}"], "labels": {"k8s.zone": "a", "team": "😀"}}
        scraped["scrape_configs"][0]["static_configs"] = [target]
        async with prometheus(tmp_path, unused_tcp_port, scraped) as url:
            while not await query(url, "etcd_server_id"):  # noqa: ASYNC110
                await asyncio.sleep(0.2)
            now = datetime.now(UTC)
            span = ("--from", (now - timedelta(minutes=5)).isoformat(), "--to", now.isoformat())
            replay = await run("replay", "--prometheus", url, *span, "--json")

    assert replay.code == 0, replay.told
    assert len(replay.json["clusters"]) == 1
