"""Finds the browser in which the page is tested."""

import shutil


def chromium() -> str | None:
    """Prefer the headless shell: the full browser builds a window for each test's context."""
    return shutil.which("chromium-headless-shell") or shutil.which("chromium")
