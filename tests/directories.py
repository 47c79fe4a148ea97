"""Where tests keep their files: in memory, because a stalled disk rightly causes incidents."""

import os
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

MEMORY = Path("/dev/shm")
# For the tests that are about the disk.
DISK = Path("/var/tmp")
# Each etcd member reserves 128 MB for its WAL, and several clusters run at once.
NEEDED_BYTES = 4 << 30


def keep_temporary_files_in_memory():
    """Move the temporary directory of this process and its children, if the memory suffices."""
    usable = (
        os.access(MEMORY, os.W_OK)
        and not os.statvfs(MEMORY).f_flag & os.ST_NOEXEC
        and shutil.disk_usage(MEMORY).free >= NEEDED_BYTES
    )
    if usable:
        tempfile.tempdir = os.environ["TMPDIR"] = str(MEMORY)


@contextmanager
def own_state_directory() -> Iterator[None]:
    """Keep the agents that this process starts out of the user's own state directory."""
    with tempfile.TemporaryDirectory(prefix="state-") as state:
        os.environ["XDG_STATE_HOME"] = state
        yield
