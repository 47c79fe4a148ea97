"""Advances the service record by one evaluation.

The other modules of this package say what is disrupted at present, and since when. This one
extends the intervals that go on, and ends the others. It works in layers, because each is measured
partly from the one below: the members, etcd, the API servers, Kubernetes, its controllers.
"""

from collections.abc import Iterable, Sequence
from math import inf
from typing import Final

from etcdscope.core.detect.facts.agent_lag import READ_MAX_AGE_SECONDS, last_pause
from etcdscope.core.detect.service import apiservers, clients, controllers, members
from etcdscope.model.disruption import (
    CONTROLLER,
    KUBERNETES_API,
    Disruption,
    Harm,
    Requests,
    ServiceRecord,
    Witness,
)
from etcdscope.model.finding import CLUSTER, Subject
from etcdscope.model.records import replace
from etcdscope.model.signal import LINEARIZABLE_OK
from etcdscope.model.timeseries.measurements import SUSTAINED_GROWTH_SECONDS
from etcdscope.model.timeseries.window import Window

# In memory, a disruption is kept for this long, or for as long as an incident needs it.
KEEP_SECONDS: Final = 900.0
MAX_KEPT: Final = 100
# The detectors of a steady cluster run every 15 s. After a longer gap, the agent did not run.
MAX_GAP_SECONDS: Final = 60.0
# An agent that is held up for this long can miss a whole outage.
PAUSE_SECONDS: Final = 5.0
# If a stall now seems to have begun so much later, a request has completed in between.
_NEW_STALL_SECONDS: Final = 2.0
# These witnesses still show an outage at their first poll after its end.
_LATE: Final = (Witness.COUNTERS, Witness.DISK, Witness.PENDING, Witness.READINESS)
_DERIVED: Final = (Witness.STATUS, Witness.MEMBERS, Witness.API_SERVERS)


def advanced_record(window: Window, needed_since: float = inf) -> ServiceRecord:
    """Return the record at the window's time. Incidents need it from ``needed_since`` on."""
    before = window.persisted.record
    if window.through_prometheus and window.now <= before.until:
        return before  # a restarted agent evaluates the last minutes again
    draft = _Draft(window, before)
    draft.advance("member", members.of_members(window, draft.record))
    of_cluster = members.of_cluster(window, draft.record, draft.record.ongoing)
    draft.advance(CLUSTER.kind, (*of_cluster, *clients.of_clients(window, draft.record)))
    draft.advance("apiserver", apiservers.of_apiservers(window, draft.record))
    draft.advance(KUBERNETES_API.kind, apiservers.of_kubernetes(window, draft.record.ongoing))
    draft.advance(CONTROLLER, controllers.of_controllers(window, draft.record))
    return draft.trimmed(min(needed_since, window.now - KEEP_SECONDS))


