from tests.agent.sinks.fakes import AT, closed, incident, opened
from tests.agent.sinks.test_paging import emptied
from tests.agent.sinks.test_routing import agent, make, receiver

from etcdscope.agent.sinks.http import RefusedError
from etcdscope.agent.sinks.receipts import Receipt


async def test_receipts_survive_the_end_of_the_incident_and_a_restart(tmp_path):
    refusing = receiver(name="refusing", failures=[RefusedError("400")] * 2)
    async with agent(tmp_path, receiver(), refusing) as outbox:
        outbox.put([opened(incident(1)), closed(incident(1))])
        assert await outbox.flush(60)

    async with agent(tmp_path) as outbox:
        assert outbox.receipts.of_incident("prod", "i1") == {
            "chat": Receipt(notified_at=AT, resolved_at=AT),
            "refusing": Receipt(dropped=2),
        }


async def test_only_the_latest_incidents_keep_their_receipts(monkeypatch):
    monkeypatch.setattr("etcdscope.agent.sinks.receipts.MAX_INCIDENTS", 2)
    outbox = make(receiver())

    outbox.put(opened(incident(number)) for number in (1, 2, 3))
    await emptied(outbox)

    kept = [name for name in ("i1", "i2", "i3") if outbox.receipts.of_incident("prod", name)]
    assert kept == ["i2", "i3"]
