"""etcdscope on real clusters with real faults.

    python -m bench.faults                                  # every fault, once
    python -m bench.faults --only 'leader-*' healthy --soak 60
    python -m bench.faults --seed 7                         # the same members, moments, clusters
    python -m bench.faults --report                         # tables of what is there, run nothing
    python -m bench.faults --report --again                 # what was recorded, by today's code
    python -m bench.faults --report --accept                # commit its figures of precision

A run that was interrupted goes on where it was when it is called again with the same --out.
It fails where precision (pages a fault, first page right, pages after healing …) is worse than
in precision.json, in the same rows.
README.md says what counts as named, and docs/benchmarks.md what was found.
"""

import argparse
import asyncio
import contextlib
import json
import os
import platform
import random
import signal
import sys
import tempfile
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from bench.faults.again import judged_again
from bench.faults.book import Book
from bench.faults.campaign import Campaign
from bench.faults.facts import Trial, to_json
from bench.faults.plan import Wanted, jobs, known
from bench.faults.precision import Precision, calm, load, measured, save, worse
from bench.faults.report import OURS, page, results, scored
from bench.faults.score import broken_promise
from bench.faults.specs import SERIES, VARIANTS
from bench.faults.table import FAULTS
from bench.faults.trial import Company, Schedule
from bench.faults.works import WORKS
from etcdscope.model.records import replace
from etcdscope_lab.programs import ProgramMissing
from etcdscope_lab.spec import LabError


def arguments(words: Sequence[str] | None = None) -> argparse.Namespace:
    """Read the command line."""
    parser = argparse.ArgumentParser(
        prog="bench.faults", description=__doc__, formatter_class=argparse.RawTextHelpFormatter
    )
    add = parser.add_argument
    add("--only", nargs="+", default=[], help="ids or patterns; or faults, works, healthy")
    add("--skip", nargs="+", default=[], help="the same, to leave out")
    add("--sample", type=int, metavar="COUNT", help="so many faults, drawn by the seed")
    add("--repeats", type=int, default=1, help="trials a fault")
    add("--soak", type=float, default=10.0, metavar="MINUTES", help="of the healthy run")
    add("--window", type=float, metavar="SECONDS", help="how long each fault lasts, at the most")
    add("--whole", action="store_true", help="let a fault last its window, although it was named")
    add("--warm", type=float, metavar="SECONDS", help="of looking on before anything is done")
    add("--recovery", type=float, metavar="SECONDS", help="of looking on after the healing")
    add("--etcd", default=SERIES, metavar="SERIES", help="of the clusters, as 3.7")
    add("--seed", type=int, help="draws members, moments, load and clusters; 0: as written")
    add("--variant", nargs="+", default=[], choices=VARIANTS, help="of every cluster")
    add("--remote", action="store_true", help="hide the members' processes and logs")
    add("--record", action="store_true", help="record each trial; check that a replay agrees")
    add("--budget", type=float, metavar="SECONDS", help="begin no trial that would end later")
    add("--out", type=Path, default=Path("build/bench-faults"), help="folder of the results")
    add("--list", action="store_true", help="print the ids, run nothing")
    add("--report", action="store_true", help="print the tables of what is there, run nothing")
    add("--again", action="store_true", help="judge the recordings with the present code")
    add("--accept", action="store_true", help="write these figures of precision to precision.json")
    return parser.parse_args(words)


def listing() -> str:
    """Return all ids with what they mean."""
    lines = [
        f"{row.id:24} {row.spec:17} "
        + " + ".join(f"{h.fault or 'from the start'} {h.target}".strip() for h in row.harms)
        for row in FAULTS
    ]
    lines += [f"{work.id:24} {work.spec:17} {work.do.__doc__}" for work in WORKS]
    return "\n".join(lines)


def versions(book: Book) -> dict[str, Any]:
    """Return under which circumstances the figures were taken."""
    trials = book.valid
    seen = [(name, one) for trial in trials for name, one in trial.observers.items()]
    return {
        "observers": {name: sorted({o.version for n, o in seen if n == name}) for name, _ in seen},
        "etcd": sorted({trial.etcd for trial in trials}),
        "python": platform.python_version(),
        "platform": platform.platform(),
        "cores": os.cpu_count(),
        "load_average": [round(f((t.load for t in trials), default=0.0), 1) for f in (min, max)],
        "begun": datetime.fromtimestamp(
            min((trial.started for trial in trials), default=0.0), UTC
        ).isoformat(timespec="minutes"),
    }


