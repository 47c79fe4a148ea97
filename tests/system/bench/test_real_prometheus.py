"""An alert travels from a real Prometheus through a real Alertmanager to the right row."""

import asyncio

import pytest
from bench.beside_prometheus import results
from bench.beside_prometheus.messages import ALERTMANAGER, from_alertmanager, receiving
from bench.beside_prometheus.prometheus import Programs, Targets, Timing, watching
from tests.clients.etcd.servers import free_port
from tests.deadline import HANG_S

from etcdscope_lab.spec import LabError

pytestmark = pytest.mark.etcd

FAST = Timing("1s", group_wait="0s")
# Ours, not the mixin's.
RULES = """
groups:
- name: test
  rules:
  - alert: Gone
    expr: up{job=~".*etcd.*"} == 0
    annotations: {description: "{{ $labels.instance }} is down."}
  - alert: GoneForLong
    expr: up{job=~".*etcd.*"} == 0
    for: 1h
"""


async def programs_with(rules, folder):
    file = folder / "rules.yml"
    file.write_text(rules)
    return await asyncio.to_thread(Programs.of, file)


async def test_an_alert_arrives_as_a_message_about_its_own_cluster(tmp_path):
    programs = await programs_with(RULES, tmp_path)
    file, gone = tmp_path / results.DELIVERIES, f"127.0.0.1:{free_port()}"
    clusters = {"c01": Targets([]), "c02": Targets([f"http://{gone}"])}

    async with (
        receiving(file) as receiver,
        watching(clusters, programs, f"{receiver}/{ALERTMANAGER}", tmp_path, FAST) as prometheus,
        asyncio.timeout(HANG_S),
    ):
        while not (deliveries := results.read_lines(file, results.Delivery)):  # noqa: ASYNC110
            await asyncio.sleep(0.05)
        while not (pending := await prometheus.pending("c02")):  # noqa: ASYNC110
            await asyncio.sleep(0.05)
        assert (pending, await prometheus.pending("c01")) == (["GoneForLong"], [])
        assert sorted(one["state"] for one in await prometheus.alerts()) == ["firing", "pending"]
        assert await prometheus.scraped_members("c02") == 0

    (message,) = from_alertmanager(deliveries, "c02")
    assert f"{gone} is down." in message.text
    assert not list(from_alertmanager(deliveries, "c01"))
    assert all(process.returncode is not None for process in prometheus.processes)


async def test_rules_that_prometheus_does_not_read_end_it_with_one_sentence(tmp_path):
    programs = await programs_with("groups: [{name: t, rules: [{alert: x, expr: '(('}]}]", tmp_path)

    async with receiving(tmp_path / results.DELIVERIES) as receiver:
        with pytest.raises(LabError, match=r"prometheus did not start: .*rule"):
            async with watching({}, programs, receiver, tmp_path, FAST):
                pass
