"""What `report` asks of a data directory or of an agent."""

from typing import Literal

from msgspec import Struct

ReportFormat = Literal["markdown", "html", "json"]
# The history keeps incidents for a year.
MAX_DAYS = 366


class ReportRequest(Struct, frozen=True, kw_only=True):
    """``span``: unix seconds. With ``incident``, only its end counts."""

    span: tuple[float, float]
    incident: str | None
    format: ReportFormat
    timezone: str
