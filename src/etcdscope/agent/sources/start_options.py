"""Reads the members' start options and data directories for the ``upgrade`` command.

/debug/vars shows the command line of any member. A member's environment and files can only be read
on its own machine, through /proc.
"""

from collections.abc import Iterable, Sequence
from pathlib import Path
from posixpath import basename

import msgspec
from msgspec import Struct

from etcdscope.agent.sources.pages import PageFetcher, fetch_page
from etcdscope.agent.sources.procfs.command import configured_directories, parse_variables
from etcdscope.agent.sources.procfs.files import Files
from etcdscope.agent.sources.procfs.storage import resolve_data_paths
from etcdscope.agent.sources.raft_status import MAX_BYTES
from etcdscope.clients.etcd.bolt.file import HASH_BYTES, FileError
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.stored_members import stored_members
from etcdscope.clients.etcd.v2data import v2_data
from etcdscope.clients.kubernetes import objects
from etcdscope.inputs.age import Identities
from etcdscope.inputs.packed import HEAD_BYTES, packing_of
from etcdscope.model.records import replace
from etcdscope.model.values.start import StartOptions, StoredMembers, V2Data

# The root of the v2 API may have many keys, but the response omits their values.
_MAX_V2_BYTES = 8 << 20


_ENVIRONMENT = "environment"


class StoredFiles(Struct, frozen=True):
    """The contents of data directories and snapshots. ``notes`` describe any read errors."""

    members: tuple[StoredMembers, ...] = ()
    v2: tuple[V2Data, ...] = ()
    notes: tuple[str, ...] = ()


class _Vars(Struct):
    cmdline: list[str] = []


class _V2Key(Struct):
    key: str = ""
    nodes: "list[_V2Key]" = []


class _V2Response(Struct):
    node: _V2Key


async def fetch_start_options(http: PageFetcher, url: str) -> StartOptions | None:
    """Return the options from /debug/vars, or None if the page is not served."""
    argv = await fetch_command_line(http, url)
    return _parse_options(argv, "/debug/vars") if argv else None


async def fetch_command_line(http: PageFetcher, url: str) -> list[str]:
    """Return the words from /debug/vars, which may hold secrets; none if it is not served."""
    try:
        response = await fetch_page(http, url, MAX_BYTES)
        return msgspec.json.decode(response.body, type=_Vars).cmdline
    except (EtcdError, ValueError, RecursionError):
        return []


async def fetch_v2_keys(http: PageFetcher, url: str) -> tuple[str, ...]:
    """Return the keys at the root of the v2 API, or no keys if the API is not served."""
    try:
        response = await fetch_page(http, url, _MAX_V2_BYTES)
        root = msgspec.json.decode(response.body, type=_V2Response).node
    except (EtcdError, ValueError, RecursionError):
        return ()
    return tuple(node.key for node in root.nodes)


def _parse_options(argv: Sequence[str], source: str) -> StartOptions:
    """Parse the flags if the program is etcd. k3s has its own flags and writes etcd's to a file."""
    is_etcd = basename(argv[0]).startswith("etcd")
    flags = dict(objects.flags(argv[1:])) if is_etcd else {}
    return StartOptions(flags, program=argv[0], source=source)


def options_of(argv: Sequence[str], environ: Iterable[str], source: str) -> StartOptions:
    """``environ``: the variables as NAME=VALUE."""
    flags = [f"--{name}={value}" for name, value in parse_variables(environ).items()]
    return replace(_parse_options(argv, source), variables=dict(objects.flags(flags)))


class LocalMember:
    """A member that runs on this machine. Its methods block."""

    def __init__(self, member: str, pid: int, files: Files | None = None) -> None:
        self._member = member
        self._pid = pid
        self._files = files or Files()

    def options(self) -> StartOptions | None:
        """Return the flags and environment variables, or None if the process has exited."""
        argv = _split_on_nul(self._files.of(self._pid, "cmdline"))
        if not argv:
            return None
        environ = _split_on_nul(self._files.of(self._pid, "environ", _ENVIRONMENT))
        if _ENVIRONMENT in self._files.denied:
            return _parse_options(argv, "/proc")
        return options_of(argv, environ, "/proc")

    def files(self) -> StoredFiles:
        """Read the member's data directory."""
        directories = resolve_data_paths(
            self._files, self._pid, configured_directories(self._files, self._pid)
        )
        if not directories.data:
            return StoredFiles()
        return read_directory(Path(directories.data), Path(directories.wal), self._member)


def is_snapshot(path: Path) -> bool:
    """Return whether a file is packed or ends in a checksum, which a live database does not."""
    if not path.is_file():
        return False
    with path.open("rb") as file:
        return bool(packing_of(file.read(HEAD_BYTES))) or path.stat().st_size % 512 == HASH_BYTES


def read_files(path: Path, identities: Identities = ()) -> StoredFiles:
    """Read a snapshot or a data directory. The path of a member's database means its directory."""
    if path.is_dir():
        return read_directory(path)
    if path.match("member/snap/db"):
        return read_directory(path.parents[2])
    return StoredFiles((stored_members(path, identities=identities),))


def read_directory(data: Path, wal: Path | None = None, member: str = "") -> StoredFiles:
    """Return the members and v2 data in a data directory. Read errors become notes."""
    notes: list[str] = []
    stored: tuple[StoredMembers, ...] = ()
    v2: tuple[V2Data, ...] = ()
    try:
        stored = (stored_members(data / "member" / "snap" / "db", member),)
        v2 = (v2_data(data, wal, member),)
    except FileError as error:
        notes.append(str(error))
    except OSError as error:
        notes.append(f"{error.filename or data}: {(error.strerror or 'unreadable').lower()}")
    return StoredFiles(stored, v2, tuple(notes))


def _split_on_nul(text: bytes) -> list[str]:
    return [word.decode(errors="replace") for word in text.split(b"\0") if word]
