"""The sink and a real Alertmanager: is what it shows what is so?"""

import asyncio
import time
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import aiohttp
import pytest
from tests.agent.sinks.fakes import RealClock, changed, closed, incident, opened
from tests.deadline import HANG_S, until

from etcdscope.agent.sinks.http import Receiver
from etcdscope.agent.sinks.outbox import Outbox
from etcdscope.agent.sinks.receivers.alertmanager import AlertmanagerSettings, queues_for
from etcdscope.model.finding import Severity
from etcdscope.model.public.reshaping import parse_iso_time
from etcdscope_lab.alertmanager import runnable
from etcdscope_lab.programs import find

pytestmark = pytest.mark.etcd

RESEND_SECONDS = 0.5
CONFIG = "route: {receiver: none}\nreceivers: [{name: none}]\n"


@dataclass
class Alertmanager:
    """A real one on loopback, which can be stopped and started again."""

    program: Path
    folder: Path
    port: int
    process: asyncio.subprocess.Process | None = None

    @property
    def url(self) -> str:
        return f"http://127.0.0.1:{self.port}"

    async def start(self, text: str = CONFIG) -> None:
        config = self.folder / "alertmanager.yml"
        config.write_text(text)
        self.process = await asyncio.create_subprocess_exec(
            self.program,
            f"--config.file={config}",
            f"--storage.path={self.folder / 'data'}",
            f"--web.listen-address=127.0.0.1:{self.port}",
            "--cluster.listen-address=",
            "--log.level=error",
        )
        async with asyncio.timeout(HANG_S):
            while True:
                try:
                    await self.alerts()
                except aiohttp.ClientError:
                    await asyncio.sleep(0.02)
                else:
                    return

    async def stop(self) -> None:
        if self.process and self.process.returncode is None:
            self.process.kill()
            await self.process.wait()

    async def alerts(self) -> list[dict[str, Any]]:
        async with (
            aiohttp.ClientSession() as session,
            session.get(f"{self.url}/api/v2/alerts") as answer,
        ):
            answer.raise_for_status()
            return await answer.json()  # type: ignore[no-any-return]

    async def shows(self, *expected: tuple[str, str, str]) -> list[dict[str, Any]]:
        """Wait until exactly these alerts (cause, member, severity) are active."""
        async with asyncio.timeout(HANG_S):
            while True:
                alerts = await self.alerts()
                if sorted(map(_brief, alerts)) == sorted(expected):
                    return alerts
                await asyncio.sleep(0.02)


def _brief(alert: dict[str, Any]) -> tuple[str, str, str]:
    labels = alert["labels"]
    return labels["alertname"], labels["member"], labels["severity"]


@pytest.fixture(scope="module")
def program() -> Iterator[Path]:
    """Return Alertmanager, able to run where Debian's package is unpacked but not installed."""
    with runnable(find("alertmanager").path) as path:
        yield path


@pytest.fixture
async def alertmanager(
    program: Path, tmp_path: Path, unused_tcp_port: int
) -> AsyncIterator[Alertmanager]:
    running = Alertmanager(program, tmp_path, unused_tcp_port)
    try:
        await running.start()
        yield running
    finally:
        await running.stop()


@asynccontextmanager
async def agent(url: str, path: Path | None = None) -> AsyncIterator[Outbox]:
    settings = AlertmanagerSettings((Receiver(url),), resend_seconds=RESEND_SECONDS)
    outbox = Outbox(queues_for(settings, RealClock()), RealClock(), path)
    outbox.resume([])
    async with asyncio.TaskGroup() as group:
        running = group.create_task(outbox.run())
        yield outbox
        running.cancel()


def now(publish: Callable[..., Any], *about: Any, **changes: Any) -> Any:
    """Return an effect of this moment."""
    at = time.time()
    return publish(incident(*about, since=at - 2, **changes), at)


SLOW = "wal-fsync-slow"


