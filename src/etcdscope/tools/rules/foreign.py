"""Reads the user's rules: Prometheus rule files, PrometheusRule objects and ConfigMaps."""

import re
from base64 import b64decode
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from etcdscope.clients.etcd.errors import SettingsError
from etcdscope.inputs.text import read_text
from etcdscope.tools.rules.documents import KeyValuePairs, parse_documents

_EXPR_KEY = re.compile(r"""\bexpr["']?\s*:""")
# The fields in which a ConfigMap or a Secret holds files.
_FILE_FIELDS = ("data", "stringData", "binaryData")


class ForeignRule(NamedTuple):
    """``name``: of the alert or the recorded series. ``hold``: as in Prometheus, such as 10m."""

    name: str
    expr: str
    hold: str = ""
    alerts: bool = True


def read(path: Path, warn: Callable[[str], None] = lambda _: None) -> list[ForeignRule]:
    """Return all rules of a YAML or JSON file, which may hold several objects.

    ``warn`` receives a sentence for each part that is left out. Errors: SettingsError, OSError.
    """
    text = read_text(path)
    try:
        documents = parse_documents(text)
    except ValueError as error:
        hint = " Render a Helm template or a mixin first." if _is_template(text) else ""
        raise SettingsError(f"{path}: not YAML or JSON ({error}).{hint}") from None
    found = [*_RuleFinder(lambda what: warn(f"{path}: left out {what}.")).rules(documents)]
    if not found:
        raise SettingsError(
            f"{path}: has no rules; expected groups, a PrometheusRule or a ConfigMap."
        )
    return found


def _is_template(text: str) -> bool:
    return bool(re.search(r"\{\{-|\{\{ *(\.Values|if|include)|^local |\+::", text, re.MULTILINE))


class _RuleFinder:
    def __init__(self, left_out: Callable[[str], None]) -> None:
        self._left_out = left_out
        self._visited: dict[int, object] = {}  # aliases can repeat a value exponentially often

    def rules(self, value: object) -> Iterator[ForeignRule]:
        """Yield each object that looks like a rule, however deep it lies."""
        if id(value) in self._visited:
            return
        self._visited[id(value)] = value
        if isinstance(value, list):
            for item in value:
                yield from self.rules(item)
        elif isinstance(value, KeyValuePairs):
            yield from self._in_mapping(value)

    def _in_mapping(self, mapping: KeyValuePairs) -> Iterator[ForeignRule]:
        name, expr = mapping.text("alert") or mapping.text("record"), mapping.text("expr")
        if name and expr:
            yield ForeignRule(name, expr, mapping.text("for"), bool(mapping.text("alert")))
            return
        if name:
            self._left_out(f"the rule {name}, which has no expr")
        for key, value in mapping.pairs:
            if key in _FILE_FIELDS and isinstance(value, KeyValuePairs):
                for file, content in value.pairs:
                    if isinstance(file, str) and isinstance(content, str):
                        yield from self._in_file(file, content)
            yield from self.rules(value)

    def _in_file(self, name: str, content: str) -> Iterator[ForeignRule]:
        try:
            if content.startswith("H4sI"):  # gzip in base64
                raise ValueError("it is compressed")
            with suppress(ValueError):
                content = b64decode(content, validate=True).decode()
            if _EXPR_KEY.search(content):
                yield from self.rules(parse_documents(content))
        except ValueError as error:
            self._left_out(f"the embedded file {name} ({error})")
