"""Remote write: the history as series in Prometheus, VictoriaMetrics, Mimir or Thanos (1.0)."""

import logging
from collections.abc import Sequence
from dataclasses import dataclass, field
from http import HTTPStatus
from pathlib import Path
from typing import Final

from etcdscope.agent.sinks.compression import decompress
from etcdscope.agent.sinks.deliver import ReceiverQueue
from etcdscope.agent.sinks.http import (
    Post,
    Receiver,
    RefusedError,
    checked_secret,
    named_by_host,
    receivers_at,
)
from etcdscope.agent.sinks.receivers import receiver
from etcdscope.clients.etcd.errors import SettingsError
from etcdscope.model.protocols import Clock
from etcdscope.model.records import replace

log = logging.getLogger(__name__)

HEADERS: Final = {
    "Content-Type": "application/x-protobuf",
    "Content-Encoding": "snappy",
    "X-Prometheus-Remote-Write-Version": "0.1.0",
    "User-Agent": "etcdscope",
}
# Queued requests, of one cluster and five seconds each, that are joined into one.
_BATCH_SIZE: Final = 200
_TIMEOUT_SECONDS: Final = 30.0
# How Prometheus and others reject a sample that they already have.
_ALREADY_STORED: Final = ("out of order", "duplicate sample", "out-of-order")
# The specification forbids retrying a 4xx other than 429. The further exceptions are not about the
# samples, which wait until somebody has corrected the credentials, the URL or the proxy.
_PERMANENT_ERRORS: Final = frozenset(range(400, 500)) - {401, 403, 404, 405, 407, 408, 429}
QUEUE_MIB: Final = 64


@receiver
@dataclass(frozen=True, kw_only=True)
class RemoteWriteOptions:
    """The history as Prometheus series."""

    remote_write: tuple[str, ...] = field(
        default=(),
        metadata={"help": "URL that receives the history by Prometheus remote write; repeatable."},
    )
    remote_write_token_file: Path | None = field(
        default=None, metadata={"help": "File with the bearer token for remote write."}
    )
    remote_write_header: tuple[str, ...] = field(
        default=(),
        metadata={"help": "Header for remote write, such as 'X-Scope-OrgID: etcd'; repeatable."},
    )
    remote_write_queue_mib: int | None = field(
        default=None,
        metadata={
            "help": f"MiB of compressed samples to queue for each URL. Default: {QUEUE_MIB}."
        },
    )

    @property
    def tenant(self) -> str:
        """Return the tenant of Mimir or Cortex, if a header names one."""
        headers = {name.lower(): value for name, value in map(_header, self.remote_write_header)}
        return headers.get("x-scope-orgid", "")

    def queues(self, clock: Clock) -> tuple[ReceiverQueue, ...]:
        token = checked_secret("--remote-write-token-file", self.remote_write_token_file)
        headers = dict(map(_header, self.remote_write_header))
        mib = QUEUE_MIB if self.remote_write_queue_mib is None else self.remote_write_queue_mib
        if mib < 1:
            raise SettingsError(f"--remote-write-queue-mib {mib}: use a number from 1.")
        urls = receivers_at("--remote-write", self.remote_write)
        return tuple(
            _queue(RemoteWriteSink(replace(one, token=token, headers=headers), clock, name), mib)
            for name, one in named_by_host("remote write", urls)
        )


def _header(text: str) -> tuple[str, str]:
    name, separator, value = text.partition(":")
    if not (separator and name.strip() and value.strip()):
        raise SettingsError("--remote-write-header: write 'NAME: VALUE'.")
    return name.strip(), value.strip()


def _queue(sink: "RemoteWriteSink", mib: int) -> ReceiverQueue:
    return ReceiverQueue(
        sink,
        batch=_BATCH_SIZE,
        timeout=_TIMEOUT_SECONDS,
        wants=frozenset(),
        history=True,
        decode=decompress,
        max_bytes=mib << 20,
    ).using_post(sink.post)


class RemoteWriteSink:
    """Joins queued requests and posts them."""

    def __init__(self, receiver: Receiver, clock: Clock, name: str = "") -> None:
        self.post = Post(receiver, _PERMANENT_ERRORS)
        self.clock = clock
        self.name = name or f"remote write {self.post.origin}"

    async def deliver(self, messages: Sequence[bytes]) -> None:
        """Post the requests as one. Errors: ``DeliveryError``.

        After a crash some samples may be sent twice. Prometheus then rejects the whole request, so
        that each part is sent again alone. Samples that it already has are no error.
        """
        try:
            await self._post(b"".join(messages))
        except RefusedError as error:
            errors = [error] if len(messages) == 1 else await self._post_each(messages)
            if lost := [one for one in errors if not _is_stored(one)]:
                raise RefusedError(str(lost[0]), accepted=len(messages) - len(lost)) from None
            if errors:
                log.info("%s already has some samples: %s", self.name, errors[0])

    async def _post_each(self, requests: Sequence[bytes]) -> list[RefusedError]:
        errors = []
        for request in requests:
            try:
                await self._post(request)
            except RefusedError as error:
                errors.append(error)
        return errors

    async def _post(self, request: bytes) -> None:
        import cramjam  # noqa: PLC0415  # only loaded if remote write is used

        body = bytes(cramjam.snappy.compress_raw(request))
        await self.post.send(body, HEADERS, self.clock.now())


def _is_stored(error: RefusedError) -> bool:
    """Return whether the receiver has the samples already, which Thanos reports with 409."""
    text = str(error).lower()
    return error.status == HTTPStatus.CONFLICT or any(one in text for one in _ALREADY_STORED)
