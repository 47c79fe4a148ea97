"""The background load: what kube-apiserver sends to all members, as a process of its own.

`load.py` starts it as `python -I load_process.py`: it imports the standard library only. It reads
one JSON object a line, first the LoadSpec and then changes to it, and writes the results of each
second as one JSON object. Its own minimal HTTP/1.1 client needs about 0.1 ms of CPU a request.
"""

import asyncio
import base64
import contextlib
import json
import math
import os
import random
import ssl
import sys
import time
from typing import Any, Final
from urllib.parse import urlsplit

TICK_S: Final = 0.005
LONGEST_TICK_S: Final = 0.2
# etcd itself times a put out after 7 s (5 s and two elections, server/config/config.go).
TIMEOUT_S: Final = 5.0
PAUSE_S: Final = 0.2
# An API server lists a resource when its cache starts, and in pages of this size.
LIST_EVERY: Final = 50
PAGE_SIZE: Final = 500


class RequestSender:
    def __init__(self, spec: dict[str, Any]) -> None:
        self.spec = spec
        self.due: asyncio.Queue[None] = asyncio.Queue(len(spec["endpoints"]) * spec["workers"])
        self.value = base64.b64encode(os.urandom(spec["value_bytes"])).decode()
        self.tls = _tls(spec)
        self.token: str = spec.get("token", "")
        self.revisions: dict[str, int] = {}  # of the keys that this client has written
        self.clear()

    def clear(self) -> None:
        self.latencies: list[float] = []
        self.sent: list[float] = []
        self.failed = 0
        self.missed = 0

    async def run(self) -> None:
        async with asyncio.TaskGroup() as group:
            group.create_task(self.listen())
            group.create_task(self.pace())
            group.create_task(self.report())
            for endpoint in self.spec["endpoints"]:
                for _ in range(self.spec["workers"]):
                    group.create_task(self.work(endpoint))

    async def listen(self) -> None:
        """Apply changes of the spec; exit at the end of input."""
        reader = asyncio.StreamReader()
        loop = asyncio.get_running_loop()
        await loop.connect_read_pipe(lambda: asyncio.StreamReaderProtocol(reader), sys.stdin)
        while line := await reader.readline():
            self.spec.update(json.loads(line))
        os._exit(0)

    def rate(self, now: float) -> float:
        spec = self.spec
        if spec["shape"] == "steady":
            return float(spec["rate"])
        turn = now / spec["period_s"] % 1
        height = (
            (1 - math.cos(2 * math.pi * turn)) / 2
            if spec["shape"] == "sine"
            else float(turn >= 0.5)
        )
        return float(spec["rate"] * (spec["low"] + (1 - spec["low"]) * height))

    async def pace(self) -> None:
        begin = then = time.monotonic()
        owed = 0.0
        while True:
            tick = min(max(1 / (self.spec["rate"] or 1), TICK_S), LONGEST_TICK_S)
            await asyncio.sleep(tick)
            now = time.monotonic()
            # After a stall of this process, no burst makes up for it.
            owed += self.rate(now - begin) * min(now - then, max(2 * tick, 10 * TICK_S))
            then = now
            for _ in range(int(owed)):
                owed -= 1
                try:
                    self.due.put_nowait(None)
                except asyncio.QueueFull:
                    self.missed += 1

    async def work(self, endpoint: str) -> None:
        url = urlsplit(endpoint)
        host, port = url.hostname or "", url.port or 2379
        while True:
            try:
                async with asyncio.timeout(TIMEOUT_S):
                    reader, writer = await asyncio.open_connection(host, port, ssl=self.tls)
            except (OSError, TimeoutError):
                await asyncio.sleep(PAUSE_S)
                continue
            with contextlib.closing(writer):
                await self.serve(reader, writer, host)
            await asyncio.sleep(PAUSE_S)

    async def serve(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, host: str
    ) -> None:
        """Send requests that are due until the connection fails."""
        while True:
            await self.due.get()
            begin = time.monotonic()
            try:
                async with asyncio.timeout(TIMEOUT_S):
                    key = self.key()
                    read = random.random() < self.spec["reads"]  # noqa: S311
                    writer.write(self.read(host, key) if read else self.update(host, key))
                    answer = await _answer(reader)
            except (OSError, TimeoutError, asyncio.IncompleteReadError, ValueError):
                self.failed += 1
                return
            if answer is None:
                self.failed += 1
                continue
            self.latencies.append(took := time.monotonic() - begin)
            self.sent.append(time.time() - took)
            if not read:
                self.revisions[key] = _revision(answer)

    def key(self) -> str:
        number, resources = random.randrange(self.spec["keys"]), self.spec["resources"]  # noqa: S311
        return f"{resources[number % len(resources)]}{number:06}"

    def read(self, host: str, key: str) -> bytes:
        """Get a key; sometimes list the first page of its resource."""
        if random.random() * LIST_EVERY >= 1:  # noqa: S311
            return _request(host, self.token, "range", {"key": _encoded(key)})
        prefix = key[:-6]
        after = prefix[:-1] + chr(ord(prefix[-1]) + 1)
        page = {"key": _encoded(prefix), "range_end": _encoded(after), "limit": str(PAGE_SIZE)}
        return _request(host, self.token, "range", page)

    def update(self, host: str, key: str) -> bytes:
        """Put a key if nobody else has changed it, else read it: GuaranteedUpdate of Kubernetes."""
        name = _encoded(key)
        known = {"key": name, "target": "MOD", "mod_revision": str(self.revisions.get(key, 0))}
        put = {"request_put": {"key": name, "value": self.value}}
        get = {"request_range": {"key": name}}
        return _request(
            host, self.token, "txn", {"compare": [known], "success": [put], "failure": [get]}
        )

    async def report(self) -> None:
        while True:
            await asyncio.sleep(1)
            line = {
                "at": time.time(),
                "latencies": [round(latency, 6) for latency in self.latencies],
                "sent": [round(at, 4) for at in self.sent],
                "failed": self.failed,
                "missed": self.missed,
            }
            self.clear()
            sys.stdout.write(json.dumps(line) + "\n")
            sys.stdout.flush()


