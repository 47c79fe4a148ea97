"""Derives the persisted state of a cluster from a window, without any I/O.

The state holds identities and high-water marks that must survive a restart of etcdscope. A rewind
is a revision or raft index that falls below its high-water mark, as after a restore.
"""

from collections.abc import Iterable, Sequence

from etcdscope.core.detect.facts.kubernetes_use import current_use
from etcdscope.core.detect.facts.liveness import PortState
from etcdscope.core.detect.facts.locations import updated_location
from etcdscope.core.detect.facts.member_lists import (
    commonest_cluster_id,
    recently_removed,
    reported_member_lists,
    was_listed,
)
from etcdscope.core.detect.facts.place import current_platform
from etcdscope.core.detect.facts.rewinds import confirmed_by_read, current_values
from etcdscope.core.detect.facts.splits import has_dropped, rival_leaders
from etcdscope.model import signal as signals
from etcdscope.model.cluster import Certificate, Member
from etcdscope.model.persisted import (
    UNSEEN,
    HighWaterMark,
    IdentityChange,
    KnownMember,
    PersistedState,
)
from etcdscope.model.records import replace
from etcdscope.model.roster import updated_roster
from etcdscope.model.signal import Signal
from etcdscope.model.text.formatting import join_with_and
from etcdscope.model.timeseries.window import Window

# Identity changes are kept for a week, up to a maximum number.
CHANGE_RETENTION_SECONDS, MAX_CHANGES = 7 * 86_400.0, 64
# The member list and the revision after one restart are seen within this time of each other.
SAME_RESTART_SECONDS = 60.0
# Every source has been polled within this time of the start.
FIRST_LOOK_SECONDS = 10.0


def persist(persisted: PersistedState, window: Window) -> PersistedState:
    """Return the persisted state with the present values of the window.

    Only members of the trusted list count, so that an endpoint of another cluster changes nothing.
    """
    cluster = commonest_cluster_id(window, (m.id for m in window.members))
    if not cluster:
        return persisted
    if persisted.members and not _may_be_same_cluster(persisted.members, window.members):
        replaced = IdentityChange("replaced", window.now, "", persisted.cluster, cluster)
        persisted = PersistedState(changes=(replaced,))
    if _awaits_start_time(persisted, window):
        return persisted
    changes = [*_identity_changes(persisted, window, cluster), *_rewinds(persisted, window)]
    rewound = {c.what for c in changes if c.what in ("revision", "index")}
    revision = _advance_mark(
        HighWaterMark() if "revision" in rewound else persisted.revision, window, signals.REVISION
    )
    changes += _jumps(persisted.revision, revision, window)
    members = tuple(_update_member(persisted.member(m.id), m, window) for m in window.members)
    polled = {endpoint for _, endpoint in window.targets if "://" in endpoint}
    forced = [*_forced_cluster_changes(persisted, window)]
    history = [*persisted.changes, *changes, *(forced or _removals(persisted, window, cluster))]
    if len(window.voters) > 1:
        history = _without_forced_cluster(history)
    history = _with_present_splits(history, window)
    return PersistedState(
        home=persisted.home or cluster,
        cluster=cluster,
        endpoints=persisted.endpoints
        if polled <= set(persisted.endpoints)
        else tuple(sorted(polled | set(persisted.endpoints))),
        members=persisted.members if members == persisted.members else members,
        revision=revision,
        index=_advance_mark(
            HighWaterMark() if rewound else persisted.index, window, signals.COMMITTED_INDEX
        ),
        term=max([persisted.term, *(m.term for m in members)]),
        changes=tuple(c for c in history if c.at > window.now - CHANGE_RETENTION_SECONDS)[
            -MAX_CHANGES:
        ],
        platform=current_platform(window, persisted.platform),
        fillers=persisted.fillers,
        closures=persisted.closures,
        roster=updated_roster(persisted.roster, window.members),
        kubernetes=current_use(window, persisted.kubernetes),
        record=persisted.record,
    )


def _without_forced_cluster(history: Sequence[IdentityChange]) -> list[IdentityChange]:
    """Forget a forced cluster, and the writes that it lost, which would now pass for a restore."""
    forced_at = [change.at for change in history if change.what == "voters"]
    return [
        change
        for change in history
        if change.what not in ("voters", "revision", "index")
        or all(abs(change.at - at) > SAME_RESTART_SECONDS for at in forced_at)
    ]