class _Draft:
    """The working copy of the record during one evaluation."""

    def __init__(self, window: Window, before: ServiceRecord) -> None:
        self._window, now = window, window.now
        self._ended: list[Disruption] = []  # by this evaluation, in the layer below
        disruptions = before.disruptions
        if now < before.until:  # the clock was set back, and the history keeps what came later
            before, disruptions = ServiceRecord(), ()
        elif gap := _gap(window, before):
            closed = (replace(one, ongoing=False) for one in disruptions)
            disruptions = (
                *closed,
                Disruption(
                    CLUSTER, Requests.ALL, Harm.UNOBSERVED, Witness.AGENT, *gap, ongoing=False
                ),
            )
        self.record = ServiceRecord(((min(before.began, now), now),), disruptions)

    def advance(self, kind: str, present: Iterable[Disruption]) -> None:
        """Take what is disrupted now among the subjects of one kind."""
        signs = {one.series: one for one in map(self._without_echo, present) if one}
        if not signs and not self.record.disruptions:
            return
        disruptions, ended = [], []
        for one in self.record.disruptions:
            if not one.ongoing or one.affected.kind != kind:
                disruptions.append(one)
            elif (sign := signs.get(one.series)) and _continues(one, sign):
                disruptions.append(_extended(one, signs.pop(one.series)))
            else:
                ended.append(replace(one, until=self._end_of(one, sign), ongoing=False))
        disruptions += (one for one in ended if one.is_notable)
        begun = [self._begun(sign, disruptions) for sign in signs.values()]
        self._ended += ended
        ordered = sorted(map(_by_length, (*disruptions, *begun)), key=lambda one: one.key)
        self.record = replace(self.record, disruptions=tuple(ordered))

    def trimmed(self, since: float) -> ServiceRecord:
        kept = self.record.during(since)
        if len(kept) > MAX_KEPT:
            gravest = set(sorted(kept, key=lambda one: _weight(one, self._window.now))[-MAX_KEPT:])
            kept = tuple(one for one in kept if one in gravest)
        return replace(self.record, disruptions=kept)

    def _without_echo(self, sign: Disruption) -> Disruption | None:
        """Cut from a sign what only repeats an outage that other witnesses have timed better."""
        if sign.witness not in _LATE or sign.requests is Requests.LEASES:
            return sign
        if sign.reason == apiservers.DOWN:
            return sign
        stops = (
            self._window.now if one.ongoing else one.until
            for one in self.record.disruptions
            if one.stops_writes and one.witness not in _LATE
            if one.affected in (sign.affected, CLUSTER)
            # That one is the sum of the members' pending writes, and no second witness.
            if (sign.witness, one.witness) != (Witness.PENDING, Witness.MEMBERS)
            if one.requests is Requests.ALL or sign.requests is Requests.WRITES
        )
        if sign.began >= (over_at := max(stops, default=-inf)):
            return sign
        of_one_step = sign.affected != CLUSTER and sign.witness in (Witness.COUNTERS, Witness.DISK)
        goes_on = sign.until - over_at >= SUSTAINED_GROWTH_SECONDS + 2 * self._window.interval
        return replace(sign, began=over_at) if goes_on and not of_one_step else None

    def _begun(self, sign: Disruption, known: Sequence[Disruption]) -> Disruption:
        """Begin no earlier than the agent could see it, or than its predecessor ended."""
        is_of_lease = sign.ended_a_controller
        earlier = (
            one.until
            for one in known
            if not one.ongoing
            if one.series == sign.series
            # A Lease also tells what happened while the agent did not run.
            or ((one.affected, one.witness) == (CLUSTER, Witness.AGENT) and not is_of_lease)
            # The reads that timed out while a member served none were not slow.
            or (one.affected == sign.affected and one.blocks_writes and sign.harm is Harm.SLOW)
            or (one.affected == sign.affected and one.hides_a_member)
        )
        began = max(sign.began, self.record.began, *earlier)
        return replace(sign, began=began, until=max(sign.until, began))

    def _end_of(self, one: Disruption, successor: Disruption | None) -> float:
        """Return when it ended, which may have been before this evaluation or after the last."""
        if one.harm is Harm.UNOBSERVED:
            return self._window.now
        # Counted failures keep their share, although the successor's run reaches back over them.
        if successor and one.witness is not Witness.COUNTERS:
            return max(min(one.until, successor.began), one.began)
        if not one.blocks_writes or one.witness not in _DERIVED:
            return one.until
        if one.affected.kind == "member":
            return members.served_again_at(self._window, one) or one.until
        # The whole works again as soon as one of its parts does.
        parts = [part.until for part in self._ended if part.blocks_writes and _is_part(part, one)]
        if not parts and one.affected == CLUSTER:  # a restarted agent has had no list of members
            each = (replace(one, affected=Subject.member(m.id)) for m in self._window.voters)
            parts = [at for part in each if (at := members.served_again_at(self._window, part))]
        return max(min(min(parts, default=one.until), self._confirmed_until(one)), one.began)

    def _confirmed_until(self, whole: Disruption) -> float:
        """An API server that has not been asked again may have been back since its last answer."""
        if whole.affected != KUBERNETES_API:
            return inf
        stops = [one for one in (*self.record.disruptions, *self._ended) if one.blocks_writes]
        servers = {
            one.affected for one in stops if one.ongoing and one.affected.kind == "apiserver"
        }
        seen = (max(one.until for one in stops if one.affected == server) for server in servers)
        return min(seen, default=inf)


def _by_length(one: Disruption) -> Disruption:
    """A late agent may learn only at the end of a stall that it has outlasted the clients."""
    has_failed = one.blocks_writes and one.seconds >= members.CLIENT_TIMEOUT_SECONDS
    return replace(one, harm=Harm.FAILING) if has_failed and one.harm is Harm.STALLED else one


def _weight(one: Disruption, now: float) -> tuple[bool, bool, bool, float]:
    """The recent ones may still explain the end of a controller."""
    return one.ongoing, now - one.until < 120.0, one.harm is Harm.FAILING, one.seconds


def _is_part(part: Disruption, whole: Disruption) -> bool:
    is_recent = part.until > whole.until - 4.0
    if whole.affected == KUBERNETES_API:
        return is_recent and part.affected.kind in ("apiserver", CLUSTER.kind)
    return is_recent and part.affected.kind == "member"


def _gap(window: Window, before: ServiceRecord) -> tuple[float, float] | None:
    """Return the time since the last evaluation in which the agent did not observe the cluster."""
    if not before.spans:
        return None
    has_restarted = window.began > before.until
    if has_restarted or window.now - before.until > MAX_GAP_SECONDS + 3 * window.interval:
        return before.until, window.now
    pause = None if window.through_prometheus else last_pause(window, before.until, PAUSE_SECONDS)
    if pause is None:
        return None
    # A late agent may not have looked for a while before it stopped altogether.
    over = window.now - before.until
    reads = (
        read for m in window.voters for read in window.samples(m.id, LINEARIZABLE_OK, over=over)
    )
    served_at = max((at for at, ok in reads if ok and at <= pause[0]), default=before.until)
    return max(min(pause[0], served_at + READ_MAX_AGE_SECONDS), before.until), pause[1]


def _continues(one: Disruption, sign: Disruption) -> bool:
    if one.blocks_writes and sign.blocks_writes:
        restarts = one.witness in _DERIVED and sign.began > one.began + _NEW_STALL_SECONDS
        return not restarts
    if one.hides_a_member != sign.hides_a_member:
        return False
    return one.harm is sign.harm or (one.harm, sign.harm) == (Harm.STALLED, Harm.FAILING)


def _extended(one: Disruption, sign: Disruption) -> Disruption:
    until = sign.until if sign.ended_a_controller else max(one.until, sign.until)
    weight = (until - one.until) / (until - one.began) if until > one.until else 0.0
    return replace(
        one,
        harm=Harm.FAILING if one.harm is Harm.FAILING else sign.harm,
        until=max(until, one.began),
        reason=sign.reason or one.reason,
        share=one.share + weight * (sign.share - one.share),
        latency=one.latency + weight * (sign.latency - one.latency),
        count=max(one.count, sign.count),
    )
