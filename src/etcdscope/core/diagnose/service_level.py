"""The level that follows from what clients get, whether or not an incident says why."""

from collections.abc import Sequence

from etcdscope.core.detect.facts.agent_lag import may_poll_less
from etcdscope.core.detect.facts.health import missing_evidence
from etcdscope.core.detect.facts.out_of_reach import is_out_of_reach
from etcdscope.core.detect.status.cluster import failing_voters, no_member_serves_well
from etcdscope.core.detect.status.members import statuses
from etcdscope.core.detect.status.vitals import is_unproven, no_apiserver_serves
from etcdscope.core.detect.status.voters import voters
from etcdscope.core.diagnose.causes import DISTURBING, SYMPTOMS, UNREACHABLE, VITAL_SIGN_OF
from etcdscope.model.finding import CLUSTER
from etcdscope.model.incident import Incident, Level
from etcdscope.model.status import Indication
from etcdscope.model.timeseries.window import Window
from etcdscope.model.vitals import VitalSign

_UNANSWERED = (
    Indication.NO_RESPONSE,
    Indication.HEARD_BY_PEERS,
    Indication.ONLY_PEER_PORT,
    Indication.FAILS_HANDSHAKE,
)


def service_level(
    window: Window, incidents: Sequence[Incident], signs: Sequence[VitalSign]
) -> Level:
    """Return the level of a cluster in which some member may serve. Accepted faults do not count.

    A member that fails its clients, or a bad vital sign, is a warning. A member that was asked and
    has not answered leaves the level unknown, and so does one that a late agent cannot time.
    """
    accepted = [incident for incident in incidents if incident.accepted]
    excused = {VITAL_SIGN_OF.get(c) for one in accepted for c in (one.cause, *one.effects)}
    bad = {sign.name for sign in signs if sign.state == "bad"} - excused
    if "apiservers" in bad and no_apiserver_serves(window):
        return Level.CRITICAL
    states = voters(window)
    faulty = {*failing_voters(window), *states.unavailable, *states.lagging}
    if any(not _is_accepted(window, member, accepted) for member in faulty):
        return Level.WARNING
    # Without evidence of a quorum these signs are bad, which every election brings for a moment.
    if bad - {"voters", *(("quorum", "writes") if missing_evidence(window) else ())}:
        return Level.WARNING
    unanswered = (m for m, one in statuses(window).items() if one.indication in _UNANSWERED)
    in_doubt = (*unanswered, *undecided_voters(window))
    is_known = all(_is_accepted(window, member, accepted) for member in in_doubt)
    return Level.OK if is_known else Level.UNKNOWN


def undecided_voters(window: Window) -> list[str]:
    """Return the voters whose reads prove neither a fault nor health, since the agent runs late."""
    voter_ids = [m.id for m in window.voters] if may_poll_less(window) else []
    return [m for m in voter_ids if is_unproven(window, m) or _is_not_asked_yet(window, m)]


def _is_not_asked_yet(window: Window, member: str) -> bool:
    not_asked = statuses(window)[member].indication is Indication.NOT_ASKED
    return not_asked and not is_out_of_reach(window, member)


def _is_accepted(window: Window, member: str, accepted: Sequence[Incident]) -> bool:
    """Return whether an accepted incident is about the member, or slows down all members."""
    return any(
        incident.subject.touches(member)
        or member in incident.failed_together
        or (
            incident.cause in DISTURBING | SYMPTOMS
            and (incident.subject == CLUSTER or no_member_serves_well(window))
        )
        or (incident.cause in UNREACHABLE and statuses(window)[member].indication in _UNANSWERED)
        for incident in accepted
    )
