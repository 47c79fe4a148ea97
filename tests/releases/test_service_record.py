"""The history of a release without a service record gets none, and keeps its figures."""

from math import inf

import aiohttp
import pytest

from etcdscope.diagnose.step import State
from etcdscope.model.disruption import ServiceRecord
from etcdscope.store.archive import Archive
from etcdscope.store.history import History
from etcdscope.surfaces.report.availability import ServiceState
from etcdscope.surfaces.report.history import incidents_of, read_history, stored_clusters
from etcdscope.surfaces.view.handle import ClusterHandle
from etcdscope.surfaces.web.server import serving


async def availability(archive):
    (cluster,) = await stored_clusters(archive)
    incidents = await incidents_of(archive, cluster, (0, inf))
    span = incidents[0].since - 60, incidents[-1].since + 60
    for key in cluster.keys:
        assert await archive.record(key, 0, inf) == ServiceRecord()
    history = await read_history(archive, cluster, span, ())
    assert history.of_kubernetes is None
    return history.availability


@pytest.mark.exhaustive_sampled
async def test_the_migration_stores_no_guess_and_changes_no_figure(release):
    async with Archive.open(release / "single") as archive:
        before = await availability(archive)
    async with History.open(release / "single") as history:
        after = await availability(history.archive)

    assert before.seconds(ServiceState.AVAILABLE) > 0
    assert after == before


@pytest.mark.exhaustive_sampled
async def test_the_month_shows_what_the_history_knows(release):
    async with History.open(release / "single") as history:
        (cluster,) = await stored_clusters(history.archive)
        known = await availability(history.archive)
        handle = ClusterHandle(
            "prod", lambda: State(()), archive=history.archive, stored_as=lambda: cluster.keys
        )
        async with (
            serving("127.0.0.1:0", "", [handle], lambda: known.periods[-1].end) as server,
            aiohttp.ClientSession(raise_for_status=True) as session,
            session.get(f"{server.url}/api/v1/clusters/prod/availability") as answer,
        ):
            month = await answer.json()

    etcd = month["services"]["etcd"]
    assert etcd["available_seconds"] == pytest.approx(known.seconds(ServiceState.AVAILABLE))
    assert etcd["unavailable_seconds"] == pytest.approx(known.seconds(ServiceState.UNAVAILABLE))
    assert month["first_month"] == month["month"]
