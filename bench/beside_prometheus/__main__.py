"""etcdscope beside Prometheus, the etcd-mixin and Alertmanager, on real clusters. Needs root.

    python -m bench.beside_prometheus --peer-rules etcd-mixin.rules.yaml    # all rows at once
    python -m bench.beside_prometheus --peer-rules FILE --only isolated crash --window 150
    python -m bench.beside_prometheus --report DIRECTORY                    # judge a run again

README.md has the method, and says how to make the file of rules.
Exit code 1: a row has no result. A row that etcdscope loses is a result.
"""

import argparse
import asyncio
import hashlib
import signal
import sys
import time
from contextlib import suppress
from pathlib import Path
from typing import Final

from bench.beside_prometheus import results
from bench.beside_prometheus.prometheus import Programs
from bench.beside_prometheus.report import outcomes, report, transcript
from bench.beside_prometheus.results import Run
from bench.beside_prometheus.rows import ROWS
from bench.beside_prometheus.run import run_rows
from bench.faults.specs import SERIES
from etcdscope import __version__
from etcdscope_lab.programs import ProgramMissing, find
from etcdscope_lab.spec import LabError

WARM_UP_SECONDS: Final = 240.0
# The longest hold time is 20 minutes. A scrape (15 s), its timeout (10 s), two evaluations (30 s)
# and Alertmanager's group_wait (30 s) can add 85 s to it.
WINDOW_SECONDS: Final = 1320.0
HEARTBEAT_MS: Final = 250


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="bench.beside_prometheus",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    action = parser.add_mutually_exclusive_group(required=True).add_argument
    action("--peer-rules", type=Path, metavar="FILE", help="run, with these rules of the mixin")
    action("--report", type=Path, metavar="DIRECTORY", help="judge the results of a run again")
    add, ids = parser.add_argument, [row.id for row in ROWS]
    add("--only", nargs="+", choices=ids, default=ids, metavar="ROW", help=", ".join(ids))
    add("--warm-up", type=float, default=WARM_UP_SECONDS, help="healthy seconds before the faults")
    add("--window", type=float, default=WINDOW_SECONDS, help="seconds for which each fault lasts")
    add(
        "--heartbeat",
        type=int,
        default=HEARTBEAT_MS,
        metavar="MS",
        help="Raft's heartbeat interval",
    )
    add("--etcd", default=SERIES, metavar="SERIES", help="the version of the clusters")
    fresh = Path("build/bench-beside-prometheus", time.strftime("%Y%m%d-%H%M%S"))
    add("--out", type=Path, default=fresh, metavar="DIRECTORY", help="a new one, for the results")
    options = parser.parse_args()
    if options.report and not (options.report / results.RUN).is_file():
        parser.error(f"--report: {options.report} has no {results.RUN}")
    if options.peer_rules and not options.peer_rules.is_file():
        parser.error(f"--peer-rules: {options.peer_rules} is not a file")
    if options.peer_rules and options.out.exists():
        parser.error(f"--out: {options.out} exists; name a new directory")
    return options


async def measure(options: argparse.Namespace) -> None:
    task = asyncio.current_task()
    assert task
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, task.cancel)
    programs = Programs.of(options.peer_rules)
    rows = [row for row in ROWS if row.id in options.only]
    versions = {
        "etcdscope": __version__,
        "etcd": find("etcd", options.etcd).version,
        "Prometheus": programs.prometheus.version,
        "Alertmanager": programs.alertmanager.version,
        "rules with SHA-256": hashlib.sha256(programs.rules.read_bytes()).hexdigest()[:12],
    }
    ids = tuple(row.id for row in rows)
    run = Run(ids, options.warm_up, options.window, options.heartbeat, versions)
    await run_rows(rows, run, programs, options.out.resolve())


def main() -> int:
    options = arguments()
    folder = options.report or options.out
    if not options.report:
        try:
            with suppress(KeyboardInterrupt, asyncio.CancelledError):
                asyncio.run(measure(options))
        except (LabError, ProgramMissing) as error:
            print(f"bench.beside_prometheus: {error}", file=sys.stderr)
            return 1
    found = outcomes(folder)
    text = report(folder, found)
    (folder / "results.md").write_text(f"{text}\n")
    (folder / "messages.md").write_text(transcript(found))
    print(f"\n{text}\n\nThe judged texts are in {folder / 'messages.md'}.")
    return 1 if any(one.invalid for one in found) else 0


if __name__ == "__main__":
    sys.exit(main())
