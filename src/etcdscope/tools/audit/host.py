"""Owners and modes of the files of a member that runs on this host. No private key is opened."""

import os
import stat
from collections.abc import Callable, Iterator, Mapping
from math import inf
from typing import Final

from msgspec import Struct

from etcdscope.agent.sources.procfs.command import configured_directories
from etcdscope.agent.sources.procfs.files import Files
from etcdscope.agent.sources.start_options import LocalMember
from etcdscope.clients.etcd.config_file import file_settings, transport_settings
from etcdscope.tools.audit.authorities import Bundle, bundle_of
from etcdscope.tools.audit.report import Assessment, AuditCheck, check_of, passes_if, unknown

MANIFESTS: Final = (
    "/etc/kubernetes/manifests/etcd.yaml",
    "/etc/kubernetes/manifests/etcd-pod.yaml",
    "/var/lib/rancher/rke2/agent/pod-manifests/etcd.yaml",
)
_KEYS: Final = ("key-file", "client-key-file", "peer-key-file", "peer-client-key-file")
_CERTIFICATES: Final = ("cert-file", "client-cert-file", "peer-cert-file", "peer-client-cert-file")
_TRUSTED: Final = ("trusted-ca-file", "peer-trusted-ca-file")
_FILE_BYTES: Final = 4 << 20
# The start of a process is counted from the boot, whose time is known in whole seconds.
_START_ERROR_SECONDS: Final = 2.0
_UNSEEN: Final = "its files are not visible; run the audit as root on the member's host"
_MAY_DIFFER: Final = "so it may run with other listeners and files"

# By path; None for a file that cannot be examined.
Stats = dict[str, os.stat_result | None]


class HostFacts(Struct, frozen=True):
    """A member's settings and files; empty if it runs elsewhere. ``uid``: of its process.

    ``doubt``: why its configuration file may not show what it runs with.
    """

    settings: Mapping[str, str] = {}
    uid: int = 0
    directories: Stats = {}
    keys: Stats = {}
    certificates: Stats = {}
    manifests: Stats = {}
    trusted: dict[str, Bundle] = {}
    doubt: str = ""


def host_facts(pid: int, started_at: float | None) -> HostFacts:
    """Examine the files as the process sees them, which may be inside a container. Blocks."""
    files = Files()
    process, settings = files.stat(f"{files.proc}/{pid}"), _settings(files, pid)
    doubt = _doubt(files, pid, started_at)
    if process is None or settings is None:
        return HostFacts(doubt=doubt)

    def named(*flags: str) -> list[str]:
        return [path for flag in flags if (path := settings.get(flag))]

    def stats(*paths: str) -> Stats:
        return {path: files.stat(_inside(files, pid, path)) for path in paths if path}

    data = configured_directories(files, pid).data_dir
    generated = [
        f"{data}/fixtures/{side}"
        for side, prefix in (("client", ""), ("peer", "peer-"))
        if settings.get(f"{prefix}auto-tls") == "true" and not named(f"{prefix}key-file")
    ]
    return HostFacts(
        settings,
        process.st_uid,
        directories=stats(data, *named("wal-dir")),
        keys=stats(*named(*_KEYS), *(f"{folder}/key.pem" for folder in generated)),
        certificates=stats(
            *named(*_CERTIFICATES, *_TRUSTED), *(f"{folder}/cert.pem" for folder in generated)
        ),
        manifests={path: found for path in MANIFESTS if (found := files.stat(path))},
        trusted={path: bundle_of(_read(files, pid, path)) for path in named(*_TRUSTED)},
        doubt=doubt,
    )


def running_settings(pid: int, started_at: float | None) -> Mapping[str, str] | None:
    """Return the settings in effect; None if some are unreadable or may have changed. Blocks."""
    files = Files()
    modified_at = _config_modified_at(files, pid)
    if modified_at and modified_at > (started_at or 0.0) + _START_ERROR_SECONDS:
        return None
    return _settings(files, pid)


def config_has_changed(pid: int, started_at: float | None) -> bool:
    """Return whether its configuration file is known to be newer than the process. Blocks."""
    modified_at = _config_modified_at(Files(), pid)
    return bool(
        started_at and modified_at and inf > modified_at > started_at + _START_ERROR_SECONDS
    )


def _doubt(files: Files, pid: int, started_at: float | None) -> str:
    options = LocalMember("", pid, files).options()
    modified_at = _config_modified_at(files, pid)
    if modified_at is None or options is None or options.variables is None:
        return ""  # it has no such file, or this user sees no more than another host does
    if modified_at == inf:
        return f"its configuration file is missing or cannot be examined, {_MAY_DIFFER}"
    if started_at is None:
        return f"its start time is not known and may precede its configuration file, {_MAY_DIFFER}"
    if config_has_changed(pid, started_at):
        return f"its configuration file has changed since it started, {_MAY_DIFFER}"
    return ""


def _config_modified_at(files: Files, pid: int) -> float | None:
    """Return None if the process has no such file, and infinity if it cannot be examined."""
    options = LocalMember("", pid, files).options()
    if not (options and options.config_file):
        return None
    file = files.stat(_inside(files, pid, options.config_file))
    return inf if file is None else file.st_mtime


def _settings(files: Files, pid: int) -> Mapping[str, str] | None:
    """Return all settings of the process by flag name; None if some cannot be read."""
    options = LocalMember("", pid, files).options()
    if options is None or options.variables is None:
        return None
    if not options.config_file:
        return {**options.variables, **options.flags}
    text = _read(files, pid, options.config_file)
    plain = file_settings(text)
    return None if plain is None else {**plain, **transport_settings(text)}


def _read(files: Files, pid: int, path: str) -> bytes:
    return files.read(_inside(files, pid, path), limit=_FILE_BYTES)


def _inside(files: Files, pid: int, path: str) -> str:
    return f"{files.proc}/{pid}/{'root' if path.startswith('/') else 'cwd'}/{path}"


def file_checks(
    member: str, host: HostFacts, *, tls: bool, static_pod: bool
) -> Iterator[AuditCheck]:
    """Yield the checks of the files that the member has."""

    def check(rule: str, files: Stats, holds: Callable[[os.stat_result], bool]) -> AuditCheck:
        parts = [_assess(path, found, holds) for path, found in files.items()]
        return check_of(rule, member, *(parts or [unknown(_UNSEEN)]))

    yield check("data-dir-permissions", host.directories, _at_most(0o700))
    yield check(
        "data-dir-owner", host.directories, lambda f: f.st_uid != 0 and host.uid in (0, f.st_uid)
    )
    if tls:
        yield check("pki-owner", host.keys | host.certificates, lambda f: f.st_uid in (0, host.uid))
        yield check("certificate-permissions", host.certificates, _at_most(0o644))
        yield check("key-permissions", host.keys, _at_most(0o600))
    if static_pod or host.manifests:
        yield check("manifest-permissions", host.manifests, _at_most(0o600))
        yield check("manifest-owner", host.manifests, lambda f: f.st_uid == f.st_gid == 0)


def _at_most(mode: int) -> Callable[[os.stat_result], bool]:
    return lambda file: not file.st_mode & 0o777 & ~mode


def _assess(
    path: str, file: os.stat_result | None, holds: Callable[[os.stat_result], bool]
) -> Assessment:
    if file is None:
        return unknown(f"{path} is missing, or this user may not examine it")
    mode, owner = stat.S_IMODE(file.st_mode), f"{file.st_uid}:{file.st_gid}"
    return passes_if(holds(file), f"{path} has mode {mode:o} and owner {owner}")
