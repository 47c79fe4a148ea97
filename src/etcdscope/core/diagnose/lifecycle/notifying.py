"""The rules that decide whether an open incident gets another event.

Each rule takes an ``Update``: an incident before and after an evaluation. It returns a decision, or
None if it does not apply. In the reason of a decision, "it" is the fault.
"""

from typing import Final

from msgspec import Struct

from etcdscope.core.diagnose.causes import ONE_INCIDENT_PER_CLUSTER
from etcdscope.core.diagnose.lifecycle.state import OpenIncident
from etcdscope.core.diagnose.load import loudest_writers
from etcdscope.core.diagnose.recurrence import RECURRENCES
from etcdscope.core.diagnose.tracks import Track
from etcdscope.model.decision import Action, Decision
from etcdscope.model.incident import Incident
from etcdscope.model.values.deletion import COMMON_PREFIX

# A fault that moves from member to member has settled on one after this long.
SETTLED_SECONDS: Final = 10.0
# Members that get the same fault within this time of the page are part of that page.
SAME_PAGE_SECONDS: Final = 20.0


class Update(Struct, frozen=True):
    """``cause``: the track of the incident's cause, if that was found in this evaluation."""

    before: OpenIncident
    after: OpenIncident
    now: float
    cause: Track | None = None


def unreported_cause(update: Update) -> Decision | None:
    """A fault that moves with the leadership is reported once for each member."""
    reported = update.before.reported_causes or (update.before.cause,)
    key, latest = update.after.cause, reported[-1]
    if update.cause is None or key == latest:
        return None
    if key in reported and key[0] == latest[0] and update.cause.seconds < SETTLED_SECONDS:
        return None
    return Decision(Action.NOTIFY, "it has another cause, or is on another member")


def severity_changed(update: Update) -> Decision | None:
    if update.after.incident.severity != update.before.incident.severity:
        return Decision(Action.NOTIFY, "its severity has changed")
    return None


def more_members_down(update: Update) -> Decision | None:
    before, after = update.before.incident, update.after.incident
    if not {before.subject.name, *before.failed_together}.issuperset(after.failed_together):
        return Decision(Action.NOTIFY, "another member went down at the same moment")
    return None


def reaches_another_member(update: Update) -> Decision | None:
    incident = update.after.incident
    if update.cause or incident.cause not in ONE_INCIDENT_PER_CLUSTER:
        return None
    joined = any(cause == incident.cause for cause, _ in update.after.keys - update.before.keys)
    if joined and update.now - incident.opened_at > SAME_PAGE_SECONDS:
        return Decision(Action.NOTIFY, "it has reached another member since it was sent")
    return None


def third_episode(update: Update) -> Decision | None:
    if update.before.incident.episodes < RECURRENCES <= update.after.incident.episodes:
        return Decision(Action.NOTIFY, "it has occurred for the third time")
    return None


def wider_deletion(update: Update) -> Decision | None:
    before, after = (deleted_prefix(one.incident) for one in (update.before, update.after))
    if not after.startswith(before):
        return Decision(Action.NOTIFY, "keys outside the reported prefix were deleted")
    return None


def writer_named(update: Update) -> Decision | None:
    if loudest_writers(update.after.incident.evidence) - update.before.named_writers:
        return Decision(Action.NOTIFY, "its busiest writer has become known")
    return None


def repeated_elections(update: Update) -> Decision | None:
    if update.after.elections and not update.before.elections:
        return Decision(Action.NOTIFY, "it has begun to cause repeated elections")
    return None


def nothing_new(_: Update) -> Decision:
    return Decision(Action.KEEP_SILENT, "only its numbers have changed")


# The first rule that applies decides.
RULES: Final = (
    unreported_cause,
    severity_changed,
    more_members_down,
    reaches_another_member,
    third_episode,
    wider_deletion,
    writer_named,
    repeated_elections,
    nothing_new,
)


def deleted_prefix(incident: Incident) -> str:
    return next((str(item.value) for item in incident.evidence if item.signal == COMMON_PREFIX), "")
