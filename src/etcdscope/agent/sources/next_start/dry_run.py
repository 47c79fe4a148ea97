"""Goes through the next start of a member on this machine, as far as files decide it. Blocks."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from posixpath import dirname
from typing import Final

from etcdscope.agent.sources.next_start.data import data_faults
from etcdscope.agent.sources.next_start.files import WRITE, FileStamp
from etcdscope.agent.sources.next_start.launch import (
    Launch,
    RunningEtcd,
    StartFault,
    as_it_runs,
    is_etcd,
    running_etcd,
)
from etcdscope.agent.sources.next_start.listeners import listener_faults
from etcdscope.agent.sources.next_start.manifest import launch_by_manifest
from etcdscope.agent.sources.next_start.program import NextProgram
from etcdscope.agent.sources.next_start.target import StartTarget
from etcdscope.agent.sources.next_start.tls_files import (
    NextTls,
    PortName,
    next_tls,
    require_token_keys,
)
from etcdscope.agent.sources.next_start.unit import launch_by_unit, unit_of
from etcdscope.agent.sources.start_options import options_of
from etcdscope.clients.etcd.start_settings import (
    StartError,
    StartSettings,
    parse_arguments,
    parse_config_file,
    with_variables,
)
from etcdscope.clients.etcd.start_validation import refusals
from etcdscope.core.detect.facts.restart import files_of
from etcdscope.model.knowledge.behaviours import KNOWN_START_CHECKS, RESERVED_DESCRIPTORS
from etcdscope.model.knowledge.version import Version, series_text
from etcdscope.model.restart import RestartTopic
from etcdscope.model.text.formatting import size
from etcdscope.model.values.start import StartOptions

_LOG_STREAMS: Final = ("default", "stderr", "stdout", "systemd/journal")


@dataclass
class DryRun:
    """``stamps``: the state of every file that was looked at. ``tls``: only of ports that load."""

    faults: list[StartFault] = field(default_factory=list)
    read: list[str] = field(default_factory=list)
    unseen: list[str] = field(default_factory=list)
    tls: dict[PortName, NextTls] = field(default_factory=dict)
    stamps: Mapping[str, FileStamp] = field(default_factory=dict)
    shares_network: bool = False

    @contextmanager
    def noting(self, topic: RestartTopic) -> Iterator[None]:
        try:
            yield
        except StartError as error:
            self.faults.append(StartFault(topic, error.reason, error.repair))


def dry_run(target: StartTarget) -> DryRun:
    result, label = DryRun(), target.member.label
    try:
        running = running_etcd(target.pid)
        result.stamps = running.files.stamps
        result.shares_network = Path(f"/proc/{target.pid}/ns/net").samefile("/proc/self/ns/net")
        if not is_etcd(running.argv[0]) or target.version is None:
            result.unseen.append(f"how {running.argv[0]} would start {label}")
            return result
        if not KNOWN_START_CHECKS.holds_for(target.version):
            result.unseen.append(_unknown_checks(target, target.version))
            return result
        with result.noting("settings"):
            _start(target, running, result)
    except PermissionError:
        result.unseen.append(files_of(label))
    except OSError as error:
        reason = f"its files could not be read ({(error.strerror or 'it has exited').lower()})"
        result.faults.append(StartFault("settings", reason, "Try again.", "may not start", False))
    return result


def next_options(target: StartTarget) -> StartOptions | None:
    """Return the flags and variables in the member's unit or manifest; None without such a file."""
    with suppress(OSError, StartError):
        launch = _launch(target, running_etcd(target.pid))
        if launch.read:
            environ = (f"{name}={value}" for name, value in launch.environ.items())
            return options_of(launch.argv, environ, launch.origin)
    return None


def _start(target: StartTarget, running: RunningEtcd, result: DryRun) -> None:
    assert target.version
    launch = _launch(target, running)
    result.read += launch.read
    result.unseen += launch.unseen
    program = NextProgram(running, launch, target.version)
    if not KNOWN_START_CHECKS.holds_for(release := (target.version[0], program.minor, 0)):
        result.faults += _of_version(target, program.minor, target.cluster_minor, launch)
        result.unseen.append(_unknown_checks(target, release))
        return
    settings = _settings(launch, program, result)
    is_new = program.is_replaced or _has_changed(running, launch, settings, target.started)
    if is_new and (error := next(refusals(settings, program.minor), None)):
        raise error
    if is_new and not target.fsync_off:
        result.faults += _of_fsync(settings)
    lowest = target.cluster_minor - settings.is_on("next-cluster-version-compatible")
    result.faults += _of_version(target, program.minor, lowest, launch)
    result.faults += _of_limits(running, launch)
    result.faults += listener_faults(running, launch, settings, target.member, target.endpoint)
    with result.noting("data"):
        result.faults += data_faults(running, launch, settings, program.minor, target)
    for port in ("peer", "client"):
        with result.noting("certificate"):
            if tls := next_tls(launch.files, settings, port):
                result.tls[port] = tls
    require_token_keys(launch.files, settings)
    _require_logs(launch, settings, program.minor)


