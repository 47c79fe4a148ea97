"""The history of a release without a service record gets none, and keeps its figures."""

from math import inf

import pytest

from etcdscope.model.disruption import ServiceRecord
from etcdscope.store.archive import Archive
from etcdscope.store.history import History
from etcdscope.surfaces.report.availability import ServiceState
from etcdscope.surfaces.report.history import incidents_of, read_history, stored_clusters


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
