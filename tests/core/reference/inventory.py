"""What etcd 3.4 to 3.7 can say, and which of it the reference does not explain yet.

``python -m tests.core.reference.inventory [PACKAGE …]`` lists the messages without advice.
"""

import csv
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from etcdscope.clients.etcd.logs.messages import recognise
from etcdscope.core.reference import errors, messages
from etcdscope.model.values.logs import UNKNOWN

INVENTORY = Path(__file__).parents[2] / "recorded/etcd-messages.tsv"


class Said(NamedTuple):
    """One message: ``kind`` is error, panic, flag, log-fatal, log-error, log-warn or log-info."""

    kind: str
    message: str
    versions: str
    package: str
    fields: str


def inventory() -> Iterator[Said]:
    with INVENTORY.open(encoding="utf-8", newline="") as file:
        yield from (Said(*row) for row in csv.reader(file, "excel-tab", quoting=csv.QUOTE_NONE))


def is_explained(said: Said) -> bool:
    """Return whether a user who pastes the message gets its meaning, first steps and source."""
    if error := errors().get(said.message):
        return bool(error.source and (error.steps or error.normal))
    name, _ = recognise(said.message)
    if name == UNKNOWN:
        return False
    entry = messages()[name]
    advice = entry.steps or entry.harmless or said.kind == "log-info"
    return bool(advice and entry.source) and said.message in entry.messages


if __name__ == "__main__":
    rows = [row for row in inventory() if row.kind != "kind"]
    wanted = tuple(sys.argv[1:]) or ("",)
    missing = [r for r in rows if r.package.startswith(wanted) and not is_explained(r)]
    for row in missing:
        print(*row, sep="\t")  # noqa: T201
    print(f"{len(missing)} without advice", file=sys.stderr)  # noqa: T201