@pytest.mark.live
async def test_alertmanager_follows_an_incident_from_start_to_end(
    alertmanager: Alertmanager,
) -> None:
    async with agent(alertmanager.url) as outbox, agent(alertmanager.url) as twin:
        outbox.put([now(opened)])
        (alert,) = await alertmanager.shows((SLOW, "m1", "warning"))
        assert alert["labels"]["cluster"] == "c1"
        assert alert["annotations"]["summary"] == "m1's disk is slow"
        assert alert["status"]["state"] == "active"

        twin.put([now(opened, id="seen by another agent")])
        await asyncio.sleep(max(parse_iso_time(alert["endsAt"]) - time.time(), 0) + 0.3)
        (alive,) = await alertmanager.shows((SLOW, "m1", "warning"))
        assert parse_iso_time(alive["endsAt"]) > time.time(), (
            "told again before it would have ended"
        )
        assert parse_iso_time(alive["startsAt"]) == pytest.approx(
            parse_iso_time(alert["startsAt"]), abs=0.1
        )
        twin.put([now(closed, id="seen by another agent")])

        outbox.put([now(changed, severity=Severity.CRITICAL)])
        (worse,) = await alertmanager.shows((SLOW, "m1", "critical"))
        assert worse["annotations"]["was"] == "wal-fsync-slow, warning"

        outbox.put([now(changed, severity=Severity.CRITICAL, cause="disk-hung")])
        await until(lambda: outbox.health()[0].delivered == 3)
        (same_outage,) = await alertmanager.shows((SLOW, "m1", "critical"))
        assert same_outage["annotations"]["cause"] == "disk-hung"

        outbox.put([now(changed, severity=Severity.CRITICAL, cause="data-diverged")])
        await alertmanager.shows(("data-diverged", "m1", "critical"))

        outbox.put([now(changed)])  # back to what has been ended before
        await alertmanager.shows((SLOW, "m1", "warning"))

        outbox.put([now(closed)])
        await alertmanager.shows()
        assert outbox.health()[0].delivered == 6


async def test_alertmanager_gets_the_current_state_after_an_outage(
    alertmanager: Alertmanager,
) -> None:
    async with agent(alertmanager.url) as outbox:
        outbox.put([now(opened, 1), now(opened, 2)])
        await alertmanager.shows((SLOW, "1", "warning"), (SLOW, "2", "warning"))

        await alertmanager.stop()
        outbox.put([now(closed, 1), now(opened, 3), now(opened, 4), now(closed, 4)])
        await until(lambda: "cannot be reached" in outbox.health()[0].last_error)
        health = outbox.health()[0]
        assert (health.pending, health.dropped) == (4, 0)
        assert health.failing_since is not None

        await alertmanager.start()
        await alertmanager.shows((SLOW, "2", "warning"), (SLOW, "3", "warning"))
        await until(lambda: outbox.health()[0].failing_since is None)


@pytest.mark.live
async def test_alerts_expire_without_their_agent_and_resolve_after_its_return(
    alertmanager: Alertmanager, tmp_path: Path
) -> None:
    path = tmp_path / "queue.db"
    async with agent(alertmanager.url, path) as outbox:
        outbox.put([now(opened, 1)])
        await alertmanager.shows((SLOW, "1", "warning"))
        await alertmanager.stop()
        outbox.put([now(opened, 2)])
        await outbox.flush(0.2)
    await alertmanager.start()

    async with agent(alertmanager.url, path) as outbox:
        outbox.put([now(opened, 3)])
        assert await outbox.flush()
        await alertmanager.shows((SLOW, "3", "warning"))

    await alertmanager.shows()


async def test_the_documented_schedule_pages_only_for_critical_incidents(alertmanager):
    manual = (Path(__file__).parents[5] / "docs/routing.md").read_text()
    routes = manual.partition("```yaml\n")[2].partition("\nreceivers:")[0]
    await alertmanager.stop()
    await alertmanager.start(f"{routes}\nreceivers: [{{name: chat}}, {{name: pager}}]\n")

    async with agent(alertmanager.url) as outbox:
        outbox.put([now(opened), now(opened, 2, severity=Severity.CRITICAL)])
        alerts = await alertmanager.shows((SLOW, "m1", "warning"), (SLOW, "2", "critical"))

    routed = {one["labels"]["severity"]: one["receivers"][0]["name"] for one in alerts}
    assert routed == {"warning": "chat", "critical": "pager"}
