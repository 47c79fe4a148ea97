"""Whether a member would come back if it were restarted now."""

from typing import Final, Literal

from msgspec import Struct

NEXT_START_ENDPOINT: Final = "next start"
# The name of the evidence that holds the repair of a problem.
REPAIR: Final = "repair"
RestartTopic = Literal["settings", "certificate", "authority", "data"]


class RestartProblem(Struct, frozen=True):
    """A reason why a restarted member would fail, stay alone, lock out clients or do damage.

    ``member``: the id of the member that needs the repair, which may be a peer.
    ``summary``, ``repair``: whole sentences. ``certain``: false if this access cannot decide it.
    ``cause``: the detector that already reports this fault, if it is not ``restart-would-fail``.
    """

    member: str
    topic: RestartTopic
    summary: str
    repair: str
    certain: bool = True
    cause: str = ""


class RestartOutlook(Struct, frozen=True):
    """What one member's next start would meet.

    ``problems``: the certain ones first.
    ``read``: the unit, manifest or other files that were read; empty from another host.
    ``unseen``: what this access does not show. Each continues the words "Could not check".
    """

    problems: tuple[RestartProblem, ...] = ()
    read: tuple[str, ...] = ()
    unseen: tuple[str, ...] = ()

    @property
    def comes_back(self) -> bool | None:
        """Return True if nothing that was seen prevents it, and None if a problem is undecided."""
        if any(problem.certain for problem in self.problems):
            return False
        return None if self.problems else True
