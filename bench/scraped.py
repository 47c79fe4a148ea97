"""What it costs to judge many clusters through one VictoriaMetrics or Prometheus.

    python -m bench.scraped                          # 10, 100 and 1,000 clusters
    python -m bench.scraped --clusters 100 --seconds 900
    python -m bench.scraped --database prometheus --clusters 1000

Every cluster has three members whose recorded metrics, with moving counters, arrive every 15 s by
remote write, each member at its own moment. Only the series that etcdscope reads are written, one
in thirteen of what etcd exposes. A minute before the end, one member of every cluster dies.

The database is real, the time is not: it goes on once everything until then is judged. So the CPU
of a second does not depend on what else the machine does. All samples are written first, with
timestamps in the past, and every query names its time. The database's figures therefore cover the
queries only, not the scraping, and only the series that were written.
"""

import argparse
import asyncio
import os
import re
import struct
import tempfile
import time
from collections.abc import Coroutine, Sequence
from pathlib import Path
from statistics import median

from tests.system.monitoring_stacks.stores import (
    PROMETHEUS,
    VICTORIA_METRICS,
    Paced,
    database,
    field,
    flush,
    send,
    varint,
)

from etcdscope.agent.monitoring.scraped import ScrapedEngine
from etcdscope.agent.sources.prometheus.discovery import TargetDiscovery
from etcdscope.agent.sources.prometheus.history import PrometheusHistory
from etcdscope.agent.sources.prometheus.live import WARM_UP_SECONDS, Poller
from etcdscope.agent.sources.prometheus.roster import ClusterRoster
from etcdscope.agent.sources.prometheus.selectors import Scope
from etcdscope.cli.process.gc_tuning import collect
from etcdscope.clients.prometheus.client import PrometheusAccess, PrometheusClient
from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.diagnose.step import State
from etcdscope.core.scheduling.profile import FLEET
from etcdscope.inputs import zstd
from etcdscope.model.incident import Event, EventKind
from etcdscope.model.protocols import Evaluation
from etcdscope.model.signal import BACKEND_COMMIT, SCRAPED, SERVER_ID, SERVER_VERSION, WAL_FSYNC
from etcdscope_lab.process_usage import cpu_seconds, resident_mb

HERE = Path(__file__).parents[1]
RECORDED = HERE / "tests/recorded/metrics/3.5.30"
INTERVAL = 15
# So long before the end a member dies.
DIES = 60
IDS = ("37ecd0dfd165b309", "a44eb1516c9e9da", "b5866298dc7de0ee")
# Placeholders in the encoded series, replaced by values of the same length.
CLUSTER, INSTANCE, TIME = (
    b"cluster-#####",
    b"ip-10-###-###-###.eu-west-1.compute.internal:2381",
    1 << 40,
)
MEMBERS = (b"#member-number-0", b"#member-number-1", b"#member-number-2")


class Body:
    """The recorded metrics of one member as a remote write request without names and times."""

    def __init__(self, number: int) -> None:
        self._number = number
        pages = (_page("member1"), _page("member1.t15"))
        self._series: list[tuple[bytes, float, float]] = []
        own = {"up": (1.0, 1.0), "scrape_duration_seconds": (0.02, 0.02)}
        lines = {name: (value, pages[1][name]) for name, value in pages[0].items()} | own
        for name, (value, later) in lines.items():
            if _wanted(name, value):
                leads = name == "etcd_server_is_leader" and number == 0
                labels = _labels(name, number)
                self._series.append((labels, value + leads, later - value))

    def __len__(self) -> int:
        return len(self._series)

    def at(self, moment: float, *, down: bool = False) -> bytes:
        """Return the request, its counters moved on to the moment.

        ``down``: the second member is dead, and the others have lost it.
        """
        turns = moment % 86_400 / INTERVAL
        dead = down and self._number == 1
        sent = self._series[-2:] if dead else self._series
        return b"".join(
            field(1, labels + _sample(0.0 if dead or lost else value + turns * rise))
            for labels, value, rise in sent
            for lost in [down and b"active_peers" in labels and MEMBERS[1] in labels]
            if not (down and b"received_bytes" in labels and MEMBERS[1] in labels)
        )


def _page(name: str) -> dict[str, float]:
    packed = (RECORDED / f"{name}.txt.zst").read_bytes()
    text = zstd.decompress(packed).decode()
    lines = (line.rpartition(" ") for line in text.splitlines() if line[0] != "#")
    return {series: float(value) for series, _, value in lines}


def _wanted(series: str, value: float) -> bool:
    """Return whether etcdscope reads the series."""
    name = series.partition("{")[0]
    if name in (SERVER_ID, SERVER_VERSION, "up", "scrape_duration_seconds"):
        return True
    if (name.startswith("grpc_") and not value) or ('op="' in series and 'op="Txn"' not in series):
        return False
    base = re.sub("_(bucket|sum)$", "", name)
    quantiles = base in (*WAL_FSYNC.metrics, *BACKEND_COMMIT.metrics)
    return base in SCRAPED and (quantiles or 'le="' not in series or 'le="+Inf"' in series)


def _labels(series: str, number: int) -> bytes:
    """Return the encoded labels, with placeholders for what members differ in."""
    name, _, rest = series.partition("{")
    labels = dict(re.findall(r'(\w+)="([^"]*)"', rest)) | {
        "__name__": name,
        "cluster": CLUSTER.decode(),
        "instance": INSTANCE.decode(),
        "job": "etcd",
    }
    ids = dict(zip(IDS, MEMBERS[number:] + MEMBERS[:number], strict=True))
    return b"".join(
        field(1, field(1, name.encode()) + field(2, ids.get(value, value.encode())))
        for name, value in sorted(labels.items())
    )