def how(found: Mapping[str, Any]) -> str:
    """Return the same in words."""
    seen = "; ".join(f"{name} {', '.join(v)}" for name, v in found["observers"].items())
    low, high = found["load_average"]
    return (
        f"{seen or 'nothing was run'}; etcd {', '.join(found['etcd'])};"
        f" Python {found['python']}, {found['platform']}, {found['cores']} cores,"
        f" load average {low} to {high}; begun {found['begun']}."
    )


def write(book: Book) -> str:
    """Write results.md and results.json; return the former."""
    found = versions(book)
    text = page(FAULTS, book.trials, how(found))
    (book.folder / "results.md").write_text(text)
    facts = {
        "versions": found,
        "scores": scored(FAULTS, book.trials),
        "trials": [to_json(trial) for trial in book.trials],
    }
    (book.folder / "results.json").write_text(json.dumps(facts, indent=1))
    return text


def seed_of(given: int | None, book: Book) -> int:
    """Return the seed that was given, or that of a run that goes on, or a new one."""
    if given is not None:
        return given
    return book.trials[-1].seed if book.trials else random.randrange(1, 10_000)


async def campaign(asked: argparse.Namespace, book: Book) -> bool:
    """Run what is wanted and not there yet; True when nothing is left to do."""
    loop = asyncio.get_running_loop()
    task = asyncio.current_task()
    assert task
    loop.add_signal_handler(signal.SIGTERM, task.cancel)
    pace = Schedule()
    pace = replace(pace, window=asked.window, warm=asked.warm or pace.warm)
    pace = replace(pace, recovery=asked.recovery or pace.recovery, whole=asked.whole or pace.whole)
    recordings = book.folder / "recordings" if asked.record else None
    if recordings:
        recordings.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory(prefix="etcdscope-bench-") as folder:
        company = Company(Path(folder), recordings=recordings, remote=asked.remote)
        only, skip = tuple(asked.only), tuple(asked.skip)
        seed = seed_of(asked.seed, book)
        if asked.sample:
            only += tuple(
                random.Random(seed).sample(sorted(row.id for row in FAULTS), asked.sample)
            )
        wanted = Wanted(only, skip, asked.repeats, asked.soak, seed, tuple(asked.variant))
        todo = jobs(wanted, book.times(), company, pace)
        minutes = sum(job.seconds for job in todo) / 60
        print(
            f"{len(todo)} trials to go, about {minutes:.0f} min, --seed {wanted.seed}", flush=True
        )

        def say(line: str) -> None:
            print(line, flush=True)

        return await Campaign(todo, book, say, asked.budget or float("inf"), asked.etcd).run()


def precision(trials: Sequence[Trial]) -> dict[str, Precision]:
    return measured(results(FAULTS, trials), trials)


def broken_promises(trials: Sequence[Trial]) -> list[str]:
    """Return the rows that keep their promise in fewer than four of five trials."""
    found = []
    for row in FAULTS:
        outcomes = [broken_promise(row, one, OURS) for one in trials if one.id == row.id]
        broken = [why for why in outcomes if why]
        if 5 * len(broken) > len(outcomes):
            found.append(f"{row.id}, {len(broken)} of {len(outcomes)} trials: {broken[0]}")
    return found


def main() -> int:
    """Do what was asked for.

    Exit code 1: a replay differs, an observer died, or precision is worse than committed.
    """
    asked = arguments()
    if asked.list:
        print(listing())
        return 0
    if unknown := [one for one in (*asked.only, *asked.skip) if not known(one)]:
        print(f"bench.faults: {', '.join(unknown)}: no such id; --list prints all", file=sys.stderr)
        return 64
    book = Book(asked.out)
    whole = True
    if not asked.report:
        try:
            whole = asyncio.run(campaign(asked, book))
        except (KeyboardInterrupt, asyncio.CancelledError):
            whole = False
        except (LabError, ProgramMissing) as error:
            print(f"bench.faults: {error}", file=sys.stderr)
            return 1
    return conclude(asked, book, whole=whole)


def conclude(asked: argparse.Namespace, book: Book, *, whole: bool) -> int:
    """Print the tables, compare or commit the precision, and return the exit code."""
    if asked.again:
        book.trials = [judged_again(trial, book.folder / "recordings") for trial in book.trials]
    with contextlib.suppress(BrokenPipeError):
        print(write(book))
        if not whole:
            print(f"Not all was run: the same command goes on from {asked.out}.")
    got_worse = [] if asked.accept else worse(precision(book.trials), load())
    got_worse += broken_promises(book.valid)
    for sentence in got_worse:
        print(f"Worse than committed: {sentence}")
    if asked.accept:
        save(precision(calm(book.trials)))
    bad = [t for t in book.valid if t.replay is False or any(s.died for s in t.observers.values())]
    return 1 if bad or got_worse else 0


if __name__ == "__main__":
    sys.exit(main())
