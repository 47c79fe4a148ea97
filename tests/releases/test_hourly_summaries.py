"""The samples that each release wrote become hourly summaries, and its own summaries are read."""

from contextlib import closing

import numpy as np
import pytest
from tests.agent.store.test_summaries import run_agent
from tests.agent.store.weeks import DAY
from tests.releases.test_stored_data import sql

from etcdscope.agent.store import charts
from etcdscope.agent.store.database import FILE, open_for_reading, rows
from etcdscope.agent.views.charts import CHARTS
from etcdscope.model.records import replace

FIRST_FORMAT_WITH_SUMMARIES = 5
CHARTED = sorted({(signal.name, chart.how) for chart in CHARTS for signal in chart.signals})


def values(directory, at, step):
    """Return the value of each line of each chart, in the step around a time."""
    found = {}
    with closing(open_for_reading(directory / FILE)) as file:
        for (cluster,) in rows(file, "SELECT id FROM cluster"):
            known = charts.known_series(file, cluster)
            wanted = [
                replace(s, how=how) for name, how in CHARTED for s in known if s.signal == name
            ]
            lines = charts.draw(file, cluster, wanted, (at, at + 1), step)
            found |= {(cluster, w): line.value[0] for w, line in zip(wanted, lines, strict=True)}
    return {line: value for line, value in found.items() if not np.isnan(value)}


@pytest.mark.exhaustive
@pytest.mark.parametrize("name", ["single", "fleet"])
def test_all_charts_keep_their_values_when_the_samples_expire(release, name, caplog):
    directory = release / name
    with closing(open_for_reading(directory / FILE)) as file:
        first, last = file.execute("SELECT min(at) - 60, max(at) + 60 FROM effect").get
    hours, other = (
        next(step for step in steps if first // step == last // step)
        for steps in (range(3600, DAY, 3600), range(1000, 3600, 5))
    )
    from_samples = values(directory, last, other)
    assert values(directory, last, hours) == pytest.approx(from_samples)
    if name == "single" and sql(directory, "PRAGMA user_version") >= FIRST_FORMAT_WITH_SUMMARIES:
        assert not values(release / "aged", last, other)
        assert values(release / "aged", last, hours) == pytest.approx(from_samples, rel=1e-3)
    sql(directory, "DELETE FROM flight_fresh")  # a start would add samples from the last readings

    run_agent(directory, last + 40 * DAY)

    assert len(from_samples) > 50
    assert not values(directory, last, other)
    assert values(directory, last, hours) == pytest.approx(from_samples, rel=1e-3)
    assert caplog.text == ""
