"""What `upgrade` learns of a member on this machine beyond its flags: its file, its container."""

import re
from typing import Final

from etcdscope.etcd.config_file import file_settings
from etcdscope.kubernetes import objects
from etcdscope.model.commands.upgrade import StartOptions
from etcdscope.model.records import replace
from etcdscope.sources.procfs.files import READ_BYTES, Files

# "/docker/ID" with cgroupfs, "docker-ID.scope" with systemd.
_DOCKER: Final = re.compile(rb"docker[-/]([0-9a-f]{64})")


def with_surroundings(options: StartOptions, pid: int, files: Files) -> StartOptions:
    """Add the settings of its configuration file, and whether Docker runs it. Blocks."""
    return replace(
        options, settings=_settings(options, pid, files), in_docker=_in_docker(pid, files)
    )


def _settings(options: StartOptions, pid: int, files: Files) -> dict[str, str] | None:
    if not (path := options.config_file):
        return None
    text = files.of(pid, f"root{path}" if path.startswith("/") else f"cwd/{path}")
    found = file_settings(text) if len(text) < READ_BYTES else None  # a longer one was cut
    if found is None:
        return None
    return dict(objects.flags(f"--{name}={value}" for name, value in found.items()))


def _in_docker(pid: int, files: Files) -> bool:
    """A pod is the kubelet's, and a container that etcdscope shares is only their machine."""
    cgroup = files.of(pid, "cgroup")
    found = _DOCKER.search(cgroup)
    if found is None or b"kubepods" in cgroup:
        return False
    return found[1] not in files.read(f"{files.proc}/self/cgroup")
