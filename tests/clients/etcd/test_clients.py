"""The clients of one cluster: one an endpoint, for as long as it is looked at."""

import pytest
from tests.clients.etcd.servers import counting, grpc_server, status_answer
from tests.deadline import until

from etcdscope.clients.etcd.clients import Clients
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.proto import Message, method
from etcdscope.clients.etcd.settings import Access
from etcdscope.model.reading import Failure

STATUS = {("Maintenance", "Status"): status_answer()}


async def test_an_endpoint_has_one_client_and_one_connection() -> None:
    async with grpc_server(STATUS) as port, counting(port) as (own, held):
        clients, endpoint = Clients(Access(())), f"http://127.0.0.1:{own}"
        for _ in range(3):
            await clients(endpoint).status()
        at_once = held()
        await clients.aclose()
        await until(lambda: held() == 0)

    assert at_once == 1


async def test_who_leaves_an_endpoint_closes_its_connection_and_no_other() -> None:
    async with (
        grpc_server(STATUS) as port,
        counting(port) as (one, held_one),
        counting(port) as (other, held_other),
    ):
        clients = Clients(Access(()))
        urls = [f"http://127.0.0.1:{own}" for own in (one, other)]
        for url in urls:
            await clients(url).status()
        assert (held_one(), held_other()) == (1, 1)

        await clients.leave(urls[0])
        await until(lambda: held_one() == 0)
        assert held_other() == 1

        await clients(urls[0]).status()
        assert held_one() == 1, "who asks again gets a new one"
        await clients.aclose()


async def test_an_endpoint_that_nobody_asked_can_be_left() -> None:
    clients = Clients(Access(()))
    other = clients("http://127.0.0.1:2")

    await clients.leave("http://127.0.0.1:1")

    assert clients("http://127.0.0.1:2") is other
    await clients.aclose()


@pytest.mark.parametrize(
    ("call", "answer", "why"),
    [
        pytest.param("Status", {"version": "3" * 9_000}, "9003 bytes", id="a long version"),
        pytest.param("Status", {"errors": ["x"] * 40_000}, "more than 65536", id="many errors"),
        pytest.param("MemberList", {"members": [{"ID": 1}] * 200}, "lists 200 members", id="many"),
        pytest.param(
            "MemberList", {"members": [{"name": "x" * 99_000}]}, "more than 65536", id="name"
        ),
    ],
)
async def test_a_poll_takes_small_answers_only(
    call: str, answer: dict[str, object], why: str
) -> None:
    """etcdscope keeps many of them, and follows every member that is listed."""
    service = "Maintenance" if call == "Status" else "Cluster"

    async def answers(_: Message, __: object) -> Message:
        return method(service, call).answer(**answer)

    async with grpc_server({(service, call): answers}) as port:
        clients = Clients(Access(()))
        client = clients(f"http://127.0.0.1:{port}")
        with pytest.raises(EtcdError, match=why) as caught:
            await (client.status() if call == "Status" else client.membership())
        await clients.aclose()

    assert caught.value.failure is Failure.TOO_LARGE
