"""Real Prometheus and VictoriaMetrics that take samples of the past by remote write."""

import asyncio
import json
import struct
import subprocess
import time
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from functools import lru_cache
from pathlib import Path
from urllib.error import HTTPError, URLError
from urllib.request import Request, urlopen

import cramjam
from tests.clients.etcd.servers import free_port

from etcdscope_lab.programs import find

VICTORIA_METRICS, PROMETHEUS = "victoria-metrics", "prometheus"
REMOTE_WRITE = {
    "Content-Type": "application/x-protobuf",
    "Content-Encoding": "snappy",
    "X-Prometheus-Remote-Write-Version": "0.1.0",
}
STALE_MARKER = struct.pack("<Q", 0x7FF0000000000002)
# By sorted labels: Unix times and values. None marks the end of a series.
Samples = Mapping[tuple[tuple[str, str], ...], Iterable[tuple[float, float | None]]]


def field(number: int, data: bytes) -> bytes:
    """Return a field of Protocol Buffers that has a length."""
    return bytes([number << 3 | 2]) + varint(len(data)) + data


def varint(value: int) -> bytes:
    more = []
    while value > 127:
        more.append(value & 127 | 128)
        value >>= 7
    return bytes([*more, value])


def send(url: str, request: bytes) -> None:
    body = bytes(cramjam.snappy.compress_raw(request))
    with urlopen(Request(f"{url}/api/v1/write", body, REMOTE_WRITE)) as answer:
        assert answer.status < 300


def flush(url: str) -> None:
    """Make VictoriaMetrics show what it has received. Prometheus does so at once."""
    _answers(f"{url}/internal/force_flush")


def write_samples(url: str, samples: Samples) -> None:
    request = []
    for labels, values in samples.items():
        fields = [field(1, field(1, n.encode()) + field(2, v.encode())) for n, v in labels]
        request.append(field(1, b"".join((*fields, *(_sample(*value) for value in values)))))
    send(url, b"".join(request))
    flush(url)


@lru_cache(1 << 16)
def _sample(at: float, value: float | None) -> bytes:
    number = STALE_MARKER if value is None else struct.pack("<d", value)
    return field(2, b"\x09" + number + b"\x10" + varint(round(at * 1000)))


def command(kind: str, folder: Path, port: int, external: Mapping[str, str]) -> tuple[str, ...]:
    """Return the command of a database that receives remote write."""
    if kind == VICTORIA_METRICS:
        return (
            *find(kind).argv,
            f"-storageDataPath={folder}",
            f"-httpListenAddr=127.0.0.1:{port}",
        )
    config = folder / "prometheus.yml"
    config.write_text(json.dumps({"global": {"external_labels": external}}))
    return (
        *find(kind).argv,
        f"--config.file={config}",
        f"--storage.tsdb.path={folder / 'data'}",
        f"--web.listen-address=127.0.0.1:{port}",
        "--web.enable-remote-write-receiver",
    )


@contextmanager
def database(
    kind: str, folder: Path, *flags: str, port: int = 0, external: Mapping[str, str] | None = None
) -> Iterator[tuple[str, int]]:
    """Run the database for the length of the block; yield its URL and pid."""
    port = port or free_port()
    url = f"http://127.0.0.1:{port}"
    argv = (*command(kind, folder, port, external or {}), *flags)
    running = subprocess.Popen(argv, stderr=subprocess.DEVNULL)
    try:
        while not _answers(f"{url}/-/ready"):
            if running.poll() is not None:
                raise RuntimeError(f"{kind} has exited with code {running.returncode}.")
            time.sleep(0.1)
        yield url, running.pid
    finally:
        running.kill()
        running.wait()


def _answers(url: str) -> bool:
    try:
        with urlopen(url) as answer:
            return bool(answer.status == 200)
    except HTTPError as error:
        error.close()
        return False
    except URLError:
        return False


class Paced:
    """A clock that goes on when somebody sleeps, and everybody else has done his work."""

    def __init__(self, now: float, shortest_sleep: float = 0.0) -> None:
        self._shortest_sleep = shortest_sleep
        self._now = now
        self._awaited = now
        self._reached = asyncio.Event()

    def now(self) -> float:
        return self._now

    async def reaches(self, time: float) -> None:
        self._awaited = time
        self._reached.clear()
        await self._reached.wait()

    async def sleep(self, seconds: float) -> None:
        for _ in range(10):
            await asyncio.sleep(0)
        self._now += max(seconds, self._shortest_sleep)
        if self._now >= self._awaited:
            self._reached.set()