def _encoded(key: str) -> str:
    return base64.b64encode(key.encode()).decode()


def _request(host: str, token: str, method: str, fields: dict[str, Any]) -> bytes:
    body = json.dumps(fields)
    head = f"POST /v3/kv/{method} HTTP/1.1\r\nHost: {host}\r\nContent-Length: {len(body)}\r\n"
    if token:
        head += f"Authorization: {token}\r\n"
    return f"{head}\r\n{body}".encode()


def _revision(answer: bytes) -> int:
    """Return the key's revision after a transaction: the new one, or the one that was read."""
    told = json.loads(answer)
    if told.get("succeeded"):
        return int(told["header"]["revision"])
    found = told["responses"][0]["response_range"].get("kvs")
    return int(found[0]["mod_revision"]) if found else 0


async def _answer(reader: asyncio.StreamReader) -> bytes | None:
    """Return the body of a response, None if etcd refused the request."""
    head = await reader.readuntil(b"\r\n\r\n")
    lowered = head.lower()
    _, found, rest = lowered.partition(b"content-length:")
    if found:
        body = await reader.readexactly(int(rest.split(b"\r\n", 1)[0]))
    elif b"transfer-encoding: chunked" in lowered:
        body = await _chunks(reader)
    else:
        raise ValueError("response without a length")
    return body if head.startswith(b"HTTP/1.1 200") else None


async def _chunks(reader: asyncio.StreamReader) -> bytes:
    body = b""
    while size := int(await reader.readuntil(b"\r\n"), 16):
        body += (await reader.readexactly(size + 2))[:-2]
    await reader.readexactly(2)
    return body


def _tls(spec: dict[str, Any]) -> ssl.SSLContext | None:
    if not spec.get("ca"):
        return None
    context = ssl.create_default_context(cafile=spec["ca"])
    context.load_cert_chain(spec["cert"], spec["key"])
    return context


if __name__ == "__main__":
    asyncio.run(RequestSender(json.loads(sys.stdin.readline())).run())
