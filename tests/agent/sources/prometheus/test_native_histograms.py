from etcdscope.agent.sources.prometheus.native_histograms import as_classic
from etcdscope.clients.prometheus.client import NativeBucket, NativeHistogram, Series

FSYNC = "etcd_disk_wal_fsync_duration_seconds"


def test_a_switch_to_native_histograms_continues_the_series_and_counts_no_scrape_twice():
    classic = Series({"__name__": f"{FSYNC}_bucket", "le": "0.512"}, [(1, 10), (2, 20)])
    samples = [
        (at, NativeHistogram(count, 0.4 * count, [NativeBucket(0, 0.256, 0.512, count)]))
        for at, count in ((2, 20), (3, 30))
    ]

    series = as_classic([classic, Series({"__name__": FSYNC}, histograms=samples)])

    by_bound = {one.metric.get("le"): one.values for one in series}
    assert len(by_bound) == len(series)
    assert by_bound["0.512"] == [(1, 10), (2, 20), (3, 30)]
    assert by_bound["0.256"] == [(2, 0), (3, 0)]
    assert by_bound[None] == [(2, 8), (3, 12)]
