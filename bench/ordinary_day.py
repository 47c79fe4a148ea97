"""Counts the messages of an ordinary day, pressed into two simulated hours of ten clusters.

    python -m bench.ordinary_day               # all ten
    python -m bench.ordinary_day shop edge     # some of them

The real agent runs against the simulator of tests/simulation, on a virtual clock. It has two
receivers: a chat with the default waits, and one with `notify-after = 0`. The clusters run
one after the other, each with the intervals of a fleet of ten, so no summary joins two of them.
All ten take about 11 minutes of CPU.

Exit code 1: people did not hear of exactly the three real faults, each from its start to its end.
"""

import argparse
import sys
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from tests.simulation.chat import chat_line
from tests.simulation.run import run_scenario
from tests.simulation.scenario import parse

from bench.markdown import outcome, row, table
from etcdscope.agent.sinks.notification import Notification
from etcdscope.model.incident import EventKind

DAY_SECONDS: Final = 7200
THREE: Final = ("m1", "m2", "m3")
COLUMNS: Final = (
    "cluster", "real fault", "default: threads", "messages",
    "notify-after = 0: threads", "messages", "goal",
)  # fmt: skip

Line = tuple[float, str]
Received = Sequence[tuple[float, Notification]]


def during(at: float, seconds: float, who: str, begin: str, end: str) -> list[Line]:
    return [(at, f"{who} {begin}"), (at + seconds, f"{who} {end}")]


def pause(at: float, member: str, seconds: float) -> list[Line]:
    return during(at, seconds, member, "frozen", "continued")


def crash(at: float, member: str, seconds: float = 5) -> list[Line]:
    return during(at, seconds, member, "killed", "started")


def link_drop(at: float, member: str) -> list[Line]:
    return during(at, 3, member, "isolated", "rejoined")


def slow_disk(at: float, member: str, seconds: float) -> list[Line]:
    return during(at, seconds, member, "fsync=300ms", "fsync=2ms")


def election(at: float, member: str) -> list[Line]:
    return [(at, f"{member} elected")]


def reboot(at: float, member: str) -> Iterator[Line]:
    yield from during(at, 100, member, "stopped", "started")
    yield from during(at + 10, 80, member, "host-lost", "host-back")


def rolling_upgrade(at: float) -> Iterator[Line]:
    for number, member in enumerate(THREE):
        yield from during(at + 60 * number, 20, member, "stopped drains=7s", "started")
        yield at + 60 * number + 15, f"{member} runs 3.5.31"


def replacement(at: float, old: str, new: str) -> Iterator[Line]:
    yield from during(at, 20, new, "added learner", "started")
    yield at + 40, f"{new} promoted"
    yield from during(at + 60, 10, old, "stopped", "removed")


def clean_up(at: float) -> Iterator[Line]:
    yield from during(at - 120, 120, "all", "keys=8800", "keys=2800")
    revision = 50 * at
    yield (
        at + 12,
        f"registry compared revision={revision} before=8800 after=2800 pods=4000 jobs=2000",
    )


@dataclass(frozen=True)
class Day:
    """What happens to one cluster. ``real_fault``: the cause that people must hear of."""

    lines: Sequence[Line]
    real_fault: str = ""
    members: Sequence[str] = THREE

    def script(self) -> str:
        head = f"cluster {' '.join(self.members)} leader=m1 fleet=10"
        lines = (f"{at}s {text}" for at, text in sorted(self.lines))
        return "\n".join((head, *lines, f"{DAY_SECONDS}s end"))


DAYS: Final = {
    "edge": Day([*pause(900, "m1", 3), *pause(3300, "m1", 5)], members=("m1",)),
    "ci": Day([*clean_up(600), *pause(2000, "m3", 2), *clean_up(3000), *clean_up(5400)]),
    "staging": Day([*rolling_upgrade(500), *pause(4000, "m2", 8), *election(6000, "m3")]),
    "platform": Day(
        [*replacement(6300, "m3", "m4"), *replacement(6600, "m2", "m5"), *pause(5000, "m2", 3)]
    ),
    "patroni": Day([*reboot(700, "m1"), *link_drop(2500, "m3"), *crash(4400, "m2")]),
    "cloud": Day([*pause(300, "m2", 30), *pause(1900, "m1", 12), *pause(2800, "m2", 2)]),
    "search": Day([*slow_disk(1100, "m2", 20), *election(2600, "m2"), *link_drop(5100, "m2")]),
    "shop": Day([*pause(800, "m3", 2), *crash(3000, "m2", 240)], "member-down"),
    "payments": Day(
        [*link_drop(1500, "m2"), *crash(4000, "m3", 110), *pause(4020, "m2", 75)], "quorum-lost"
    ),
    "analytics": Day([*crash(600, "m3"), *slow_disk(4700, "m1", 180)], "wal-fsync-slow"),
}


def causes(received: Received, kind: EventKind) -> list[str]:
    return [message.about.cause for _, message in received if message.kind is kind]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("clusters", nargs="*", default=[*DAYS], help=", ".join(DAYS))
    names = parser.parse_args().clusters
    if unknown := [name for name in names if name not in DAYS]:
        parser.error(f"there is no cluster {unknown[0]}; choose from {', '.join(DAYS)}")
    totals, lines, passed = Counter[int](), list[str](), True
    print(table(COLUMNS, ()))
    for name in names:
        day = DAYS[name]
        run = run_scenario(parse(day.script()))
        started, ended = causes(run.chat, EventKind.OPENED), causes(run.chat, EventKind.CLOSED)
        met = started == ended == ([day.real_fault] if day.real_fault else []) and not run.errors
        at_once = causes(run.notifications, EventKind.OPENED)
        counts = [len(started), len(run.chat), len(at_once), len(run.notifications)]
        print(row((name, day.real_fault, *counts, outcome(met=met))), flush=True)
        totals.update(dict(enumerate(counts)))
        lines += (f"{name}: {chat_line(at, message)}" for at, message in run.chat)
        passed &= met
    print(row(("all", "", *totals.values(), outcome(met=passed))), "", *lines, sep="\n")
    return 0 if passed else 1


if __name__ == "__main__":
    sys.exit(main())
