"""The public JSON of the answer to "Was it etcd?"."""

from typing import Literal

from msgspec import Struct

from etcdscope.model.public.contract import DisruptionObject, VerdictWord
from etcdscope.model.public.reshaping import Moment

AnswerWord = Literal["disturbed", "undisturbed", "not observed"]


class DisturbanceObject(Struct, frozen=True):
    """What clients got at one time. It may reach beyond the period. ``when``: its times as text."""

    since: Moment
    until: Moment
    when: str
    say: str


class MeasurementObject(Struct, frozen=True):
    label: str
    say: str


class GapObject(Struct, frozen=True):
    since: Moment
    until: Moment


class PeriodAnswer(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """Whether etcd disturbed its clients in a period.

    ``answer``: "not observed" also if only a part was observed, and that part had no disturbance.
    ``until``: no later than the latest observation of a running agent.
    ``headline`` to ``limits``: sentences for people. ``text``: all of them, to be pasted.
    ``longest_stall_seconds``: of any one member, or of all. A figure that was not measured is left
    out. ``restarted_controllers``: those that lost their leadership in a disruption.
    """

    answer: AnswerWord
    level: VerdictWord
    since: Moment
    until: Moment
    headline: str
    period: str
    disturbances: tuple[DisturbanceObject, ...]
    remarks: tuple[str, ...]
    evidence: tuple[MeasurementObject, ...]
    limits: tuple[str, ...]
    text: str
    observed_seconds: float
    not_observed: tuple[GapObject, ...]
    longest_stall_seconds: float | None = None
    requests: int | None = None
    failed_requests: int | None = None
    elections: int | None = None
    expired_leases: int | None = None
    restarted_controllers: tuple[str, ...]
    scrape_seconds: float | None = None
    through_prometheus: bool
    disruptions: tuple[DisruptionObject, ...]
