"""Faults that look alike to every source of the agent. An incident must then name each of them."""

import re
from collections.abc import Callable
from typing import NamedTuple

from tests.simulation.causes import ABSENT
from tests.simulation.pages import blamed_members
from tests.simulation.run import Run
from tests.simulation.truth import Kind, Lack

from etcdscope.model.incident import Incident


def _is_scraped(run: Run) -> bool:
    return "scraped" in run.scenario.settings


def _has_one_url(run: Run) -> bool:
    return any(lack.kind is Lack.ADDRESSES for lack in run.truth.lacks)


class Candidates(NamedTuple):
    """Where ``applies`` holds, a summary with these words is true of faults of these kinds."""

    applies: Callable[[Run], bool]
    words: str
    kinds: tuple[Kind, ...]


_CUT = (Kind.ISOLATED, Kind.CUT_LINK)
_CANDIDATES = (
    # Prometheus records only that a scrape has failed.
    Candidates(_is_scraped, "whether it was stopped or has crashed", (Kind.STOPPED,)),
    Candidates(_is_scraped, "etcd was stopped or has failed", (Kind.STOPPED,)),
    Candidates(_is_scraped, "it has restarted meanwhile", (Kind.CRASHED,)),
    # A counter shows only that a member has lost its leader between two scrapes.
    Candidates(_is_scraped, "do not show which of its links fail", (*_CUT, Kind.LOSSY_LINK)),
    # The exit code does not say who has sent SIGKILL.
    Candidates(lambda _: True, "by another process, or by the kubelet", (Kind.CRASHED,)),
    # The only member that can be asked shows only that nothing arrives from another.
    Candidates(_has_one_url, "is down, frozen or cut off", (Kind.STOPPED, Kind.FROZEN, *_CUT)),
    Candidates(_has_one_url, r"^Quorum lost, or \w+ is cut off", _CUT),
)


def names_it_as_a_candidate(run: Run, incident: Incident, start: float, end: float) -> bool:
    """Return whether the agent cannot decide, and names a fault that existed in this span."""
    named = (one for one in _CANDIDATES if re.search(one.words, incident.summary))
    kinds = [kind for one in named if one.applies(run) for kind in one.kinds]
    blamed = blamed_members(incident)
    return any(
        fault.overlaps(start, end) and (not blamed or blamed & fault.members)
        for fault in run.truth.of(*kinds)
    )


def all_scrapes_fail(run: Run, start: float, end: float) -> bool:
    """Return whether Prometheus reached no member in this span, which proves no outage."""
    gone = (fault for fault in run.truth.of(*ABSENT) if fault.overlaps(start, end))
    names = {name for fault in gone for name in fault.member_names}
    return _is_scraped(run) and names >= {*run.scenario.members}
