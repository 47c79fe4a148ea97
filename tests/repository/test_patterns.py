"""Every regular expression takes time that grows with the text, not with its square.

Keys, names and log lines are written by others. The patterns of the tables run in RE2
(``tests/core/reference/test_patterns.py``); those in the code run in Python's ``re``, which
backtracks.
"""

import ast
import importlib
import inspect
import re
from collections.abc import Iterator
from pathlib import Path
from types import ModuleType
from typing import Any

import pytest
from tests.growth import SQUARE, attacks, growth

import etcdscope
from etcdscope.model.text.regex import LazyPattern

Pattern = re.Pattern[Any]
INLINE = {f"re.{name}" for name in ("search", "match", "fullmatch", "findall", "finditer", "sub")}


def modules() -> Iterator[ModuleType]:
    """Import what has patterns."""
    folder = Path(etcdscope.__file__).parent
    for file in sorted(folder.rglob("*.py")):
        if re.search(r"^import re$| import regex$", file.read_text(), re.MULTILINE):
            name = ".".join(("etcdscope", *file.relative_to(folder).with_suffix("").parts))
            yield importlib.import_module(name.removesuffix(".__init__"))


def patterns(module: ModuleType) -> Iterator[tuple[Pattern, bool]]:
    """Yield the patterns of a module, and whether they may begin anywhere in a text."""
    source = inspect.getsource(module)
    calls = set(re.findall(r"\b(\w+)\.(\w+)\(", source))
    for name, value in vars(module).items():
        for pattern in within(value):
            uses = {method for receiver, method in calls if receiver == name}
            yield pattern, not uses or not uses <= {"match", "fullmatch"}
    if not any(f"{name}(" in source for name in INLINE):
        return
    for call in ast.walk(ast.parse(source)):
        if isinstance(call, ast.Call) and ast.unparse(call.func) in INLINE:
            text = call.args[0]
            if isinstance(text, ast.Constant):
                yield re.compile(text.value), not ast.unparse(call.func).endswith("match")


def within(value: object) -> Iterator[Pattern]:
    if isinstance(value, re.Pattern):
        yield value
    elif isinstance(value, LazyPattern):
        yield re.compile(value.pattern, value.flags)
    elif isinstance(value, (tuple, list)):
        for one in value:
            yield from within(one)
    elif isinstance(value, dict):
        yield from within(list(value.values()))


EVERY = {
    (pattern, anywhere): module.__name__
    for module in modules()
    for pattern, anywhere in patterns(module)
}


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("pattern", "anywhere"),
    [pytest.param(*one, id=f"{where}: {one[0].pattern!r:.60}") for one, where in EVERY.items()],
)
def test_a_text_that_repeats_itself_takes_no_longer_than_others(
    pattern: Pattern, anywhere: bool
) -> None:
    def read(text: str) -> object:
        whole = text.encode() if isinstance(pattern.pattern, bytes) else text
        return pattern.sub(whole[:0], whole) if anywhere else pattern.match(whole)

    # On a busy machine one of thousands of measurements is off; a square stays one.
    slow = [one for one in attacks(pattern) if all(growth(read, *one) > SQUARE for _ in range(4))]

    assert not slow, f"{pattern.pattern!r} on {slow[0]}"
