"""Members and the links between them for the API."""

from collections.abc import Iterable, Iterator, Mapping
from collections.abc import Set as AbstractSet

from msgspec.structs import asdict

from etcdscope.agent.views.shapes import (
    ChipObject,
    LinkView,
    LinkWord,
    MemberView,
    MemberWord,
    ProgressWord,
    SourceObject,
)
from etcdscope.core.detect.facts.liveness import responds
from etcdscope.core.detect.facts.round_trips import peer_rtt
from etcdscope.core.detect.status.links import network
from etcdscope.core.diagnose.causes import CUT, ISOLATED, LOSSY
from etcdscope.core.diagnose.step import State
from etcdscope.model import signal as signals
from etcdscope.model.cluster import Member
from etcdscope.model.incident import Incident, MemberState, Verdict
from etcdscope.model.links import LinkState, link_of
from etcdscope.model.signal import Signal
from etcdscope.model.status import Condition, Service
from etcdscope.model.timeseries.measurements import Measurements, or_none
from etcdscope.model.timeseries.window import Window

# Any other member is "ok" if it responds, and otherwise "unreachable".
_STATES: Mapping[str, MemberWord] = {
    Condition.NEVER_STARTED: "never-started",
    Condition.DRAINING: "stopped",
    Condition.STOPPED: "stopped",
    Condition.DOWN: "down",
    Condition.STARTING: "down",
    Condition.FROZEN: "frozen",
    Condition.ISOLATED: "isolated",
}
_LINKS: tuple[tuple[AbstractSet[str], LinkWord], ...] = (
    (CUT - ISOLATED, "one-way"),
    (LOSSY, "lossy"),
    ({"link-saturated"}, "saturated"),
    ({"link-slow"}, "slow"),
)
_PROGRESS: Mapping[str, ProgressWord] = {
    "replicate": "replicate",
    "probe": "probe",
    "snapshot": "snapshot",
}
# The signal of each field.
_READ_FROM: Mapping[str, Signal] = {
    "role": signals.RAFT_STATE,
    "term": signals.RAFT_TERM,
    "index": signals.COMMITTED_INDEX,
    "applied": signals.APPLIED_INDEX,
    "lag": signals.COMMITTED_INDEX,
    "writes_per_s": signals.COMMITTED_INDEX,
    "db_size": signals.DB_BYTES,
    "db_in_use": signals.DB_IN_USE_BYTES,
    "quota": signals.QUOTA_BYTES,
    "version": signals.VERSION,
    "answers_in": signals.STATUS_SECONDS,
    "wal_fsync_p99": signals.WAL_FSYNC,
    "backend_commit_p99": signals.BACKEND_COMMIT,
    "certificate_ends": signals.CERTIFICATE_END,
}
# Seconds for the current write rate.
WRITES_OVER = 10.0
TRAFFIC_OVER = 15.0


def chips(verdict: Verdict | None) -> tuple[ChipObject, ...]:
    """Return the members for the list of clusters, sorted by name."""
    states = verdict.members_by_name if verdict else []
    mark = verdict.marks if verdict else {}
    return tuple(
        ChipObject(
            id=s.id,
            name=s.name or s.id,
            mark=mark[s.id],
            role=s.role.value,
            learner=s.is_learner,
            reachable=s.reachable,
            seen_by_peers=s.seen_by_peers,
            high_values=s.high_values,
        )
        for s in states
    )


def members(state: State, *, sources: bool = True) -> tuple[MemberView, ...]:
    """Return the members with all numbers, sorted by name. ``sources``: with signal and age."""
    states = {s.id: s for s in state.verdict.members} if state.verdict else {}
    return tuple(
        _member(chip, states[chip.id], state.window, sources=sources)
        for chip in chips(state.verdict)
    )


