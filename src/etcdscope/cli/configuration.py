"""``--config FILE`` in TOML: the agent's options, clusters, receivers and thresholds."""

import difflib
import math
import re
import tomllib
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field, fields
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final, TypeVar

from etcdscope.cli.access import Cluster
from etcdscope.inputs.errors import SettingsError, reason_of
from etcdscope.inputs.paths import expand_path
from etcdscope.model.records import replace

if TYPE_CHECKING:
    from _typeshed import DataclassInstance

Options = TypeVar("Options", bound="DataclassInstance")
Value = TypeVar("Value")
Table = Mapping[str, object]
Keys = tuple[str, ...]

NAME: Final = r"[A-Za-z0-9][A-Za-z0-9._-]{0,62}"
SECTIONS: Final = ("agent", "clusters", "receivers", "limits")
AGENT: Final = ("agent",)
# These choose the file and a cluster in it.
FLAGS_ONLY: Final = frozenset({"config", "cluster"})
# These take a table by member, as well as a list of MEMBER=VALUE.
BY_MEMBER: Final = ("logs", "node-exporter")
MAX_BYTES: Final = 4 * 2**20


class WrongKeyError(SettingsError):
    """A mistake at a known key of the file."""

    def __init__(self, message: str, keys: Keys) -> None:
        super().__init__(message)
        self.keys = keys


class ConfigFileError(SettingsError):
    """A mistake whose message already has the file and the line."""


@dataclass(frozen=True, kw_only=True)
class Configuration:
    """The whole file. Only `serve` reads ``agent`` and ``receivers``, so they are still raw."""

    clusters: Mapping[str, Cluster] = field(default_factory=dict)
    limits: Mapping[str, Mapping[str, float]] = field(default_factory=dict)
    agent: Table = field(default_factory=dict)
    receivers: Mapping[str, Table] = field(default_factory=dict)
    path: Path | None = None
    text: str = field(default="", repr=False)

    def chosen(self, name: str | None) -> Mapping[str, Cluster]:
        """Return the cluster of that name; all of them where no name is given."""
        if name is None:
            return self.clusters
        if name not in self.clusters:
            raise SettingsError(f"--cluster {name}: the file has {self.names}.")
        return {name: self.clusters[name]}

    @property
    def names(self) -> str:
        """Return which clusters there are, in words."""
        return f"the clusters {', '.join(self.clusters)}" if self.clusters else "no clusters"

    @contextmanager
    def locating(self, *tables: Keys) -> Iterator[None]:
        """Add file, line and key to an error of the block, which reads these tables."""
        try:
            yield
        except ConfigFileError:
            raise
        except WrongKeyError as error:
            raise self._at(error.keys, str(error)) from None
        except SettingsError as error:
            raise self._attributed(str(error), tables) from None
        except OSError as error:
            raise self._attributed(f"{error.filename}: {reason_of(error)}.", tables) from None

    def _attributed(self, message: str, tables: tuple[Keys, ...]) -> SettingsError:
        """Find the key of a message that names a flag or quotes a value."""
        from etcdscope.cli.toml_lines import value_at

        if named := re.match(rf"--config: clusters\.({NAME}): ", message):
            tables, message = (("clusters", named[1]),), message[named.end() :]
        document = tomllib.loads(self.text)
        for table in tables:
            values = value_at(document, table)
            key = _mentioned(message, values) if isinstance(values, dict) else None
            if key or named or table[0] == "receivers":
                keys = (*table, key) if key else table
                return self._at(keys, f"in {'.'.join(keys)}: {message}")
        return SettingsError(message)  # it is about a flag or a variable

    def _at(self, keys: Keys, message: str) -> SettingsError:
        from etcdscope.cli.toml_lines import line_of

        line = line_of(self.text, keys) or line_of(self.text, keys[:-1])
        return ConfigFileError(f"{self.path}, line {line}: {message}" if line else message)


def _mentioned(message: str, table: Table) -> str | None:
    flags = re.findall(r"(?:^(?:--)?|--)([a-z][a-z-]*)", message)
    by_flag = (key for flag in flags for key in (flag, f"{flag}s") if key in table)
    by_value = (
        key
        for key, value in table.items()
        for text in (value if isinstance(value, list) else [value])
        if isinstance(text, str) and len(text) > 4 and text.lstrip("~") in message
    )
    return next(by_flag, None) or next(by_value, None)


def read(path: Path | None) -> Configuration:
    """Read the file; an empty configuration without one. Errors: SettingsError, with the line."""
    if path is None:
        return Configuration()
    from etcdscope.inputs.text import read_text

    try:
        text = read_text(path, MAX_BYTES)
    except OSError as error:
        raise SettingsError(f"--config {path}: {reason_of(error)}; give a TOML file.") from None
    try:
        raw = tomllib.loads(text)
    except (ValueError, RecursionError) as error:
        from etcdscope.cli.toml_lines import syntax_hint

        hint = syntax_hint(text, str(error))
        raise SettingsError(f"--config {path} is not TOML: {error}{hint}.") from None
    file = Configuration(path=path, text=text)
    with file.locating():
        known(raw, also=SECTIONS)
        return replace(
            file,
            clusters={name: _cluster(name, one) for name, one in _tables(raw, "clusters").items()},
            limits={name: _limits(name, one) for name, one in _tables(raw, "limits").items()},
            agent=converted(raw.get("agent", {}), dict[str, Any], ("agent",)),
            receivers=_tables(raw, "receivers"),
        )


