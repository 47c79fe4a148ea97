"""Reads flags, variables and a configuration file as etcd does (etcdmain/config.go)."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from difflib import get_close_matches
from typing import Any, Final

from msgspec import Struct

from etcdscope.clients.etcd.server_flags import (
    SERVER_FLAGS,
    TRUE_WORDS,
    FlagKind,
    expected_value,
    go_integer,
    variable_of,
)

_DEFAULT_URLS: Final = {
    "listen-client-urls": "http://localhost:2379",
    "listen-peer-urls": "http://localhost:2380",
}
_SECTIONS: Final = {"client-transport-security": "", "peer-transport-security": "peer-"}
_IN_SECTION: Final = (
    *("auto-tls", "cert-file", "client-cert-auth", "client-cert-file", "client-key-file"),
    *("key-file", "trusted-ca-file"),
)
# The keys of a TLS section that are named differently from their flags.
_RENAMED: Final = {
    "allowed-hostname": "client-cert-allowed-hostname",
    "peer-allowed-cn": "peer-cert-allowed-cn",
    "peer-allowed-hostname": "peer-cert-allowed-hostname",
}
# etcd ignores these at the top level of its file.
_NOT_AT_TOP: Final = frozenset(
    {prefix + name for prefix in _SECTIONS.values() for name in _IN_SECTION}
    | {*_RENAMED.values(), "client-crl-file", "config-file", "peer-crl-file"}
    | {"raft-read-timeout", "raft-write-timeout", "socket-reuse-address", "socket-reuse-port"}
)
_YAML_TYPES: Final[Mapping[FlagKind, str]] = {
    "bool": "true or false, without quotes",
    "int": "a whole number, without quotes or a unit",
    "uint": "a whole number, without quotes or a unit",
    "duration": "a number of nanoseconds, without quotes or a unit",
    "list": "a list in square brackets",
}


class StartError(Exception):
    """etcd would exit. ``reason`` is a clause, and ``repair`` a sentence."""

    def __init__(self, reason: str, repair: str) -> None:
        super().__init__(reason)
        self.reason, self.repair = reason, repair


class StartSettings(Struct, frozen=True):
    """The settings of a start, by flag name.

    ``origin``: where they are set. ``spellings``: how each is written there, if not as its flag.
    """

    values: Mapping[str, str]
    origin: str
    spellings: Mapping[str, str] = {}
    from_file: bool = False

    def get(self, name: str) -> str:
        return self.values.get(name, "")

    def is_on(self, name: str) -> bool:
        return self.get(name) in TRUE_WORDS

    def number(self, name: str, default: int) -> int:
        number = go_integer(self.get(name))
        return default if number is None else number

    def items(self, name: str) -> list[str]:
        """Return the parts of a list, such as URLs."""
        text = self.get(name) or _DEFAULT_URLS.get(name, "")
        return [*dict.fromkeys(part.strip() for part in text.split(",") if part.strip())]

    def spelled(self, name: str) -> str:
        return self.spellings.get(name) or (name if self.from_file else f"--{name}")

    def at(self, name: str) -> str:
        """Return a setting with its place, as in "--data-dir in etcd.service"."""
        return f"{self.spelled(name)} in {self.origin}"


def parse_arguments(
    arguments: Sequence[str], origin: str, has_flag: Callable[[str], bool]
) -> dict[str, str]:
    """Parse a command line as Go's flag package does. Errors: StartError.

    An error never quotes a value of a text flag, because it may be a secret.
    """
    flags: dict[str, str] = {}
    words, name = list(reversed(arguments)), ""
    while words:
        word = words.pop()
        if word == "--" and not words:
            break
        if not word.startswith("-") or word in ("-", "--"):
            raise StartError(
                f"the command in {origin} has a word that is no flag"
                + (f", after --{name}" if name else ""),
                f"In {origin}, write each flag as --NAME=VALUE, also with true and false.",
            )
        name, equals, value = word.removeprefix("-").removeprefix("-").partition("=")
        if not has_flag(name):
            raise _unknown_flag(name.split(" ")[0], origin, has_flag)
        kind = SERVER_FLAGS[name].kind if name in SERVER_FLAGS else None
        if not equals:
            is_switch = kind == "bool" or (kind is None and (not words or words[-1][:1] == "-"))
            if not (is_switch or words):
                raise StartError(f"--{name} in {origin} has no value", f"Write --{name}=VALUE.")
            value = "true" if is_switch else words.pop()
        _check_value(kind or "text", value, f"--{name} in {origin}")
        flags[name] = value
    return flags


def with_variables(
    flags: Mapping[str, str], environ: Mapping[str, str], origin: str, minor: int
) -> StartSettings:
    """Add the ETCD_* variables to the flags. Errors: StartError."""
    values, spellings = dict(flags), {}
    for name, flag in SERVER_FLAGS.items():
        variable = variable_of(name)
        if variable not in environ or minor not in flag.minors:
            continue
        if name in flags:
            raise StartError(
                f"{origin} sets both --{name} and {variable}, which etcd refuses",
                f"Remove either --{name} or {variable}.",
            )
        if value := environ[variable]:
            _check_value(flag.kind, value, f"{variable} in {origin}")
            values[name], spellings[name] = value, variable
    return StartSettings(values, origin, spellings)


def parse_config_file(text: bytes, path: str, minor: int) -> StartSettings:
    """Read the file of --config-file, whose unknown keys etcd ignores. Errors: StartError."""
    values = {}
    for name, value in _entries(load_yaml(text, path) or {}, path, minor):
        flag = SERVER_FLAGS.get(name)
        if flag and minor in flag.minors and value is not None:
            if (converted := _as_flag_value(flag.kind, value)) is None:
                needed = _YAML_TYPES.get(flag.kind, "a text in quotes")
                raise StartError(f"{name} in {path} is not {needed}", f"Correct {name} in {path}.")
            _check_value("urls" if flag.kind == "urls" else "text", converted, f"{name} in {path}")
            values[name] = converted
    return StartSettings(values, path, from_file=True)


def load_yaml(text: bytes, path: str) -> object:
    """Return the first document, as Go's library does. Errors: StartError."""
    import yaml  # noqa: PLC0415 - few commands need it

    try:  # unlike the parser in Python, libyaml has the same rules as Go's
        loader = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
        return next(yaml.load_all(text, Loader=loader), None)
    except (yaml.YAMLError, RecursionError, ValueError, OverflowError) as error:
        mark = getattr(error, "problem_mark", None)
        where = f" near line {mark.line + 1}" if mark else ""
        raise StartError(
            f"{path} is not valid YAML{where}", f"Correct the indentation or the quotes in {path}."
        ) from None


