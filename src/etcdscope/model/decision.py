"""What the incident lifecycle decided about a finding, and why."""

from enum import StrEnum

from msgspec import Struct

from etcdscope.model.finding import Subject


class Action(StrEnum):
    """The effect of a finding on the open incidents, or of an incident on a receiver."""

    OPEN = "opens an incident"
    JOIN = "joins"
    CHANGE = "changes"
    SEPARATE = "does not join"
    WAIT = "waits"
    CLOSE = "closes"
    NOTIFY = "notifies again of"
    KEEP_SILENT = "does not notify again of"
    SEND = "sends"
    SEND_COUNT = "sends, with the count"
    WITHHOLD = "does not send"


class Decision(Struct, frozen=True):
    """The result of one rule.

    ``rule``: its name. ``finding`` and ``incident``: the cause id and subject of the finding, and
    of the open incident that it was compared with.
    """

    action: Action
    reason: str
    rule: str = ""
    finding: tuple[str, Subject] | None = None
    incident: tuple[str, Subject] | None = None