def _with_present_splits(history: Sequence[IdentityChange], window: Window) -> list[IdentityChange]:
    """Remember a member that has split off, until it or the original side is no longer listed."""
    kept = [c for c in history if c.what != "split" or _may_be_apart(window, c.member)]
    known = {change.member for change in kept if change.what == "split"}
    new = (
        member for member, leader in rival_leaders(window) if has_dropped(window, member, leader)
    )
    return kept + [IdentityChange("split", window.now, m, "", "") for m in new if m not in known]


def _may_be_apart(window: Window, member: str) -> bool:
    others = [voter.id for voter in window.voters if voter.id != member]
    if not others or window.member(member) is None:
        return False
    return window.last(member, signals.MEMBER_LIST) is None or _has_left_voters(window, member)


def _has_left_voters(window: Window, member: str) -> bool:
    """Return whether a member's own list lacks every other voter."""
    others = [voter.id for voter in window.voters if voter.id != member]
    return bool(others) and all(has_dropped(window, member, other) for other in others)


def _may_be_same_cluster(before: Sequence[KnownMember], current: Sequence[Member]) -> bool:
    """Return whether both may be the same cluster, before and after a restore or a replacement."""
    known = {
        identifier for m in before for identifier in (m.id, m.name, *m.peer_urls) if identifier
    }
    return any(not known.isdisjoint((m.id, m.name, *m.peer_urls)) for m in current)


def _identity_changes(
    persisted: PersistedState, window: Window, cluster: str
) -> Iterable[IdentityChange]:
    now = window.now
    if persisted.cluster and persisted.cluster != cluster:
        yield IdentityChange("cluster", now, "", persisted.cluster, cluster)
    present = {m.id for m in window.members}
    for m in window.members:
        before = persisted.member(m.id)
        if before is None:
            if persisted.cluster == cluster and not m.client_urls:  # it has yet to start
                yield IdentityChange("added", now, m.id, "", m.id)
            if old := _predecessor(persisted, m, present):
                yield IdentityChange("member", now, m.id, old.id, m.id)
            continue
        version = window.string(m.id, signals.VERSION)
        if before.version and version and version != before.version:
            yield IdentityChange("version", now, m.id, before.version, version)
        for port, certificate in before.certificates:
            observed = _certificates(window, m.id).get(port)
            if observed and observed.fingerprint != certificate.fingerprint:
                yield IdentityChange(
                    "certificate", now, m.id, certificate.fingerprint, observed.fingerprint, port
                )


def _forced_cluster_changes(persisted: PersistedState, window: Window) -> Iterable[IdentityChange]:
    """Yield a change if the only remaining member dropped all others during a restart."""
    if (member := _last_one_left(persisted, window)) is None:
        return
    lists = [(at, len(reported.members)) for at, reported in reported_member_lists(window)]
    last_with_peers_at = max((at for at, size in lists if size > 1), default=window.began)
    first_alone_at = min((at for at, _ in lists if at > last_with_peers_at), default=window.now)
    dropped = join_with_and(sorted(m.name or m.id for m in persisted.members if m.id != member.id))
    change = IdentityChange("voters", window.now, member.id, dropped, member.label)
    if _was_down(window, member.id, last_with_peers_at, first_alone_at):
        yield change
    elif all(size == 1 for _, size in lists):
        started = window.number(member.id, signals.PROCESS_START)
        if started is None or started > persisted.index.at:
            yield replace(change, key=UNSEEN)


def _last_one_left(persisted: PersistedState, window: Window) -> Member | None:
    """Return the only member, if the persisted state still has it among others."""
    if len(window.members) != 1 or len(persisted.members) < 2:
        return None
    return window.members[0] if persisted.member(window.members[0].id) else None


def _awaits_start_time(persisted: PersistedState, window: Window) -> bool:
    """Return whether the first scrape must show if the only member left has restarted."""
    member = _last_one_left(persisted, window)
    if member is None or window.now - window.began >= FIRST_LOOK_SECONDS:
        return False
    return window.number(member.id, signals.PROCESS_START) is None


def _removals(persisted: PersistedState, window: Window, cluster: str) -> Iterable[IdentityChange]:
    """Yield the members that were removed. After a restart of etcdscope, no list shows that."""
    if persisted.cluster != cluster:
        return
    for member in persisted.members:
        if window.member(member.id):
            continue
        if seen := recently_removed(window, over=signals.MEMBER_LIST.keep).get(member.id):
            label, last_listed_at = seen
            yield IdentityChange("removed", last_listed_at, member.id, label, "")
        elif not was_listed(window, member.id):  # it was removed during the restart
            yield IdentityChange("removed", window.now, member.id, member.name or member.id, "")


