"""The phases of an incident, and all transitions between them."""

from collections.abc import Mapping
from enum import Enum
from typing import Final


class Phase(Enum):
    """A new incident is ``ACTIVE``; one that the previous run left open is ``RESTORED``."""

    ACTIVE = "active"  # its cause is present
    RECOVERING = "recovering"  # its cause is over, but its effects are not
    FLAPPING = "flapping"  # all is healthy, but the cause may return within seconds
    DORMANT = "dormant"  # healthy, but the cause may return in minutes; no other finding joins
    RESTORED = "restored"  # its cause has not been found since etcdscope restarted
    CLOSED = "closed"


class Trigger(Enum):
    """What an evaluation found out about an incident."""

    CAUSE_FOUND = "cause found"
    EFFECTS_REMAIN = "effects remain"
    MAY_RETURN_SOON = "may return soon"
    MAY_RETURN_LATER = "may return later"
    ENDED = "ended"


_USUAL: Final = {
    Trigger.CAUSE_FOUND: Phase.ACTIVE,
    Trigger.EFFECTS_REMAIN: Phase.RECOVERING,
    Trigger.ENDED: Phase.CLOSED,
}
_SOON: Final = {Trigger.MAY_RETURN_SOON: Phase.FLAPPING}
_LATER: Final = {Trigger.MAY_RETURN_LATER: Phase.DORMANT}

# A trigger that is not listed for a phase is a bug. Nothing leaves CLOSED.
TRANSITIONS: Final[Mapping[Phase, Mapping[Trigger, Phase]]] = {
    Phase.ACTIVE: _USUAL | _SOON | _LATER,
    Phase.RECOVERING: _USUAL | _SOON | _LATER,
    Phase.FLAPPING: _USUAL | _SOON,
    Phase.DORMANT: _USUAL | _LATER,
    Phase.RESTORED: _USUAL | _SOON | _LATER | {Trigger.EFFECTS_REMAIN: Phase.RESTORED},
}
