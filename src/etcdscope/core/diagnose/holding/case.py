"""What the rules of this package read, and what they return."""

from collections.abc import Sequence

from msgspec import Struct

from etcdscope.core.detect.detector import Detector
from etcdscope.core.diagnose.lifecycle.phases import Phase
from etcdscope.core.diagnose.lifecycle.state import OpenIncident, Tracking
from etcdscope.core.diagnose.tracks import Key, Track
from etcdscope.model.finding import Finding
from etcdscope.model.incident import Incident
from etcdscope.model.timeseries.window import Window


class Undetected(Struct, frozen=True):
    """An open incident whose cause is not among the ``findings`` of this evaluation."""

    window: Window
    tracking: Tracking
    open: OpenIncident
    detector: Detector
    findings: Sequence[Finding]

    @property
    def incident(self) -> Incident:
        return self.open.incident

    @property
    def track(self) -> Track | None:
        """Return the history of the cause. An incident of the previous run has none."""
        return self.tracking.tracks.get(self.open.cause)

    @property
    def was_present(self) -> bool:
        """Return whether the previous evaluation found or held the cause."""
        return self.track is not None and self.track.last >= self.tracking.at

    @property
    def is_about_to_end(self) -> bool:
        """Return whether the cause counts as over from now on, unless a rule holds it."""
        if self.track is None and self.open.phase is Phase.RESTORED:
            return self.window.now >= self.open.hold_until
        return self.was_present


class Held(Struct, frozen=True):
    """The fault is not known to be over.

    ``caveat``: why it cannot be confirmed; added to the incident's summary.
    ``as_detected``: it counts as seen now, and not only as unrefuted.
    ``replaces``: a finding that describes the same fault less well, and is dropped.
    ``summary``: replaces the last one.
    """

    caveat: str = ""
    as_detected: bool = False
    replaces: Key | None = None
    summary: str = ""


class Recovering(Struct, frozen=True):
    """The fault is over, but not its ``effect``, which is worded for people."""

    effect: str