def _was_down(window: Window, member: str, since: float, until: float) -> bool:
    probes = window.points(member, signals.PORT_STATE, "client")
    times = [
        *(probe.at for probe in probes if probe.value == PortState.REFUSED.value),
        *(point.at for point in window.points(member, signals.DISCONNECT)),
        *window.numbers(member, signals.PROCESS_START, over=window.now - since),
    ]
    return any(since <= at <= until for at in times)


def _predecessor(
    persisted: PersistedState, member: Member, present: set[str]
) -> KnownMember | None:
    return next(
        (
            m
            for m in persisted.members
            if m.id not in present
            and (
                (member.name and m.name == member.name) or set(m.peer_urls) & set(member.peer_urls)
            )
        ),
        None,
    )


# --- revision and raft index -----------------------------------------------------------------


def _rewinds(persisted: PersistedState, window: Window) -> Iterable[IdentityChange]:
    """Yield a revision or raft index under its high-water mark, after a linearizable read."""
    for kind, mark, signal in (
        ("revision", persisted.revision, signals.REVISION),
        ("index", persisted.index, signals.COMMITTED_INDEX),
    ):
        values = current_values(window, signal)
        lower = mark.value and values and max(values.values()) < mark.value
        # The reads of a member that has split off say nothing about the others.
        readers = (m for m in values if not _has_left_voters(window, m))
        if lower and any(confirmed_by_read(window, m, signal, mark) for m in readers):
            key = UNSEEN if _is_first_look(window, mark) else ""
            yield IdentityChange(kind, window.now, "", mark.value, max(values.values()), key)


def _is_first_look(window: Window, mark: HighWaterMark) -> bool:
    """Return whether etcdscope has just started, long after the mark, and saw no member down."""
    is_new = window.now - window.began < FIRST_LOOK_SECONDS
    if not is_new or window.began - mark.at < SAME_RESTART_SECONDS:
        return False
    return not any(_was_down(window, m.id, window.began, window.now) for m in window.members)


def _jumps(before: HighWaterMark, after: HighWaterMark, window: Window) -> Iterable[IdentityChange]:
    """Yield a rise by more revisions than the raft log has entries, which only a restore causes."""
    if before.value and after.value > before.value:
        entries = current_values(window, signals.COMMITTED_INDEX).values()
        if entries and after.value - before.value > max(entries):
            yield IdentityChange("jump", window.now, "", before.value, after.value)


def _advance_mark(mark: HighWaterMark, window: Window, signal: Signal) -> HighWaterMark:
    """Return the mark, raised to the highest value that a quorum of the voters has reached."""
    fresh = current_values(window, signal)
    values = sorted((fresh[m.id] for m in window.voters if m.id in fresh), reverse=True)
    if len(values) < window.quorum:
        return mark
    reached = values[window.quorum - 1]
    return HighWaterMark(reached, window.now) if reached > mark.value else mark


# --- one member ------------------------------------------------------------------------------


def _update_member(before: KnownMember | None, member: Member, window: Window) -> KnownMember:
    known = before or KnownMember(member.id, member.name)
    version = window.string(member.id, signals.VERSION) or known.version
    observed = _certificates(window, member.id)
    certificates = tuple(sorted((dict(known.certificates) | observed).items())) if observed else ()
    new = replace(
        known,
        name=member.name,
        peer_urls=member.peer_urls,
        client_urls=member.client_urls,
        version=version,
        version_at=known.version_at if version == known.version else window.now,
        revision=_highest(known.revision, window, member.id, signals.REVISION),
        index=_highest(known.index, window, member.id, signals.COMMITTED_INDEX),
        term=_highest(known.term, window, member.id, signals.RAFT_TERM),
        certificates=certificates or known.certificates,
        location=updated_location(window, member, known.location),
    )
    return known if new == known else new


def _highest(known: float, window: Window, member: str, signal: Signal) -> float:
    value = window.number(member, signal)
    return known if value is None else max(known, value)


def _certificates(window: Window, member: str) -> dict[str, Certificate]:
    ports = [port for port in window.keys(member, signals.CERTIFICATE) if port != "ours"]
    found = {p: window.typed_value(member, signals.CERTIFICATE, Certificate, p) for p in ports}
    return {port: certificate for port, certificate in found.items() if certificate}
