"""What `upgrade` learns of a member on this machine beyond its flags: its configuration file."""

from etcdscope.agent.sources.procfs.files import READ_BYTES, Files
from etcdscope.clients.etcd.config_file import file_settings
from etcdscope.clients.kubernetes import objects
from etcdscope.model.records import replace
from etcdscope.model.values.start import StartOptions


def with_config_file(options: StartOptions, pid: int, files: Files) -> StartOptions:
    """Add the settings of its configuration file. Blocks."""
    return replace(options, settings=_settings(options, pid, files))


def _settings(options: StartOptions, pid: int, files: Files) -> dict[str, str] | None:
    if not (path := options.config_file):
        return None
    text = files.of(pid, f"root{path}" if path.startswith("/") else f"cwd/{path}")
    found = file_settings(text) if len(text) < READ_BYTES else None  # a longer one was cut
    if found is None:
        return None
    return dict(objects.flags(f"--{name}={value}" for name, value in found.items()))
