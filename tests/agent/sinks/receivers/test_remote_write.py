"""Remote write: joined requests, and samples that the receiver already has."""

import os
from pathlib import Path

import cramjam
import pytest
from aiohttp import web
from tests.agent.sinks.fakes import FakeClock, receiving

from etcdscope.agent.sinks.http import Receiver, RefusedError
from etcdscope.agent.sinks.outbox import Outbox
from etcdscope.agent.sinks.receivers.remote_write import RemoteWriteOptions, RemoteWriteSink
from etcdscope.clients.etcd.errors import SettingsError


def unpacked(body: bytes) -> bytes:
    return bytes(cramjam.snappy.decompress_raw(body))


async def test_queued_requests_are_joined_and_compressed(tmp_path: Path) -> None:
    (tmp_path / "token").write_text("secret\n")
    async with receiving() as there:
        options = RemoteWriteOptions(
            remote_write=(f"{there.url}/api/v1/write",),
            remote_write_token_file=tmp_path / "token",
            remote_write_header=("X-Scope-OrgID: etcd",),
        )
        (queue,) = options.queues(FakeClock())
        await queue.sink.deliver([b"one", b"two"])
        await queue.close()

    (request,) = there.requests
    assert unpacked(request.body) == b"onetwo"
    assert request.headers["X-Scope-OrgID"] == "etcd"
    assert request.headers["Authorization"] == "Bearer secret"
    assert request.headers["Content-Encoding"] == "snappy"


async def test_samples_that_prometheus_already_has_do_not_cost_the_others() -> None:
    stored = [web.Response(status=400, text="out of order sample") for _ in range(2)]
    async with receiving(answers=stored) as there:
        sink = RemoteWriteSink(Receiver(there.url), FakeClock())
        await sink.deliver([b"old", b"new"])
        await sink.post.close()

    assert [unpacked(one.body) for one in there.requests] == [b"oldnew", b"old", b"new"]


async def test_an_invalid_request_is_dropped_alone() -> None:
    async with receiving(usual=400) as there:
        sink = RemoteWriteSink(Receiver(there.url), FakeClock())
        with pytest.raises(RefusedError):
            await sink.deliver([b"invalid"])
        await sink.post.close()


@pytest.mark.parametrize("header", ["X-Scope-OrgID", ": etcd", "X-Scope-OrgID:"])
def test_a_header_needs_name_and_value(header: str) -> None:
    options = RemoteWriteOptions(remote_write=("http://tsdb",), remote_write_header=(header,))
    with pytest.raises(SettingsError, match="write 'NAME: VALUE'"):
        options.queues(FakeClock())


async def delivered(there, requests):
    clock = FakeClock()
    outbox = Outbox(RemoteWriteOptions(remote_write=(there.url,)).queues(clock), clock)
    (delivery,) = outbox.deliveries
    for request in requests:
        outbox.put_history(request)
    await delivery.deliver_once()
    await delivery.receiver.close()
    return delivery.health()


async def test_a_conflict_is_neither_retried_nor_a_failure():
    async with receiving(usual=409) as there:
        health = await delivered(there, [b"late"])

    assert (health.pending, health.failing_since, len(there.requests)) == (0, None, 1)


@pytest.mark.parametrize(("status", "pending"), [(410, 0), (401, 1), (429, 1), (503, 1)])
async def test_samples_wait_only_if_a_retry_can_succeed(status, pending):
    async with receiving(usual=status) as there:
        assert (await delivered(there, [b"samples"])).pending == pending


async def test_samples_out_of_bounds_do_not_cost_the_fresh_ones():
    refusals = [web.Response(status=400, text="out of bounds") for _ in range(2)]
    async with receiving(answers=refusals) as there:
        health = await delivered(there, [b"old", b"new", b"newer"])

    assert [unpacked(one.body) for one in there.requests[1:]] == [b"old", b"new", b"newer"]
    assert (health.delivered, health.dropped, health.pending) == (2, 1, 0)


@pytest.mark.parametrize(("mib", "pending"), [(1, 10), (2, 20)])
def test_the_queue_size_counts_compressed_bytes(mib, pending):
    options = RemoteWriteOptions(remote_write=("http://127.0.0.1:1",), remote_write_queue_mib=mib)
    outbox = Outbox(options.queues(FakeClock()), FakeClock())

    for _ in range(30):
        outbox.put_history(os.urandom(100_000) + bytes(900_000))

    assert outbox.health()[0].pending == pending
