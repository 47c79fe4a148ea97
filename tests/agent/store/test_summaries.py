"""Hourly summaries give what the samples would, and outlive them."""

from contextlib import closing
from typing import get_args

import apsw
import numpy as np
import pytest
from tests.agent.store.weeks import BOUNDS, DAY, GIB, HOUR, MIB, past, write_history

from etcdscope.agent.store import charts
from etcdscope.agent.store.charts import Wanted
from etcdscope.agent.store.chunks import LENGTH
from etcdscope.agent.store.database import FILE, open_for_reading
from etcdscope.agent.store.hours import line_of, pack_day, row_width, summarize, unpack_day
from etcdscope.agent.store.sampler import bounds_text
from etcdscope.agent.store.series import How, of_histogram, reduced
from etcdscope.agent.store.settings import StoreSettings
from etcdscope.agent.store.writer import Batch, StoreWriter
from etcdscope.model.protocols import Evaluation

END = 20_800 * DAY + 10 * HOUR
SIZES = [GIB - age * MIB for age in range(48, -1, -1)]


@pytest.mark.parametrize("how", get_args(How))
@pytest.mark.parametrize("bounds", ["", bounds_text(BOUNDS)], ids=["number", "histogram"])
def test_a_line_from_summaries_equals_that_from_samples_with_gaps_and_restarts(how, bounds):
    random = np.random.default_rng(1)
    values = random.poisson(3, (27 * LENGTH, len(BOUNDS) + 1)).cumsum(1).cumsum(0).astype(float)
    values[9 * LENGTH :] -= values[9 * LENGTH - 1]
    values[random.random(len(values)) < 0.3] = values[4000:4600] = values[22 * LENGTH :] = np.nan
    if bounds:
        expected = of_histogram(values, 3 * LENGTH, how, 3 * HOUR, BOUNDS)
    else:
        values = values[:, 0]
        expected = reduced(values, 3 * LENGTH, how, 3 * HOUR)

    rows = unpack_day(pack_day(summarize(values[2 * LENGTH :])), row_width(bounds))

    np.testing.assert_allclose(line_of(rows, 3, how, bounds), expected[1:])


@pytest.fixture
def file(tmp_path):
    write_history(tmp_path, "c", past(END, ["a1"], days=2, a_day=24 * MIB))
    with closing(apsw.Connection(str(tmp_path / FILE))) as connection:
        yield connection


def run_agent(directory, at, *, cluster="c", shared=False):
    """Let the writer run for a quarter of an hour, after which it trusts the clock."""
    with closing(StoreWriter(directory / FILE, StoreSettings(), shared)) as writer:
        for second in range(0, 900, 30):
            writer.write({cluster: Batch([Evaluation(at + second, ())])})
            writer.tidy()


def sizes(file):
    wanted = [Wanted("a1", "db_bytes", how="max")]
    return charts.draw(file, 1, wanted, (END - 2 * DAY, END + HOUR), HOUR)[0].value.tolist()


def test_a_chart_is_the_same_before_and_after_its_hours_are_summarized(file, tmp_path):
    assert sizes(file) == SIZES

    run_agent(tmp_path, END + HOUR / 2)

    assert file.execute("SELECT hour FROM summary_due").get == END // HOUR
    assert sizes(file) == SIZES


@pytest.mark.parametrize("cluster", ["c", "of another worker"])
def test_summaries_outlive_samples_and_restarts_for_13_months(file, tmp_path, cluster):
    run_agent(tmp_path, END + 40 * DAY, cluster=cluster, shared=True)
    assert not file.execute("SELECT count(*) FROM sample").get

    run_agent(tmp_path, END + 394 * DAY)
    assert sizes(file) == SIZES

    run_agent(tmp_path, END + 399 * DAY)
    assert not file.execute("SELECT count(*) FROM summary").get


def test_an_hour_is_summarized_again_after_the_clock_was_set_back(file, tmp_path):
    run_agent(tmp_path, END + DAY)

    write_history(tmp_path, "c", past(END + 60, ["a1"], days=0, size=2 * GIB))
    run_agent(tmp_path, END + 40 * DAY)

    assert sizes(file) == [*SIZES[:-1], 2 * GIB]


def test_a_migrated_history_gets_the_summaries_of_all_its_days(file, tmp_path):
    file.execute("DROP TABLE summary; DROP TABLE summary_due; PRAGMA user_version = 4")
    with closing(open_for_reading(tmp_path / FILE)) as reader:
        assert sizes(reader) == SIZES

    run_agent(tmp_path, END + 40 * DAY)

    assert not file.execute("SELECT count(*) FROM sample").get
    assert sizes(file) == SIZES


@pytest.mark.parametrize("damage", ["x''", "x'0102'", "substr(data, 1, length(data) - 2)"])
def test_a_damaged_day_is_reported_and_the_others_are_shown(file, tmp_path, caplog, damage):
    run_agent(tmp_path, END + DAY)
    file.execute(f"UPDATE summary SET data = {damage} WHERE day = ?", (END // DAY,))

    np.testing.assert_equal(sizes(file), SIZES[:-11] + [np.nan] * 11)
    assert "hourly summaries" in caplog.text
