"""Runs pytest on a file that a test wrote, with the options and hooks of this suite."""

import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).parent.parent


def pytest_output(file, *options):
    suite = ("-c", ROOT / "pyproject.toml", "-p", "tests.conftest", "-p", "no:cacheprovider")
    words = [sys.executable, "-m", "pytest", "-q", *suite, "--rootdir", file.parent, file, *options]
    done = subprocess.run(words, cwd=ROOT, capture_output=True, text=True, check=False)
    return done.stdout + done.stderr
