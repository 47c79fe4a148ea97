"""A release's service record is read whole. A history without one gets none."""

from math import inf

import aiohttp
import pytest
from tests.releases.test_stored_data import sql

from etcdscope.agent.store.archive import Archive
from etcdscope.agent.store.history import History
from etcdscope.agent.store.stored_clusters import stored_clusters
from etcdscope.core.diagnose.step import State
from etcdscope.model.disruption import ServiceRecord
from etcdscope.tools.report.availability import ServiceState
from etcdscope.tools.report.history import incidents_of, read_history
from etcdscope.ui.web.handle import ClusterHandle
from etcdscope.ui.web.server import serving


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
async def test_the_migration_stores_no_guess_and_changes_no_figure(release_without_record):
    async with Archive.open(release_without_record / "single") as archive:
        before = await availability(archive)
    async with History.open(release_without_record / "single") as history:
        after = await availability(history.archive)

    assert before.seconds(ServiceState.AVAILABLE) > 0
    assert after == before


@pytest.mark.exhaustive_sampled
async def test_the_month_shows_what_the_history_knows(release_without_record):
    async with History.open(release_without_record / "single") as history:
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


async def test_every_disruption_is_read(release_with_record):
    directory = release_with_record / "single"
    stored = sql(directory, "SELECT count(*) FROM disruption")

    async with History.open(directory) as history:
        (key,) = await history.archive.clusters()
        record = await history.archive.record(key, 0, inf)

    assert record.spans
    assert len(record.disruptions) == stored
    assert ("m3", "down") in {(one.name, one.reason) for one in record.disruptions}
