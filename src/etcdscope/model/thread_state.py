"""What the notification policy remembers of the messages about one problem at one receiver."""

from msgspec import Struct


class ThreadState(Struct, frozen=True, omit_defaults=True):
    """It is saved with the last message.

    ``steps``: the next steps that were sent at the present severity. ``texts``: the summaries that
    were sent. ``brief``: the last message counted short episodes. ``quiet_since``: when its last
    incident ended, while the end is held back. ``past``: the fault was over at its first message.
    """

    steps: tuple[str, ...] = ()
    texts: tuple[str, ...] = ()
    brief: bool = False
    quiet_since: float | None = None
    past: bool = False
