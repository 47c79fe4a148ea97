"""What is recorded on each series of etcd, and what the agent must say about it."""

import asyncio
from dataclasses import dataclass
from pathlib import Path

from bench.beside_prometheus.rows import ROWS, Row, carry_out, inject, is_whole

RECORDED = Path(__file__).parents[1] / "recorded" / "series"
# The README's table of faults comes from these rows.
FAULTS = {row.id: row for row in ROWS if not row.is_harmless}
PAUSE_BETWEEN_RESTARTS_SECONDS = 12.0


@dataclass(frozen=True)
class Situation:
    """``seconds``: how long the recording goes on after the row's action.

    ``cause``: that of all ``incidents`` that are a warning or critical; "" if none may be.
    ``or_cause``: is right too, where a race in etcd decides how much it shows.
    ``is_note``: an incident of severity info has the cause instead.
    Without a ``row``, the cluster begins on the series before, and is upgraded.
    """

    row: Row | None
    cause: str = ""
    seconds: float = 20.0
    members: int = 3
    incidents: int = 1
    is_note: bool = False
    or_cause: str = ""


def harmless(name, work):
    return Row(name, name, carry_out(work), is_whole)


async def nothing(_):
    pass


def upgrade_to(series):
    async def upgrade(lab):
        for member in lab.members:
            await lab.restart_member(member.name, version=series)
            await asyncio.sleep(PAUSE_BETWEEN_RESTARTS_SECONDS)

    return harmless("upgrade", upgrade)


def fault(name, kind, target):
    return Row(name, name, inject(kind, target), is_whole)


SITUATIONS = {
    "healthy-3": Situation(harmless("healthy", nothing), seconds=60.0),
    "healthy-5": Situation(harmless("healthy", nothing), seconds=60.0, members=5),
    "upgrade": Situation(None),
    # These two rest on the sizes of keepalives.
    "followers-cut": Situation(fault("cut", "cut-pair", "followers"), "link-one-way", 45.0),
    "disk-hung": Situation(fault("hang", "disk-hang", "follower"), "disk-hung"),
    "killed": Situation(FAULTS["killed"], "member-down"),
    "frozen": Situation(FAULTS["frozen"], "member-frozen"),
    "isolated": Situation(FAULTS["isolated"], "member-isolated"),
    "quorum-lost": Situation(FAULTS["quorum-lost"], "quorum-lost"),
    "slow-disk": Situation(FAULTS["slow-disk"], "wal-fsync-slow"),
    "neighbour": Situation(FAULTS["neighbour"], "disk-shared", 40.0),
    "slow-network": Situation(FAULTS["slow-network"], "link-slow", 30.0),
    "packet-loss": Situation(FAULTS["packet-loss"], "link-lossy", 60.0),
    # Nothing shows a lack of CPU without the member's host.
    "starved": Situation(FAULTS["starved"], "member-slow", 45.0),
    # Each election has a leader's stall as its cause, and a minute lies between them.
    "elections": Situation(FAULTS["elections"], "member-frozen", 200.0, incidents=4),
    "fragmented": Situation(FAULTS["fragmented"], "db-fragmented", 45.0, is_note=True),
    "quota-near": Situation(FAULTS["quota-near"], "quota-near", 30.0),
    "quota-full": Situation(FAULTS["quota-full"], "quota-exhausted"),
    # A follower shows that its disk hangs only if it had a committed entry to save at that moment.
    "controllers": Situation(
        FAULTS["controllers"], "storage-stalled-together", 40.0, or_cause="disk-hung"
    ),
}


def series_before(series):
    major, minor = series.split(".")
    return f"{major}.{int(minor) - 1}"


def situations_of(cluster):
    """Return the names of those for "3.7", or for the mixed cluster "3.6+3.7"."""
    return [name for name, one in SITUATIONS.items() if one.row or "+" not in cluster]
