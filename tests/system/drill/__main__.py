"""Breaks real clusters while an agent watches, and repairs them by the printed steps. Needs root.

    python -m tests.system.drill                   # all drills
    python -m tests.system.drill wiped slow-disk   # some of them

README.md has the method. It prints a table, and keeps each transcript in build/drill/.
Exit code 1: a drill has failed.
"""

import argparse
import asyncio
import sys

from bench.markdown import table
from tests.system.drill.faults import DRILLS
from tests.system.drill.outcome import LANES, TRANSCRIPTS, outcomes_of

from etcdscope_lab.network import may_make_namespaces

COLUMNS = (
    "fault", "etcd; shell", "first message", "commands", "repaired after", "messages",
    "writes lost", "result",
)  # fmt: skip


async def run_all(drills, lanes):
    outcomes = {}
    async for outcome in outcomes_of(drills, lanes):
        verdict = "\n  ".join(("FAILED", *outcome.all_complaints))
        print(f"{outcome.name}: {verdict if outcome.all_complaints else 'passed'}", flush=True)
        outcomes[outcome.name] = outcome
    return [outcomes[drill.name] for drill in drills]


def cells(outcome):
    drill = DRILLS[outcome.name]
    return (
        drill.title,
        drill.setup,
        _seconds(outcome.message_s),
        outcome.commands,
        _seconds(outcome.repair_s),
        outcome.messages,
        f"{outcome.lost} of {outcome.written}",
        "FAILED" if outcome.all_complaints else "passed",
    )


def _seconds(value):
    return "never" if value is None else f"{value:.0f} s"


def main():
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("drills", nargs="*", default=[*DRILLS], help=", ".join(DRILLS))
    parser.add_argument("--lanes", type=int, default=LANES, help="drills that run side by side")
    options = parser.parse_args()
    if unknown := [name for name in options.drills if name not in DRILLS]:
        parser.error(f"there is no drill {unknown[0]}; choose from {', '.join(DRILLS)}")
    if options.lanes < 1:
        parser.error("--lanes must be at least 1")
    if not may_make_namespaces():
        parser.error("the drill needs root, and the programs ip and nsenter")
    drills = [DRILLS[name] for name in dict.fromkeys(options.drills)]
    outcomes = asyncio.run(run_all(drills, options.lanes))
    print("", table(COLUMNS, map(cells, outcomes)), "", f"Transcripts: {TRANSCRIPTS}", sep="\n")
    return 1 if any(outcome.all_complaints for outcome in outcomes) else 0


if __name__ == "__main__":
    sys.exit(main())
