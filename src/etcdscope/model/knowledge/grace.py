"""How long a member may be down after a graceful shutdown before the agent pages."""

from collections.abc import Mapping
from typing import Final

from msgspec import Struct, field

# Enough to patch and reboot a node.
DEFAULT_GRACE_SECONDS: Final = 300.0


class Grace(Struct, frozen=True):
    """The grace period of a cluster. Both mappings are from member id to Unix seconds.

    ``stopped_at``: shutdowns with an open informational incident. They may predate the window.
    ``revoked_at``: when a second fault ended the grace period of all earlier shutdowns.
    ``harmful``: a symptom is critical, so a member gets only the time that a restart takes.
    """

    seconds: float = DEFAULT_GRACE_SECONDS
    stopped_at: Mapping[str, float] = field(default_factory=dict)
    revoked_at: Mapping[str, float] = field(default_factory=dict)
    harmful: bool = False
