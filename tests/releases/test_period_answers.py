"""The history of a release without a service record answers "Was it etcd?" from its samples."""

import json
from math import inf

import pytest

from etcdscope.app.report_text import report_text
from etcdscope.model.commands.report import ReportRequest
from etcdscope.store.archive import Archive
from etcdscope.surfaces.report.history import incidents_of, stored_clusters


@pytest.mark.exhaustive_sampled
async def test_a_member_that_was_down_is_never_called_fine(release):
    async with Archive.open(release / "single") as archive:
        (cluster,) = await stored_clusters(archive)
        incidents = await incidents_of(archive, cluster, (0, inf))
    down = next(one.since for one in incidents if one.cause == "member-down")
    request = ReportRequest(
        span=(down - 5, down + 30), incident=None, format="json", timezone="UTC"
    )

    (reported,) = json.loads(await report_text(release / "single", None, request))["clusters"]

    assert reported["answer"]["answer"] != "undisturbed"
    assert "member-down" in reported["answer"]["text"]
    assert "no service record" in reported["answer"]["text"]
