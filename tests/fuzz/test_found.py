"""Every input that once broke a parser is read again, as are those from which fuzzing begins."""

from pathlib import Path

import pytest
from tests.fuzz.seeds import seeds
from tests.fuzz.targets import TARGETS

FOUND = sorted((Path(__file__).parent / "found").glob("*/*"))


@pytest.mark.parametrize("path", FOUND, ids=lambda path: f"{path.parent.name}/{path.name}")
@pytest.mark.exhaustive_sampled
def test_what_once_broke_a_parser_no_longer_does(path: Path) -> None:
    TARGETS[path.parent.name].run(path.read_bytes())


@pytest.mark.parametrize("name", TARGETS)
@pytest.mark.exhaustive_sampled
def test_fuzzing_begins_from_what_the_parser_reads(name: str) -> None:
    first = next(seeds(name))

    TARGETS[name].run(first)
