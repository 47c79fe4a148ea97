"""The rules that decide whether a fault is due: worth a message now."""

from typing import Final

from msgspec import Struct

from etcdscope.core.diagnose.policy.kinds import is_urgent
from etcdscope.core.diagnose.recurrence import Recurrence
from etcdscope.model.decision import Action, Decision
from etcdscope.model.episode import Waits
from etcdscope.model.finding import Severity
from etcdscope.model.incident import Incident
from etcdscope.model.public.retrospect import follows_an_outage

# After a critical moment, an incident has its milder cause back within this time.
REDIAGNOSIS_SECONDS: Final = 10.0
SUCCESSOR_SECONDS: Final = 30.0


class OpenFault(Struct, frozen=True):
    """An open warning or critical incident, and the waits of one receiver."""

    incident: Incident
    waits: Waits
    recurrence: Recurrence

    @property
    def wait(self) -> float:
        is_critical = present_severity(self.incident) is Severity.CRITICAL
        return self.waits.critical if is_critical else self.waits.warning


def present_severity(incident: Incident) -> Severity:
    """Return the severity of the fault. That of its incident falls only with a delay."""
    episode = incident.episode
    if episode is None or episode.ongoing_critical or is_urgent(incident):
        return incident.severity
    return min(incident.severity, Severity.WARNING)


def alarm_or_data(fault: OpenFault) -> Decision | None:
    if is_urgent(fault.incident):
        return Decision(Action.SEND, "etcd has raised an alarm, or data is lost or wrong")
    return None


def ended_a_controller(fault: OpenFault) -> Decision | None:
    disruptions = fault.incident.disruptions
    lost_at = max((one.until for one in disruptions if one.ended_a_controller), default=None)
    if lost_at is None or follows_an_outage(fault.incident):
        return None
    # One message is to name both controllers, and their successors start at about the same time.
    if any(d.awaits_a_controller and d.until - lost_at < SUCCESSOR_SECONDS for d in disruptions):
        return None
    return Decision(Action.SEND, "it has ended the scheduler or the controller manager")


def duration_unknown(fault: OpenFault) -> Decision | None:
    if fault.incident.episode is None:
        return Decision(
            Action.SEND, "it was resumed after a restart, and its duration is not known"
        )
    return None


def ended_early(fault: OpenFault) -> Decision | None:
    if not fault.incident.fault_is_present:
        return Decision(Action.WITHHOLD, "it ended before a message was due")
    return None


def just_improved(fault: OpenFault) -> Decision | None:
    incident, episode = fault.incident, fault.incident.episode
    if episode is None or not episode.critical or present_severity(incident) == incident.severity:
        return None
    if incident.recovering or episode.span.seen_at - episode.critical.seen_at < REDIAGNOSIS_SECONDS:
        return Decision(Action.WAIT, "its critical part has just ended")
    return None


def lasting(fault: OpenFault) -> Decision | None:
    episode = fault.incident.episode
    if episode and episode.seconds_left(fault.waits) <= 0:
        return Decision(Action.SEND, "it has lasted as long as notify-after requires")
    return None


def already_counted(fault: OpenFault) -> Decision | None:
    if fault.recurrence.counted:
        return Decision(Action.WITHHOLD, "a message in the last hour said that it keeps returning")
    return None


def keeps_returning(fault: OpenFault) -> Decision | None:
    earlier = fault.recurrence.spans[:-1]
    if fault.recurrence.keeps_returning and any(span.seconds < fault.wait for span in earlier):
        return Decision(Action.SEND_COUNT, "it has occurred three times within an hour")
    return None


def too_short_so_far(_: OpenFault) -> Decision:
    return Decision(Action.WAIT, "it has not yet lasted as long as notify-after requires")


# The first rule that applies decides.
RULES: Final = (
    alarm_or_data,
    ended_a_controller,
    duration_unknown,
    ended_early,
    just_improved,
    lasting,
    already_counted,
    keeps_returning,
    too_short_so_far,
)
