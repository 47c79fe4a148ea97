"""Reads how systemd would start a member: its unit, drop-ins and environment files."""

import pwd
import re
import socket
from collections.abc import Mapping, Sequence
from fnmatch import fnmatchcase
from pathlib import Path
from posixpath import join
from typing import Final

from etcdscope.agent.sources.next_start.files import EXECUTE, FileUser, StartFiles
from etcdscope.agent.sources.next_start.launch import (
    Launch,
    RunningEtcd,
    as_it_runs,
    is_etcd,
    is_script,
)
from etcdscope.agent.sources.next_start.target import StartTarget
from etcdscope.agent.sources.procfs.unit_files import UnitFiles
from etcdscope.agent.sources.procfs.unit_syntax import (
    UNIT_DIRECTORIES,
    command_words,
    drop_ins,
    file_variables,
    service_settings,
    unit_variables,
    words,
)
from etcdscope.clients.etcd.start_settings import StartError
from etcdscope.model.records import replace

Service = Mapping[str, list[str]]
_SEARCH_PATH: Final = (
    "/usr/local/sbin",
    "/usr/local/bin",
    "/usr/sbin",
    "/usr/bin",
    "/sbin",
    "/bin",
)
# With these, the service has files or a user that exist only while it runs.
_OWN_WORLD: Final = (
    *("BindPaths", "BindReadOnlyPaths", "LoadCredential", "LoadCredentialEncrypted"),
    *("RootDirectory", "RootImage", "TemporaryFileSystem"),
)
_TRUE: Final = ("1", "yes", "true", "on")
_PREFIXES: Final = "-@:+!"


def unit_of(running: RunningEtcd, target: StartTarget) -> str:
    """Return the unit that has started the process, or else the only one with its address."""
    if target.unit and running.supervisor == "systemd":
        return target.unit
    units = UnitFiles(Path(running.host.root or "/"))
    units.scan(0.0)
    setup = units.at(target.endpoint)
    return setup.unit if setup else ""


def launch_by_unit(running: RunningEtcd, unit: str) -> Launch:
    """Errors: StartError if systemd would not get as far as to run etcd; OSError."""
    host, name = running.host, f"{unit}.service"
    if not (paths := _unit_paths(host, name)):
        raise StartError(f"the unit {name} has no file any more", "Put the unit file back.")
    if not (texts := [_text(host, path) for path in paths])[0].strip():
        raise StartError(f"the unit {name} is masked", f"Run systemctl unmask {name}.")
    service = service_settings(_with_specifiers(text, unit) for text in texts)
    commands = service.get("ExecStart", [])
    if len(commands) != 1:
        raise StartError(
            f"{name} has {len(commands)} ExecStart lines, and systemd needs exactly one",
            "Write an empty ExecStart= before the new one in the drop-in."
            if commands
            else f"Add ExecStart to [Service] in {paths[0]}.",
        )
    lines = (*commands, *service.get("Environment", ()), *service.get("EnvironmentFile", ()))
    if any("\0" in line for line in lines):
        return as_it_runs(running, f"what the specifiers in {name} stand for")
    environ, sources = _environment(host, service, name)
    if not (argv := command_words(commands[0].lstrip(_PREFIXES), environ)):
        raise StartError(f"ExecStart of {name} has an open quote", f"Close it in {paths[-1]}.")
    files = _files(running, service, name)
    for command in service.get("ExecStartPre", ()):
        if not command.startswith("-") and (first := words(command.lstrip(_PREFIXES))):
            _program(replace(files, user=FileUser()), first[0], f"ExecStartPre of {name}")
    program = _program(files, argv[0], f"ExecStart of {name}")
    if is_script(program) or not (is_etcd(argv[0]) or Path(program).samefile(running.program)):
        return as_it_runs(running, f"what {argv[0]} does when {name} starts")
    has_own_name = "@" in commands[0][: commands[0].find(argv[0])]
    return Launch(
        argv[has_own_name:],
        environ,
        files,
        " or ".join((name, *sources)),
        program,
        (*paths, *sources),
        (f"what ExecStartPre of {name} does",) * bool(service.get("ExecStartPre")),
        memory_limit=_amount(_last(service, "MemoryMax") or _last(service, "MemoryLimit")),
        descriptor_limit=_amount(_last(service, "LimitNOFILE").rpartition(":")[2]),
        adopts_data=bool(service.get("StateDirectory")) and files.user != running.files.user,
    )


def _unit_paths(host: StartFiles, name: str) -> list[str]:
    """Return the unit's file and then its drop-ins; nothing if there is no such unit."""
    names = [*dict.fromkeys((name, re.sub(r"@[^@]*\.", "@.", name)))]
    candidates = [f"{directory}/{one}" for one in names for directory in UNIT_DIRECTORIES]
    found = (path for path in candidates if host.find(path) or _is_link(host, path))
    if (main := next(found, None)) is None:
        return []
    return [main, *drop_ins(name.removesuffix(".service"), host.names)]


def _is_link(host: StartFiles, path: str) -> bool:
    return Path(host.root + path).is_symlink()


