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
from tests.stages import LIVE_FIRST, LONGEST_FIRST, mentions, required_markers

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

@pytest.mark.etcd
@pytest.mark.live
@pytest.mark.alone
def test_alone(): ...

@pytest.mark.browser
@pytest.mark.live
def test_live_browser(): ...

@pytest.mark.replay
@pytest.mark.nightly
def test_nightly_replay(): ...

@pytest.mark.browser
@pytest.mark.nightly
def test_nightly_browser(): ...

@pytest.mark.etcd
@pytest.mark.nightly
def test_nightly_system(exact): ...
"""
MATRIX = """
import pytest

pytestmark = pytest.mark.replay
VARIANT = pytest.mark.sampled(3)

@VARIANT
@pytest.mark.parametrize("case", range(10))
def test_first(case): ...

@VARIANT
@pytest.mark.parametrize("case", range(10, 20))
def test_second(case): ...

@pytest.mark.sampled(3)
@pytest.mark.parametrize("case", range(20, 30))
def test_third(case): ...
"""


def test_the_listed_files_exist():
    assert [file for file in LONGEST_FIRST + LIVE_FIRST if not (ROOT / file).is_file()] == []


def test_ci_runs_all_tests_of_released_interfaces_and_stored_data():
    files = [
        *ROOT.glob("tests/releases/*.py"),
        ROOT / "tests/system/deploy/test_released_values.py",
    ]

    assert [one.name for one in files if mentions(one, "nightly") or mentions(one, "live")] == []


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
    stages = re.findall(r'-m "([a-z() ]+)"', dry_run("test", "test-slow", "test-live"))

    selected = [re.findall(r"::(\S+)", pytest_output(tests, "--co", "-m", m)) for m in stages]

    assert selected == [
        ["test_quick[any-main]"],
        ["test_unit"],
        ["test_replay"],
        ["test_exhaustive"],
        ["test_browser"],
        ["test_quick[any-other]", "test_system"],
        ["test_nightly_replay"],
        ["test_live_browser", "test_nightly_browser"],
        [
            "test_quick[exact-main]",
            "test_quick[exact-other]",
            "test_nightly_system[exact]",
            "test_live",
        ],
        ["test_alone"],
        ["test_nightly_system[any]"],
    ]


@pytest.mark.system
def test_the_parallel_jobs_run_what_the_script_runs():
    jobs = yaml.safe_load((ROOT / ".github/workflows/ci.yml").read_text())["jobs"]
    _, javascript = jobs["javascript"]["steps"][-1]["run"].split()
    script = (ROOT / ".ci/run").read_text().partition("exec make ")[2].split()

    of_jobs = commands(javascript, *jobs["test"]["strategy"]["matrix"]["target"])

    # The script has some of them in the background, with a longer timeout.
    checks = re.compile(r"(?:\.venv/|node)\S* .*?(?= \|\| | >|$)", re.MULTILINE)
    of_script = commands(*script).replace(" --timeout 3600", "")
    assert sorted(checks.findall(of_jobs)) == sorted(checks.findall(of_script))


@pytest.mark.system
@pytest.mark.parametrize(("target", "stages"), [("test", 2), ("test-slow", 4), ("test-live", 5)])
def test_all_stages_run_and_each_can_fail_the_target(target, stages, tmp_path):
    (tmp_path / "stage").write_text('echo "ran $*"; [ "$*" != "$FAILING" ]')
    for program in ("python", "mypy"):
        (tmp_path / program).symlink_to(shutil.which("true"))
    done = (f"--old-file={one}" for one in (".venv/dev", "browser", "lint"))
    words = ["make", "--silent", "--file", ROOT / "Makefile", "PYTEST=sh stage", "BIN=.", *done]

    def make(failing):
        environ = {"PATH": os.environ["PATH"], "FAILING": failing}
        made = subprocess.run(
            [*words, target], cwd=tmp_path, env=environ, capture_output=True, text=True, check=False
        )
        return re.findall("ran (.*)", made.stdout), bool(made.returncode)

    ran, failed = make(failing="none")

    assert (len(ran), failed) == (stages, False)
    assert [make(failing=stage) for stage in ran] == [(ran, True)] * stages


@pytest.mark.system
def test_the_seed_draws_the_sample_of_ci_and_the_other_cases_are_nightly(tmp_path):
    (tests := tmp_path / "test_matrix.py").write_text(MATRIX)

    def cases(expression, *options):
        listed = pytest_output(tests, "--co", "-m", expression, *options)
        return {*map(int, re.findall(r"::test_\w+\[(\d+)", listed))}

    in_ci = cases("not nightly")

    assert [case < 20 for case in sorted(in_ci)] == [True] * 3 + [False] * 3
    assert cases("nightly") == {*range(30)} - in_ci
    assert cases("not nightly", "--hypothesis-seed=17") != in_ci


@pytest.mark.system
def test_a_sample_without_a_size_is_refused_with_the_name_of_its_test(tmp_path):
    (tests := tmp_path / "test_matrix.py").write_text(MATRIX.replace("sampled(3)", "sampled"))

    assert "how many cases of test_matrix.py::test_first[0]" in pytest_output(tests, "--co")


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
