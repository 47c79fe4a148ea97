"""The names of the sampled series."""

from etcdscope.agent.store import samples
from etcdscope.agent.store.database import FILE, open_for_writing
from etcdscope.agent.store.sampler import SeriesKey


def test_the_limit_of_series_holds_for_each_cluster_and_not_for_a_fleet(tmp_path, monkeypatch):
    monkeypatch.setattr(samples, "MOST_SERIES", 2)
    connection, names = open_for_writing(tmp_path / FILE, None), samples.NameTable()
    keys = [SeriesKey("m1", name, "") for name in "abc"]

    kept = [[bool(names.series_id(connection, one, key)) for key in keys] for one in (1, 2)]

    connection.close()
    assert kept == [[True, True, False]] * 2
