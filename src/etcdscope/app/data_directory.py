"""The agent's data directory without --data-dir, and how other commands find it.

The port tells the agents of one user apart, since it stays the same across restarts.
"""

import os
import socket
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from itertools import count, takewhile
from pathlib import Path
from typing import Final

from msgspec import Struct

from etcdscope.agent.store.database import FILE as HISTORY_FILE
from etcdscope.inputs.errors import NoHomeError, SettingsError, reason_of
from etcdscope.inputs.paths import expand_path, state_directory, unit_state_directory
from etcdscope.model.text.formatting import join_with_and

DEFAULT_PORT: Final = "2390"
# The StateDirectory of the systemd unit, which root can read too.
SERVICE_DIRECTORY: Final = Path("/var/lib/etcdscope")
# It has the address and the certificate's path of the last agent, and is locked while one runs.
_CLAIM_FILE: Final = "listen"


class DataDirectory(Struct, frozen=True):
    """``problem``: why there is none. ``listening``: call it once the agent listens."""

    path: Path | None
    problem: str = ""
    listening: Callable[[], None] = lambda: None


class AgentListener(Struct, frozen=True):
    """An agent's --listen and --listen-cert."""

    listen: str
    cert: Path | None = None


class _UsedDirectory(Struct, frozen=True):
    path: Path
    listener: AgentListener
    is_running: bool
    has_history: bool

    @property
    def port(self) -> str:
        return _port_of(self.listener.listen) or DEFAULT_PORT


@contextmanager
def data_directory(given: Path | None, listener: AgentListener) -> Iterator[DataDirectory]:
    """Yield the given directory, or else reserve the default one for the agent at this address.

    An agent without one still monitors. Errors: ``SettingsError`` if that agent already runs.
    """
    with ExitStack() as stack:
        try:
            directory = DataDirectory(expand_path(given)) if given else _claim(listener, stack)
        except NoHomeError as error:
            directory = DataDirectory(None, str(error))
        except OSError as error:
            # The store refuses a directory that the user has chosen, and says what to change.
            chosen = unit_state_directory()
            problem = "" if chosen else f"{error.filename}: {reason_of(error)}"
            directory = DataDirectory(chosen, problem)
        yield directory


def _claim(listener: AgentListener, stack: ExitStack) -> DataDirectory:
    listen, port = listener.listen, _port_of(listener.listen)
    state_directory().mkdir(mode=0o700, parents=True, exist_ok=True)
    existing = takewhile(Path.is_dir, _directories(port))
    own = [one for one in existing if port != "0" and _listener(one).listen == listen]
    for directory in own or _directories(port):
        directory.mkdir(mode=0o700, exist_ok=True)
        claim = stack.enter_context((directory / _CLAIM_FILE).open("ab")).fileno()
        if _lock(claim, os.F_TLOCK):
            return DataDirectory(directory, listening=partial(_record, claim, listener))
    raise SettingsError(
        f"another agent already runs with the data directory {directory}: stop it, or give this one"
        + (
            " another --data-dir."
            if unit_state_directory()
            else f" another --listen than {listen}."
        )
    )


def _used_directories() -> list[_UsedDirectory]:
    """Return the default directories that this user can read."""
    directories = [SERVICE_DIRECTORY]
    with suppress(OSError, NoHomeError):
        state = state_directory()
        directories = [state, *sorted(state.glob("port-*")), SERVICE_DIRECTORY]
    return [
        _UsedDirectory(
            one, _listener(one), _is_claimed(one), os.access(one / HISTORY_FILE, os.R_OK)
        )
        for one in dict.fromkeys(directories)
    ]


def running_agent() -> AgentListener | None:
    """Return the agent on the default port, or else the only one with a default directory."""
    running = [one for one in _used_directories() if one.is_running and one.port != "0"]
    usual = [one for one in running if one.port == DEFAULT_PORT]
    if len(usual or running) != 1 or (not usual and _default_port_is_open()):
        return None
    listener = (usual or running)[0].listener
    return listener if listener.listen else None


def _default_port_is_open() -> bool:
    """An agent with --data-dir, or another user's, leaves no trace in the default directories."""
    with suppress(OSError), socket.create_connection(("127.0.0.1", int(DEFAULT_PORT)), timeout=1):
        return True
    return False


def running_history(listen: str) -> Path | None:
    """Return the default directory of the agent that runs at this address's port, if any."""
    found = [
        one.path
        for one in _used_directories()
        if one.is_running and one.has_history and one.port == _port_of(listen)
    ]
    return found[0] if len(found) == 1 else None


def default_history(listen: str | None = None) -> Path | None:
    """Return the directory of the agent with this address's port, or else of the only agent.

    A running agent comes first, and of several the one on the default port. Errors:
    ``SettingsError`` if that leaves several.
    """
    found = [one for one in _used_directories() if one.has_history]
    found = [one for one in found if not listen or one.port == _port_of(listen)]
    running = [one for one in found if one.is_running]
    found = [one for one in running if one.port == DEFAULT_PORT] or running or found
    if len(found) > 1:
        directories = join_with_and(str(one.path) for one in found)
        raise SettingsError(f"there are histories in {directories}: choose one with --data-dir.")
    return found[0].path if found else None


def _port_of(listen: str) -> str:
    port = listen.rpartition(":")[2]
    return port if port.isdecimal() else ""


def _directories(port: str) -> Iterator[Path]:
    """Yield the directories for a port. Agents at different addresses can have the same port."""
    yield state_directory() if port == DEFAULT_PORT or unit_state_directory() else _named(port)
    if not unit_state_directory():
        yield from (_named(f"{port}.{number}") for number in count(2))


def _named(port: str) -> Path:
    return state_directory() / f"port-{port}"


def _listener(directory: Path) -> AgentListener:
    try:
        listen, _, cert = os.fsdecode((directory / _CLAIM_FILE).read_bytes()).partition("\n")
    except OSError:
        return AgentListener("")
    return AgentListener(listen, Path(cert) if cert else None)


def _record(descriptor: int, listener: AgentListener) -> None:
    cert = listener.cert.absolute() if listener.cert else ""
    with suppress(OSError):  # the disk may be full
        os.ftruncate(descriptor, 0)
        os.pwrite(descriptor, os.fsencode(f"{listener.listen}\n{cert}"), 0)


def _is_claimed(directory: Path) -> bool:
    try:
        with (directory / _CLAIM_FILE).open("rb") as claim:
            return not _lock(claim.fileno(), os.F_TEST)
    except OSError:
        return False


def _lock(descriptor: int, command: int) -> bool:
    """Take or test the lock, and return whether it was free. Unlike flock, lockf can test."""
    os.lseek(descriptor, 0, os.SEEK_SET)
    try:
        os.lockf(descriptor, command, 0)
    except (BlockingIOError, PermissionError):
        return False
    return True
