"""Removes the directories, cgroups and mounts of a lab, even if the lab is killed.

Each lab writes them to a file, the cleanup record, before it creates them. A lab that stops
normally removes them itself. If it is killed (`kill -9`), the kernel ends its child processes and
network namespaces, and the *janitor* removes the rest: a shell of one megabyte that waits for the
end of the lab and then runs this file. `reap`, at the start of the next lab, removes what is left.

This file is also a program, `python -I cleanup.py RECORD`: it imports the standard library only.
"""

import asyncio
import contextlib
import fcntl
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import AsyncIterator, Callable
from pathlib import Path
from typing import Any, Final

# Environment variable of every child process: identifies it even after its parent has exited.
MARK: Final = "ETCDSCOPE_LAB"
TIMEOUT_S: Final = 5.0


def state_directory() -> Path:
    """Return the directory for records and sockets of this user's labs; mode 0700."""
    runtime = os.environ.get("XDG_RUNTIME_DIR")
    base = Path(runtime) if runtime else Path(tempfile.gettempdir())
    path = base / ("etcdscope-lab" if runtime else f"etcdscope-lab-{os.geteuid()}")
    path.mkdir(mode=0o700, parents=True, exist_ok=True)
    if path.is_symlink() or path.stat().st_uid != os.geteuid():
        raise PermissionError(f"{path} belongs to another user: set XDG_RUNTIME_DIR")
    path.chmod(0o700)
    return path


@contextlib.asynccontextmanager
async def exclusive() -> AsyncIterator[None]:
    """Hold a lock over all labs of this user, e.g. while choosing a free subnet."""
    with (state_directory() / "lock").open("w") as lock:
        # Polled, because a blocking flock would stop the event loop of two labs in one process.
        while not _locked(lock.fileno()):  # noqa: ASYNC110 (flock has no event)
            await asyncio.sleep(0.01)
        yield


def _locked(file: int) -> bool:
    try:
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True


class CleanupRecord:
    """The file that lists the owner process, directories, cgroups and mounts of one lab."""

    def __init__(self, lab_id: str) -> None:
        self.lab_id = lab_id
        self.path = state_directory() / f"{lab_id}.json"
        self._record: dict[str, Any] = {
            "lab": lab_id,
            "owner": _identity(os.getpid()),
            "directories": [],
            "cgroups": [],
            "mounts": [],
        }
        self._write()

    def add_directory(self, path: Path) -> None:
        self._record["directories"].append(str(path))
        self._write()

    def add_cgroup(self, path: Path) -> None:
        self._record["cgroups"].append(str(path))
        self._write()

    def add_mount(self, path: Path) -> None:
        self._record["mounts"].append(str(path))
        self._write()

    def remove_all(self) -> None:
        """Remove everything in the record, and the record itself."""
        _remove(self._record)
        self.path.unlink(missing_ok=True)

    def _write(self) -> None:
        draft = self.path.with_suffix(".draft")
        draft.write_text(json.dumps(self._record))
        draft.replace(self.path)


class Janitor:
    """A shell that waits for a word from the lab; end of input without one means it was killed."""

    def __init__(self, record: CleanupRecord) -> None:
        wait = 'read -r word || exec "$@"'
        program = (sys.executable, "-I", __file__, str(record.path))
        self._shell = subprocess.Popen(
            ("sh", "-c", wait, "janitor", *program),
            stdin=subprocess.PIPE,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            start_new_session=True,  # survives a signal to our process group
        )

    def dismiss(self) -> None:
        """End the janitor: the lab has cleaned up."""
        with contextlib.suppress(subprocess.TimeoutExpired, BrokenPipeError):
            self._shell.communicate(b"done\n", timeout=TIMEOUT_S)


def reap() -> list[str]:
    """Remove what killed labs of this user have left; return their ids."""
    return [path.stem for path in sorted(state_directory().glob("*.json")) if _reap(path)]


def _reap(path: Path) -> bool:
    try:
        record = json.loads(path.read_text())
    except (FileNotFoundError, ValueError):  # another process was faster
        return False
    if _may_live(record["owner"]):
        return False
    _remove(record)
    path.unlink(missing_ok=True)
    return True


def _remove(record: dict[str, Any]) -> None:
    _end_processes(record["lab"])
    for mount in record.get("mounts", ()):
        if os.path.ismount(mount):
            umount = shutil.which("umount", path="/usr/bin:/bin:/usr/sbin:/sbin") or "umount"
            subprocess.run([umount, "--lazy", mount], check=False)
    for cgroup in reversed(record["cgroups"]):  # children first
        _retry(cgroup, os.rmdir)
    for directory in record["directories"]:
        _retry(directory, lambda path: shutil.rmtree(path, ignore_errors=True))


def _end_processes(lab_id: str) -> None:
    """Kill every process that has the lab's id in its environment."""
    deadline = time.monotonic() + TIMEOUT_S
    while (left := _marked(lab_id)) and time.monotonic() < deadline:
        for pid in left:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        time.sleep(0.02)


def _marked(lab_id: str) -> list[int]:
    mark = f"{MARK}={lab_id}".encode()
    found = []
    for process in Path("/proc").glob("[0-9]*"):
        if process.name == str(os.getpid()):
            continue
        with contextlib.suppress(OSError):
            if mark in (process / "environ").read_bytes().split(b"\0"):
                found.append(int(process.name))
    return found


def _retry(path: str, remove: Callable[[str], object]) -> None:
    """Processes that were killed hold cgroups, and write files, for a few more milliseconds."""
    deadline = time.monotonic() + TIMEOUT_S
    while os.path.lexists(path) and time.monotonic() < deadline:
        with contextlib.suppress(OSError):
            remove(path)
        time.sleep(0 if not os.path.lexists(path) else 0.05)


def _identity(pid: int) -> dict[str, Any]:
    """Return what identifies a process: pids are reused."""
    return {
        "pid": pid,
        "started": started(pid),
        "boot": Path("/proc/sys/kernel/random/boot_id").read_text().strip(),
        "pid_namespace": str(Path("/proc/self/ns/pid").readlink()),
    }


def _may_live(owner: dict[str, Any]) -> bool:
    here = _identity(os.getpid())
    if owner["boot"] != here["boot"]:
        return False
    if owner["pid_namespace"] != here["pid_namespace"]:
        return (
            True  # another container with the same temporary directory: its processes are invisible
        )
    return bool(started(owner["pid"]) == owner["started"])


def started(pid: int) -> int | None:
    """Return its start in clock ticks since boot; None for a zombie or no process."""
    try:
        stat = Path(f"/proc/{pid}/stat").read_text()
    except OSError:
        return None
    state, *rest = stat.rpartition(")")[2].split()
    return None if state in "ZX" else int(rest[18])


def clean_up_after(path: Path) -> None:
    """Run by the janitor: the lab's pipe closes a moment before its process is gone."""
    deadline = time.monotonic() + TIMEOUT_S
    while not _reap(path) and path.exists() and time.monotonic() < deadline:
        time.sleep(0.01)


if __name__ == "__main__":
    clean_up_after(Path(sys.argv[1]))
