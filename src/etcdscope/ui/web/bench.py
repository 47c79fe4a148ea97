"""The route that takes the result of a load test. The agent itself never runs one."""

from etcdscope.model.values.bench import BenchRecord
from etcdscope.ui.web.answers import Refusal
from etcdscope.ui.web.routes import Call, NoQuery, Presenters, Route, find_cluster, json_body


def route(presenters: Presenters) -> Route:
    async def store(call: Call[NoQuery]) -> BenchRecord:
        presenter = find_cluster(presenters, call.names["cluster"])
        record = await json_body(call.request, BenchRecord)
        if record.cluster_id != presenter.summary().cluster_id:
            raise Refusal(400, "cluster_id: the result belongs to another cluster.")
        presenter.watched.bench_records.keep(presenter.watched.key, record)
        return record

    return Route(
        "/clusters/{cluster}/bench",
        'Store the output of `etcdscope bench --json`, which the "fast" tile then shows.',
        store,
        BenchRecord,
        body="application/json",
        accepts=BenchRecord,
        writes=True,
    )
