"""Walks the map: what ARCHITECTURE.md names is there, and what is there it names."""

import re
from collections import defaultdict
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
MAP = ROOT / "ARCHITECTURE.md"
DETAILS = ROOT / "docs/contributing/code-map.md"
PACKAGE = ROOT / "src" / "etcdscope"
# Code that has a slash in it or ends like a file: `core/detect/catalog.py`, `tests/scenarios/`.
_PATH = re.compile(r"`([\w.*<>-]+(?:/[\w.*<>-]*)+|[\w-]+\.(?:py|toml|md|txt))`")
ROOMS = sorted(p.name for p in PACKAGE.iterdir() if p.is_dir() and (p / "__init__.py").exists())
HALLS = sorted(p.name for p in PACKAGE.glob("*.py") if not p.name.startswith("__"))


def text() -> str:
    assert MAP.exists(), "ARCHITECTURE.md is missing: it is the map of the rooms, words and lists"
    return MAP.read_text()


def named() -> list[str]:
    return sorted(set(_PATH.findall(text() + DETAILS.read_text()))) if MAP.exists() else []


def test_the_map_is_there() -> None:
    assert text()


@pytest.mark.parametrize("path", named())
def test_what_the_map_names_exists(path: str) -> None:
    """``<family>`` and ``*`` stand for any name."""
    pattern = re.sub(r"<[^>]+>", "*", path).rstrip("/")
    anywhere = [] if "/" in pattern else [*PACKAGE.rglob(pattern)]  # a file beside its room's name
    found = [*(p for base in (ROOT, PACKAGE) for p in base.glob(pattern)), *anywhere]

    assert found, f"ARCHITECTURE.md names {path}, which is nowhere"


@pytest.mark.parametrize("room", ROOMS)
def test_the_map_names_every_room(room: str) -> None:
    assert re.search(rf"\b{room}(?:/|\b)", text()), f"ARCHITECTURE.md does not name {room}/"


@pytest.mark.parametrize("hall", HALLS)
def test_the_map_names_every_module_outside_the_rooms(hall: str) -> None:
    assert hall in text(), f"ARCHITECTURE.md does not name {hall}"


def test_the_first_level_has_at_most_twelve_packages() -> None:
    assert len(ROOMS) <= 12, ROOMS


def test_one_public_class_name_stands_for_one_thing() -> None:
    found = defaultdict[str, list[str]](list)
    for source in (PACKAGE, ROOT / "lab/src"):
        for path in sorted(source.rglob("*.py")):
            for name in re.findall(r"^class ([^\W_]\w*)", path.read_text(), re.MULTILINE):
                found[name].append(str(path.relative_to(ROOT)))

    assert {name: paths for name, paths in found.items() if len(paths) > 1} == {}


def test_no_detector_handles_the_scrape_interval_or_the_agents_lag_itself() -> None:
    """``core/detect/observed.py`` and ``model/timeseries/measurements.py`` do that for all."""
    own = re.compile(r"window\.interval|(scrape|poll)_interval|agent_lag|LOOP_LAG", re.IGNORECASE)
    families = (PACKAGE / "core/detect/families").rglob("*.py")

    found = {p.name for p in families if p.parent.name != "agent" and own.search(p.read_text())}

    assert found == set()
