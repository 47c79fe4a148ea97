import hashlib

import pytest
from tests.clients.etcd.test_streams import caller_of


@pytest.mark.etcd
async def test_etcd_takes_writes_and_streams_events_and_a_snapshot(etcd):
    async with caller_of(etcd.client_url) as caller:
        async with caller.stream("Watch", "Watch", create_request={"key": b"a"}) as watch:
            assert (await anext(watch)).created
            for revision in range(2, 10):
                await caller.once("KV", "Put", key=b"a", value=bytes(1 << 20))
                assert (await anext(watch)).events[0].kv.mod_revision == revision
            watch.send(cancel_request={"watch_id": 0})
            assert (await anext(watch)).canceled
        await caller.once("Maintenance", "Defragment")
        async with caller.stream("Maintenance", "Snapshot") as stream:
            snapshot = b"".join([response.blob async for response in stream])

    assert len(snapshot) > 8 << 20
    assert hashlib.sha256(snapshot[:-32]).digest() == snapshot[-32:]
