"""Installs a package of conda-forge into a folder of its own."""

import json
import shutil
import subprocess
from pathlib import Path

CLIENTS = ("micromamba", "mamba", "conda")
TIMEOUT_SECONDS = 900


class CondaError(Exception):
    """A package could not be installed; the message is a clause that says why."""


def create_environment(prefix: Path, package: str, constraint: str, path: str | None) -> str:
    """Install the package with the first client on `path`, and return the package's version."""
    client = next(filter(None, (shutil.which(name, path=path) for name in CLIENTS)), None)
    if client is None:
        raise CondaError(f"none of {', '.join(CLIENTS)} is installed")
    wanted = f"{package}{constraint}"
    argv = [client, "create", "--yes", "--quiet", "--prefix", str(prefix)]
    argv += ["--override-channels", "--channel", "conda-forge", wanted]
    try:
        subprocess.run(argv, check=True, capture_output=True, text=True, timeout=TIMEOUT_SECONDS)
    except subprocess.TimeoutExpired:
        raise CondaError(f"{client} timed out after {TIMEOUT_SECONDS} s") from None
    except subprocess.CalledProcessError as error:
        reason = error.stderr.strip().rpartition("\n")[2] or "no message"
        raise CondaError(f"{wanted} could not be installed: {reason}") from None
    (record,) = (prefix / "conda-meta").glob(f"{package}-[0-9]*.json")
    return str(json.loads(record.read_text())["version"])
