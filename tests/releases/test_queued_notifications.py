"""What a released version left in its queue reaches the receivers."""

from contextlib import closing

import pytest
from tests.agent.sinks.fakes import FakeClock, receiving
from tests.agent.sinks.test_paging import emptied

from etcdscope.agent.sinks.outbox import Outbox
from etcdscope.agent.sinks.queue_file import QueueFile
from etcdscope.agent.sinks.receivers.alertmanager import AlertmanagerOptions
from etcdscope.agent.sinks.receivers.remote_write import RemoteWriteOptions
from etcdscope.agent.sinks.receivers.webhook import WebhookOptions

OPTIONS = {
    "webhook": lambda url: WebhookOptions(webhook=(url,)),
    "alertmanager": lambda url: AlertmanagerOptions(alertmanager=(url,)),
    "remote write": lambda url: RemoteWriteOptions(remote_write=(url,)),
}


@pytest.mark.parametrize("directory", ["single", "fleet"])
async def test_every_queued_message_is_delivered(release, directory):
    path = release / directory / "queue.db"
    with closing(QueueFile(path)) as file:
        entries = file.entries()
    clock, delivered = FakeClock(entries[-1].at), 0

    for name in {entry.sink for entry in entries}:
        async with receiving() as there:
            (queue,) = OPTIONS[name.partition(" http")[0]](there.url).queues(clock)
            queue.sink.name = name  # it contains the port of that time
            outbox = Outbox([queue], clock, path)
            with closing(outbox.queue.file):
                outbox.resume([], complete=False)  # or it would also end the open incidents
                await emptied(outbox)
        assert there.requests
        delivered += outbox.health()[0].delivered

    assert delivered == len(entries)
