"""Neighbours and limits from a seed, on real etcd. Needs root, and a machine that is quiet.

    python -m bench.faults.busy_node 100-119
    python -m bench.faults.busy_node 100-119 --report   # judge the kept runs again

Each seed gets a directory below --out, whose timeline.txt shows the run. README.md has
the rules. Exit code 1: an answer was wrong, or a seed could not be run.
"""

import argparse
import asyncio
import os
import shutil
import sys
from pathlib import Path

from bench.faults.busy_node.judge import Result, counts, result_of
from bench.faults.busy_node.plan import draw
from bench.faults.busy_node.trial import carry_out
from bench.faults.overlap.__main__ import seeds
from bench.faults.overlap.report import timeline
from bench.faults.overlap.run import load, save, write_json
from bench.faults.overlap.trial import Setup
from etcdscope_lab.spec import LabError


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="bench.faults.busy_node",
        description=__doc__,
        formatter_class=argparse.RawTextHelpFormatter,
    )
    add = parser.add_argument
    add("seeds", nargs="+", type=seeds, help="seeds or ranges, such as 7 or 100-119")
    add("--etcd", default=os.environ.get("TESTED_ETCD"), help="the version of etcd")
    add("--out", type=Path, default=Path("build/bench-busy-node"), help="directory of the results")
    add("--brief", action="store_true", help="end each run with check, before a message is due")
    add("--report", action="store_true", help="judge the kept runs again, and run nothing")
    return parser.parse_args()


def judged(seed: int, options: argparse.Namespace) -> Result | None:
    directory = options.out.resolve() / f"seed-{seed}"
    if not options.report:
        shutil.rmtree(directory, ignore_errors=True)
        directory.mkdir(parents=True)
        setup = Setup(Path(sys.executable).parent)
        try:
            plan = draw(seed, options.etcd)
            save(asyncio.run(carry_out(plan, setup, directory, brief=options.brief)), directory)
        except LabError as error:
            print(f"seed {seed}: {error}")
    if not (directory / "run.json").exists():
        print(f"seed {seed}: {directory} has no finished run", flush=True)
        return None
    run = load(directory)
    (directory / "timeline.txt").write_text(timeline(run))
    print(result := result_of(run), flush=True)
    return result


def main() -> int:
    options = arguments()
    wanted = dict.fromkeys(seed for some in options.seeds for seed in some)
    results = [result for seed in wanted if (result := judged(seed, options))]
    if results:
        write_json(options.out / "results.json", results)
        print("", *counts(results), sep="\n")
    is_right = all(result.is_right for result in results if result.felt)
    return 0 if is_right and len(results) == len(wanted) else 1


if __name__ == "__main__":
    sys.exit(main())
