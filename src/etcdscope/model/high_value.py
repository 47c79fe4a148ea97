"""A number of a member that is above its threshold. No screen colours any other number."""

from typing import Literal

from msgspec import Struct

Measure = Literal["fsync_p99", "commit_p99", "quota"]


class HighValue(Struct, frozen=True):
    """A number above its threshold.

    ``level``: that of the incident which reports it, and the colour of the number. It is "ok"
    without such an incident, and then ``say`` explains why there is none.
    """

    measure: Measure
    level: Literal["ok", "warning", "critical"]
    say: str = ""
