"""``--config FILE`` in TOML: the agent's options, clusters, receivers and thresholds."""

import re
import time
import tomllib
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

from etcdscope.cli.configuration.acceptances import ACCEPT, read_acceptances
from etcdscope.cli.configuration.clusters import ClusterTable, has_address, read_cluster_table
from etcdscope.cli.configuration.discovery import Discovery, discover
from etcdscope.cli.configuration.file_sd import FILE_SD, FileSource, read_source
from etcdscope.cli.configuration.silences import SILENCES, read_silence
from etcdscope.cli.configuration.tables import (
    NAME,
    Keys,
    Table,
    WrongKeyError,
    converted,
    known,
    named_tables,
)
from etcdscope.cli.configuration.thresholds import Thresholds, overridden, read_thresholds
from etcdscope.cli.flags.access import Cluster
from etcdscope.inputs.errors import SettingsError, reason_of
from etcdscope.model.acceptance import Acceptance
from etcdscope.model.records import replace
from etcdscope.model.text.printable import truncate_middle

if TYPE_CHECKING:
    from etcdscope.agent.sinks.silences import Silence

SECTIONS: Final = (
    "agent",
    "defaults",
    "clusters",
    FILE_SD,
    "receivers",
    "limits",
    ACCEPT,
    SILENCES,
)
AGENT: Final = ("agent",)
DEFAULTS: Final = ("defaults",)
MAX_BYTES: Final = 4 * 2**20


class ConfigFileError(SettingsError):
    """A mistake whose message already has the file and the line."""


@dataclass(frozen=True, kw_only=True)
class Configuration:
    """The whole file. Only `serve` reads ``agent`` and ``receivers``, so they are still raw.

    ``tables``: those of ``[clusters]``, without the defaults. ``limits``: for all clusters.
    """

    defaults: ClusterTable = field(default_factory=ClusterTable)
    tables: Mapping[str, ClusterTable] = field(default_factory=dict)
    sources: Mapping[str, FileSource] = field(default_factory=dict)
    discovery: Discovery = field(default_factory=Discovery)
    limits: Thresholds = field(default_factory=dict)
    acceptances: Mapping[str, Acceptance] = field(default_factory=dict)
    silences: Mapping[str, "Silence"] = field(default_factory=dict)
    agent: Table = field(default_factory=dict)
    receivers: Mapping[str, Table] = field(default_factory=dict)
    path: Path | None = None
    text: str = field(default="", repr=False)

    @cached_property
    def clusters(self) -> Mapping[str, Cluster]:
        """With discovery, a table without an address only adds to the cluster of its name."""
        found = {
            name: self.table_of(name).cluster() for name in (*self.tables, *self.discovery.clusters)
        }
        return {name: one for name, one in found.items() if has_address(one) or not self.sources}

    def discovered(self, previous: Discovery) -> "Configuration":
        """Return the configuration with the clusters that its file_sd files have now."""
        return replace(self, discovery=discover(self.sources, previous, time.time()))

    def table_of(self, name: str) -> ClusterTable:
        """Return all that the file sets for a cluster. One that it lacks gets the defaults."""
        table = ClusterTable(self.defaults.values, self.limits).named(name)
        if found := self.discovery.clusters.get(name):
            table = found.table().over(self.sources[found.source].defaults.named(name).over(table))
        return self.tables[name].over(table) if name in self.tables else table

    def chosen(self, name: str | None) -> Mapping[str, Cluster]:
        """Return the cluster of that name; all of them where no name is given."""
        if self.sources and not self.clusters:
            message = f"{FILE_SD} finds no cluster; check its files and matchers."
            raise ConfigFileError(next(iter(self.discovery.problems), message))
        if name is None:
            return self.clusters
        if name not in self.clusters:
            unknown = f"--cluster {name}: the file has {self.names}."
            raise SettingsError(" ".join([unknown, *self.discovery.problems[:1]]))
        return {name: self.clusters[name]}

    @property
    def names(self) -> str:
        """Return which clusters there are, in words."""
        names = truncate_middle(", ".join(self.clusters), 300)
        return f"the clusters {names}" if names else "no clusters"

    @contextmanager
    def locating(self, *tables: Keys) -> Iterator[None]:
        """Add file, line and key to an error of the block, which reads these tables."""
        try:
            yield
        except ConfigFileError:
            raise
        except WrongKeyError as error:
            raise self._error_at(error.keys, str(error)) from None
        except SettingsError as error:
            raise self._with_location(str(error), tables) from None
        except OSError as error:
            raise self._with_location(f"{error.filename}: {reason_of(error)}.", tables) from None

    def _with_location(self, message: str, tables: tuple[Keys, ...]) -> SettingsError:
        """Find the key of a message that names a flag or quotes a value."""
        from etcdscope.cli.configuration.toml_lines import value_at

        if cluster_match := re.match(rf"--config: clusters\.({NAME}): ", message):
            tables, message = (
                (("clusters", cluster_match[1]), DEFAULTS),
                message[cluster_match.end() :],
            )
        document = tomllib.loads(self.text)
        for table in tables:
            values = value_at(document, table)
            key = _key_mentioned_in(message, values) if isinstance(values, dict) else None
            if key:
                for_cluster = (
                    f", for {cluster_match[1]}" if cluster_match and table == DEFAULTS else ""
                )
                return self._error_at(
                    (*table, key), f"in {'.'.join(table)}.{key}{for_cluster}: {message}"
                )
        if cluster_match or (tables and tables[0][0] == "receivers"):
            return self._error_at(tables[0], f"in {'.'.join(tables[0])}: {message}")
        return SettingsError(message)  # it is about a flag or a variable

    def _error_at(self, keys: Keys, message: str) -> SettingsError:
        from etcdscope.cli.configuration.toml_lines import line_of

        line = line_of(self.text, keys) or line_of(self.text, keys[:-1])
        return ConfigFileError(f"{self.path}, line {line}: {message}" if line else message)


