"""What a row of the table says: who is harmed, how, and what would be right to tell of it."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import Enum
from typing import Any, Final

from bench.faults.works import Doing

# Targets that the lab does not know: a follower that this row has not hit yet, and the first two.
SPARE: Final = "spare"
TWO_FOLLOWERS: Final = "two followers"
# The member that was added last, which is also the one that is restarted last.
NEWEST: Final = "newest"


class About(Enum):
    """Whom a page must be about to be right."""

    TARGET = "a member that was hit, or an end of the link that was"
    OTHERS = "a member that was not hit"
    CLUSTER = "the cluster: any subject will do"


@dataclass(frozen=True, slots=True)
class Truth:
    """What is right to tell of one kind of harm.

    ``causes`` are etcdscope's ids, any of which names the cause.
    ``effects`` follow from it: telling them is neither right nor wrong.
    ``note``: it harms nobody yet, so that a note is the right report. ``at_first``: what the
    harm is, truly, until it goes on: a right first page, but not the name of the cause.
    """

    causes: tuple[str, ...]
    effects: frozenset[str] = frozenset()
    about: About = About.TARGET
    note: bool = False
    at_first: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class Harm:
    """One injection through the lab; ``fault`` "": the cluster is so from its start.

    ``target`` as the lab reads it ("" is the fault's own default), or SPARE, or TWO_FOLLOWERS.
    """

    fault: str
    target: str
    truth: Truth
    options: Mapping[str, Any] = field(default_factory=dict)


class Haste(Enum):
    """How soon it should be reported; the value is our own goal in seconds."""

    HARD = 2
    SOFT = 10
    # For its first minute it is what planned work looks like, or a forecast must look on first.
    PATIENT = 70


class Start(Enum):
    """When the observers start."""

    WELL = "beside a healthy cluster"
    HARMED = "after the harm was done"
    AGAIN = "after the harm was done; they had watched the healthy cluster until a moment before"


@dataclass(frozen=True, slots=True)
class Promise:
    """What a trial must show: one incident for each harm, which keeps a right cause once named.

    ``within``: seconds until the cause is named. ``mentions``: text in a summary or a step.
    """

    within: float = float("inf")
    mentions: str = ""


@dataclass(frozen=True, slots=True)
class Row:
    """A fault, or two at once; ``window`` is for how many seconds it lasts.

    Rows of one ``pair`` look alike: telling them apart is a feat of its own. ``spec`` is a name in
    ``specs.SPECS``. ``whole``: it lasts all its window, although it was named. ``rhythm``: it
    comes and goes, for so many seconds each, during all its window. ``after``: planned work that
    ends a moment before the harm. ``gap``: seconds between two harms.
    """

    id: str
    haste: Haste
    harms: tuple[Harm, ...]
    window: float = 60.0
    spec: str = "three"
    pair: str = ""
    start: Start = Start.WELL
    whole: bool = False
    rhythm: tuple[float, float] | None = None
    after: Doing | None = None
    gap: float = 0.0
    promise: Promise | None = None

    @property
    def double(self) -> bool:
        return len(self.harms) > 1


def row(
    id: str,  # noqa: A002
    haste: Haste,
    *harms: Harm,
    window: float = 60.0,
    spec: str = "three",
    pair: str = "",
    start: Start = Start.WELL,
    whole: bool = False,
    rhythm: tuple[float, float] | None = None,
    after: Doing | None = None,
    gap: float = 0.0,
    promise: Promise | None = None,
) -> Row:
    """Return a row; so that one fault is one line of the table."""
    whole = whole or bool(rhythm)
    return Row(id, haste, harms, window, spec, pair, start, whole, rhythm, after, gap, promise)


def harm(fault: str, target: str, truth: Truth, **options: Any) -> Harm:  # noqa: ANN401
    """Return one injection with its options."""
    return Harm(fault, target, truth, options)
