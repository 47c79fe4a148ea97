"""Real servers that look healthy, or cannot be seen: nothing is healthy without evidence."""

import asyncio
import json
from contextlib import asynccontextmanager, suppress
from datetime import timedelta
from urllib.parse import urlsplit

import pytest
from tests.agent.sinks.fakes import receiving
from tests.clients.kubernetes.server import TOKEN
from tests.clients.kubernetes.stacked import authority, kubeconfig
from tests.deadline import HANG_S
from tests.system.e2e.commands import run, running
from tests.system.e2e.prometheus import prometheus, query

from etcdscope.clients.kubernetes.client import KubernetesClient
from etcdscope.clients.kubernetes.errors import KubernetesError
from etcdscope.clients.kubernetes.kubeconfig import of_files
from etcdscope_lab.certificates import Authority
from etcdscope_lab.cluster import Lab, LabSpec, LoadSpec
from etcdscope_lab.programs import find

pytestmark = [pytest.mark.system, pytest.mark.etcd]
# Scenarios and unit tests deny the agent these sources too.
VARIANT = pytest.mark.sampled(1)


@asynccontextmanager
async def api_server(folder, port, lab):
    """Run a kube-apiserver without nodes and pods; yield its kubeconfig once it is ready."""
    files, own = authority(folder), lab.certificates
    tls = {"cafile": own.ca, "certfile": own.cert, "keyfile": own.key} if own else {}
    (folder / "tokens").write_text(f"{TOKEN},admin,1,system:masters\n")
    with (folder / "apiserver.log").open("w") as log:
        process = await asyncio.create_subprocess_exec(
            find("kube-apiserver", "1.34").path,
            f"--etcd-servers={','.join(lab.endpoints)}",
            *(f"--etcd-{flag}={file}" for flag, file in tls.items()),
            f"--secure-port={port}",
            "--bind-address=127.0.0.1",
            "--advertise-address=127.0.0.1",
            "--endpoint-reconciler-type=none",
            "--authorization-mode=RBAC",
            f"--tls-cert-file={files.cert}",
            f"--tls-private-key-file={files.key}",
            f"--token-auth-file={folder / 'tokens'}",
            f"--service-account-key-file={files.cert}",
            f"--service-account-signing-key-file={files.key}",
            "--service-account-issuer=https://kubernetes.default.svc",
            stderr=log,
        )
    config = kubeconfig(folder / "kubeconfig", f"https://127.0.0.1:{port}", files.ca)
    try:
        async with asyncio.timeout(2 * HANG_S), KubernetesClient(of_files([config])) as client:
            while True:
                assert process.returncode is None, (folder / "apiserver.log").read_text()[-2000:]
                with suppress(KubernetesError):
                    await client.get("/readyz", accept="*/*")
                    break
                await asyncio.sleep(0.5)
        yield config
    finally:
        with suppress(ProcessLookupError):
            process.kill()
        await process.wait()


async def test_nospace_shows_through_an_api_server_that_stays_ready(tmp_path, unused_tcp_port):
    async with (
        Lab.start(LabSpec(members=1, version="3.5", network="loopback")) as lab,
        api_server(tmp_path, unused_tcp_port, lab) as config,
    ):
        healthy = await run("check", "--kubeconfig", config)
        await lab.call("maintenance/alarm", action="ACTIVATE", alarm="NOSPACE")
        full = await run("check", "--kubeconfig", config)
        filed = json.loads(config.read_text())
        filed["users"][0]["user"]["as"] = "guest"
        config.write_text(json.dumps(filed))
        without_rights = await run("check", "--kubeconfig", config, "--json")

    assert healthy.code == 0, healthy.told
    assert full.code == 2, full.told
    assert "etcd refuses writes" in full.out
    assert without_rights.code == 3, without_rights.told
    assert "guest" in without_rights.out


@pytest.mark.live
async def test_failing_requests_are_critical_if_only_the_metrics_can_be_read():
    spec = LabSpec(version="3.5", tls=True, metrics_listener=True, load=LoadSpec(rate=50))
    async with Lab.start(spec) as lab:
        flags = ("--endpoints", ",".join(lab.endpoints), "--metrics-url", "http://{host}:2381")
        async with running("watch", *flags) as watch:
            await watch.until(lambda: watch.events("blind-spot"))
            await lab.call("maintenance/alarm", action="ACTIVATE", alarm="NOSPACE")
            await watch.until(lambda: watch.events("verdict")[-1]["verdict"] == "critical")
            verdict = watch.events("verdict")[-1]

    assert verdict["summary"].startswith("Most requests fail"), watch
    assert "NOSPACE" in verdict["summary"]
    assert not watch.events("sighted"), watch


