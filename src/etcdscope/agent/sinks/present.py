"""The state of a cluster that a message adds to what its incident says."""

import re
from collections.abc import Sequence
from typing import Final

from msgspec import Struct

from etcdscope.core.detect.status.wording import describe_condition
from etcdscope.core.diagnose.policy.kinds import is_part_of_outage
from etcdscope.model.cluster import tolerance
from etcdscope.model.finding import Severity
from etcdscope.model.incident import Incident, Level, Verdict, needing_attention
from etcdscope.model.status import Condition

_FAULTY: Final = (Condition.DOWN, Condition.FROZEN, Condition.ISOLATED, Condition.STALLED)


class Present(Struct, frozen=True, omit_defaults=True):
    """``verdict``: its sentence, if nothing is wrong. ``still_open``: the titles of what is.

    ``unnamed``: during an outage, a clause for each faulty member that the summary leaves out.
    """

    healthy: bool = False
    verdict: str = ""
    still_open: tuple[str, ...] = ()
    unnamed: tuple[str, ...] = ()


def present_during(incident: Incident, verdict: Verdict | None) -> Present:
    """One fault can hide the cause of another, but not the member that has it."""
    if verdict is None or incident.severity < Severity.CRITICAL or not is_part_of_outage(incident):
        return Present()
    return Present(
        unnamed=tuple(
            describe_condition(member.name, Condition(member.condition))
            for member in verdict.members_by_name
            if member.condition in _FAULTY
            and not re.search(rf"(?<![\w-]){re.escape(member.name)}(?![\w-])", incident.summary)
        )
    )


def present_at_end(verdict: Verdict | None, others: Sequence[Incident]) -> Present:
    """``others``: the other open incidents of the cluster."""
    if remaining := [one for one in needing_attention(others) if one.fault_is_present]:
        worst_first = sorted(remaining, key=lambda one: -one.severity)
        return Present(still_open=tuple(dict.fromkeys(one.title for one in worst_first)))
    if verdict is None or verdict.level is not Level.OK:
        return Present()
    proven = all(sign.state == "good" for sign in verdict.vital_signs)
    if proven:
        return Present(verdict.margin == tolerance(verdict.voters), verdict.sentence)
    # Its sentence would advise on a sign that is unknown only until the next scrape.
    up = sum(member.reachable for member in verdict.members)
    return Present(verdict=f"{up} of {len(verdict.members)} members are up." if up else "")
