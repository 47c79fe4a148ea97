"""Remote write: the history as series in Prometheus, VictoriaMetrics, Mimir or Thanos (1.0)."""

import logging
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from etcdscope.etcd.errors import SettingsError
from etcdscope.model.protocols import Clock
from etcdscope.model.records import replace
from etcdscope.sinks.deliver import ReceiverQueue
from etcdscope.sinks.http import Post, Receiver, RefusedError, Secret, receivers_at
from etcdscope.sinks.receivers import receiver

log = logging.getLogger(__name__)

HEADERS: Final = {
    "Content-Type": "application/x-protobuf",
    "Content-Encoding": "snappy",
    "X-Prometheus-Remote-Write-Version": "0.1.0",
    "User-Agent": "etcdscope",
}
# Queued requests, of one cluster and five seconds each, that are joined into one.
_BATCH: Final = 200
_TIMEOUT_SECONDS: Final = 30.0
# How Prometheus and others reject a sample that they already have.
_ALREADY_STORED: Final = ("out of order", "duplicate sample", "out-of-order")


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

    @property
    def tenant(self) -> str:
        """Return the tenant of Mimir or Cortex, if a header names one."""
        headers = {name.lower(): value for name, value in map(_header, self.remote_write_header)}
        return headers.get("x-scope-orgid", "")

    def queues(self, clock: Clock) -> tuple[ReceiverQueue, ...]:
        file = self.remote_write_token_file
        if file and not file.is_file():
            raise SettingsError(f"--remote-write-token-file {file}: there is no such file.")
        headers = dict(map(_header, self.remote_write_header))
        urls = receivers_at("--remote-write", self.remote_write)
        hosts = [one.origin for one in urls]
        return tuple(
            queue_for(
                replace(one, token=Secret(file), headers=headers),
                clock,
                hosts[:n].count(one.origin),
            )
            for n, one in enumerate(urls, 1)
        )


def _header(text: str) -> tuple[str, str]:
    name, separator, value = text.partition(":")
    if not (separator and name.strip() and value.strip()):
        raise SettingsError("--remote-write-header: write 'NAME: VALUE'.")
    return name.strip(), value.strip()


def queue_for(receiver: Receiver, clock: Clock, number: int = 1) -> ReceiverQueue:
    """Return the queue of serialised requests to one receiver. ``number``: among its host's."""
    sink = RemoteWriteSink(receiver, clock)
    sink.name += f" ({number})" if number > 1 else ""
    return ReceiverQueue(
        sink,
        batch=_BATCH,
        timeout=_TIMEOUT_SECONDS,
        wants=frozenset(),
        history=True,
        close=sink.post.close,
        decode=bytes,
    )


class RemoteWriteSink:
    """Joins queued requests and posts them."""

    def __init__(self, receiver: Receiver, clock: Clock) -> None:
        self.post = Post(receiver)
        self.clock = clock
        self.name = f"remote write {self.post.who}"

    async def deliver(self, messages: Sequence[bytes]) -> None:
        """Post the requests as one. Errors: ``DeliveryError``.

        After a crash some samples may be sent twice. Prometheus then rejects the whole request, so
        that each part is sent again alone. Samples that it already has are no error.
        """
        try:
            await self._post(b"".join(messages))
        except RefusedError:
            for message in messages:
                await self._post_new(message)

    async def _post_new(self, request: bytes) -> None:
        try:
            await self._post(request)
        except RefusedError as error:
            if not any(text in str(error).lower() for text in _ALREADY_STORED):
                raise
            log.info("%s already has some samples: %s", self.name, error)

    async def _post(self, request: bytes) -> None:
        import cramjam  # noqa: PLC0415  # only loaded if remote write is used

        body = bytes(cramjam.snappy.compress_raw(request))
        await self.post.send(body, HEADERS, self.clock.now())
