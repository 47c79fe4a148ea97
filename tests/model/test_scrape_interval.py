import pytest

from etcdscope.model.reading import Observation, Reading
from etcdscope.model.signal import PUTS, RAFT_LEAD, SCRAPE_INTERVAL
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.measurements import Measurements
from etcdscope.model.timeseries.sliding import slide
from etcdscope.model.timeseries.window import Window


def scrape(at):
    seen = (Observation(PUTS, 2 * at), Observation(SCRAPE_INTERVAL, 60.0))
    return Reading(SourceName.METRICS, "http://a:1", at, 0.0, "a", seen)


def test_only_metrics_stay_fresh_between_rare_scrapes():
    raft = Reading(
        SourceName.RAFTVARS, "http://a:1", 1060.0, 0.0, "a", (Observation(RAFT_LEAD, "a"),)
    )

    window = slide(Window(), [scrape(1000.0), scrape(1060.0), raft], 1115.0)

    assert window.fresh("a", PUTS)
    assert Measurements(window, "a").rate(PUTS, over=15.0) == pytest.approx(2.0)
    assert window.string("a", RAFT_LEAD) is None
    assert not slide(window, [], 1200.0).fresh("a", PUTS)
