"""Converts the tables of the configuration file, and variables, into dataclasses of options."""

import difflib
import re
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import fields
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final, TypeVar, get_args, get_origin

from etcdscope.inputs.errors import SettingsError
from etcdscope.inputs.paths import expand_path
from etcdscope.model.records import replace
from etcdscope.model.text.printable import truncate_middle

if TYPE_CHECKING:
    from _typeshed import DataclassInstance

Options = TypeVar("Options", bound="DataclassInstance")
Value = TypeVar("Value")
Table = Mapping[str, object]
Keys = tuple[str, ...]

NAME: Final = r"[A-Za-z0-9][A-Za-z0-9._-]{0,62}"
NAME_RULE: Final = "a name is made of letters, digits, '.', '_' and '-', 63 at most"
# These choose the file and a cluster in it.
FLAGS_ONLY: Final = frozenset({"config", "cluster"})


class WrongKeyError(SettingsError):
    """A mistake at a known key of the file."""

    def __init__(self, message: str, keys: Keys) -> None:
        super().__init__(message)
        self.keys = keys


@contextmanager
def at_key(*keys: str) -> Iterator[None]:
    """Attribute an error of the block to this key."""
    try:
        yield
    except SettingsError as error:
        raise WrongKeyError(f"in {'.'.join(keys)}: {error}", keys) from None


def named_tables(raw: Table, section: str) -> dict[str, dict[str, Any]]:
    """Return the tables of a section. Their names appear in URLs, log lines and variables."""
    tables = raw.get(section, {})
    hint = f"write one [{section}.NAME] table for each entry."
    if not isinstance(tables, dict):
        raise WrongKeyError(f"in {section}: {hint}", (section,))
    for name, table in tables.items():
        if not isinstance(table, dict):
            raise WrongKeyError(f"in {section}.{name}: {hint}", (section, name))
        if not re.fullmatch(NAME, name):
            raise WrongKeyError(f"{section}.{name}: {NAME_RULE}.", (section, name))
    return tables


def key_of(name: str) -> str:
    """Return the key of an option in the file, which is also its flag."""
    return name.replace("_", "-")


def known(table: Iterable[str], *kinds: type, where: Keys = (), also: Keys = ()) -> None:
    """Refuse a setting that none of the kinds has. Errors: WrongKeyError."""
    keys = {key_of(one.name) for kind in kinds for one in fields(kind)} - FLAGS_ONLY | {*also}
    place = f"in {'.'.join(where)}: " if where else ""
    for key in table:
        require_among(
            f"{place}there is no setting {truncate_middle(key, 100)}", (*where, key), keys
        )


def options(table: Table, kind: type[Options], where: Keys) -> Options:
    """Return the options that a table has. An empty string is not set. Errors: WrongKeyError."""
    values = {}
    for one in fields(kind):
        value = table.get(key_of(one.name), "")
        if value == "":
            continue
        if isinstance(value, str) and _takes_list(one.type):
            value = [value]
        values[one.name] = [v for v in value if v != ""] if isinstance(value, list) else value
    return converted(values, kind, where, strict=False)


def _takes_list(annotation: object) -> bool:
    return get_origin(annotation) in (list, tuple) or any(map(_takes_list, get_args(annotation)))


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


def require_among(complaint: str, keys: Keys, allowed: Iterable[str]) -> None:
    names = sorted(allowed)
    if keys[-1] not in names:
        near = difflib.get_close_matches(keys[-1], names, 1) or names
        meant = f"; {' or '.join(near)} may be meant." if names else "; it has none."
        raise WrongKeyError(complaint + meant, keys)