def _key_mentioned_in(message: str, table: Table) -> str | None:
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
    """Like ``parse``, and also read the files of service discovery."""
    return parse(path).discovered(Discovery())


def parse(path: Path | None) -> Configuration:
    """Read the file; an empty configuration without one. Errors: SettingsError, with the line."""
    if path is None:
        return Configuration()
    from etcdscope.cli.configuration.toml_lines import MAX_KEY_PARTS, line_of_deep_key, syntax_hint
    from etcdscope.inputs.text import read_text

    try:
        text = read_text(path, MAX_BYTES)
    except OSError as error:
        raise SettingsError(f"--config {path}: {reason_of(error)}; give a TOML file.") from None
    if line := line_of_deep_key(text):
        raise SettingsError(
            f"--config {path}, line {line}: a dotted key may have at most {MAX_KEY_PARTS} parts."
        )
    try:
        raw = tomllib.loads(text)
    except (ValueError, RecursionError) as error:
        hint = syntax_hint(text, str(error))
        raise SettingsError(f"--config {path} is not TOML: {error}{hint}.") from None
    file = Configuration(path=path, text=text)
    with file.locating():
        known(raw, also=SECTIONS)
        raw_defaults = converted(raw.get("defaults", {}), dict[str, Any], DEFAULTS)
        defaults = read_cluster_table(raw_defaults, DEFAULTS)
        limits = read_thresholds(named_tables(raw, "limits"), ("limits",))
        return replace(
            file,
            defaults=defaults,
            tables={
                name: read_cluster_table(table, ("clusters", name))
                for name, table in named_tables(raw, "clusters").items()
            },
            sources={
                name: read_source(name, one) for name, one in named_tables(raw, FILE_SD).items()
            },
            limits=overridden(limits, defaults.limits),
            acceptances=read_acceptances(named_tables(raw, ACCEPT)),
            silences={
                name: read_silence(name, one) for name, one in named_tables(raw, SILENCES).items()
            },
            agent=converted(raw.get("agent", {}), dict[str, Any], ("agent",)),
            receivers=named_tables(raw, "receivers"),
        )