def _member(
    chip: ChipObject,
    seen: MemberState,
    window: Window,
    *,
    sources: bool,
) -> MemberView:
    return MemberView(
        **asdict(chip),
        endpoint=seen.endpoint or None,
        state=_STATES.get(seen.condition) or ("ok" if seen.reachable else "unreachable"),
        serves=Service(seen.serves) if seen.serves else None,
        why=seen.why_not or None,
        term=seen.term,
        index=seen.committed_index,
        applied=seen.applied_index,
        lag=seen.lag_entries,
        db_size=seen.db_bytes,
        db_in_use=seen.db_in_use_bytes,
        quota=seen.quota_bytes,
        version=seen.version,
        answers_in=seen.answer_seconds,
        wal_fsync_p99=seen.fsync_p99,
        backend_commit_p99=seen.commit_p99,
        writes_per_s=or_none(
            Measurements(window, seen.id).rate(signals.COMMITTED_INDEX, over=WRITES_OVER)
        )
        if seen.reachable
        else None,
        certificate_ends=min(_certificate_ends(window, seen.id), default=None),
        sources=dict(_sources(window, seen.id)) if sources else {},
    )


def _certificate_ends(window: Window, member: str) -> list[float]:
    """Return when each certificate of a member expires, in unix seconds."""
    ports = window.keys(member, signals.CERTIFICATE_END)
    ends = (window.number(member, signals.CERTIFICATE_END, port) for port in ports)
    return [end for end in ends if end is not None]


def _sources(window: Window, member: str) -> Iterator[tuple[str, SourceObject]]:
    for name, signal in _READ_FROM.items():
        newest = max(
            (
                points[-1].at
                for key in window.keys(member, signal)
                if (points := window.points(member, signal, key))
            ),
            default=None,
        )
        if newest is not None:
            source = signal.metrics[0] if signal.metrics else signal.source
            age = round(max(window.now - newest, 0.0), 3)
            yield name, SourceObject(source=source, age=age)


# --- links ---------------------------------------------------------------------------------------


def links(state: State) -> tuple[LinkView, ...]:
    window = state.window
    leader = state.verdict.leader if state.verdict else ""
    incidents = state.incidents
    return tuple(
        _link(window, one, other, leader, incidents)
        for one in window.members
        for other in window.members
        if one is not other
    )


def _link(
    window: Window, one: Member, other: Member, leader: str, incidents: tuple[Incident, ...]
) -> LinkView:
    near, far = one.id, other.id
    match = window.number(near, signals.PROGRESS_MATCH, far) if near == leader else None
    own = window.number(near, signals.PROGRESS_MATCH, near) if near == leader else None
    progress = window.string(near, signals.PROGRESS_STATE, far) if near == leader else None
    return LinkView(
        from_=near,
        to=far,
        state=_condition_of_link(window, near, far, incidents),
        rtt=peer_rtt(window, near, far),
        failures=or_none(
            Measurements(window, near).rate(signals.PEER_SENT_FAILURES, far, over=TRAFFIC_OVER)
        ),
        sent_per_s=or_none(
            Measurements(window, near).rate(signals.PEER_SENT_BYTES, far, over=TRAFFIC_OVER)
        ),
        match=None if match is None else int(match),
        behind=None if match is None or own is None else max(int(own - match), 0),
        progress=_PROGRESS.get(progress or ""),
    )


def _condition_of_link(
    window: Window, near: str, far: str, incidents: Iterable[Incident]
) -> LinkWord:
    links = network(window)
    one, reverse = links.direction(near, far), links.direction(far, near)
    is_blamed = links.blame.cuts(link_of(near, far))
    if one.state is LinkState.RECONNECTING or (is_blamed and one.is_silent):
        return "one-way" if reverse.state is LinkState.WORKING else "cut"
    for causes, word in () if is_blamed else _LINKS:
        for incident in incidents:
            subject = incident.subject
            ends = {near, far} == {subject.name, subject.to}
            # Delay and loss affect both directions, a one-way cut only one.
            if incident.cause in causes and ends and (word != "one-way" or subject.name == near):
                return word
    if one.state in (LinkState.LOSSY, LinkState.WORKING):
        return "lossy" if one.state is LinkState.LOSSY else "ok"
    active = window.number(near, signals.ACTIVE_PEERS, far)
    if active is None or not responds(window, near):
        return "unknown"
    return "ok" if active else "cut"
