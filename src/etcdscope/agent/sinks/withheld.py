"""Why a receiver was not notified of an incident."""

from typing import Final

from msgspec import Struct

from etcdscope.model.decision import Decision
from etcdscope.model.episode import Waits
from etcdscope.model.incident import Incident
from etcdscope.model.text.formatting import elapsed

# In place of a receiver's name, for a reason that applies to all.
ALL_RECEIVERS: Final = ""


class Withheld(Struct, frozen=True):
    """``rule``: its name. ``reported_in``: the id of the incident whose messages cover this one."""

    rule: str
    reason: str
    reported_in: str | None = None


SILENCED: Final = Withheld("silenced", "A silence matched the incident.")
UNROUTED: Final = Withheld("no-receiver", "No receiver is configured for this incident.")


def accepted(incident: Incident) -> Withheld:
    return Withheld("accepted", f"Accepted: {incident.accepted}")


def in_thread_of(reported: Incident) -> Withheld:
    return Withheld(
        "same-problem", "It is part of a problem that was already reported.", reported.id
    )


def by_policy(decision: Decision, incident: Incident, waits: Waits) -> Withheld:
    if incident.merged_into:
        return Withheld("merged", "It continues in another incident.", incident.merged_into)
    sentences = [f"{decision.reason.capitalize()}."]
    if incident.episode and not incident.fault_is_present:
        sentences.append(f"The fault lasted {elapsed(incident.episode.span.seconds)}.")
    sentences.append(
        f"A warning is sent after {elapsed(waits.warning)}, and a critical fault after"
        f" {elapsed(waits.critical)}."
    )
    return Withheld(decision.rule, " ".join(sentences))
