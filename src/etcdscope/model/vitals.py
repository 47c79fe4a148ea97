"""The vital signs: the five questions that decide whether a cluster is healthy."""

from collections.abc import Mapping
from typing import Final, Literal

from msgspec import Struct

VitalName = Literal["quorum", "voters", "writes", "space", "apiservers"]
VitalState = Literal["good", "bad", "unknown"]

# What each sign measures, as the subject of "… is unknown".
TOPICS: Final[Mapping[VitalName, str]] = {
    "quorum": "the quorum",
    "voters": "the state of some voters",
    "space": "free space",
    "writes": "the success of writes",
    "apiservers": "the state of the API servers",
}
# How the reason of the sign "writes" begins while etcd refuses writes, but serves reads.
ALARM_RAISED: Final = "etcd has raised"


class VitalSign(Struct, frozen=True, omit_defaults=True):
    """The answer to one question about health.

    ``reason``: the evidence, or why there is none.
    ``fix``: how the user can make an unknown sign known, if that is possible.
    """

    name: VitalName
    state: VitalState
    reason: str
    fix: str = ""
