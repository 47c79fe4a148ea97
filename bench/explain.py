"""How long ``etcdscope explain`` takes from cold, and how fast it reads a long log.

    python -m bench.explain                # about two minutes
    python -m bench.explain --before v0.3  # and that commit, in turns

All are timed as whole processes that write to a terminal. Prints two Markdown tables.
"""

import argparse
import compileall
import gzip
import os
import pty
import random
import statistics
import subprocess
import tempfile
import time
from collections.abc import Iterable, Iterator, Mapping
from contextlib import ExitStack, suppress
from itertools import cycle, repeat
from pathlib import Path
from string import ascii_lowercase

from bench.monitors import ETCDSCOPE, HERE, checkout

RECORDED = HERE / "tests" / "recorded"
LONG = 200_000_000  # bytes
TEXTS = {
    "an error": ["etcdserver: request timed out"],
    "an alert": ["etcdHighNumberOfFailedGRPCRequests"],
    "a metric": ["etcd_disk_wal_fsync_duration_seconds"],
    "a message": ["membership: too many learner members in cluster"],
    "a question": ["my etcd is very slow since yesterday and I do not know why"],
    "a cause of ours": ["member-down"],
    "the 21 cases": [case.read_text() for case in sorted((RECORDED / "cases").iterdir())],
}
PREFIXES = {
    "one member": [b""],
    "a journal": [b"Mar  1 10:00:00 cp-1 etcd[7]: "],
    "three members, mixed": [b"[pod/etcd-cp-%d/etcd] " % number for number in (1, 2, 3)],
}
# What a slow etcd of Kubernetes writes most. NAME differs in each line.
BUSY = {
    "many keys, 3.5": '{"level":"info","ts":"2026-03-01T10:00:00.256Z","caller":"traceutil/'
    'trace.go:171","msg":"trace[1234] range","detail":"{range_begin:/registry/pods/NAME;'
    ' range_end:; response_count:1; response_revision:44; }","duration":"142.1ms"}\n',
    "slow lists, 3.5": '{"level":"warn","ts":"2026-03-01T10:00:00.256Z","caller":"etcdserver/'
    'util.go:170","msg":"apply request took too long","took":"142.1ms","expected-duration":"100ms"'
    ',"prefix":"read-only range ","request":"key:\\"/registry/pods/NAME/\\" range_end:\\"/registry'
    '/pods/NAME0\\" ","response":"range_response_count:1 size:441"}\n',
    "slow lists, 3.4": "2026-03-01 10:00:00.123456 W | etcdserver: read-only range request"
    ' "key:\\"/registry/pods/NAME/\\" range_end:\\"/registry/pods/NAME0\\" " with result'
    ' "range_response_count:1 size:441" took too long (142.1ms) to execute\n',
    "many keys, 3.4": "2026-03-01 10:00:00.123456 W | etcdserver: read-only range request"
    ' "key:\\"/registry/pods/NAME\\" " with result "range_response_count:1 size:441"'
    " took too long (142.1ms) to execute\n",
}


def names(count: int) -> list[str]:
    draw = random.Random(1)
    return ["".join(draw.choices(ascii_lowercase, k=20)) for _ in range(count)]


def logs() -> Iterator[tuple[str, bytes]]:
    """Yield a real log in each wrapping, and those of a busy cluster."""
    log = gzip.decompress((RECORDED / "terminals" / "quorum-regained.txt.gz").read_bytes())
    for kind, prefixes in PREFIXES.items():
        yield kind, b"".join(map(bytes.__add__, cycle(prefixes), log.splitlines(keepends=True)))
    for kind, line in BUSY.items():
        yield kind, "".join(line.replace("NAME", name) for name in names(20_000)).encode()


def run(code: Path, word: str, piped: Iterable[bytes] = ()) -> tuple[float, float]:
    """Return the seconds that a checkout takes for its answer, and its peak memory in MB."""
    screen, terminal = pty.openpty()
    environment = {"PYTHONPATH": str(code / "src"), "TERM": "xterm"}
    began = time.monotonic()
    with subprocess.Popen(
        (ETCDSCOPE, "explain", word), env=environment, stdin=subprocess.PIPE, stdout=terminal
    ) as process:
        os.close(terminal)
        if process.stdin:
            process.stdin.writelines(piped)
            process.stdin.close()
        with suppress(OSError):  # the terminal has closed
            while os.read(screen, 65_536):
                pass
        _, status, used = os.wait4(process.pid, 0)
    os.close(screen)
    if status:
        raise SystemExit(f"no answer to {word!r}")
    return time.monotonic() - began, used.ru_maxrss / 1000


def cold(codes: Mapping[str, Path], runs: int) -> Iterator[str]:
    """Yield a row for each kind of text: the median, and of several texts the slowest one's."""
    for kind, texts in TEXTS.items():
        medians = []
        for text in texts:
            turns = [[run(code, text)[0] for code in codes.values()] for _ in range(runs)]
            medians.append(map(statistics.median, zip(*turns, strict=True)))
        cells = (
            f"{statistics.median(one):.2f} s" + f" (up to {max(one):.2f})" * (len(one) > 1)
            for one in zip(*medians, strict=True)
        )
        yield f"| {kind} | {' | '.join(cells)} |"


def long(codes: Mapping[str, Path]) -> Iterator[str]:
    """Yield a row for each log, repeated to 200 MB: medians of three."""
    for kind, piece in logs():
        times = LONG // len(piece)
        turns = [[run(one, "-", repeat(piece, times)) for one in codes.values()] for _ in range(3)]
        middles = (sorted(one)[1] for one in zip(*turns, strict=True))
        cells = (f"{LONG / 1e6 / seconds:.0f} MB/s in {peak:.0f} MB" for seconds, peak in middles)
        yield f"| {kind} | {' | '.join(cells)} |"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--runs", type=int, default=7)
    parser.add_argument("--before", help="a commit to compare with")
    asked = parser.parse_args()
    with ExitStack() as stack:
        codes = {"now": HERE}
        if asked.before:
            folder = Path(stack.enter_context(tempfile.TemporaryDirectory())) / "before"
            codes[asked.before] = stack.enter_context(checkout(asked.before, folder))
        for code in codes.values():
            compileall.compile_dir(code / "src", quiet=2)
        for title, rows in (("from cold", cold(codes, asked.runs)), ("200 MB", long(codes))):
            print(f"\n| {title} | {' | '.join(codes)} |\n|---|{'---|' * len(codes)}")
            for row in rows:
                print(row, flush=True)


if __name__ == "__main__":
    main()