def _sample(value: float) -> bytes:
    return field(2, b"\x09" + struct.pack("<d", value) + b"\x10" + varint(TIME))


def write(url: str, clusters: int, begin: int, end: int) -> None:
    """Write all scrapes between two times."""
    bodies = [Body(number) for number in range(3)]
    for second in range(begin, end):
        late = second >= end - DIES
        made = [body.at(second, down=late) for body in bodies]
        due = [
            named(made[number], cluster, number, second)
            for cluster in range(clusters)
            for number in range(3)
            if not (cluster + 5 * number - second) % INTERVAL
        ]
        send(url, b"".join(due))


def named(body: bytes, cluster: int, number: int, second: int) -> bytes:
    instance = INSTANCE.replace(b"###", b"%03d") % (cluster // 200, cluster % 200, number)
    body = body.replace(CLUSTER, f"cluster-{cluster:05}".encode())
    body = body.replace(INSTANCE, instance)
    body = body.replace(varint(TIME), varint(second * 1000))
    for i, member in enumerate(MEMBERS):
        body = body.replace(member, f"{(0xA << 60) + 16 * cluster + i:x}".encode())
    return body


async def judge(url: str, database: int, begin: float, seconds: float) -> Sequence[str]:
    """Judge all clusters for so many seconds of theirs; return a row of the table."""
    opened: list[Event] = []
    clock = Paced(begin)
    collect()  # garbage, as the agent does

    def deliver(_: Evaluation, events: Sequence[Event]) -> None:
        opened.extend(event for event in events if event.kind is EventKind.OPENED)

    async with PrometheusClient(PrometheusAccess(url)) as client:
        discovery = TargetDiscovery(client, Scope())
        clusters = await discovery.clusters(begin - WARM_UP_SECONDS, begin)
        roster = ClusterRoster(discovery, clusters, discovered_at=begin)
        poller = Poller(PrometheusHistory(client), roster, clock, timeout=3600.0)
        engines = [
            ScrapedEngine(
                one,
                poller.spans(one),
                State(DETECTORS, name=one.name),
                deliver,
                profile=lambda: FLEET,
            )
            for one in clusters
        ]
        running = [*(one.run() for one in engines), poller.run()]
        spent, started, failed, ended = await _cpu_of(running, database, clock, begin, seconds)
    deaths = [one.at for one in opened if one.incident and one.incident.cause == "member-down"]
    delays = [at - (begin + seconds - DIES) for at in deaths]
    shares = [100 * (b - a) / (seconds - DIES) for a, b in zip(started, failed, strict=True)]
    return (
        f"{len(clusters):,}",
        f"{shares[0]:.1f}",
        f"{100 * (ended[0] - failed[0]) / DIES:.1f}",
        f"{resident_mb(os.getpid()):.0f}",
        f"{started[0] - spent[0]:.1f}",
        f"{shares[1]:.1f}",
        f"{resident_mb(database):.0f}",
        f"{len(deaths)}; {len(opened) - len(deaths)}",
        f"{median(delays):.0f}; {max(delays):.0f}",
    )


async def _cpu_of(
    work: Sequence[Coroutine[None, None, None]],
    database: int,
    clock: Paced,
    begin: float,
    seconds: float,
) -> list[list[float]]:
    """Return both processes' CPU seconds: before, after the start, at the outage, at the end."""
    pids = os.getpid(), database
    spent = [[cpu_seconds(pid) for pid in pids]]
    tasks = [asyncio.create_task(one) for one in work]
    for until in (begin + 1, begin + seconds - DIES, begin + seconds):
        await clock.reaches(until)
        spent.append([cpu_seconds(pid) for pid in pids])
    for task in tasks:
        task.cancel()
    await asyncio.gather(*tasks, return_exceptions=True)
    return spent


def measure(kind: str, clusters: int, seconds: int) -> Sequence[str]:
    """Fill a database, and judge what it has; return a row of the table."""
    with (
        tempfile.TemporaryDirectory(prefix="etcdscope-scraped-") as folder,
        database(kind, Path(folder)) as (url, pid),
    ):
        end = int(time.time())
        write(url, clusters, end - seconds - round(WARM_UP_SECONDS), end)
        if kind == VICTORIA_METRICS:
            flush(url)
            time.sleep(2)  # until VictoriaMetrics shows what it has
        return asyncio.run(judge(url, pid, end - seconds, seconds))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--clusters", type=int, nargs="+", default=[10, 100, 1000])
    parser.add_argument("--seconds", type=int, default=120)
    parser.add_argument(
        "--database", choices=(VICTORIA_METRICS, PROMETHEUS), default=VICTORIA_METRICS
    )
    asked = parser.parse_args()
    head = (
        "clusters", "CPU, % of a core", "in the outage", "memory, MB", "CPU of the start, s",
        "the database's CPU for queries, % of a core", "its memory, MB", "named; other incidents",
        "named after, s: median; slowest",
    )  # fmt: skip
    print("|".join(("", *head, "")), "|".join(("", *["---"] * len(head), "")), sep="\n", flush=True)
    for clusters in asked.clusters:
        print("|".join(("", *measure(asked.database, clusters, asked.seconds), "")), flush=True)


if __name__ == "__main__":
    main()
