"""Parses systemd's units and environment files (systemd.syntax(7), systemd.exec(5))."""

import re
import shlex
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Final

# In the order of systemd.unit(5): the first file of a name counts.
UNIT_DIRECTORIES: Final = (
    "/etc/systemd/system.control",
    "/run/systemd/system.control",
    "/run/systemd/transient",
    "/run/systemd/generator.early",
    "/etc/systemd/system",
    "/etc/systemd/system.attached",
    "/run/systemd/system",
    "/run/systemd/system.attached",
    "/run/systemd/generator",
    "/usr/local/lib/systemd/system",
    "/usr/lib/systemd/system",
    "/lib/systemd/system",
    "/run/systemd/generator.late",
)
_BRACED: Final = re.compile(r"\$\$|\$\{(\w+)\}")
_ASSIGNMENT: Final = re.compile(r"[ \t]*([A-Za-z_]\w*)[ \t]*=[ \t]*")
_QUOTED: Final = re.compile(r"""'([^']*)'?[ \t]*|"((?:[^"\\]|\\.)*)"?[ \t]*""", re.DOTALL)
_REST_OF_LINE: Final = re.compile(r"(?:[^\n\\]|\\.)*", re.DOTALL)


def drop_ins(unit: str, files_in: Callable[[str], Iterable[str]]) -> list[str]:
    """Return the paths of the drop-ins of a service such as "etcd", in the order that they apply.

    ``files_in`` lists a directory. Of files with one name, only the first that is found counts.
    """
    names = dict.fromkeys(_drop_in_names(unit))
    own = [f"{directory}/{name}.service.d" for directory in UNIT_DIRECTORIES for name in names]
    paths: dict[str, str] = {}
    for directory in (*own, *(f"{one}/service.d" for one in UNIT_DIRECTORIES)):
        for file in files_in(directory):
            if file.endswith(".conf") and not file.startswith("."):
                paths.setdefault(file, f"{directory}/{file}")
    return [paths[file] for file in sorted(paths)]


def _drop_in_names(unit: str) -> Iterator[str]:
    """Yield the unit, its template and its prefixes: for etcd-main, also "etcd-"."""
    yield unit
    prefix, _, instance = unit.partition("@")
    if instance:
        yield from _drop_in_names(f"{prefix}@")
    if shorter := prefix.removesuffix("-").rpartition("-")[0]:
        yield from _drop_in_names(f"{shorter}-@{instance}" if instance else f"{shorter}-")


def service_settings(texts: Iterable[str]) -> dict[str, list[str]]:
    """Return the values in [Service] of a unit and its drop-ins. An empty one resets its list."""
    settings: dict[str, list[str]] = {}
    for text in texts:
        section = ""
        for line in _logical_lines(text):
            name, equals, value = map(str.strip, line.partition("="))
            if line.startswith("["):
                section = line
            elif equals and section == "[Service]":
                settings[name] = [*settings.get(name, ()), value] if value else []
    return settings


def _logical_lines(text: str) -> Iterator[str]:
    """A comment does not end a continued line, but an empty line does."""
    parts: list[str] = []
    for line in (*text.removeprefix("\ufeff").splitlines(), ""):
        if line.lstrip().startswith(("#", ";")):
            continue
        parts.append(line.removesuffix("\\"))
        if not line.endswith("\\"):
            yield " ".join(parts).strip()
            parts = []


def unit_variables(settings: Mapping[str, list[str]]) -> dict[str, str]:
    pairs = (w.partition("=") for line in settings.get("Environment", ()) for w in words(line))
    return {name: value for name, equals, value in pairs if equals}


def file_variables(text: str) -> dict[str, str]:
    """Parse an EnvironmentFile, which knows neither export nor a comment after a value."""
    variables, position, text = {}, 0, text.replace("\r\n", "\n")
    while position < len(text):
        if not (assignment := _ASSIGNMENT.match(text, position)):
            position = text.find("\n", position) + 1 or len(text)
            continue
        value, position = "", assignment.end()
        while quoted := _QUOTED.match(text, position):
            value += quoted[1] or re.sub(r'\\\n|\\(["\\`$])', r"\1", quoted[2] or "")
            position = quoted.end()
        if rest := _REST_OF_LINE.match(text, position):
            value += re.sub(r"\\\n|\\(.)", r"\1", rest[0].rstrip())
            position = rest.end()
        variables[assignment[1]] = value
    return variables


def command_words(command: str, variables: Mapping[str, str]) -> list[str]:
    """Split an Exec line. ${NAME} stays within its word, and a word $NAME is split."""
    argv: list[str] = []
    for word in words(command):
        if re.fullmatch(r"\$\w+", word):
            argv += words(variables.get(word[1:], ""))
        else:
            argv.append(_BRACED.sub(lambda m: variables.get(m[1], "") if m[1] else "$", word))
    return argv


def words(text: str) -> list[str]:
    """Return no words if a quote is not closed. A backslash before a space stays, as in systemd."""
    try:
        return shlex.split(re.sub(r"\\\\|\\(?= |$)", r"\\\\", text))
    except ValueError:
        return []
