"""A denied call is retried rarely, and another one takes its place."""

from tests.agent.sources.fakes import ENDPOINT, HEADER, FakeClient, FakePages, value
from tests.agent.sources.test_status import STATUS

from etcdscope.agent.sources.probe import ProbeSource
from etcdscope.agent.sources.status import StatusSource
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.model.cluster import MemberList
from etcdscope.model.reading import Failure
from etcdscope.model.signal import CLUSTER_ID, DB_BYTES, LINEARIZABLE_OK

DENIED = EtcdError(Failure.PERMISSION_DENIED, "denied")
LISTS = (MemberList(()), MemberList((), linearizable=True))


async def test_a_denied_status_is_asked_once_a_minute_until_it_is_granted():
    client = FakeClient(DENIED, LISTS)
    source = StatusSource(lambda _: client)

    readings = [await source.read(ENDPOINT, at) for at in range(300)]

    assert client.calls.count("status") == len([0, 5, 15, 35, 75, 135, 195, 255])
    assert {(r.failure, value(r, CLUSTER_ID)) for r in readings} == {(None, HEADER.cluster_id)}
    client.told = STATUS
    assert value(await source.read(ENDPOINT, 315), DB_BYTES) == STATUS.db_bytes


async def test_a_remembered_denial_does_not_hide_that_the_member_is_down():
    client = FakeClient(DENIED, LISTS)
    source = StatusSource(lambda _: client)
    await source.read(ENDPOINT, 0)
    client.lists = [EtcdError(Failure.REFUSED, "refused")]

    assert (await source.read(ENDPOINT, 1)).failure is Failure.REFUSED


async def test_the_member_list_replaces_a_denied_probe():
    client = FakeClient(lists=LISTS, reads={True: DENIED, False: DENIED})
    source = ProbeSource(lambda _: client, FakePages(), has_linearizable_list=lambda _: True)

    readings = [await source.read(ENDPOINT, at) for at in range(300)]

    assert sum(call.endswith("get") for call in client.calls) == 8
    assert {value(reading, LINEARIZABLE_OK) for reading in readings} == {1}
