"""How fast `etcdscope logs` reads a long log, beside `explain` on the same bytes.

    python -m bench.logs --megabytes 100   # about two minutes

Both are measured as whole processes, in CPU seconds.
"""

import argparse
import gzip
import random
import re
import resource
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from datetime import UTC, datetime, timedelta
from itertools import count, cycle
from pathlib import Path
from string import ascii_lowercase

RECORDED = Path(__file__).parents[1] / "tests" / "recorded" / "logs"
START = datetime(2026, 3, 1, tzinfo=UTC)
RESOURCES = ("pods", "leases", "events", "configmaps", "services/specs", "cilium.io/ciliumnodes")
_TIME = re.compile(r"\d{4}([-/])\d\d[-/]\d\d([T ])\d\d:\d\d:\d\d(\.\d+)?")
_KEY = re.compile(r'(key:\\"|range_begin:|\{key:)[^"\\;]+')
_MILLISECONDS = re.compile(r"\d+\.\d+(?=ms)")


def long_log(recording: str, seconds_apart: float = 0.02) -> Iterator[str]:
    """Repeat one member's recorded lines forever, with new times, keys and durations."""
    text = gzip.decompress((RECORDED / f"{recording}.log.gz").read_bytes()).decode()
    lines = [
        one for one in text.splitlines() if "an etcd server" not in one and "name = " not in one
    ]
    draw = random.Random(1)
    for number, line in zip(count(), cycle(lines)):
        yield varied(line, START + timedelta(seconds=number * seconds_apart), draw) + "\n"


def varied(line: str, at: datetime, draw: random.Random) -> str:
    def stamp(old: re.Match[str]) -> str:
        return at.isoformat(old[2], "microseconds")[: 26 if old[3] else 19].replace("-", old[1])

    def key(old: re.Match[str]) -> str:
        name = "".join(draw.choices(ascii_lowercase, k=12))
        return f"{old[1]}/registry/{draw.choice(RESOURCES)}/default/{name}"

    line = _KEY.sub(key, _TIME.sub(stamp, line))
    return _MILLISECONDS.sub(lambda old: f"{float(old[0]) * draw.uniform(0.9, 1.1):.6f}", line)


LOGS: dict[str, Callable[[], Iterator[str]]] = {
    "slow disk, etcd 3.5": lambda: long_log("3.5.30.very-slow-disk-leader"),
    "slow disk, etcd 3.4 (text)": lambda: long_log("3.4.23-capnslog.very-slow-disk-leader"),
    "elections, etcd 3.6": lambda: long_log("3.6.14.leader-kill-restart"),
    "only slow requests and traces": lambda: filter(
        re.compile(r"request took too long|trace\[|request stats").search,
        long_log("3.5.30.very-slow-disk-leader"),
    ),
}


def cpu_seconds(*arguments: str) -> float:
    before = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
    subprocess.run([sys.executable, "-m", "etcdscope", *arguments], capture_output=True, check=True)
    return sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) - before


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--megabytes", type=int, default=100)
    size = parser.parse_args().megabytes
    print(f"| {size} MB | logs | explain | ratio of times |\n|---|---|---|---|")
    for name, make in LOGS.items():
        with tempfile.NamedTemporaryFile("w") as file:
            lines, written = make(), 0
            while written < size * 1e6:
                written += file.write(next(lines))
            file.flush()
            logs, explain = cpu_seconds("logs", file.name), cpu_seconds("explain", file.name)
        rates = f"{size / logs:.0f} MB/s | {size / explain:.0f} MB/s"
        print(f"| {name} | {rates} | {logs / explain:.1f} |", flush=True)


if __name__ == "__main__":
    main()
