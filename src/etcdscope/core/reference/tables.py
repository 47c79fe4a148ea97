"""Reads the TOML files beside it. The build runs this file alone: standard library only."""

import json
import os
import re
from contextlib import suppress
from pathlib import Path
from typing import Any, Final

HERE: Final = Path(__file__).parent
# errors/*.toml, messages/*.toml, metrics/*.toml, codes.toml, signals.toml, …
TABLES: Final = (
    "alerts",
    "codes",
    "errors",
    "flags",
    "lookalikes",
    "messages",
    "metrics",
    "places",
    "rules",
    "signals",
    "situations",
    "steps",
    "terms",
)
_LINE_BREAK: Final = re.compile(r"\s*\n\s*")
_AS_IS: Final = frozenset(
    {"messages", "patterns", "line", "lines", "also", "unless", "seen", "expr", "commands"}
)  # where every space counts


def files(table: str) -> list[Path]:
    """Return the files of one table; raft's messages first, as most lines that need a pattern."""
    found = [*HERE.glob(f"{table}.toml"), *HERE.glob(f"{table}/*.toml")]
    return sorted(found, key=lambda file: (file.stem != "raft", file.stem))


def parsed(file: Path) -> dict[str, Any]:
    """Return the entries of one file. A line break within a text counts as a space."""
    import tomllib  # noqa: PLC0415  # a wheel has no use for it

    try:
        entries = tomllib.loads(file.read_text(encoding="utf-8"))
    except tomllib.TOMLDecodeError as error:
        raise ValueError(f"{file}: {error}") from None
    return {name: _unwrapped(entry) for name, entry in entries.items()}


def table(name: str) -> bytes:
    """Return one table as JSON: as the wheel carries it, or from the files of a checkout.

    2 000 entries take 5 ms to read from JSON, and 250 ms from TOML.
    """
    built = HERE / f"{name}.json"
    return built.read_bytes() if built.exists() else _cached(name)


def _cached(name: str) -> bytes:
    """Return a checkout's table; like bytecode, it is made again when a file has changed."""
    states = [(file.name, file.stat()) for file in files(name)]
    stamp = repr([(who, state.st_mtime_ns, state.st_size) for who, state in states]).encode()
    cache = HERE / "__pycache__" / f"{name}.json"
    with suppress(OSError):
        known, _, entries = cache.read_bytes().partition(b"\n")
        if known == stamp:
            return entries
    entries = built_table(name)
    with suppress(OSError):  # a read-only checkout works as well, only slower
        cache.parent.mkdir(exist_ok=True)
        fresh = cache.with_suffix(f".{os.getpid()}")
        fresh.write_bytes(stamp + b"\n" + entries)
        fresh.replace(cache)
    return entries


def built_table(name: str) -> bytes:
    """Return one table as JSON, made from its files."""
    entries = {key: entry for file in files(name) for key, entry in parsed(file).items()}
    return json.dumps(entries, ensure_ascii=False, separators=(",", ":")).encode()


def _unwrapped(value: Any) -> Any:  # noqa: ANN401  # whatever TOML holds
    if isinstance(value, str):
        return _LINE_BREAK.sub(" ", value).strip()
    if isinstance(value, list):
        return [_unwrapped(one) for one in value]
    if isinstance(value, dict):
        return {key: one if key in _AS_IS else _unwrapped(one) for key, one in value.items()}
    return value
