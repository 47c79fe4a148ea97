"""Examines the binary of a member's next start, without running it."""

import mmap
import os
from pathlib import Path
from typing import Final

from etcdscope.agent.sources.next_start.launch import Launch, RunningEtcd
from etcdscope.agent.sources.procfs.command import parse_flags
from etcdscope.clients.etcd.server_flags import KNOWN_PATCHES, LAST_WITH_FLAG, SERVER_FLAGS
from etcdscope.clients.etcd.start_settings import StartError
from etcdscope.model.knowledge.version import Version

_ELF_HEADER_BYTES: Final = 64
# In the header of a 64-bit ELF file: the architecture, and the offset of its last table.
_MACHINE, _SECTIONS = slice(18, 20), slice(40, 48)


class NextProgram:
    """``version``: that of the running process. Errors: StartError, OSError."""

    def __init__(self, running: RunningEtcd, launch: Launch, version: Version) -> None:
        self._path = launch.program or running.program
        self._accepted = parse_flags([*running.argv])
        self.minor = launch.minor or version[1]
        self.is_replaced = self.minor != version[1]
        if not Path(self._path).samefile(running.program):
            _require_runnable(self._path, running.program, launch.argv[0])
            found = (minor for minor, flag in LAST_WITH_FLAG.items() if self._contains(flag))
            self.minor, self.is_replaced = next(found, self.minor), True
        self._is_at_hand = bool(launch.program)
        self._is_in_table = not self.is_replaced and version[2] <= KNOWN_PATCHES.get(self.minor, -1)

    def has_flag(self, name: str) -> bool:
        """The table knows each minor version, and the binary what a patch release has added."""
        if name in self._accepted and not self.is_replaced:
            return True
        if flag := SERVER_FLAGS.get(name):
            is_known = min(self.minor, max(KNOWN_PATCHES)) in flag.minors
            return is_known and (not self._is_at_hand or self._contains(name))
        is_part_of_another = any(name in known for known in SERVER_FLAGS)
        return not (self._is_in_table or is_part_of_another) and self._contains(name)

    def _contains(self, text: str) -> bool:
        with (
            Path(self._path).open("rb") as file,
            mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as content,
        ):
            return content.find(os.fsencode(text)) >= 0


def _require_runnable(path: str, present: str, name: str) -> None:
    header, own = _header(path), _header(present)
    is_whole = int.from_bytes(header[_SECTIONS], "little") < Path(path).stat().st_size
    if not (header[:6] == own[:6] and header[_MACHINE] == own[_MACHINE] and is_whole):
        raise StartError(
            f"{name} is incomplete, or not a program for this machine", "Install etcd again."
        )


def _header(path: str) -> bytes:
    if not Path(path).is_file():
        return b""
    with Path(path).open("rb") as file:
        return file.read(_ELF_HEADER_BYTES)
