"""Controls labs that run in the background: the functions behind `etcdscope lab …`.

`up` starts a daemon that runs the lab; the other functions send it requests over a Unix socket, one
JSON object a line each way. All of them block: inside an event loop, use `asyncio.to_thread`.

Errors: LabError only.
"""

import contextlib
import json
import os
import socket
import subprocess
import sys
import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Final, TypeVar

import msgspec

from etcdscope.model.records import replace
from etcdscope_lab import cleanup
from etcdscope_lab.hosts import Host
from etcdscope_lab.spec import LabError, LabSpec, LoadSpec
from etcdscope_lab.status import FaultStatus, LabStatus

T = TypeVar("T")

UP_S: Final = 120.0
ANSWER_S: Final = 120.0
DEFAULT: Final = "default"


def up(spec: LabSpec | None = None, *, name: str = DEFAULT) -> LabStatus:
    """Start a lab that runs until `down`; return when its cluster is ready."""
    cleanup.reap()
    if _answers(name):
        raise LabError(
            f"lab {name!r} is already running: stop it with lab down, or start another with --name"
        )
    spec = spec or LabSpec()
    if spec.directory:  # the daemon has another working directory
        spec = replace(spec, directory=spec.directory.resolve())
    log = cleanup.state_directory() / f"{name}.log"
    with (
        log.open("wb") as sink,
        subprocess.Popen(
            (sys.executable, "-m", "etcdscope_lab.daemon", name),
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=sink,
            env={**os.environ, "PYTHONPATH": os.pathsep.join(_paths())},
            start_new_session=True,
        ) as daemon,
    ):
        try:
            # The daemon closes its output when the lab is up. If Ctrl-C ended this command before
            # that, the daemon stops the lab.
            said, _ = daemon.communicate(spec.to_json().encode(), timeout=UP_S)
        except subprocess.TimeoutExpired:
            raise LabError(f"the lab did not start within {UP_S:.0f} s; see {log}") from None
    if not said:
        raise LabError(f"the lab stopped while starting; see {log}")
    return _read(said, LabStatus)


def status(*, name: str = DEFAULT) -> LabStatus:
    return _read(_ask(name, {"do": "status"}), LabStatus)


def host(where: str, *, name: str = DEFAULT) -> Host:
    """Return how to run a command on a member's node, or elsewhere."""
    return _read(_ask(name, {"do": "host", "where": where}), Host)


def fault(
    kind: str,
    *,
    member: str | None = None,
    options: Mapping[str, Any] | None = None,
    name: str = DEFAULT,
) -> FaultStatus:
    """Inject a fault (`faults.FAULTS` lists them); option values may be text."""
    request = {"do": "fault", "kind": kind, "member": member, "options": dict(options or {})}
    return _read(_ask(name, request), FaultStatus)


def heal(number: int | None = None, *, name: str = DEFAULT) -> LabStatus:
    """Undo one fault, or all, and wait until the cluster is healthy."""
    return _read(_ask(name, {"do": "heal", "number": number}), LabStatus)


def load(spec: LoadSpec | None, *, name: str = DEFAULT) -> LabStatus:
    """Replace the background load; None stops it."""
    wanted = msgspec.to_builtins(spec) if spec else None
    return _read(_ask(name, {"do": "load", "spec": wanted}), LabStatus)


def down(*, name: str = DEFAULT) -> None:
    """Stop the lab, wait for its daemon to exit, and remove what killed labs have left."""
    try:
        daemon = _read(_ask(name, {"do": "down"}), int)
        deadline = time.monotonic() + ANSWER_S
        while cleanup.started(daemon) is not None:
            if time.monotonic() > deadline:
                raise LabError(f"lab {name!r} does not stop: process {daemon} is still running")
            time.sleep(0.02)
    finally:
        cleanup.reap()


def running() -> Sequence[str]:
    """Return the names of the running labs."""
    names = sorted(path.stem for path in cleanup.state_directory().glob("*.sock"))
    return [name for name in names if _answers(name)]


def socket_path(name: str) -> Path:
    if not name.isascii() or not name.replace("-", "").isalnum() or len(name) > 30:
        raise LabError(f"lab name {name!r}: write up to 30 letters, digits and dashes")
    return cleanup.state_directory() / f"{name}.sock"


def _answers(name: str) -> bool:
    with contextlib.suppress(LabError):
        _ask(name, {"do": "ping"})
        return True
    return False


def _named(name: str) -> str:
    return "" if name == "default" else f" --name {name}"


def _ask(name: str, request: Mapping[str, Any]) -> bytes:
    path = socket_path(name)
    try:
        with socket.socket(socket.AF_UNIX) as connection:
            connection.settimeout(ANSWER_S)
            connection.connect(str(path))
            connection.sendall(json.dumps(request, default=str).encode() + b"\n")
            with connection.makefile("rb") as answers:
                said = answers.readline()
    except TimeoutError:
        raise LabError(f"lab {name!r} did not respond within {ANSWER_S:.0f} s") from None
    except OSError:
        raise LabError(
            f"lab {name!r} is not running; start it with `etcdscope lab up{_named(name)}`."
        ) from None
    if not said:
        raise LabError(f"lab {name!r} stopped before it responded")
    return said


def _read(said: bytes, kind: type[T]) -> T:
    answer = msgspec.json.decode(said)
    if "error" in answer:
        raise LabError(answer["error"])
    return msgspec.convert(answer["ok"], kind, dec_hook=lambda path, text: path(text))


def _paths() -> list[str]:
    """Return where this package is imported from: the daemon's working directory is another."""
    return [str(Path(__file__).parents[1]), *filter(None, [os.environ.get("PYTHONPATH")])]
