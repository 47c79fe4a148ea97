"""The command of a remedy is written only in the procedures."""

import ast
import re
from pathlib import Path

import pytest

import etcdscope
from etcdscope.core.reference.tables import parsed

SOURCE = Path(etcdscope.__file__).parent
REMEDY = re.compile(
    r"\betcd(?:ctl|utl)(?: --?[\w-]+(?:[ =]\S+)?)* (?:snapshot (?:save|restore)|defrag|compact"
    r"|move-leader|member (?:add|remove|promote)|alarm disarm)\b"
    r"|\btalosctl [^;|]*(?:etcd (?:snapshot|defrag|remove-member|alarm disarm)|--recover-from)"
    r"|etcd-snapshot save|(?:k3s|rke2) server [^;|]*--cluster-reset"
    r"|k0s (?:etcd leave|backup|restore)|kubectl delete node"
)
# These entries show how to reach etcdctl inside a particular image.
EXEMPT = {"etcd-operator-lost-quorum", "image-has-no-shell"}


def commands_in_toml(value):
    if isinstance(value, str):
        yield value.partition(" $ ")[2]
    elif isinstance(value, list | dict):
        for one in value.values() if isinstance(value, dict) else value:
            yield from commands_in_toml(one)


def commands_in_python(source):
    """Yield the strings that are not docstrings, without the names that prose quotes."""
    nodes = list(ast.walk(ast.parse(source)))
    docstrings = {node.value for node in nodes if isinstance(node, ast.Expr)}
    for node in nodes:
        if isinstance(node, ast.Constant | ast.JoinedStr) and node not in docstrings:
            parts = node.values if isinstance(node, ast.JoinedStr) else [node]
            text = "".join(str(p.value) if isinstance(p, ast.Constant) else "X" for p in parts)
            yield re.sub(r"`[^`]*`", "", text)


def test_no_entry_writes_the_command_of_a_remedy():
    found = {
        name
        for file in (SOURCE / "core/reference").rglob("*.toml")
        for name, entry in parsed(file).items()
        if any(map(REMEDY.search, commands_in_toml(entry)))
    }

    assert found == EXEMPT, "write '@procedure', with a name from model/remedy.py"


def test_no_module_writes_the_command_of_a_remedy():
    sources = {f: f.read_text() for f in SOURCE.rglob("*.py") if f.parent.name != "runbooks"}
    found = [
        (file.name, text)
        for file, source in sources.items()
        if re.search(r"\b(?:Step|Finding|NextTest)\b", source)
        for text in commands_in_python(source)
        if REMEDY.search(text)
    ]

    assert found == [], "use remedy() from model/remedy.py"


@pytest.mark.parametrize(
    "source",
    [
        'Step("Go.", "etcdctl --endpoints {endpoint} --command-timeout=5m" " defrag")',
        'run = f"etcdctl --endpoints {url(a, b)} snapshot save backup.db"',
        'Step("Go.", "etcdctl alarm list; etcdctl alarm disarm")',
    ],
)
def test_a_copy_is_noticed(source):
    assert any(map(REMEDY.search, commands_in_python(source)))
