"""What is read of a kubelet, and who gets the token. A TLS server on loopback plays the kubelet."""

import ssl
from contextlib import asynccontextmanager
from types import SimpleNamespace

import pytest
from aiohttp import web
from tests.agent.sources.kubernetes.cadvisor import BUILD, page
from tests.clients.kubernetes.stacked import authority

from etcdscope.agent.sources.kubernetes.kubelet import KubeletAccess, KubeletSource
from etcdscope.clients.kubernetes.client import KubernetesClient
from etcdscope.clients.kubernetes.kubeconfig import Credentials
from etcdscope.model.signal import NEIGHBOURS_UNSEEN, RESOURCE_USE
from etcdscope.model.usage import UsageOwner

pytestmark = pytest.mark.system


@asynccontextmanager
async def kubelet(folder, *, signed=True, insecure=True, in_pod=True, second_token=None):
    played = SimpleNamespace(requests=[], status=200, text=page(100))

    async def answer(request):
        played.requests.append((request.path, request.headers.get("Authorization")))
        return web.Response(status=played.status, text=played.text)

    cluster = authority(folder)
    (folder / "self-signed").mkdir()
    own = cluster if signed else authority(folder / "self-signed")
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    tls.load_cert_chain(own.cert, own.key)
    runner = web.ServerRunner(web.Server(answer))
    await runner.setup()
    await web.TCPSite(runner, "127.0.0.1", 0, ssl_context=tls).start()
    url = f"https://127.0.0.1:{runner.addresses[0][1]}"
    login = Credentials(server=url, ca_file=cluster.ca, token="ours", is_service_account=in_pod)
    account = folder / "kubelet-account"
    if second_token is not None:
        account.mkdir()
    if second_token:
        (account / "token").write_text(second_token)
    try:
        async with KubernetesClient(login) as api:
            access = KubeletAccess(api, login, "cp-1", url, insecure=insecure, account=account)
            source = KubeletSource("m1", access)
            source.pod, source.reports = UsageOwner("pod", "etcd-cp-1", "kube-system"), True
            yield source, played
    finally:
        await runner.cleanup()


async def read(source, at):
    reading = await source.read("neighbours:m1", at)
    uses = {one.key: one.value for one in reading.observations if one.signal is RESOURCE_USE}
    unseen = [one.value for one in reading.observations if one.signal is NEIGHBOURS_UNSEEN]
    return uses, "".join(unseen)


async def after_two_samples(source, played, **load):
    for at, seconds in ((0.0, 100), (5.0, 100), (10.0, 112), (15.0, 112)):
        played.text = page(seconds, **load)
        uses, _ = await read(source, at)
    return uses


@pytest.mark.parametrize(
    ("in_pod", "path"),
    [(True, "/metrics/cadvisor"), (False, "/api/v1/nodes/cp-1/proxy/metrics/cadvisor")],
)
async def test_the_busiest_pod_is_counted_once(tmp_path, in_pod, path):
    async with kubelet(tmp_path, in_pod=in_pod) as (source, played):
        use = (await after_two_samples(source, played))["cpu"]

    assert [(one.owner.name, round(one.amount, 2)) for one in use.consumers] == [(BUILD, 1.8)]
    assert (round(use.own, 2), use.capacity, use.source) == (0.05, 2, "kubelet")
    assert {*played.requests} == {(path, "Bearer ours")}


async def test_a_node_with_spare_cores_shows_only_a_limit_of_etcd(tmp_path):
    async with kubelet(tmp_path) as (source, played):
        assert "cpu" not in await after_two_samples(source, played, build_cores=1.0)
        uses = await after_two_samples(source, played, build_cores=1.0, throttled=0.9)

    assert round(uses["cpu"].limit, 2) == 0.05


@pytest.mark.parametrize(
    ("settings", "remedy"),
    [
        ({}, "an account with only nodes/metrics"),
        ({"second_token": "metrics", "insecure": False}, "kubelet-insecure-tls = false"),
    ],
    ids=["only the pod's token", "verification is required"],
)
async def test_a_self_signed_kubelet_gets_no_token(tmp_path, settings, remedy):
    async with kubelet(tmp_path, signed=False, **settings) as (source, played):
        _, unseen = await read(source, 0.0)

    assert played.requests == []
    assert "serverTLSBootstrap" in unseen
    assert remedy in unseen


@pytest.mark.parametrize("signed", [True, False])
async def test_every_kubelet_is_read_with_the_second_token(tmp_path, signed):
    async with kubelet(tmp_path, signed=signed, second_token="metrics") as (source, played):
        assert "cpu" in await after_two_samples(source, played)

    assert {*played.requests} == {("/metrics/cadvisor", "Bearer metrics")}


async def test_the_pods_token_never_replaces_a_missing_second_one(tmp_path):
    async with kubelet(tmp_path, signed=False, second_token="") as (source, played):
        _, unseen = await read(source, 0.0)
        assert played.requests == []
        (tmp_path / "kubelet-account" / "token").write_text("metrics")
        assert "cpu" in await after_two_samples(source, played)

    assert "kubelet-account/token" in unseen


async def test_what_was_read_outlasts_a_refusal_with_its_age(tmp_path):
    async with kubelet(tmp_path) as (source, played):
        await after_two_samples(source, played)
        played.status, played.text = 403, "Forbidden"
        uses, unseen = await read(source, 135.0)
        too_old, _ = await read(source, 2_000.0)

    assert (uses["cpu"].age, too_old) == (120.0, {})
    assert unseen == "kubelet of cp-1: the account may not get nodes/metrics"


@pytest.mark.parametrize(
    "text", ["<html>\n", 'machine_cpu_cores{a="b"} x\n', "machine_cpu_cores{\n"]
)
async def test_another_page_is_a_blind_spot(tmp_path, text):
    async with kubelet(tmp_path) as (source, played):
        played.text = text
        assert (await read(source, 0.0))[1].endswith("returns no metrics of cAdvisor")
