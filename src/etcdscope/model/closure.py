"""A person's statement that a past event, such as a deletion or a restore, was intended."""

from typing import Final

from msgspec import Struct

from etcdscope.model.finding import Severity, Subject

# No past event is reported for longer, so an older closure has nothing left to close.
CLOSURE_SECONDS: Final = 3600.0


class Closure(Struct, frozen=True, kw_only=True):
    """It names the event and not its incident, whose id differs between the agents of a pair.

    ``cluster``: its id. ``revision``: a deletion that begins here or later is another event.
    ``keys``: how many keys were reported as deleted. ``author``: empty if unknown.
    """

    cluster: str
    cause: str
    subject: Subject
    severity: Severity
    at: float
    revision: int = 0
    keys: int = 0
    reason: str = ""
    author: str = ""

    @property
    def note(self) -> str:
        """Return the sentence that ends the incident. It claims no repair."""
        by = f" by {self.author}" if self.author else ""
        return f"Closed as intended{by}: {self.reason.removesuffix('.')}. Nothing was undone."


class ClusterClosure(Struct, frozen=True):
    """``name``: the cluster's configured name, if the agent monitors several."""

    name: str
    closure: Closure
