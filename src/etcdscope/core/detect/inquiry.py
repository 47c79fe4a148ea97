"""What `check` asks the detectors before it ends: whether they are still undecided, and until when.

An agent has no need to ask, since it goes on observing.
"""

from collections.abc import Sequence
from typing import Final

from msgspec import Struct

from etcdscope.model.finding import Severity
from etcdscope.model.incident import Incident, needing_attention
from etcdscope.model.timeseries.window import Window

# By default `check` observes for this long. Five reads and scrapes of each member show the symptoms
# of a slow disk, packet loss, a CPU shortage and a cut link.
LOOK_SECONDS: Final = 5.0
# Most causes are judged on the scrapes of 7 s, and must then last for a few more.
DIAGNOSIS_SECONDS: Final = 12.0


class Inquiry(Struct, frozen=True):
    """``seconds``: of the planned observation, which an outage cuts short."""

    window: Window
    incidents: Sequence[Incident] = ()
    seconds: float = 0.0
    is_single_poll: bool = False
    has_kubernetes: bool = False  # also if its API has yet to answer

    @property
    def has_fault(self) -> bool:
        return bool(needing_attention(self.incidents))

    @property
    def has_critical(self) -> bool:
        return any(i.severity is Severity.CRITICAL for i in needing_attention(self.incidents))

    def after(self, seconds: float) -> float:
        """Return the time at which the window will hold so many seconds."""
        return self.window.began + seconds
