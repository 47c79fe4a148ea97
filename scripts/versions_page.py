"""Generates docs/etcd-versions.md from the table of etcd's behaviours."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.model.knowledge import behaviours
from etcdscope.model.knowledge.behaviours import NEWEST_KNOWN_SERIES, Behaviour
from etcdscope.model.knowledge.version import format_version, series_text
from scripts.scheduling_page import table

PAGE = Path(__file__).parent.parent / "docs/etcd-versions.md"
SERIES = [(3, minor) for minor in range(4, NEWEST_KNOWN_SERIES[1] + 1)]

TEXT = """\
# Versions of etcd

etcd promises its API. etcdscope also infers from details that may change with any release, such as
what a counter includes. It knows those of etcd {oldest} to {newest}. `make docs` generates this
document from `src/etcdscope/model/knowledge/behaviours.py`.

## When a version cannot show a fault

etcdscope then reports the blind spot `etcd-internals`, which gives the reason, and opens no
incident from that inference.

- **The version lacks the behaviour.** For example, a learner of etcd 3.6.8 does not count the
  writes that it refuses.
- **The series is newer than {newest}.** There is one blind spot for the whole cluster. A lost
  quorum, a member that is down, alarms and a lack of space are still reported, and a healthy
  cluster is still "Healthy".
- **The member does not show its version**, as when a Prometheus drops `etcd_server_version`.
  etcdscope then relies only on what is the same in all versions.

On a newer series, these causes are not reported: {causes}.
etcdscope then also makes no [dry run of the next start](restarts.md), uses no hashes that members
have stored, and does not measure [the links](health.md#the-status-of-a-link). A cut between two
followers then goes unnoticed, and `ok-to-stop` says that it could not check their link.

In the tables, *assumed* means that etcdscope expects a newer series to behave as {newest} does.
That is so for the API and for defaults, and where a change would cost evidence but invent no fault.
The files are those in the source of etcd {newest}.

## What differs

{differing}

## What is the same so far

{same}
"""


def word(value: object) -> str:
    if isinstance(value, bool):
        return "yes" if value else "no"
    return f"`{value}`" if isinstance(value, str) else f"{value:,}"


def in_series(behaviour: Behaviour[Any], series: tuple[int, int]) -> str:
    later = (one for one in behaviour.values if one[:2] == series and one[2])
    changes = (f"{word(behaviour.of(one))} from {format_version(one)}" for one in later)
    return "; ".join((word(behaviour.of((*series, 0))), *changes))


def about(behaviour: Behaviour[Any]) -> str:
    return f"{behaviour.about[0].upper()}{behaviour.about[1:]}"


def ending(behaviour: Behaviour[Any]) -> tuple[str, str]:
    return "assumed" if behaviour.carries_over else "not known", f"`{behaviour.source}`"


def causes() -> Iterator[str]:
    for one in sorted(DETECTORS, key=lambda one: one.id):
        if not all(behaviour.carries_over for behaviour in one.relies_on):
            yield f"[{one.id}](detectors.md#{one.id})"


def page() -> str:
    listed = [one for one in vars(behaviours).values() if isinstance(one, Behaviour)]
    cells = [(one, [in_series(one, series) for series in SERIES]) for one in listed]
    return TEXT.format(
        oldest=series_text(SERIES[0]),
        newest=series_text(NEWEST_KNOWN_SERIES),
        causes=", ".join(causes()),
        differing=table(
            ("behaviour", *map(series_text, SERIES), "newer", "file"),
            ((about(one), *row, *ending(one)) for one, row in cells if len(set(row)) > 1),
        ),
        same=table(
            ("behaviour", "value", "newer", "file"),
            ((about(one), row[0], *ending(one)) for one, row in cells if len(set(row)) == 1),
        ),
    )


if __name__ == "__main__":
    PAGE.write_text(page())
