"""The states of a cluster and of its members, and what changes them."""

from collections.abc import Collection, Mapping
from enum import Enum, auto
from math import inf
from operator import countOf
from typing import Final

from msgspec import Struct, field

from etcdscope.core.scheduling.activity import Activity
from etcdscope.core.scheduling.overload import Overload
from etcdscope.core.scheduling.profile import FLEET, ROUND_MARGIN_SECONDS, SINGLE, Profile
from etcdscope.model.records import replace
from etcdscope.model.source import STEADY_SCRAPE_SECONDS

# A response is overdue this long after twice the target's usual response time.
OVERDUE_SECONDS: Final = 0.25
# A failed or overdue poll makes a fault suspected for this long, even if no trigger follows.
SUSPICION_SECONDS: Final = 1.0
# The longest triage.
TRIAGE_SECONDS: Final = 5.0
# The symptoms of a lost member have shown within this time.
SETTLED_AFTER_SECONDS: Final = 10.0
# Heartbeats that end within this time of each other end for the same reason.
SAME_REASON_SECONDS: Final = 0.1
# A late heartbeat is a single delay if no other has ended within this time.
SINGLE_DELAY_SECONDS: Final = 30.0


class ClusterPace(Enum):
    ROUTINE = "No fault is suspected."
    FAST = "A fault is suspected, and the cluster has a slot of the process budget."
    RATIONED = "A fault is suspected or a member is missing, but the cluster has no slot."


class MemberPace(Enum):
    """A member that is in triage or unresponsive is called *missing*."""

    COVERED = "Its canary read is answered as expected, and replaces the frequent polls."
    RESPONDING = "It responds to polls, and gets no canary read."
    IN_TRIAGE = "It has just stopped responding, and no incident says why."
    UNRESPONSIVE = "It still does not respond, and its triage is over."


class MemberEvent(Enum):
    HEARTBEAT_REPLIED = auto()
    HEARTBEAT_ENDED = auto()  # by the rules of coverage.py, or with an unexpected reply
    HEARTBEAT_OVERDUE = auto()  # TIMED_OUT follows at once
    RESPONDED = auto()  # to a poll of Status or of the raft status
    TIMED_OUT = auto()  # such a poll or a heartbeat is overdue, as when the member is frozen
    REFUSED = auto()  # its connection was closed or refused, as when its process has ended
    PORT_CHANGED = auto()
    TRIAGE_ENDED = auto()  # an incident names the member, or TRIAGE_SECONDS have passed
    TRIAGE_RESUMED = auto()  # within that time, the incident no longer names it


# Any other event changes nothing.
TRANSITIONS: Final[Mapping[MemberPace, Mapping[MemberEvent, MemberPace]]] = {
    MemberPace.COVERED: {
        MemberEvent.HEARTBEAT_ENDED: MemberPace.RESPONDING,
        MemberEvent.HEARTBEAT_OVERDUE: MemberPace.RESPONDING,
        MemberEvent.TIMED_OUT: MemberPace.IN_TRIAGE,
        MemberEvent.REFUSED: MemberPace.IN_TRIAGE,
    },
    MemberPace.RESPONDING: {
        MemberEvent.HEARTBEAT_REPLIED: MemberPace.COVERED,
        MemberEvent.TIMED_OUT: MemberPace.IN_TRIAGE,
        MemberEvent.REFUSED: MemberPace.IN_TRIAGE,
    },
    MemberPace.IN_TRIAGE: {
        MemberEvent.RESPONDED: MemberPace.RESPONDING,
        MemberEvent.PORT_CHANGED: MemberPace.IN_TRIAGE,
        MemberEvent.TRIAGE_ENDED: MemberPace.UNRESPONSIVE,
    },
    MemberPace.UNRESPONSIVE: {
        MemberEvent.RESPONDED: MemberPace.RESPONDING,
        MemberEvent.PORT_CHANGED: MemberPace.IN_TRIAGE,
        MemberEvent.TRIAGE_RESUMED: MemberPace.IN_TRIAGE,
    },
}


