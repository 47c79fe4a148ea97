"""The sections of an audit, as they stand in its JSON and in the API."""

from typing import Literal

from msgspec import Struct

Judgement = Literal["danger", "advice", "unknown", "fine"]
SectionId = Literal["restart", "recovery", "capacity", "settings", "security"]


class AuditLine(Struct, frozen=True):
    """One statement of a section.

    ``value``: what is so now; if the level is "unknown", what was not seen. ``basis``: the
    measurement or source that judges it. ``change``: what to do. ``member``: empty for the cluster.
    """

    id: str
    level: Judgement
    value: str
    basis: str = ""
    change: str = ""
    member: str = ""


class AuditSection(Struct, frozen=True, kw_only=True):
    """``lines``: the worst first. Security has none, since ``checks`` has its results.

    ``how_to_change``: where this platform sets etcd's flags, if a line changes one.
    """

    id: SectionId
    level: Judgement
    summary: str
    lines: tuple[AuditLine, ...] = ()
    how_to_change: str = ""
