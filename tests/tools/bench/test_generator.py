"""The generator against members that answer at once, or never."""

import asyncio

import hpack
from tests.clients.etcd.test_http2 import HEADERS, LAST, SETTINGS, WINDOW, Wire, number

from etcdscope.clients.net.http2 import Http2Connection, frame
from etcdscope.tools.bench import generator
from etcdscope.tools.bench.options import LoadOptions
from etcdscope.tools.bench.workloads import workload_of

SUCCESS = hpack.Encoder().encode([("grpc-status", "0", True)])


class Server(Wire):
    def __init__(self, answers):
        self.answers, self.written = False, bytearray()
        self.connection = Http2Connection(bulk=True)
        self.connection.connection_made(self)
        self.say(frame(SETTINGS, 0, 0), frame(WINDOW, 0, 0, number(1 << 30)))
        self.answers, self.written = answers, bytearray()

    def write(self, data):
        super().write(data)
        if self.answers:
            self.say(
                *(
                    frame(HEADERS, LAST, n, SUCCESS)
                    for kind, _, n, _ in self.sent()
                    if kind == HEADERS
                )
            )


async def test_one_stalled_member_holds_the_load_back_and_unsent_requests_count(monkeypatch):
    now = [0.0]

    async def sleep(seconds):
        now[0] += seconds

    workload = workload_of(LoadOptions(prefix="/test/"))
    workload.use_lease(1, authenticated=False)
    targets = [
        generator.LoadTarget(name, Server(name == "fast").connection, {"Put": b""})
        for name in ("stalled", "fast")
    ]
    with monkeypatch.context() as patch:
        patch.setattr(generator, "monotonic", lambda: now[0])
        patch.setattr(asyncio, "sleep", sleep)
        step = await generator.OpenLoop(workload, targets, 1_000, 10.0).run(grace=0.1)

    assert step.requests + step.errors == generator.MOST_IN_FLIGHT
    assert step.error_messages == {"stalled did not respond": step.errors}
    assert (step.unsent, step.latency.count) == (7_000, 10_000)
    assert step.latency.p50 > 3.0
    assert step.client_lag < 0.01