@VARIANT
@pytest.mark.parametrize(
    ("spec", "login", "reason"),
    [
        ({"tls": True}, "", "the server's certificate is not trusted"),
        ({"auth": True}, 'user = "root:outdated"', "the credentials are rejected"),
    ],
)
async def test_clusters_that_cannot_be_evaluated_page_once(tmp_path, spec, login, reason):
    def pages():
        sent = (json.loads(request.body)["event"] for request in receiver.requests)
        return [e for e in sent if (e["event"], e.get("cause")) == ("opened", "cluster-unobserved")]

    config = tmp_path / "config.toml"
    async with (
        Lab.start(LabSpec(members=1, version="3.5", network="loopback", **spec)) as lab,
        receiving() as receiver,
    ):
        cluster = f"endpoints = {json.dumps(lab.endpoints)}\n{login}\n"
        limits = "[limits.cluster-unobserved]\nwarning = 8\n"
        config.write_text(f"[clusters.a]\n{cluster}[clusters.b]\n{cluster}{limits}")
        flags = ("--listen", "127.0.0.1:0", "--config", config, "--webhook", receiver.url)
        async with running("serve", *flags) as agent:
            await agent.until(lambda: len(agent.events("opened", cause="cluster-unobserved")) == 2)
            async with asyncio.timeout(HANG_S):
                while not pages():  # noqa: ASYNC110
                    await asyncio.sleep(0.2)
            await agent.end()

    (page,) = pages()
    assert (page["severity"], page["evidence"][0]["value"]) == ("warning", reason)


@VARIANT
async def test_prometheus_relabels_its_targets_and_then_loses_two(tmp_path, unused_tcp_port):
    file = tmp_path / "targets.json"
    job = {"job_name": "etcd", "file_sd_configs": [{"files": [str(file)]}]}
    config = {"global": {"scrape_interval": "2s"}, "scrape_configs": [job]}

    async def scrape(endpoints, zone):
        targets = [urlsplit(endpoint).netloc for endpoint in endpoints]
        (tmp_path / "new").write_text(json.dumps([{"targets": targets, "labels": {"zone": zone}}]))
        (tmp_path / "new").replace(file)
        scraped = f'count_over_time(etcd_server_id{{zone="{zone}"}}[1m]) > 3'
        async with asyncio.timeout(HANG_S):
            while len(await query(url, scraped)) < len(targets):  # noqa: ASYNC110
                await asyncio.sleep(0.5)

    def says(words):
        return lambda: any(words in line["summary"] for line in watch.events("verdict")[-1:])

    # No metric shows an alarm, so only a cluster that accepts writes is "Healthy".
    spec = LabSpec(members=3, version="3.5", network="loopback", load=LoadSpec(rate=20))
    async with Lab.start(spec) as lab, prometheus(tmp_path, unused_tcp_port, config) as url:
        await scrape(lab.endpoints, "a")
        async with running("watch", "--prometheus", url) as watch:
            await watch.until(says("Healthy: 3 of 3"))
            await scrape(lab.endpoints, "b")
            relabelled = await run("check", "--prometheus", url)
            await watch.until(says("Healthy: 3 of 3"))
            await scrape(lab.endpoints[:1], "c")
            await watch.until(says("1 of 3 members up"))
        partial = await run("check", "--prometheus", url)

    assert "3 of 3 members up" in relabelled.out, relabelled.told
    assert partial.code == 3, partial.told


@VARIANT
async def test_the_leaders_metrics_tell_a_removed_member_from_a_dead_one(tmp_path, unused_tcp_port):
    async with Lab.start(LabSpec(members=4, version="3.5", network="loopback")) as lab:
        leader = await lab.leader()
        removed, dead, _ = sorted({"m1", "m2", "m3", "m4"} - {leader})
        listed = (await lab.call("cluster/member/list"))["members"]
        urls = [m["clientURLs"][0] for m in listed if m["name"] not in (removed, dead)]
        await lab.remove_member(removed)
        await lab.stop_member(dead)
        targets = [{"targets": [urlsplit(url).netloc for url in urls]}]
        job = {"job_name": "etcd", "scrape_interval": "2s", "static_configs": targets}
        async with prometheus(tmp_path, unused_tcp_port, {"scrape_configs": [job]}) as url:
            async with asyncio.timeout(HANG_S):
                while len(await query(url, "count_over_time(up[1m]) > 3")) < 2:  # noqa: ASYNC110
                    await asyncio.sleep(0.5)
            checked = await run("check", "--prometheus", url, "--json")

    ids = {f"{int(m['ID']):x}" for m in listed if m["name"] != removed}
    assert {member["id"] for member in checked.json["members"]} == ids, checked.told
    assert "Healthy" not in checked.json["summary"]


@pytest.mark.slow
@VARIANT
async def test_an_etcd_that_rejects_the_certificate_is_not_ok(tmp_path, unused_tcp_port):
    limits = tmp_path / "limits.toml"
    limits.write_text("[limits.cluster-unobserved]\nwarning = 8\n")
    stranger = Authority(tmp_path / "stranger", "another").issue("agent", (), timedelta(days=365))
    async with (
        Lab.start(LabSpec(members=1, version="3.5", network="loopback", tls=True)) as lab,
        api_server(tmp_path, unused_tcp_port, lab) as config,
    ):
        flags = (
            *("--kubeconfig", config, "--endpoints", lab.endpoints[0]),
            *("--cacert", lab.certificates.ca, "--cert", stranger.cert, "--key", stranger.key),
        )
        checked = await run("check", *flags)
        async with running("watch", *flags, "--config", limits) as agent:
            await agent.until(lambda: agent.events("opened", cause="cluster-unobserved"))

    assert checked.code == 3, checked.told
    assert "rejects etcdscope's certificate" in " ".join(checked.out.split())
    assert "ok" not in [event["verdict"] for event in agent.events("verdict")]
