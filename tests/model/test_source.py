"""Sources are declared once, and nothing else spells their names."""

import ast
from collections.abc import Iterator
from pathlib import Path

import pytest

import etcdscope
from etcdscope.model import signal_kubernetes
from etcdscope.model.signal import TABLE
from etcdscope.model.source import SourceName

# "history" is also where a chart's points come from.
NAMES = set(SourceName) - {SourceName.HISTORY}
ROOMS = ("agent", "app", "core", "model", "output", "tools", "ui")


def test_every_source_has_signals_unless_it_repeats_those_of_others() -> None:
    assert signal_kubernetes.KUBE_NODES.name in TABLE

    assert set(SourceName) - {source for s in TABLE.values() for source in s.sources} == {
        SourceName.HEARTBEAT,
    }


def test_a_signal_names_what_its_source_reads() -> None:
    others = {s.source for s in TABLE.values() if s.source != s.read_by.reads}

    assert others == {"API server /metrics"}  # beside its /readyz


def test_an_unknown_source_is_an_error() -> None:
    with pytest.raises(ValueError, match="'tea leaves' is not a valid SourceName"):
        SourceName("tea leaves")


@pytest.mark.parametrize("room", ROOMS)
def test_source_names_are_not_hard_coded(room: str) -> None:
    """mypy holds readings and polls to it, but lets comparisons with a word and blind spots by."""
    files = list((Path(etcdscope.__file__).parent / room).rglob("*.py"))

    assert files
    assert not [f"{path}:{line}" for path in files for line in spelled(path.read_text())]


def test_hard_coded_name_is_found() -> None:
    text = 'a = look.source == "status"\nb = source in ("host", x)\nBlindSpot("logs", CLUSTER)'

    assert list(spelled(text)) == [1, 2, 3]


def spelled(text: str) -> Iterator[int]:
    """Yield the lines where a source is compared with a word, or a blind spot made with one."""
    if not any(quoted in text for name in NAMES for quoted in (f'"{name}"', f"'{name}'")):
        return  # most files: parsing them all takes seconds
    for node in ast.walk(ast.parse(text)):
        if isinstance(node, ast.Compare) and "source" in ast.unparse(node.left).split("."):
            words = [word for side in node.comparators for word in ast.walk(side)]
        elif isinstance(node, ast.Call) and ast.unparse(node.func) == "BlindSpot":
            words = list(node.args[:1])
        else:
            continue
        if any(isinstance(word, ast.Constant) and word.value in NAMES for word in words):
            yield node.lineno
