"""Decides whether a load test may start, and when it must stop."""

from collections.abc import Iterator, Mapping
from math import inf
from typing import Final

from msgspec import Struct

from etcdscope.model.cluster import Alarm
from etcdscope.model.incident import MemberState, Verdict
from etcdscope.model.reading import Failure, Reading
from etcdscope.model.signal import ALARMS, APPLIED_TERM, DB_BYTES, FS_FREE, LEADER, RAFT_TERM
from etcdscope.model.source import SourceName
from etcdscope.model.text.formatting import join_with_and, size
from etcdscope.model.timeseries.window import Window
from etcdscope.tools.bench.options import LoadOptions
from etcdscope.tools.bench.search import FIRST_RATE
from etcdscope.tools.bench.workloads import workload_of

QUOTA_SHARE: Final = 0.8
# What --find-max may add without --max-bytes: about a million writes of the default size.
SEARCH_BYTES: Final = 500_000_000
# Each write is also in the WAL, of which etcd preallocates one more segment.
WAL_SEGMENT: Final = 64_000_000
# A voter that is silent for so many seconds counts as down.
SILENT_SECONDS: Final = 5.0


class LoadPlan(Struct, frozen=True):
    """A load test and the cluster's state before it.

    ``growth``: the bytes that it may add to each database. ``quotas``: by member id.
    """

    options: LoadOptions
    verdict: Verdict
    window: Window
    growth: int
    quotas: Mapping[str, int]

    @property
    def targets(self) -> list[MemberState]:
        """Return the members that get requests, the leader first."""
        voters = [member for member in self.verdict.members if not member.is_learner]
        voters.sort(key=lambda member: member.id != self.verdict.leader)
        return voters[:1] if self.options.leader_only else voters

    @property
    def quota_share(self) -> float:
        """Return the share of its quota that the fullest member may use afterwards."""
        members = (m for m in self.verdict.members if m.id in self.quotas)
        return max(((m.db_bytes or 0) + self.growth) / self.quotas[m.id] for m in members)


def plan_load(options: LoadOptions, verdict: Verdict, window: Window) -> LoadPlan:
    workload = workload_of(options)
    quotas = {
        member.id: quota
        for member in verdict.members
        if (quota := max(member.quota_bytes or 0, 0) or options.quota)
    }
    growth = workload.setup_bytes + workload.growth((options.rate or FIRST_RATE) * options.duration)
    if options.rate is None and workload.write_share:
        known = (m for m in verdict.members if m.id in quotas)
        free = min((QUOTA_SHARE * quotas[m.id] - (m.db_bytes or 0) for m in known), default=0)
        # The last tenth is for what other clients write meanwhile.
        growth = max(growth, min(int(0.9 * free), options.max_bytes or SEARCH_BYTES))
    return LoadPlan(options, verdict, window, growth, quotas)


def refusal(plan: LoadPlan) -> str:
    """Return why the test must not start, or "" if it may."""
    return next(_unhealthy(plan), "") or next(_too_large(plan), "")


def _unhealthy(plan: LoadPlan) -> Iterator[str]:
    verdict, window = plan.verdict, plan.window
    voters = [member for member in verdict.members if not member.is_learner]
    if any(window.through_pod(member.id) for member in voters):
        yield (
            "A load test needs direct connections to the members. Run it on a control-plane node,"
            " or set --endpoints, --cacert, --cert and --key."
        )
    if down := sorted(member.name for member in voters if not member.reachable):
        yield f"{join_with_and(down)} cannot be reached. Run etcdscope check."
    for member in voters:
        if alarm := _alarm(window.columns(member.id, ALARMS).newest.value):
            yield f"The cluster has a {alarm} alarm. Run etcdscope check."
    if not voters or not verdict.leader or verdict.margin != verdict.voters - verdict.quorum:
        yield f"Not all voters are known to follow a leader. {verdict.sentence}"


def _too_large(plan: LoadPlan) -> Iterator[str]:
    window, growth = plan.window, plan.growth
    adds, smaller = f"It would add {size(growth)}", "Lower --rate, --duration or --value-size"
    for member in (one for one in plan.verdict.members if one.reachable):
        free = (window.number(member.id, FS_FREE, key) for key in window.keys(member.id, FS_FREE))
        if window.denies_status(member.id):  # it shows elections and alarms during the test
            yield f"{member.name} denies permission to read its status. Use the role root."
        elif member.db_bytes is None:
            poll = window.targets_of(member.id).get(SourceName.STATUS)
            yield f"The database size of {member.name} is unknown. {poll.detail if poll else ''}"
        elif member.id not in plan.quotas:
            yield f"The quota of {member.name} is unknown. Set --metrics-url or --quota."
        elif member.db_bytes + growth > QUOTA_SHARE * plan.quotas[member.id]:
            yield (
                f"{adds} to the {size(member.db_bytes)} of {member.name}, which exceeds 80 % of its"
                f" quota of {size(plan.quotas[member.id])}. {smaller}."
            )
        elif any(one is not None and one < 2 * growth + WAL_SEGMENT for one in free):
            yield f"{adds} to both database and WAL, and the disk of {member.name} is too full."
    if growth > (plan.options.max_bytes or inf):
        yield f"{adds}, which exceeds --max-bytes. {smaller}."


def _alarm(alarms: object) -> str:
    found = alarms if isinstance(alarms, tuple) else ()
    return next((one.kind for one in found if isinstance(one, Alarm)), "")


class LoadGuard:
    """Checks the readings during a test."""

    def __init__(self, plan: LoadPlan) -> None:
        self._plan = plan
        self._members = {member.endpoint: member for member in plan.verdict.members}
        self._failing_since: dict[str, float] = {}

    def reason_to_stop(self, reading: Reading) -> str:
        member, verdict = self._members[reading.endpoint], self._plan.verdict
        values = {seen.signal: seen.value for seen in reading.observations}
        numbers = {signal: v for signal, v in values.items() if isinstance(v, int | float)}
        term = numbers.get(RAFT_TERM) or numbers.get(APPLIED_TERM, 0)
        if term > (verdict.term or inf) or values.get(LEADER, "") not in ("", verdict.leader):
            return "The cluster held an election."
        if alarm := _alarm(values.get(ALARMS)):
            return f"The cluster raised a {alarm} alarm."
        if numbers.get(DB_BYTES, 0) > QUOTA_SHARE * self._plan.quotas.get(member.id, inf):
            return f"The database of {member.name} reached 80 % of its quota."
        if reading.source is not SourceName.STATUS or member.is_learner:
            return ""
        if values.get(LEADER) == verdict.leader:
            self._failing_since.pop(member.id, None)
            return ""
        since = self._failing_since.setdefault(member.id, reading.ended)
        down = reading.failure is Failure.REFUSED or reading.ended - since > SILENT_SECONDS
        return f"{member.name} is down or has lost its leader." if down else ""
