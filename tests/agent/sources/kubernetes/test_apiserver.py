"""Reading the health and the metrics of one API server."""

import pytest
from tests.agent.sources.fakes import value, values
from tests.clients.kubernetes import recorded
from tests.clients.kubernetes.server import TOKEN, FakeKubernetes, Trouble, serving

from etcdscope.agent.sources.kubernetes import apiserver
from etcdscope.agent.sources.kubernetes.apiserver import ApiserverSource, parse_readyz
from etcdscope.clients.kubernetes.client import KubernetesClient
from etcdscope.clients.kubernetes.kubeconfig import Credentials
from etcdscope.model.reading import Failure, Reading
from etcdscope.model.signal_kubernetes import (
    APISERVER_CACHE_REVISION,
    APISERVER_HEALTH,
    APISERVER_LISTED_OBJECTS,
    APISERVER_NODE,
    APISERVER_OBJECTS,
)
from etcdscope.model.values.kubernetes import Health

ENDPOINT = "apiserver:cp-1"


async def read(api: FakeKubernetes, times: int = 1) -> tuple[Reading, ApiserverSource]:
    async with serving(api), KubernetesClient(Credentials(server=api.url, token=TOKEN)) as client:
        source = ApiserverSource(client, api.url, "cp-1")
        for _ in range(times):
            reading = await source.read(ENDPOINT, 1000.0)
    return reading, source


async def test_the_recorded_api_server_is_read_whole() -> None:
    reading, source = await read(FakeKubernetes())

    assert reading.failure is None
    assert value(reading, APISERVER_HEALTH) == Health(True, (), 35)
    assert value(reading, APISERVER_NODE) == "cp-1"
    assert len(values(reading, APISERVER_OBJECTS)) == 63
    assert not source.unreachable


async def test_of_sixty_caches_the_newest_revision_is_kept_and_that_of_events() -> None:
    reading, _ = await read(FakeKubernetes())

    kept = values(reading, APISERVER_CACHE_REVISION)
    assert max(v for v in kept.values() if isinstance(v, float)) == 23266.0
    assert len(kept) <= 3


async def test_checks_that_fail_are_named() -> None:
    page = b"[+]ping ok\n[-]etcd failed: reason withheld\n[-]poststarthook/x failed\n"
    reading, _ = await read(FakeKubernetes(ready=False, readyz=page))

    assert reading.failure is None
    assert value(reading, APISERVER_HEALTH) == Health(False, ("etcd", "poststarthook/x"), 3)


@pytest.mark.parametrize(
    ("trouble", "failure"),
    [
        pytest.param(Trouble(403), Failure.PERMISSION_DENIED, id="denied"),
        pytest.param(Trouble(body=b"<html>hello</html>\n"), Failure.NOT_ETCD, id="no metrics"),
        pytest.param(Trouble(body=b"node_load1 1\n"), Failure.NOT_ETCD, id="somebody else's"),
        pytest.param(Trouble(body=b"x" * (2 << 20)), Failure.TOO_LARGE, id="a line without end"),
        pytest.param(Trouble(hang=True), Failure.TIMEOUT, id="they hang"),
        pytest.param(
            Trouble(body=b'apiserver_storage_objects{resource="x"} many\n'),
            Failure.NOT_ETCD,
            id="no number",
        ),
    ],
)
async def test_health_is_reported_when_the_metrics_fail(
    monkeypatch: pytest.MonkeyPatch, trouble: Trouble, failure: Failure
) -> None:
    monkeypatch.setattr(apiserver, "METRICS_TIMEOUT_SECONDS", 0.5)
    reading, source = await read(FakeKubernetes(troubles={"/metrics": trouble}))

    assert reading.failure is failure
    assert isinstance(value(reading, APISERVER_HEALTH), Health)
    assert not source.unreachable


async def test_only_a_server_that_never_responded_is_unreachable() -> None:
    failed, failed_source = await read(FakeKubernetes(troubles={"/readyz": Trouble(404)}))
    succeeded, working_source = await read(
        FakeKubernetes(troubles={"/readyz": Trouble(401, times=0)}), times=2
    )

    assert (failed.failure, failed_source.unreachable) == (Failure.UNSUPPORTED, True)
    assert (succeeded.failure, working_source.unreachable) == (None, False)


def test_a_plain_ok_counts_no_checks() -> None:
    assert parse_readyz(True, "ok") == Health(True, (), 0)


async def test_during_a_long_incident_only_the_health_is_read_more_often() -> None:
    api = FakeKubernetes()
    api.metrics = b'apiserver_storage_objects{resource="pods"} 3\n'
    async with serving(api), KubernetesClient(Credentials(server=api.url, token=TOKEN)) as client:
        source = ApiserverSource(client, api.url)
        read = [await source.read(ENDPOINT, float(at)) for at in range(0, 60, 5)]

    assert all(value(one, APISERVER_HEALTH) for one in read)
    assert [one.at for one in read if values(one, APISERVER_OBJECTS)] == [0, 5, 10, 15, 20, 35, 50]


async def test_objects_are_counted_alike_under_the_old_and_the_new_metric():
    async def without(metric):
        body = recorded.slim("metrics.txt").replace(metric, b"hidden")
        reading, _ = await read(FakeKubernetes(metrics=body))
        return values(reading, APISERVER_OBJECTS)

    counts = await without(b"apiserver_storage_objects")

    assert {"pods", "deployments.apps"} <= counts.keys()
    assert counts == await without(b"apiserver_resource_objects")


async def test_lists_from_the_watch_cache_are_no_load_on_etcd():
    line = b'apiserver_storage_list_fetched_objects_total{group="",resource="%s",storage="%s"} %d\n'
    body = line % (b"pods", b"watchcache", 90_000) + line % (b"secrets", b"etcd", 5_000)

    reading, _ = await read(FakeKubernetes(metrics=body))

    assert values(reading, APISERVER_LISTED_OBJECTS) == {"/secrets": 5_000}
