"""An alert that a released version has opened keeps its key until the fault gets worse."""

from contextlib import closing

import msgspec
import pytest
from tests.agent.sinks.fakes import FakeClock, changed, closed
from tests.agent.sinks.receivers.test_on_call import to_pagerduty
from tests.agent.sinks.receivers.test_pagerduty import send
from tests.agent.sinks.services import pagerduty

from etcdscope.agent.sinks.outbox import Outbox
from etcdscope.agent.sinks.queue_file import QueueFile
from etcdscope.agent.sinks.tracking import ClusterLabels, TrackedIncident
from etcdscope.model.finding import Severity
from etcdscope.model.records import replace


def open_incidents(path):
    with closing(QueueFile(path)) as file:
        bodies = [body for (kind, _), body in file.records().items() if kind == "incident"]
    return [msgspec.msgpack.decode(body, type=TrackedIncident) for body in bodies]


@pytest.mark.parametrize("worsens", [False, True], ids=["ends", "gets worse"])
async def test_an_upgrade_neither_pages_again_nor_leaves_an_alert_open(
    release, worsens, monkeypatch
):
    monkeypatch.setattr("etcdscope.agent.sinks.queue.WRITE_AHEAD_SECONDS", 0)  # no writer runs
    path = release / "single" / "queue.db"
    for tracked in open_incidents(path):  # version 0.1 has saved none
        ((name, last),) = tracked.sent.items()
        clock, incident = FakeClock(last.at), tracked.incident
        async with pagerduty() as service:
            (queue,) = to_pagerduty(service.url).queues(clock)
            queue.sink.name = name  # it takes over the queue and the threads of the webhook
            outbox = Outbox([queue], clock, path)
            outbox.describe(ClusterLabels(tracked.cluster, alone=True))
            with closing(outbox.queue.file):
                outbox.resume([incident])
                await send(outbox, after=70)
                assert [*service.open] == [last.thread.key]
                service.pages.clear()
                if worsens:
                    incident = replace(incident, severity=Severity.CRITICAL)
                    await send(outbox, changed(incident, clock.now()))
                    assert last.thread.key not in service.open
                await send(outbox, after=70)
                await send(outbox, closed(incident, clock.now()))

        assert [page["severity"] for page in service.pages] == ["critical"] * worsens
        assert service.open == {}
