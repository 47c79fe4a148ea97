"""The result of a load test, as far as an agent keeps it."""

from typing import Annotated, Literal

from msgspec import Meta, Struct

BenchVerdict = Literal["pass", "fail", "inconclusive"]
UnixTime = Annotated[float, Meta(ge=0, le=4_102_444_800)]


class BenchRecord(Struct, frozen=True):
    """The fields of a result that an agent keeps."""

    at: UnixTime
    cluster_id: Annotated[str, Meta(max_length=16)]
    verdict: BenchVerdict
    summary: Annotated[str, Meta(max_length=1000)]
