"""The flags that an etcd refuses are those of the inventory of its messages."""

import csv
from itertools import pairwise
from pathlib import Path

from etcdscope.tools.upgrade.checks.flags import NEEDS_NEW_BINARY, REMOVED_FLAGS

INVENTORY = Path(__file__).parents[3] / "recorded" / "etcd-messages.tsv"
MINORS = ((3, 4), (3, 5), (3, 6), (3, 7))


def refusing(versions: str) -> set[tuple[int, int]]:
    """Return the minor versions of ``3.4,3.6-3.7``."""
    found = set()
    for part in versions.split(","):
        first, _, last = part.partition("-")
        low, high = (int(word.partition(".")[2]) for word in (first, last or first))
        found |= {(3, minor) for minor in range(low, high + 1)}
    return found


def inventory() -> dict[str, tuple[set[tuple[int, int]], str]]:
    """Return who refuses a flag, and what replaces it."""
    with INVENTORY.open(newline="") as file:
        rows = [row for row in csv.DictReader(file, delimiter="\t") if row["kind"] == "flag"]
    return {
        row["message"].rpartition(" -")[2]: (
            refusing(row["versions"]),
            row["fields"].partition(",now ")[2],
        )
        for row in rows
    }


def test_every_flag_of_the_inventory_is_known_where_it_goes() -> None:
    known = inventory()
    goes = {
        after: {
            flag: successor
            for flag, (refused, successor) in known.items()
            if after in refused and before not in refused
        }
        for before, after in pairwise(MINORS)
    }

    assert len(known) == 84
    assert {minor: dict(REMOVED_FLAGS[minor]) for minor in MINORS[1:]} == goes


def test_a_successor_is_known_to_the_version_before_or_waits_for_the_binary() -> None:
    known = inventory()
    late = {
        new
        for minor, flags in REMOVED_FLAGS.items()
        for new in flags.values()
        if new
        and (minor[0], minor[1] - 1)
        in known.get(new.removeprefix("--").partition("=")[0], (set(), ""))[0]
    }

    assert late == NEEDS_NEW_BINARY
