"""A report compares its period with the one before, and gives the date of a full quota."""

from datetime import UTC

import pytest
from tests.agent.store.test_summaries import run_agent
from tests.agent.store.weeks import DAY, MIB, past, write_history

from etcdscope.agent.store.archive import Archive
from etcdscope.agent.store.stored_clusters import StoredCluster
from etcdscope.output.document.markdown import markdown
from etcdscope.tools.report.history import read_history, with_trends
from etcdscope.tools.report.objects import report_object
from etcdscope.tools.report.period import period_report

END = 1_798_804_800  # 2027-01-01 12:00 UTC
CLUSTER = StoredCluster("prod", ("c",), {"a1": "m1"})


@pytest.mark.exhaustive
@pytest.mark.parametrize("days_later", [0, 60], ids=["from samples", "after they have expired"])
async def test_a_leak_of_four_days_is_compared_with_the_days_before(tmp_path, days_later):
    write_history(tmp_path, "c", past(END - 1, ["a1"], size=801 * MIB, a_day=200 * MIB))
    run_agent(tmp_path, END + days_later * DAY)

    async with Archive.open(tmp_path) as archive:
        history = await read_history(archive, CLUSTER, (END - 4 * DAY, END), ())
        history = await with_trends(archive, CLUSTER, history)

    text = " ".join(markdown([*period_report([history], UTC)]).split())
    assert "grew by 200 MiB a day. At this rate it reaches its quota around 2027-01-07" in text
    assert "| Largest size in use | 1 MiB | 801 MiB |" in text
    [cluster] = report_object([history]).clusters
    assert cluster.figures_before.in_use_change_bytes == 0
    assert cluster.quota_full.bytes_per_second == pytest.approx(200 * MIB / DAY)
