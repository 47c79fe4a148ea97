"""The real programs accept the commands that etcdscope advises."""

import re
import shlex
import subprocess

import pytest
from tests.deadline import HANG_S
from tests.tools.explain.paste.advice import PLACES, commands

from etcdscope_lab.programs import find

pytestmark = pytest.mark.etcd  # runs real programs

PROMQL = re.compile(r"\w+\(|sum by |etcd_|process_|openshift_")
# etcdctl 3.5 has no `downgrade`; the other is a placeholder.
SKIPPED = re.compile(r"\b(?:downgrade|COMMAND)\b")
# What the shell replaces before the program sees it.
EXPANDED = re.compile(r'"\$url"|\$\((?:basename|date) [^)]*\)')
WORDS = re.compile(r"(?<!\S)(?:--?[a-zA-Z][\w-]*|[a-z-]+(?!\S))")


def every_command() -> list[str]:
    return sorted({run for place in PLACES for run in commands(place) if not PROMQL.match(run)})


def errors(*words: str, text: str = "") -> str:
    done = subprocess.run(
        words, input=text, capture_output=True, text=True, timeout=HANG_S, check=False
    )
    return done.stderr if done.returncode else ""


def test_bash_can_parse_every_command() -> None:
    assert errors("bash", "-n", text="\n".join(every_command())) == ""


@pytest.mark.parametrize(("program", "series"), [("etcdctl", "3.5"), ("kubectl", None)])
def test_a_program_knows_every_flag(program: str, series: str | None) -> None:
    path = str(find(program, series).path)
    call = re.compile(rf"(?:^|; |&& |\$\(|do |time ){program} ((?:'[^']*'|[^;|&$()'])*)")
    runs = (EXPANDED.sub("WORD", run.replace("$e", "URL")) for run in every_command())
    calls = {found.partition(" -- ")[0] for run in runs for found in call.findall(run)}
    asked = {re.sub("REVISION|VOTERS", "1", one) for one in calls if not SKIPPED.search(one)}
    # One call for each use of flags: the names of members and pods make no difference.
    by_shape = {tuple(WORDS.findall(one)): one for one in sorted(asked)}
    said = {one: errors(path, *shlex.split(one), "--help") for one in by_shape.values()}

    assert len(said) > 20
    assert {one: text for one, text in said.items() if text} == {}
