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
IMPACT: Final = "Impact:"
AFTER_SUMMARY: Final = (IMPACT, "First step:", "Started ")


@dataclass(frozen=True, slots=True)
class Message:
    """What a message states, without its advice.

    ``text``: the problem; empty if the message only reports an end. ``outcome``: what it says of
    the impact, and of problems that are over.
    """

    at: float
    text: str
    outcome: str = ""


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
    """Yield each Slack message. Its title and summary state the problem, or else its end."""
    for delivery in deliveries:
        if delivery.path == chat_of(cluster):
            (details,) = delivery.body["attachments"]
            statement = _statement(delivery.body["text"], details["text"])
            if details["color"] == "good":
                yield Message(delivery.at, "", statement)
            else:
                impact = (line for line in details["text"].splitlines() if line.startswith(IMPACT))
                yield Message(delivery.at, statement, "\n".join(impact))


def _statement(title: str, details: str) -> str:
    """Leave out what mentions members and causes that are not at fault.

    The title begins with the cluster's name, which has the address of a member. The advice after
    the summary says what else to check.
    """
    summary = takewhile(lambda line: not line.startswith(AFTER_SUMMARY), details.splitlines())
    return "\n".join((title.strip("*").partition("] ")[2], *summary))


def from_alertmanager(deliveries: Iterable[Delivery], cluster: str) -> Iterator[Message]:
    """Yield each notification about the cluster, with its alerts' annotations and labels."""
    for delivery in deliveries:
        alerts = delivery.body["alerts"] if delivery.path == ALERTMANAGER else ()
        if ours := [alert for alert in alerts if alert["labels"].get("job") == job_of(cluster)]:
            firing = (_text_of(alert) for alert in ours if alert["status"] == "firing")
            resolved = (_text_of(alert) for alert in ours if alert["status"] != "firing")
            yield Message(delivery.at, "\n".join(firing), "\n".join(resolved))


def _text_of(alert: dict[str, Any]) -> str:
    labels = (f"{name}={value}" for name, value in alert["labels"].items())
    return " ".join((*alert["annotations"].values(), *labels))
