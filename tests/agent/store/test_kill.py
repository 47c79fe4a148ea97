"""The end of the process, at any moment, and a disk that really is full."""

import os
import random
import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import apsw
import pytest
from tests.agent.store.evaluations import Cluster

from etcdscope.agent.store.archive import Archive
from etcdscope.agent.store.charts import Wanted
from etcdscope.agent.store.database import FILE
from etcdscope.agent.store.history import History
from etcdscope.model.protocols import StoreError

pytestmark = pytest.mark.system

ROOT = Path(__file__).parents[3]
TIMES = 8


@contextmanager
def _writing(directory: Path) -> Iterator[subprocess.Popen[str]]:
    command = [sys.executable, "-m", "tests.agent.store.writing", str(directory)]
    with subprocess.Popen(command, cwd=ROOT, stdout=subprocess.PIPE, text=True) as process:
        try:
            yield process
        finally:
            process.kill()


def _last_printed(process: subprocess.Popen[str], lines: int) -> int:
    """Return the number after so many lines."""
    assert process.stdout is not None
    return int([process.stdout.readline() for _ in range(lines)][-1])


@pytest.mark.sampled(3)
@pytest.mark.parametrize("time", range(TIMES))
async def test_kill_9_loses_nothing_that_was_written(tmp_path: Path, time: int) -> None:
    chance = random.Random(time)
    with _writing(tmp_path) as process:
        before = _last_printed(process, chance.randint(1, 400))
        process.kill()
        rest, _ = process.communicate()
    whole = [line for line in rest.splitlines(keepends=True) if line.endswith("\n")]
    written = int(whole[-1]) if whole else before

    connection = apsw.Connection(str(tmp_path / FILE))
    assert connection.pragma("integrity_check") == "ok"
    connection.close()
    async with History.open(tmp_path) as history:
        kept = [evaluation async for evaluation in history.archive.evaluations("c", 0, 1e12)]
        assert not history.health().notice

    assert written <= len(kept) <= written + 4
    assert kept == Cluster(seed=7).take(len(kept))


async def test_another_process_reads_while_the_first_writes(tmp_path: Path) -> None:
    with _writing(tmp_path) as process:
        before = _last_printed(process, 20)
        async with Archive.open(tmp_path) as archive:
            evaluations = [evaluation async for evaluation in archive.evaluations("c", 0, 1e12)]
            wanted = Wanted(Cluster(seed=7).ids[0], "committed_index")
            span = evaluations[0].now, evaluations[-1].now
            [points] = await archive.charts("c", [wanted], *span, 5)
        after = _last_printed(process, 20)

    assert before <= len(evaluations)
    assert after > before
    assert evaluations == Cluster(seed=7).take(len(evaluations))
    assert (points.value == points.value).any()


def _fill(ballast: Path) -> None:
    with ballast.open("wb", buffering=0) as file, suppress(OSError):
        while True:
            file.write(bytes(4096))


@contextmanager
def _mounted(directory: Path, options: str) -> Iterator[Path]:
    place = directory / "disk"
    place.mkdir()
    mount = shutil.which("mount")
    if os.geteuid() or mount is None:
        pytest.skip("needs root, to mount a small disk")
    command = [mount, "-t", "tmpfs", "-o", options, "tmpfs", str(place)]
    if subprocess.run(command, check=False, capture_output=True).returncode:
        pytest.skip("may not mount here")
    try:
        yield place
    finally:
        subprocess.run(["umount", "-l", str(place)], check=True)


async def test_real_full_disk_is_reported_and_recovers(tmp_path: Path) -> None:
    judged = Cluster().take(4 * 60)
    with _mounted(tmp_path, "size=2m") as disk:
        async with History.open(disk) as history:
            for evaluation in judged[:80]:
                history.append("c", evaluation)
            await history.flush()
            ballast = disk / "ballast"
            _fill(ballast)
            for evaluation in judged[80:]:
                history.append("c", evaluation)
                await history.flush()
            full = history.health()
            ballast.unlink()
            await history.flush()

            assert full.failing_since is not None
            assert full.failing_since >= judged[80].now
            assert "no space left" in full.last_error
            assert history.health().failing_since is None
            assert [
                evaluation async for evaluation in history.archive.evaluations("c", 0, 1e12)
            ] == judged


async def test_read_only_data_directory(
    tmp_path: Path,
) -> None:
    with (
        _mounted(tmp_path, "size=1m,ro") as disk,
        pytest.raises(StoreError, match="Read-only file system"),
    ):
        async with History.open(disk):
            pass