def _unknown_checks(target: StartTarget, version: Version) -> str:
    series = series_text(version)
    return f"how etcd {series}, which etcdscope does not know, would start {target.member.label}"


def _launch(target: StartTarget, running: RunningEtcd) -> Launch:
    if running.in_pod:
        return launch_by_manifest(running)
    if unit := unit_of(running, target):
        return launch_by_unit(running, unit)
    return as_it_runs(running, f"whether {target.member.label} would get the same command again")


def _settings(launch: Launch, program: NextProgram, result: DryRun) -> StartSettings:
    """With a configuration file, etcd parses its flags and then ignores them."""
    flags = parse_arguments(launch.argv[1:], launch.origin, program.has_flag)
    if not (path := flags.get("config-file") or launch.environ.get("ETCD_CONFIG_FILE")):
        return with_variables(flags, launch.environ, launch.origin, program.minor)
    result.read.append(path)
    text = launch.files.read(path, f"--config-file in {launch.origin}")
    return parse_config_file(text, path, program.minor)


def _has_changed(
    running: RunningEtcd, launch: Launch, settings: StartSettings, started: float
) -> bool:
    """Settings with which the process has started are valid, whatever the tables here say."""

    def variables(environ: Mapping[str, str]) -> dict[str, str]:
        return {name: value for name, value in environ.items() if name.startswith("ETCD_")}

    if (
        settings.from_file
        and Path(launch.files.find(settings.origin)).stat().st_ctime > started - 2
    ):
        return True
    is_same = [*launch.argv[1:]] == [*running.argv[1:]]
    return not is_same or variables(launch.environ) != variables(running.environ)


def _of_version(
    target: StartTarget, minor: int, lowest: int, launch: Launch
) -> Iterator[StartFault]:
    """A member may be one minor version ahead of the cluster (mustDetectDowngrade in etcd)."""
    if target.version and minor != target.version[1] and not lowest <= minor <= lowest + 1:
        yield StartFault(
            "settings",
            f"{launch.origin} would run etcd 3.{minor} in a cluster of 3.{target.cluster_minor}",
            "Install the present version again, and run etcdscope upgrade for the steps.",
        )


def _of_fsync(settings: StartSettings) -> Iterator[StartFault]:
    if settings.is_on("unsafe-no-fsync"):
        yield StartFault(
            "settings",
            f"with {settings.at('unsafe-no-fsync')}, a power cut can lose acknowledged writes",
            f"Remove {settings.at('unsafe-no-fsync')}.",
            "would run without fsync",
        )


def _of_limits(running: RunningEtcd, launch: Launch) -> Iterator[StartFault]:
    if launch.memory_limit < running.memory_bytes:
        yield StartFault(
            "settings",
            f"its memory limit is {size(launch.memory_limit)}, and it uses"
            f" {size(running.memory_bytes)}",
            f"Raise the limit in {launch.origin}.",
            "would run out of memory",
        )
    if launch.descriptor_limit <= RESERVED_DESCRIPTORS.constant:
        yield StartFault(
            "settings",
            f"it may open only {launch.descriptor_limit:.0f} files",
            f"Set LimitNOFILE=65536 in {launch.read[0]}.",
        )


def _require_logs(launch: Launch, settings: StartSettings, minor: int) -> None:
    """etcd creates a log file, but its directory only if it rotates the log."""
    if settings.is_on("enable-log-rotation") or (minor == 4 and settings.get("logger") != "zap"):
        return
    for path in settings.items("log-outputs"):
        if path not in _LOG_STREAMS and not path.startswith(("/dev/", "/proc/", "file:")):
            needed = path if launch.files.find(path) else dirname(path) or "."
            launch.files.require(needed, WRITE, settings.at("log-outputs"))
