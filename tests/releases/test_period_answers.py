"""The history of a release answers "Was it etcd?", from its service record or from its samples."""

import json
import re
from math import inf

import pytest

from etcdscope.agent.store.archive import Archive
from etcdscope.agent.store.stored_clusters import stored_clusters
from etcdscope.tools.report.history import incidents_of
from etcdscope.tools.report.rendering import report_text
from etcdscope.tools.report.request import ReportRequest


async def answer_about_the_outage(release):
    async with Archive.open(release / "single") as archive:
        (cluster,) = await stored_clusters(archive)
        incidents = await incidents_of(archive, cluster, (0, inf))
    down = next(one.since for one in incidents if one.cause == "member-down")
    request = ReportRequest(
        span=(down - 5, down + 30), incident=None, format="json", timezone="UTC"
    )
    (reported,) = json.loads(await report_text(release / "single", None, request))["clusters"]
    return reported["answer"]


@pytest.mark.exhaustive_sampled
async def test_a_member_that_was_down_is_never_called_fine(release_without_record):
    answer = await answer_about_the_outage(release_without_record)

    assert answer["answer"] != "undisturbed"
    assert "member-down" in answer["text"]
    assert "no service record" in answer["text"]


async def test_the_record_says_how_long_a_member_was_down(release_with_record):
    answer = await answer_about_the_outage(release_with_record)

    assert answer["answer"] == "disturbed"
    # The recorder starts the member again 10 s after its incident has opened.
    assert re.search(r"m3 served no request for 1[0-4] s", answer["text"])
