"""What is known about the last good backup of a cluster."""

from typing import Literal

from msgspec import Struct

BackupState = Literal["found", "none", "unknown", "not-monitored"]


class BackupStatus(Struct, frozen=True):
    """``last_good_at``: unix seconds, only in the state "found". That backup may be old."""

    state: BackupState
    last_good_at: float | None = None
