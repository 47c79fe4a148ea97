"""The CPU for all charts of 30 days, beside that of 0.4.0: ``python -m bench.long_charts``.

The history is an hour of a generated cluster of three members, repeated for a month, in the format
of 0.4.0. That release's code, taken from git, draws it first. The present code then migrates it,
and draws it too. Each uses the step that its API takes by default.
"""

import os
import subprocess
import sys
import tempfile
import time
from contextlib import closing
from pathlib import Path
from string import Template

from tests.agent.store.evaluations import Cluster
from tests.agent.store.weeks import DAY, HOUR, write_history

from etcdscope.agent.store import summaries
from etcdscope.agent.store.database import FILE, open_for_writing, rows, transaction
from etcdscope.agent.views.chart_data import usual_step
from etcdscope.model.records import replace
from etcdscope.ui.web.history import DEFAULT_POINTS

RELEASE = "c19ed1b7"
ROOT = Path(__file__).parent.parent
END = 20_800 * DAY
# This runs under both versions. It prints CPU seconds and the number of lines.
_DRAW = """
import asyncio, pathlib, sys, time
from etcdscope.$store import archive
from etcdscope.$views.chart_data import TimeSpan, draw_history
from etcdscope.$views.charts import CHARTS

async def main(source, directory, *span):
    assert archive.__file__.startswith(source), archive.__file__
    async with archive.Archive.open(pathlib.Path(directory)) as opened:
        began = time.process_time()
        drawn = await draw_history(CHARTS, TimeSpan(*map(float, span)), {}, opened, ["c"])
        print(time.process_time() - began, sum(len(chart.lines) for chart in drawn))

asyncio.run(main(*sys.argv[1:]))
"""


def charts_cpu(directory: Path, days: int = 30) -> tuple[float, float]:
    """Return the CPU seconds now and in 0.4.0. ``directory``: for temporary files."""
    seconds = days * DAY
    directory.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=directory.resolve()) as temporary:
        place = Path(temporary)
        _write_old_history(place, days)
        before, old_lines = _draw(_released_source(place), place, seconds, seconds / DEFAULT_POINTS)
        _migrate(place)
        now, lines = _draw(ROOT / "src", place, seconds, usual_step(seconds, DEFAULT_POINTS))
    assert lines >= old_lines > 0
    return now, before


def _write_old_history(directory: Path, days: int) -> None:
    cluster = Cluster(start=END - HOUR)
    evaluations = (cluster.evaluation() for _ in range(4 * (HOUR - 1)))
    write_history(directory, "c", (replace(r, at=e.now) for e in evaluations for r in e.readings))
    with closing(open_for_writing(directory / FILE)) as file, transaction(file):
        hour = rows(file, "SELECT series, chunk, data FROM sample")
        copies = ((s, chunk - age, data) for s, chunk, data in hour for age in range(1, days * 24))
        file.executemany("INSERT INTO sample VALUES (?, ?, ?)", copies)
        file.execute("DROP TABLE summary; DROP TABLE summary_due; PRAGMA user_version = 4")


def _released_source(directory: Path) -> Path:
    packed = subprocess.check_output(("git", "archive", RELEASE, "src"), cwd=ROOT)
    subprocess.run(("tar", "-x", "-C", directory), input=packed, check=True)
    return directory / "src"


def _migrate(directory: Path) -> None:
    """Summarize all but the last two hours, which a running agent may still have to do."""
    began, until = time.process_time(), END // HOUR - 2
    with closing(open_for_writing(directory / FILE)) as file:
        opened, steps = time.process_time(), 0
        while done := len([*summaries.update(file, [1], until, 0, lambda: None)]):
            steps += done
    print(
        f"Migration: {opened - began:.2f} CPU s at the start, then"
        f" {time.process_time() - opened:.0f} CPU s in {steps} steps.",
        file=sys.stderr,
    )


def _draw(source: Path, directory: Path, seconds: float, step: float) -> tuple[float, int]:
    is_present = source == ROOT / "src"
    store, views = ("agent.store", "agent.views") if is_present else ("store", "surfaces.view")
    program = Template(_DRAW).substitute(store=store, views=views)
    command = (
        sys.executable,
        "-c",
        program,
        *map(str, (source, directory, END - seconds, END, step)),
    )
    environment = os.environ | {"PYTHONPATH": str(source)}
    cpu, lines = subprocess.check_output(command, env=environment).split()
    return float(cpu), int(lines)


def main() -> None:
    days = int(sys.argv[1]) if len(sys.argv) > 1 else 30
    now, before = charts_cpu(Path(tempfile.gettempdir()), days)
    print(f"All charts for {days} days: {now:.2f} CPU s, {before:.1f} in 0.4.0: {now / before:.1%}")


if __name__ == "__main__":
    main()
