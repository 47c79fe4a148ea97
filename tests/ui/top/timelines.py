"""Timelines of a cluster that is healthy at first and then in trouble."""

from collections.abc import Sequence

from tests.output import states

from etcdscope.agent.views.shapes import TrafficObject
from etcdscope.model.cluster import Role
from etcdscope.model.finding import BlindSpot
from etcdscope.model.incident import EventKind, Incident, MemberState, Verdict
from etcdscope.model.records import replace
from etcdscope.ui.top.timeline import ClusterSnapshot, Timeline

AT = states.AT
TRAFFIC = TrafficObject(
    requests_per_s=840.0, errors_per_s=0.0, writes_per_s=10.0, read_seconds=0.004, watchers=1_900
)


def run(
    verdict: Verdict,
    *incidents: Incident,
    name: str = "",
    spots: Sequence[BlindSpot] = (),
    seconds: int = 90,
    troubled: int = 38,
) -> Timeline:
    """Return a timeline of ``seconds`` up to ``AT``, the last ``troubled`` of them as given."""
    timeline = Timeline(name)
    calm = states.healthy(len(verdict.members) or 3)
    since = {i.id: AT - troubled for i in incidents}
    incidents = tuple(replace(i, since=s, opened_at=s + 1) for i in incidents if (s := since[i.id]))
    for second in range(seconds, -1, -1):
        at = AT - second
        late = second <= troubled
        shown = _moved(verdict if late else calm, second)
        timeline.add(ClusterSnapshot(at, shown, incidents if late else (), tuple(spots), TRAFFIC))
        if second == troubled:
            timeline.add_events(
                states.event(EventKind.OPENED, at + 1, incident=i) for i in incidents
            )
    return timeline


def _moved(verdict: Verdict, second: int) -> Verdict:
    """Return the verdict with numbers that move."""
    return replace(verdict, members=tuple(_member(m, second) for m in verdict.members))


def _member(member: MemberState, second: int) -> MemberState:
    if member.committed_index is None or member.role is Role.UNKNOWN:
        return member
    index = member.committed_index - 10 * second
    return replace(member, committed_index=index, applied_index=index)


def over(timeline: Timeline, incident: Incident, ago: float, lasted: float) -> None:
    """Let an incident have been: it ended so many seconds ago."""
    end = AT - ago
    since = end - lasted
    was = replace(incident, id=f"{incident.id}-{ago:.0f}", since=since, opened_at=since + 1)
    closed = replace(was, closed_at=end, note="m2 is back; no write was lost.")
    timeline.add_events([states.event(EventKind.OPENED, since + 1, incident=was)])
    timeline.add_events([states.event(EventKind.CLOSED, end, incident=closed)])
