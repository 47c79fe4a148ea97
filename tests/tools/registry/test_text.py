"""What `etcdscope registry` prints."""

from datetime import UTC

import pytest
from rich.cells import cell_len
from tests.output.screens import Shows
from tests.tools.registry.states import (
    COUNTED,
    EMPTY,
    FILE,
    LATER,
    LIVE,
    PARTIAL,
    cell,
)

from etcdscope.model.records import replace
from etcdscope.model.values.keyspace import Cell, KeyspaceCount
from etcdscope.model.values.keyspace_change import difference
from etcdscope.tools.registry.sentences import growth, headline
from etcdscope.tools.registry.text import diff, registry

CASES = {"live": LIVE, "file": FILE, "partial": PARTIAL, "counted": COUNTED, "empty": EMPTY}


@pytest.mark.parametrize("case", CASES)
@pytest.mark.parametrize("width", [None, 80])
def test_count_as_text(case: str, width: int | None, shows: Shows) -> None:
    shows(f"registry-{case}-{width or 'pipe'}", registry(CASES[case], width=width, zone=UTC))


@pytest.mark.parametrize("width", [80, 120])
@pytest.mark.parametrize("case", CASES)
def test_nothing_is_wider_than_the_terminal(case: str, width: int) -> None:
    lines = registry(CASES[case], width=width, zone=UTC)
    assert [line.plain for line in lines if cell_len(line.plain) > width] == []


def test_difference_as_text(shows: Shows) -> None:
    shows("registry-diff", diff(difference(LIVE, LATER), width=80, zone=UTC))


def test_omitted_rows_are_counted() -> None:
    printed = "\n".join(line.plain for line in registry(LIVE, rows=2, zone=UTC))
    assert "… and 2 more" in printed
    assert "namespaces" not in printed


@pytest.mark.parametrize(
    ("cells", "says"),
    [
        pytest.param((), "The key space is empty.", id="none"),
        pytest.param(
            (cell("pods", "a", 10, 9_000), cell("events", "a", 2, 600)),
            "Largest resource: pods, 93 % of 9.8 KiB in 12 keys.",
            id="one",
        ),
        pytest.param(
            (cell("pods", "a", 10, 9_000), cell("events", "a", 20, 8_600)),
            "Largest resources: pods and events, together 100 % of 18 KiB in 30 keys.",
            id="two alike",
        ),
        pytest.param(
            (replace(cell("pods", "a", 1, 960), revisions=9, tombstones=0, kept_bytes=9_960),),
            "Largest resource: pods, 100 % of 1000 B in 1 key. Old revisions: 8.8 KiB, 100 % of"
            " them pods.",
            id="history",
        ),
    ],
)
def test_headline_names_the_largest_resource(cells: tuple[Cell, ...], says: str) -> None:
    assert headline(replace(EMPTY, cells=cells)) == says


@pytest.mark.parametrize(
    ("before", "after", "says"),
    [
        pytest.param(
            LIVE,
            LATER,
            "+6.4 MiB and +8 994 keys in 2.0 h. Largest increase: events, +6.1 MiB and +9 000 keys."
            " Most of the 11 789 writes: events (18 000) and pods (25).",
            id="grew",
        ),
        pytest.param(LIVE, LIVE, "No growth.", id="the same"),
        pytest.param(
            LATER, replace(LIVE, at=LATER.at),
            "−6.4 MiB and −8 994 keys. Largest decrease: events.", id="shrank",
        ),
    ],
)  # fmt: skip
def test_headline_of_a_difference_names_the_largest_change(
    before: KeyspaceCount, after: KeyspaceCount, says: str
) -> None:
    assert growth(difference(before, after)) == says
