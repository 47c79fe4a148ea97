"""What others may do to an agent: a member that means harm, a log full of traps, a flood."""

import asyncio
import gzip
import itertools
import json
import socket
from collections.abc import AsyncIterator, Iterator, Sequence
from contextlib import ExitStack, asynccontextmanager, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from tests.agent.wiring.members import Member
from tests.clients.etcd.servers import grpc_server, relay, serving

HEAD: Final = b"HTTP/1.1 200 OK\r\n"
PACKED: Final = HEAD + b"Content-Encoding: gzip\r\n\r\n"
BUCKET: Final = b'etcd_disk_wal_fsync_duration_seconds_bucket{le="%d.%d"} 1\n'


@dataclass(frozen=True)
class Harm:
    """Answers over HTTP. ``endless``: what follows each, every ``pause`` seconds."""

    answers: Iterator[bytes]
    endless: bytes = b""
    pause: float = 0.0

    async def answer(self, writer: asyncio.StreamWriter) -> None:
        writer.write(next(self.answers))
        await writer.drain()
        while self.endless:
            writer.write(self.endless)
            await writer.drain()
            await asyncio.sleep(self.pause)


def _whole(body: bytes) -> bytes:
    return HEAD + b"Content-Length: %d\r\n\r\n" % len(body) + body


def _buckets() -> Iterator[bytes]:
    """Give other bounds in each answer, as many as fit."""
    for scrape in itertools.count():
        yield _whole(b"".join(BUCKET % (bound, scrape) for bound in range(60_000)))


# More digits than a float holds, in the answer to /metrics and to /debug/vars.
DIGITS: Final = "9" * 400
METRICS: Final = f"etcd_server_proposals_committed_total {DIGITS}\n"
STATUS: Final = {"id": "bad", "term": 0, "commit": 0, "lead": "bad", "applied": 0, "progress": {}}
VARS: Final = json.dumps({"cmdline": [], "raft.status": STATUS}).replace(" 0", f" {DIGITS}")

HARMS: Final = {
    "other buckets each time": Harm(_buckets()),
    "tail": Harm(itertools.repeat(PACKED + gzip.compress(b"x 1\n")), bytes(65536)),
    "headers": Harm(itertools.repeat(HEAD), b"a: b\r\n" * 9_000),
    "lines": Harm(itertools.repeat(HEAD + b"\r\n"), b"x 1\n" * 16_000),
}
# Whoever reads these waits until a timeout, or finds nothing wrong.
SLOW: Final = Harm(itertools.repeat(HEAD + b"\r\n"), b"x", 0.05)
GIANT: Final = Harm(itertools.cycle((_whole(METRICS.encode()), _whole(VARS.encode()))))


@dataclass
class HostileMember:
    """``asked``: how many requests over HTTP it has answered, each in another way."""

    url: str = ""
    asked: int = 0


@asynccontextmanager
async def hostile_member() -> AsyncIterator[HostileMember]:
    """Run a member that answers calls over gRPC as etcd does, and means harm over HTTP."""
    # Not what makes the agent leave a server alone for a minute.
    harms = itertools.cycle((HARMS["other buckets each time"], HARMS["tail"], SLOW, GIANT))
    hostile, etcd = HostileMember(), Member(0xBAD)

    async def talk(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        while begun := await reader.readuntil(b"\r\n\r\n"):
            if begun.startswith(b"PRI * HTTP/2.0"):
                await relay(reader, writer, calls, begun)
                break
            hostile.asked += 1
            await next(harms).answer(writer)

    async with grpc_server(etcd.answers) as calls, serving(talk) as port:
        hostile.url = f"http://127.0.0.1:{port}"
        etcd.listed = [{"ID": 0xBAD, "name": "m", "clientURLs": [hostile.url]}]
        yield hostile


# Patterns that backtrack read one of these lines for minutes. Their keys are others' words.
TRAPS: Final = (
    '{"level":"info","msg":"trace[1] range","steps":["trace[1] \'a\'' + "' {" * 5_000 + '"]}\n',
    '{"level":"warn","msg":"apply request took too long","request":"' + 'key:\\"' * 2_500 + '"}\n',
    '{"level":"warn","msg":"' + "lookup m1 on " * 1_200 + '"}\n',
    "time=a " * 2_300 + "\n",
)


async def keep_logging(log: Path) -> None:
    """Append a megabyte of traps every half second until cancelled; at times the log is cut."""
    for number in itertools.count():
        with log.open("a" if number % 60 else "w") as file:
            file.write("".join(TRAPS) * 30)
        await asyncio.sleep(0.5)


def twenty_clusters(
    folder: Path, prod: Sequence[str], calm: Sequence[str], hostile: str
) -> tuple[Path, Path]:
    """Return the settings for one cluster, 18 calm ones and a hostile one, and the latter's log."""
    config, log = folder / "clusters.toml", folder / "etcd.log"
    log.touch()
    urls = {"prod": prod, **{f"calm{number}": calm for number in range(18)}, "hostile": [hostile]}
    entries = [f"[clusters.{name}]\nendpoints = {[*each]}\n" for name, each in urls.items()]
    config.write_text("".join(entries) + f'logs = {{ m = "{log}" }}\n')
    return config, log


@contextmanager
def idle_connections(url: str, count: int = 1_000) -> Iterator[None]:
    """Hold connections that send nothing, for the length of the block."""
    port = int(url.rpartition(":")[2])
    with ExitStack() as flood:
        for _ in range(count):
            flood.enter_context(socket.create_connection(("127.0.0.1", port)))
        yield