def _tables(raw: Table, section: str) -> dict[str, dict[str, Any]]:
    """Return the tables of a section. Their names appear in URLs, log lines and variables."""
    tables = raw.get(section, {})
    hint = f"write one [{section}.NAME] table for each entry."
    if not isinstance(tables, dict):
        raise WrongKeyError(f"in {section}: {hint}", (section,))
    for name, table in tables.items():
        if not isinstance(table, dict):
            raise WrongKeyError(f"in {section}.{name}: {hint}", (section, name))
        if not re.fullmatch(NAME, name):
            rule = "a name is made of letters, digits, '.', '_' and '-', 63 at most."
            raise WrongKeyError(f"{section}.{name}: {rule}", (section, name))
    return tables


def _cluster(name: str, table: Mapping[str, Any]) -> Cluster:
    where = ("clusters", name)
    known(table, Cluster, where=where)
    pairs = {
        key: [f"{left}={right}" for left, right in value.items()]
        for key, value in table.items()
        if key in BY_MEMBER and isinstance(value, dict)
    }
    cluster = options({**table, **pairs}, Cluster, where)
    return replace(cluster, logs=cluster.logs and [*map(_with_home, cluster.logs)])


def _with_home(log: str) -> str:
    member, _, path = log.partition("=")
    return f"{member}={expand_path(path)}" if path.startswith("~") else log


def key_of(name: str) -> str:
    """Return the key of an option in the file, which is also its flag."""
    return name.replace("_", "-")


def known(table: Iterable[str], *kinds: type, where: Keys = (), also: Keys = ()) -> None:
    """Refuse a setting that none of the kinds has. Errors: WrongKeyError."""
    keys = {key_of(one.name) for kind in kinds for one in fields(kind)} - FLAGS_ONLY | {*also}
    place = f"in {'.'.join(where)}: " if where else ""
    for key in table:
        _among(f"{place}there is no setting {key}", (*where, key), keys)


def options(table: Table, kind: type[Options], where: Keys) -> Options:
    """Return the options that a table has. An empty string is not set. Errors: WrongKeyError."""
    given = {one.name: table.get(key_of(one.name), "") for one in fields(kind)}
    values = {
        name: [item for item in value if item != ""] if isinstance(value, list) else value
        for name, value in given.items()
        if value != ""
    }
    return converted(values, kind, where)


def variables_of(
    kind: type[Options], environ: Mapping[str, str], prefix: str = "ETCDSCOPE_"
) -> Options:
    """Return the options that variables have; several values are separated by spaces."""
    values = {
        one.name: text.split() if one.default == () else text
        for one in fields(kind)
        if (text := environ.get(prefix + one.name.upper()))
    }
    return converted(values, kind, ("environment",), strict=False)


def completed(first: Options, second: Options, variables: Options) -> Options:
    """Return each option from the first source that sets it. Lists of the first two add up."""
    values: dict[str, Any] = {}
    for one in fields(first):
        flag, filed, variable = (getattr(source, one.name) for source in (first, second, variables))
        if one.default == ():
            values[one.name] = tuple(dict.fromkeys(flag + filed)) or variable
        else:
            values[one.name] = next((v for v in (flag, filed) if v != one.default), variable)
    return replace(first, **values)


def converted(raw: object, kind: type[Value], where: Keys, *, strict: bool = True) -> Value:
    """Return values as that type; unless ``strict``, a text may stand for a number."""
    import msgspec

    def path(kind: type, value: object) -> object:
        if kind is Path and isinstance(value, str):
            return expand_path(value)
        raise TypeError(f"Expected str, got {type(value).__name__}")

    try:
        return msgspec.convert(raw, kind, strict=strict, dec_hook=path)
    except msgspec.ValidationError as error:
        what, _, place = str(error).partition(" - at ")
        place = key_of(re.sub(r"[`$]|\[\.\.\.\]", "", place))
        what = what.replace("`", "").replace(" | null", "")
        keys = (*where, *re.findall(r"\.([\w-]+)", place))
        raise WrongKeyError(f"in {'.'.join(where)}{place}: {what}.", keys) from None


def _limits(cause: str, table: Table) -> dict[str, float]:
    from etcdscope.detect.catalog import DETECTORS

    defaults = {detector.id: detector.limits.values for detector in DETECTORS}
    _among(f"limits.{cause}: there is no such cause", ("limits", cause), defaults)
    limits = {}
    for name, value in table.items():
        keys = ("limits", cause, name)
        _among(f"limits.{cause}.{name}: there is no such threshold", keys, defaults[cause])
        if value == "":
            continue
        limits[name] = converted(value, float, keys)
        if math.isnan(limits[name]):
            raise WrongKeyError(f"in limits.{cause}.{name}: nan is not a threshold.", keys)
    return limits


def _among(complaint: str, keys: Keys, allowed: Iterable[str]) -> None:
    names = sorted(allowed)
    if keys[-1] not in names:
        near = difflib.get_close_matches(keys[-1], names, 1) or names
        meant = f"; {' or '.join(near)} may be meant." if names else "; it has none."
        raise WrongKeyError(complaint + meant, keys)
