"""The receiver that stands in for a person, and the text of what it gets."""

import time
from collections.abc import AsyncIterator, Iterable, Iterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from itertools import takewhile
from pathlib import Path
from typing import Any, Final

from aiohttp import web

from bench.beside_prometheus import results
from bench.beside_prometheus.prometheus import job_of
from bench.beside_prometheus.results import Delivery

ALERTMANAGER: Final = "alertmanager"
AFTER_SUMMARY: Final = ("Impact:", "First step:", "Started ")


@dataclass(frozen=True, slots=True)
class Message:
    """A message about a problem. ``text`` is what it states, without its advice."""

    at: float
    text: str


@asynccontextmanager
async def receiving(file: Path) -> AsyncIterator[str]:
    """Run a server that appends each request to the file; yield its URL."""

    async def take(request: web.Request) -> web.Response:
        delivery = Delivery(time.time(), request.match_info["path"], await request.json())
        results.append(file, delivery)
        return web.Response(text="ok")

    app = web.Application()
    app.router.add_post("/{path:.*}", take)
    runner = web.AppRunner(app, shutdown_timeout=0.1)
    await runner.setup()
    try:
        await web.TCPSite(runner, "127.0.0.1", 0).start()
        yield f"http://127.0.0.1:{runner.addresses[0][1]}"
    finally:
        await runner.cleanup()


def chat_of(cluster: str) -> str:
    return f"chat/{cluster}"


def from_etcdscope(deliveries: Iterable[Delivery], cluster: str) -> Iterator[Message]:
    """Yield the title and summary of each Slack message, unless it reports a problem's end."""
    for delivery in deliveries:
        if delivery.path == chat_of(cluster):
            (details,) = delivery.body["attachments"]
            if details["color"] != "good":
                yield Message(delivery.at, _statement(delivery.body["text"], details["text"]))


def _statement(title: str, details: str) -> str:
    """Leave out what mentions members and causes that are not at fault.

    The title begins with the cluster's name, which has the address of a member. The advice after
    the summary says what else to check.
    """
    summary = takewhile(lambda line: not line.startswith(AFTER_SUMMARY), details.splitlines())
    return "\n".join((title.strip("*").partition("] ")[2], *summary))


def from_alertmanager(deliveries: Iterable[Delivery], cluster: str) -> Iterator[Message]:
    """Yield each notification that has a firing alert, with all their annotations and labels."""
    for delivery in deliveries:
        alerts = delivery.body["alerts"] if delivery.path == ALERTMANAGER else ()
        firing = [
            _text_of(alert)
            for alert in alerts
            if alert["status"] == "firing" and alert["labels"].get("job") == job_of(cluster)
        ]
        if firing:
            yield Message(delivery.at, "\n".join(firing))


def _text_of(alert: dict[str, Any]) -> str:
    labels = (f"{name}={value}" for name, value in alert["labels"].items())
    return " ".join((*alert["annotations"].values(), *labels))