def _entries(root: object, path: str, minor: int) -> Iterator[tuple[str, Any]]:
    """Yield the values by flag name. Go's JSON decoder ignores the case of keys."""
    for key, value in _mapping(root, path).items():
        if key in _SECTIONS and value is not None:
            for name, inner in _mapping(value, f"{key} in {path}").items():
                if name in _IN_SECTION:
                    yield _SECTIONS[key] + name, inner
                elif (flag := _RENAMED.get(_SECTIONS[key] + name)) and minor > 4:
                    yield flag, inner
        elif key not in _NOT_AT_TOP:
            yield key, value


def _mapping(value: object, where: str) -> dict[str, Any]:
    if not isinstance(value, dict):
        raise StartError(f"{where} does not consist of keys and values", f"Correct {where}.")
    return {str(key).lower(): inner for key, inner in value.items()}


def _as_flag_value(kind: FlagKind, value: object) -> str | None:
    """Return None if Go cannot put the value into a field of this kind."""
    if kind == "list":
        texts = (
            [_as_flag_value("text", one) for one in value] if isinstance(value, list) else [None]
        )
        return None if None in texts else ",".join(map(str, texts))
    if kind == "bool":
        return str(value).lower() if isinstance(value, bool) else None
    if kind in ("int", "uint", "duration"):
        whole = int(value) if isinstance(value, float) and value.is_integer() else value
        return str(whole) if type(whole) is int and (whole >= 0 or kind != "uint") else None
    return None if isinstance(value, list | dict | int | float) else str(value)


def _check_value(kind: FlagKind, value: str, where: str) -> None:
    if expected := expected_value(kind, value):
        raise StartError(f"{where} has a value that etcd refuses", f"Set {where} to {expected}.")


def _unknown_flag(name: str, origin: str, has_flag: Callable[[str], bool]) -> StartError:
    if has_flag(name):  # the flag and its value are one word
        return StartError(
            f"--{name} in {origin} has no = before its value", f"Write --{name}=VALUE."
        )
    similar = [one for one in get_close_matches(name, SERVER_FLAGS, cutoff=0.8) if has_flag(one)]
    change = f"Write --{similar[0]} instead of" if similar else "Remove"
    return StartError(
        f"this version of etcd has no flag --{name}, which {origin} sets",
        f"{change} --{name} in {origin}.",
    )
