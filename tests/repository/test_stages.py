"""The rules by which the Makefile selects and orders tests."""

import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest
import yaml
from hypothesis import settings
from hypothesis.internal.conjecture import providers
from tests.nested import pytest_output
from tests.stages import LIVE_FIRST, LONGEST_FIRST, required_markers

ROOT = Path(__file__).parents[2]
KINDS = """
import pytest

def test_unit(): ...

@pytest.mark.exhaustive
def test_exhaustive(): ...

@pytest.mark.replay
def test_replay(): ...

@pytest.mark.etcd
@pytest.mark.quick
@pytest.mark.parametrize("case", ["main", pytest.param("other", marks=pytest.mark.slow)])
def test_quick(case, exact): ...

@pytest.mark.browser
def test_browser(): ...

@pytest.mark.system
def test_system(): ...

@pytest.mark.etcd
@pytest.mark.live
def test_live(): ...

@pytest.mark.browser
@pytest.mark.live
def test_live_browser(): ...

@pytest.mark.system
@pytest.mark.live
@pytest.mark.cpu_bound
def test_live_simulation(): ...
"""


def test_the_listed_files_exist():
    assert [file for file in LONGEST_FIRST + LIVE_FIRST if not (ROOT / file).is_file()] == []


@pytest.mark.parametrize(
    ("expression", "required"),
    [
        ("", set()),
        ("not system and not replay", set()),
        ("system and slow and not live", {"system"}),
        ("replay and system or live", set()),
        ("not (slow and system and live)", set()),
    ],
)
def test_files_are_skipped_only_for_a_marker_that_is_required(expression, required):
    assert required_markers(expression) == required


def test_hypothesis_tries_the_same_examples_whatever_was_imported(pytestconfig):
    seeded = pytestconfig.getoption("hypothesis_seed") is not None

    assert (settings().derandomize, settings().database) == (not seeded, None)
    assert not providers._get_local_constants()


@pytest.mark.system
def test_each_test_belongs_to_exactly_one_stage(tmp_path):
    (tests := tmp_path / "test_kinds.py").write_text(KINDS)
    stages = re.findall(r'-m "?([a-z_ ]+)', dry_run("test", "test-slow", "test-live"))

    selected = [re.findall(r"::(\S+)", pytest_output(tests, "--co", "-m", m)) for m in stages]

    assert selected == [
        ["test_unit"],
        ["test_quick[any-main]"],
        ["test_exhaustive"],
        ["test_replay"],
        ["test_browser"],
        ["test_quick[any-other]", "test_system"],
        ["test_live_simulation"],
        ["test_live_browser"],
        ["test_quick[exact-main]", "test_quick[exact-other]", "test_live"],
    ]


@pytest.mark.system
def test_the_parallel_jobs_run_what_the_script_runs():
    jobs = yaml.safe_load((ROOT / ".github/workflows/ci.yml").read_text())["jobs"]
    _, javascript = jobs["javascript"]["steps"][-1]["run"].split()
    script = (ROOT / ".ci/run").read_text().partition("exec make ")[2].split()

    of_jobs = commands(javascript, *jobs["test"]["strategy"]["matrix"]["target"])

    # The script has one of them in the background, with a longer timeout.
    checks = re.compile(
        r"^(?:nice -n 19 env )?(.*(?:\.venv/|node).*?)(?: --timeout .*)?$", re.MULTILINE
    )
    assert sorted(checks.findall(of_jobs)) == sorted(checks.findall(commands(*script)))


@pytest.mark.system
@pytest.mark.parametrize("failing", ["live and cpu_bound", "live and browser", "not browser", None])
def test_all_live_stages_run_and_each_can_fail_the_target(failing, tmp_path):
    (tmp_path / "stage").write_text(f'echo "ran $2"; case $2 in *"{failing}"*) exit 1; esac')
    (tmp_path / "python").symlink_to(shutil.which("true"))
    stand_ins = ("PYTEST=sh stage", "BIN=.", "--old-file=.venv/dev", "--old-file=browser")
    words = ["make", "--silent", "--file", ROOT / "Makefile", *stand_ins, "test-live"]

    made = subprocess.run(words, cwd=tmp_path, capture_output=True, text=True, check=False)

    assert made.stdout.count("ran live") == 3
    assert bool(made.returncode) == bool(failing)


@pytest.mark.system
def test_only_the_check_of_javascript_needs_node():
    assert re.search(r"\b(node|npm)\b", commands("check-js"))
    assert not re.search(r"\b(node|npm)\b", commands("test", "test-slow"))


def dry_run(*targets):
    """Return the calls of pytest that these targets make."""
    return "\n".join(re.findall(r"-m pytest (.*)", commands(*targets)))


def commands(*targets):
    words = ["make", "--dry-run", *targets]
    environ = {"PATH": os.environ["PATH"]}
    made = subprocess.run(words, cwd=ROOT, env=environ, capture_output=True, text=True, check=True)
    return made.stdout
