"""How much outage an availability target allows, and how much of that is left."""

from datetime import tzinfo

from msgspec import Struct

from etcdscope.model.calendar_month import CalendarMonth
from etcdscope.model.text.formatting import length
from etcdscope.model.timeseries.hourly import HOUR_SECONDS
from etcdscope.tools.report.availability import ServiceState
from etcdscope.tools.report.service_history import ServiceHistory


class Allowance(Struct, frozen=True, kw_only=True):
    """The outage time that the ``target``, a ratio, allows a service.

    ``left_seconds``: negative once the target is missed.
    """

    service: str
    target: float
    allowed_seconds: float
    left_seconds: float

    @property
    def text(self) -> str:
        allowed = f"The target of {100 * self.target:.10g} % allows {length(self.allowed_seconds)}"
        if self.left_seconds < 0:
            return f"{allowed} of outages. It is missed by {length(-self.left_seconds)}."
        left = "All" if self.left_seconds == self.allowed_seconds else length(self.left_seconds)
        return f"{allowed} of outages. {left} of that is left."


def allowance_of(
    history: ServiceHistory, target: float | None, zone: tzinfo, now: float
) -> Allowance | None:
    """Time that was not observed earns no allowance. The rest of the present month does."""
    availability = history.services[history.main_service]
    if target is None or not availability.observed_seconds:
        return None
    begin, end = history.span
    month_begin, month_end = CalendarMonth.at(now, zone).span
    is_month_so_far = begin == month_begin and now - end < HOUR_SECONDS
    to_come = month_end - end if is_month_so_far else 0.0
    allowed = (1 - target) * (availability.observed_seconds + to_come)
    return Allowance(
        service=history.main_service,
        target=target,
        allowed_seconds=round(allowed, 3),
        left_seconds=round(allowed - availability.seconds(ServiceState.UNAVAILABLE), 3),
    )
