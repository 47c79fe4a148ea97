"""Two replicas of Prometheus behind an imitation of Thanos, which merges each series by itself."""

from contextlib import ExitStack, contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread
from urllib.parse import parse_qs
from urllib.request import urlopen

import pytest
from tests.system.monitoring_stacks.asking import causes, check
from tests.system.monitoring_stacks.recording import KILL, RESTARTS, recorded
from tests.system.monitoring_stacks.scraping import T0, Job, stored
from tests.system.monitoring_stacks.stores import database, write_samples

pytestmark = pytest.mark.system

LABELS = {"job": "etcd", "instance": "cp{n}:2381"}
OFFSET = 7
OF_THE_SCRAPE = ("up", "scrape_duration_seconds")


def replica(name, delay):
    samples = stored([Job(LABELS, interval=15)], until=KILL)
    return {
        tuple(sorted((*labels, *name.items()))): [(at + delay, value) for at, value in values]
        for labels, values in samples.items()
    }


def merged():
    """After the gap of the leader's restart, its series come from the other replica, but not up."""
    leader = next(n for n in range(3) if recorded()[n][5].samples["etcd_server_is_leader"])
    samples = replica({}, 0)
    for labels, values in samples.items():
        named = dict(labels)
        if named["instance"] == f"cp{leader}:2381" and named["__name__"] not in OF_THE_SCRAPE:
            values[:] = [(at + OFFSET * (at > T0 + RESTARTS[leader]), v) for at, v in values]
    return samples


@contextmanager
def thanos(merged_url, replicas_url):
    class Querier(BaseHTTPRequestHandler):
        def do_POST(self):
            form = self.rfile.read(int(self.headers["Content-Length"]))
            merges = parse_qs(form).get(b"dedup") != [b"false"]
            with urlopen((merged_url if merges else replicas_url) + self.path, form) as answer:
                body = answer.read()
            self.send_response(200)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_):
            """The test's output needs no access log."""

    with ThreadingHTTPServer(("127.0.0.1", 0), Querier) as server:
        Thread(target=server.serve_forever).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


def test_a_former_leader_that_has_restarted_is_no_split_brain(tmp_path):
    replicas = replica({"prometheus_replica": "a"}, 0) | replica(
        {"prometheus_replica": "b"}, OFFSET
    )
    with ExitStack() as stack:
        urls = []
        for name, samples in (("merged", merged()), ("replicas", replicas)):
            (tmp_path / name).mkdir()
            urls.append(stack.enter_context(database("prometheus", tmp_path / name))[0])
            write_samples(urls[-1], samples)

        (through_thanos,) = check(stack.enter_context(thanos(*urls)), KILL - 20).clusters
        (always_merged,) = check(urls[0], KILL - 20).clusters

    assert through_thanos["verdict"] == "ok", through_thanos["summary"]
    assert causes(through_thanos) == []
    assert "split-brain" not in causes(always_merged)
    assert always_merged["verdict"] != "critical", always_merged["summary"]