class ClusterSchedule(Struct, frozen=True):
    """Everything from which the rules compute a cluster's polls and evaluations.

    ``phase``: seconds by which polls are shifted, so that clusters are not all polled at once.
    ``members``: by endpoint. ``missing``: by endpoint, when its latest triage began.
    ``named``: the endpoints of the members that an incident reports as absent or unreachable.
    ``suspected_at``: the last failed or overdue poll. ``refused_at``: the last REFUSED.
    ``availability_changed_at``: when a triage last began, or a member returned.
    ``returned_at``: when one of the ``named`` members last returned.
    ``uncovered_at``: when a heartbeat last ended. ``single_delay``: it was merely late, once.
    ``needs_metrics``: the last evaluation left a problem unexplained, and no member was missing.
    """

    profile: Profile = SINGLE
    phase: float = 0.0
    suspects_fault: bool = False
    lacks_slot: bool = False
    members: Mapping[str, MemberPace] = field(default_factory=dict)
    missing: Mapping[str, float] = field(default_factory=dict)
    named: Collection[str] = ()
    suspected_at: float = -inf
    refused_at: float = -inf
    availability_changed_at: float = -inf
    returned_at: float = -inf
    uncovered_at: float = -inf
    single_delay: bool = False
    needs_metrics: bool = False
    activity: Activity = field(default_factory=Activity)
    overload: Overload = field(default_factory=Overload)

    @property
    def pace(self) -> ClusterPace:
        if self.lacks_slot:
            return ClusterPace.RATIONED
        return ClusterPace.FAST if self.suspects_fault else ClusterPace.ROUTINE

    @property
    def is_steady(self) -> bool:
        """Return whether heartbeats would show any change, and nothing else needs attention.

        Either no problem is suspected or open, or the cluster is settled.
        """
        if self.lacks_slot or self.missing:
            return self.is_covered and self.is_settled
        return self.is_covered and not (self.suspects_fault or self.activity.has_problem)

    @property
    def is_covered(self) -> bool:
        """Return whether every member that is neither missing nor impaired has a heartbeat."""
        exempt = {*self.missing, *self.activity.impaired}
        covered = countOf(self.members.values(), MemberPace.COVERED)
        return covered >= max(self.activity.members - len(exempt), 1)

    @property
    def is_settled(self) -> bool:
        """Return whether a rationed cluster has missing or impaired members, and knows why."""
        activity = self.activity
        changed_at = max(activity.faults_changed_at, self.availability_changed_at)
        return (
            self.lacks_slot
            and bool(self.missing or activity.impaired)
            and all(endpoint in self.named for endpoint in self.missing)
            and not activity.unexplained
            and activity.detectors_ran_at - changed_at >= SETTLED_AFTER_SECONDS
        )

    @property
    def round_interval(self) -> float:
        return STEADY_SCRAPE_SECONDS if self.is_steady else self.profile.round_interval

    @property
    def detector_interval(self) -> float:
        """Return the most seconds between two runs of all detectors: a little over one round."""
        return self.round_interval + ROUND_MARGIN_SECONDS

    def member(self, endpoint: str) -> MemberPace:
        return self.members.get(endpoint, MemberPace.RESPONDING)

    def is_steady_member(self, endpoint: str) -> bool:
        """Other endpoints, such as those of API servers, keep their own intervals."""
        has_lost_member = self.profile is FLEET and bool(self.missing)
        if self.member(endpoint) is MemberPace.COVERED:
            return has_lost_member or self.is_steady
        return self.is_known_impaired(endpoint) and self.is_steady

    def is_known_impaired(self, endpoint: str) -> bool:
        """Return whether the slow and failed reads of this member are no news."""
        return endpoint in self.activity.impaired and self.is_settled

    def is_known_missing(self, endpoint: str) -> bool:
        """Return whether an incident of a rationed cluster says why polls of this member fail."""
        return self.lacks_slot and endpoint in self.missing and endpoint in self.named

    def has_member(self, pace: MemberPace) -> bool:
        return pace in self.members.values()

    def awaits_incident(self, now: float) -> bool:
        """Return whether a member has just stopped responding, and no incident names it yet."""
        return not all(self._triage_is_over(endpoint, now) for endpoint in self.missing)

    def awaits_silence(self, now: float) -> bool:
        """Return whether a rationed cluster has a late member, and none that has just exited."""
        has_exited = now - self.refused_at < SUSPICION_SECONDS
        return self.lacks_slot and self.awaits_incident(now) and not has_exited

    def _triage_is_over(self, endpoint: str, now: float) -> bool:
        return endpoint in self.named or now - self.missing[endpoint] >= TRIAGE_SECONDS

    def after_event(self, endpoint: str, event: MemberEvent, now: float) -> "ClusterSchedule":
        """Apply the table of transitions, and note when they happened."""
        before = self.member(endpoint)
        if (after := TRANSITIONS[before].get(event)) is None:
            return self
        new = replace(self, members={**self.members, endpoint: after})
        if before is MemberPace.COVERED:
            new = replace(new, uncovered_at=now, single_delay=self._is_single_delay(event, now))
        if after is MemberPace.IN_TRIAGE and event is not MemberEvent.TRIAGE_RESUMED:
            new = replace(new, missing={**new.missing, endpoint: now}, availability_changed_at=now)
        if event is MemberEvent.REFUSED:
            new = replace(new, refused_at=now)
        if event is MemberEvent.RESPONDED:
            returned_at = now if endpoint in self.named else self.returned_at
            new = replace(
                new.without(endpoint), availability_changed_at=now, returned_at=returned_at
            )
        return new

    def _is_single_delay(self, event: MemberEvent, now: float) -> bool:
        if (elapsed := now - self.uncovered_at) <= SAME_REASON_SECONDS:
            return self.single_delay
        return event is MemberEvent.HEARTBEAT_OVERDUE and elapsed > SINGLE_DELAY_SECONDS

    def after_failure(self, now: float) -> "ClusterSchedule":
        """Suspect a fault, because a poll or a heartbeat has failed or is overdue."""
        return replace(self, suspects_fault=True, suspected_at=now)

    def after_evaluation(
        self, activity: Activity, named: Collection[str], now: float
    ) -> "ClusterSchedule":
        """Confirm or drop the suspicion, and end the triages that are over."""
        new = replace(
            self,
            activity=activity,
            named=named,
            suspects_fault=activity.triggered or now - self.suspected_at < SUSPICION_SECONDS,
            needs_metrics=activity.unexplained and not self.missing,
        )
        for endpoint in self.missing:
            is_over = new._triage_is_over(endpoint, now)
            event = MemberEvent.TRIAGE_ENDED if is_over else MemberEvent.TRIAGE_RESUMED
            new = new.after_event(endpoint, event, now)
        return new

    def without(self, endpoint: str) -> "ClusterSchedule":
        """Forget that a member is missing, because it has returned or is no longer polled."""
        if endpoint not in self.missing:
            return self
        return replace(
            self,
            members={other: pace for other, pace in self.members.items() if other != endpoint},
            missing={other: since for other, since in self.missing.items() if other != endpoint},
        )