def _text(host: StartFiles, path: str) -> str:
    return (host.content(path) or b"").decode(errors="replace")


def _with_specifiers(text: str, unit: str) -> str:
    """Replace %H and the like. One that is not known here becomes a NUL."""
    prefix, _, instance = unit.partition("@")
    hostname = socket.gethostname()
    known = {"%": "%", "H": hostname, "l": hostname.partition(".")[0], "n": f"{unit}.service"}
    known |= {"N": unit, "p": prefix, "i": instance, "I": instance.replace("-", "/")}
    known |= {"S": "/var/lib", "E": "/etc", "L": "/var/log", "t": "/run"}
    return re.sub(r"%([%A-Za-z])", lambda found: known.get(found[1], "\0"), text)


def _environment(host: StartFiles, service: Service, name: str) -> tuple[dict[str, str], list[str]]:
    """Return the variables, and the files that have added to them."""
    environ, sources = unit_variables(service), []
    for entry in service.get("EnvironmentFile", ()):
        directory, _, pattern = entry.removeprefix("-").rpartition("/")
        matching = [one for one in host.names(directory) if fnmatchcase(one, pattern)]
        for path in [f"{directory}/{one}" for one in matching or [pattern]]:
            if host.find(path) or not entry.startswith("-"):
                text = host.read(path, f"EnvironmentFile of {name}").decode(errors="replace")
                environ |= file_variables(text)
                sources.append(path)
    return environ, sources


def _files(running: RunningEtcd, service: Service, name: str) -> StartFiles:
    """Return the files as the service would see them."""
    has_own = _last(service, "DynamicUser") in _TRUE or any(map(service.get, _OWN_WORLD))
    if has_own:
        return running.files
    files = running.files if _last(service, "PrivateTmp") in _TRUE else running.host
    files = replace(files, user=_user(running, service, name), cwd="/")
    if (directory := _last(service, "WorkingDirectory")).startswith("/"):
        files.require(directory, EXECUTE, f"WorkingDirectory of {name}")
    if directory:
        is_known = directory.lstrip("-").startswith("/")
        files = replace(files, cwd=directory.lstrip("-") if is_known else running.files.cwd)
    return replace(files, read_only=_read_only(service))


def _read_only(service: Service) -> dict[str, bool]:
    """Return the paths that the sandbox makes read-only, and those that it leaves writable."""

    def paths(*names: str) -> list[str]:
        return [
            w.lstrip("-+") for name in names for one in service.get(name, ()) for w in words(one)
        ]

    protected = paths("ReadOnlyPaths", "ReadOnlyDirectories")
    protected += ["/"] * (_last(service, "ProtectSystem") == "strict")
    writable = paths("ReadWritePaths", "ReadWriteDirectories")
    for key, base in (("State", "/var/lib"), ("Logs", "/var/log"), ("Runtime", "/run")):
        writable += [join(base, path) for path in paths(f"{key}Directory")]
    return dict.fromkeys(protected, True) | dict.fromkeys((*writable, "/dev"), False)


def _user(running: RunningEtcd, service: Service, name: str) -> FileUser:
    if (user := _last(service, "User")) in ("", "root") or service.get("AmbientCapabilities"):
        return running.files.user if user else FileUser()
    accounts, groups = (_table(running.host, f"/etc/{one}") for one in ("passwd", "group"))
    account = next((row for row in accounts if user in (row[0], row[2])), None)
    if account is None:
        try:  # a directory service may know it
            account = [*map(str, pwd.getpwnam(user))]
        except (KeyError, ValueError):
            if not user.isdecimal():
                raise StartError(
                    f"the user {user} does not exist", f"Create it, or correct User of {name}."
                ) from None
            account = [user, "", user, user]
    named = {_last(service, "Group"), *" ".join(service.get("SupplementaryGroups", ())).split()}
    own = {int(g[2]) for g in groups if {g[0], g[2]} & named or account[0] in g[3].split(",")}
    uid = int(account[2])
    kept = running.files.user.groups if uid == running.files.user.uid else frozenset()
    return FileUser(uid, kept | own | {int(account[3])})


def _table(host: StartFiles, path: str) -> list[list[str]]:
    rows = (line.split(":") for line in _text(host, path).splitlines())
    return [row for row in rows if len(row) > 3 and row[2].isdecimal()]


def _program(files: StartFiles, name: str, named_by: str) -> str:
    searched: Sequence[str] = [name] if "/" in name else [f"{one}/{name}" for one in _SEARCH_PATH]
    return files.require(next(filter(files.find, searched), searched[0]), EXECUTE, named_by)


def _last(service: Service, name: str) -> str:
    return "".join(service.get(name, [])[-1:])


def _amount(text: str) -> float:
    """Parse a limit such as 512M. A percentage counts as no limit."""
    found = re.fullmatch(r"([0-9]{1,20}(?:\.[0-9]{1,9})?)([KMGT]?)", text)
    return float(found[1]) * 1024 ** " KMGT".index(found[2] or " ") if found else float("inf")
