"""The files that the manual names exist, and its commands parse. test_site.py checks its links."""

import re
import shlex
from importlib.util import find_spec
from itertools import takewhile
from pathlib import Path

import pytest
from scripts import commands_page

from etcdscope.cli.command_tree import app, extend

ROOT = Path(__file__).parents[2]
MANUAL = sorted(ROOT.glob("docs/**/*.md"))
METHODS = [*sorted(ROOT.glob("bench/**/README.md")), ROOT / "tests/system/drill/README.md"]
PAGES = [*sorted(ROOT.glob("*.md")), ROOT / "lab/README.md", *MANUAL, *METHODS]
CODE_BLOCK = re.compile(r"^ *```.*?\n(.*?)^ *```", re.MULTILINE | re.DOTALL)
COMMAND = re.compile(r"(?:^ *|\$ |\| |&& |sudo |\w=\S+ )etcdscope ([a-z-].*)", re.MULTILINE)

each_page = pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))


def commands(page):
    for block in CODE_BLOCK.findall(page.read_text()):
        for line in COMMAND.findall(block.replace("\\\n", " ")):
            words = shlex.split(line.replace("REVISION", "1"), comments=True)
            yield [*takewhile(lambda word: not re.match(r"\d?[|&<>;]", word), words)]


@each_page
def test_named_files_and_modules_exist(page):
    text = page.read_text()
    paths = re.findall(r"`((?:src|tests|bench|deploy|lab|scripts|tools|docs)/[\w./-]+)`", text)
    modules = re.findall(r"python -m ((?:bench|tests|scripts)\.[\w.]+\w)", text)

    bases = ROOT, ROOT / "src/etcdscope"
    assert [path for path in paths if not any((base / path).exists() for base in bases)] == []
    assert [module for module in modules if not find_spec(module)] == []


@each_page
@pytest.mark.exhaustive_sampled
def test_commands_parse(page):
    extend()
    for words in commands(page):
        assert words[0] in app, words
        if words[0] != "explain":  # it takes any words, also etcd's flags
            app.parse_args(words, exit_on_error=False, print_error=False)


def test_the_readme_has_commands_and_links_to_the_index():
    readme = ROOT / "README.md"

    assert "check" in {words[0] for words in commands(readme)}
    assert "(docs/README.md)" in readme.read_text()  # test_site.py checks that it has every page


def test_the_command_reference_is_current():
    assert commands_page.PAGE.read_text() == commands_page.page(), "run make docs"
