"""Finds and runs etcd's own programs."""

import asyncio
import ctypes
import os
import re
import shutil
import signal
import subprocess
from asyncio.subprocess import DEVNULL, Process
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Final

from msgspec import Struct

from etcdscope.core.runbooks.restore_versions import has_restore_command
from etcdscope.model.knowledge.version import Version, version_of
from etcdscope.tools.backup.results import BackupError

_VERSION_SECONDS: Final = 60.0
_PR_SET_PDEATHSIG: Final = 1


class InstalledProgram(Struct, frozen=True):
    """A program on PATH."""

    path: str
    version: Version

    def refused(self, objection: str) -> BackupError:
        return BackupError(f"{self.path} {'.'.join(map(str, self.version))} {objection}")


def find_etcd() -> InstalledProgram | None:
    """Blocks. Errors: BackupError."""
    return _find("etcd", "--version")


def find_restorer() -> InstalledProgram | None:
    """Return etcdutl, or else an etcdctl that still does its work. Blocks. Errors: BackupError."""
    for name in ("etcdutl", "etcdctl"):
        if (program := _find(name, "version")) and has_restore_command(name, program.version):
            return program
    return None


def _find(name: str, argument: str) -> InstalledProgram | None:
    if not (path := shutil.which(name)):
        return None
    printed = b""
    with suppress(OSError, subprocess.TimeoutExpired):
        printed = subprocess.run(
            (path, argument),
            capture_output=True,
            env=_environment(),
            check=False,
            timeout=_VERSION_SECONDS,
        ).stdout
    found = re.search(r"[Vv]ersion: (\S+)", printed.decode(errors="replace"))
    if not found or not (version := version_of(found[1])):
        raise BackupError(f"`{path} {argument}` prints no version.")
    return InstalledProgram(path, version)


def _environment() -> dict[str, str]:
    """On a member's host, variables such as ETCD_WAL_DIR point to the real member's files."""
    return {name: value for name, value in os.environ.items() if not name.startswith("ETCD")}


@asynccontextmanager
async def running(
    command: Sequence[str], log: Path, stdin: int = DEVNULL
) -> AsyncIterator[Process]:
    """Run a program that ends with this block, or with this process."""
    with log.open("wb") as output:
        process = await asyncio.create_subprocess_exec(
            *command,
            stdin=stdin,
            stdout=output,
            stderr=output,
            env=_environment(),
            preexec_fn=_die_with_parent(),
        )
    try:
        yield process
    finally:
        with suppress(ProcessLookupError):
            process.kill()
        await process.wait()


def _die_with_parent() -> Callable[[], object] | None:
    prctl = getattr(ctypes.CDLL(None), "prctl", None)  # Linux only
    return partial(prctl, _PR_SET_PDEATHSIG, int(signal.SIGKILL)) if prctl else None


def last_error(log: Path) -> str:
    lines = log.read_text(errors="replace").splitlines() or ["no output"]
    errors = [line for line in lines if re.search(r'^Error|^panic|"(fatal|panic)"| C \| ', line)]
    return (errors or lines)[-1][:400]
