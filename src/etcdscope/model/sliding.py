"""Moves a window on in time: new readings come in, expired data leaves."""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence

from etcdscope.model.cluster import MemberList, quorum
from etcdscope.model.reading import Failure, Reading, TargetHealth, Value
from etcdscope.model.records import replace
from etcdscope.model.series import NO_POINTS, Columns, Point, Shared
from etcdscope.model.signal import (
    CLUSTER_ID,
    LONG,
    MEMBER_LIST,
    PROGRESS_MATCH,
    RAFT_LEAD,
    SCRAPE_INTERVAL,
    Signal,
)
from etcdscope.model.source import SourceName
from etcdscope.model.window import Window

# Seconds until a member list, and the cluster id of the member that returned it, are stale.
SAME_CLUSTER = 15.0
# Seconds until the data of a removed member is dropped.
LEFT = 3600.0
# An endpoint may report another member or other peers in each answer: data of so many removed
# members is kept, and so many keys of one signal, always the latest.
MOST_LEFT = 50
MOST_KEYS = 2_000
_NONE: Mapping[str, Columns] = {}
# Seconds after which a member that left raft has left the list too.
LIST_FOLLOWS = 2.0


def slide(window: Window, readings: Sequence[Reading], now: float) -> Window:
    """Return the window at ``now`` with the new readings, without expired data."""
    endpoints = dict(window.endpoints)
    for reading in readings:
        if reading.member and reading.endpoint and not reading.source.auxiliary:
            endpoints[reading.endpoint] = reading.member
    readings = [
        r if r.member else replace(r, member=endpoints.get(r.endpoint, "")) for r in readings
    ]
    slid = replace(
        window,
        now=now,
        began=window.began or now,
        series=_appended(window.series, readings, now),
        targets=_polled(window.targets, readings, endpoints),
        endpoints=endpoints,
        interval=_interval(readings) or window.interval,
    )
    return _without_returned(_with_membership(slid, readings))


def _interval(readings: Iterable[Reading]) -> float:
    """Return the interval of a Prometheus if the readings name it."""
    scraped = (r for r in readings if r.source is SourceName.PROMETHEUS)
    seen = (o.value for r in scraped for o in r.observations if o.signal is SCRAPE_INTERVAL)
    return max((value for value in seen if isinstance(value, float)), default=0.0)


def _appended(
    series: Mapping[tuple[str, Signal], Mapping[str, Columns]],
    readings: Iterable[Reading],
    now: float,
) -> Mapping[tuple[str, Signal], Mapping[str, Columns]]:
    new = dict(series)
    came: dict[tuple[str, Signal, str], tuple[list[float], list[Value]]] = {}
    for reading in readings:
        subject, ended = reading.member or reading.endpoint, reading.ended
        for seen in reading.observations:
            signal, value = seen.signal, seen.value
            if signal.every:  # restored from the history
                _add_long(new, subject, signal, ended, value)
                continue
            if (points := came.get(at := (subject, signal, seen.key))) is None:
                came[at] = [ended], [value]
            else:
                points[0].append(ended)
                points[1].append(value)
            if signal in LONG:
                _add_long(new, subject, LONG[signal], ended, value)
    changed: dict[tuple[str, Signal], dict[str, Columns]] = {}
    shared: Shared = {}
    for (subject, signal, key), (times, values) in came.items():
        if (by_key := changed.get(of := (subject, signal))) is None:
            by_key = changed[of] = {**series.get(of, _NONE)}  # the old window stays as it is
        by_key[key] = by_key.get(key, NO_POINTS).extended(times, values, now - signal.keep, shared)
    for of, by_key in changed.items():
        new[of] = _latest(by_key) if len(by_key) > MOST_KEYS else by_key
    return new


def _latest(by_key: Mapping[str, Columns]) -> Mapping[str, Columns]:
    return dict(sorted(by_key.items(), key=lambda one: one[1].newest.at)[-MOST_KEYS:])


def _add_long(
    series: dict[tuple[str, Signal], Mapping[str, Columns]],
    subject: str,
    long: Signal,
    at: float,
    value: Value,
) -> None:
    """Append to the long series if its last point is at least ``long.every`` seconds old."""
    old = series.get((subject, long), _NONE).get("", NO_POINTS)
    if at - old.newest.at >= long.every and isinstance(value, (int, float)):
        series[subject, long] = {"": old.extended([at], [float(value)], at - long.keep, {})}


def _polled(
    targets: Mapping[tuple[SourceName, str], TargetHealth],
    readings: Iterable[Reading],
    endpoints: Mapping[str, str],
) -> Mapping[tuple[SourceName, str], TargetHealth]:
    new = dict(targets)
    for reading in readings:
        at = (reading.source, reading.endpoint)
        before = new.get(at)
        failed = reading.failure is not None
        same = before is not None and (before.failure is not None) == failed
        new[at] = TargetHealth(
            reading.source,
            reading.endpoint,
            reading.member or endpoints.get(reading.endpoint, ""),
            at=reading.ended,
            since=before.since if same and before else reading.ended,
            failure=reading.failure,
            detail=reading.detail,
            failures=(before.failures if before else 0) + 1 if failed else 0,
            last_ok=(before.last_ok if before else None) if failed else reading.ended,
        )
    return new


def _with_membership(window: Window, readings: Iterable[Reading]) -> Window:
    if not any(seen.signal is MEMBER_LIST for r in readings for seen in r.observations):
        return window
    trusted = _trusted_list(window, _latest_lists(window))
    if trusted is None:
        return window
    advertised = {url.rstrip("/"): m.id for m in trusted.members for url in m.client_urls}
    endpoints = advertised | dict(window.endpoints)
    series = _without_removed(window, _ids(trusted))
    return replace(window, members=trusted.members, returned=(), endpoints=endpoints, series=series)


def _latest_lists(window: Window) -> Mapping[str, Point]:
    """Return the last member list of each member that still counts."""
    # After a restore other members answer at the endpoints, and the lists of the old ones are void.
    polled = {window.endpoints.get(at, t.member or at) for (_, at), t in window.targets.items()}
    before = {m.id for m in window.members}
    # So is the last list of a member that was removed and has exited, though a quorum confirmed it.
    polled -= {t.member for t in window.targets.values() if t.failure is Failure.REFUSED} - before
    publishers = {m for m, signal in window.series if signal is MEMBER_LIST and m in polled}
    return {m: p for m in publishers if (p := window.last(m, MEMBER_LIST))}


def _trusted_list(window: Window, points: Mapping[str, Point]) -> MemberList | None:
    """Return the newest list that a quorum confirmed, else the list that most members return.

    If the endpoints belong to two clusters, the cluster with more endpoints wins, then the larger
    one, then the one that shares members with the previous list: a member that lost its data forms
    a cluster of its own and confirms a list with only itself. etcd 3.4 has no linearizable
    MemberList; there the majority decides.
    """
    lists = [
        (p.at, p.value, window.word(member, CLUSTER_ID, within=SAME_CLUSTER) or "")
        for member, p in points.items()
        if isinstance(p.value, MemberList)
    ]
    before = {m.id for m in window.members}
    clusters = [cluster for _, _, cluster in lists]
    votes = Counter(_ids(listed) for _, listed, _ in lists)

    def rank(at: float, listed: MemberList, cluster: str) -> tuple[float, ...]:
        ids = _ids(listed)
        overlaps = not before.isdisjoint(ids)
        return (
            clusters.count(cluster),
            max((len(other) for other in votes if not other.isdisjoint(ids)), default=0),
            len(set(clusters)) == 1 or overlaps,
            listed.linearizable and not _misses_a_quorum(window, listed, points),
            votes[ids],
            overlaps,
            at,
        )

    return max(lists, key=lambda one: rank(*one))[1] if lists else None


def _without_returned(window: Window) -> Window:
    """Set members apart that the leader lists, but whose log it does not follow.

    etcd 3.6 may list members that were removed long ago: they have no vote. A change of the
    membership reaches raft before the list, so the leader must miss them before and after it read
    the list. What a member read before it led is no proof: --force-new-cluster makes it leader of a
    shorter list.
    """
    progress = (
        (by_peer[m.id].newest.at, m.id)
        for m in window.members
        if m.id in (by_peer := window.series.get((m.id, PROGRESS_MATCH), _NONE))
    )
    at, leader = max(progress, default=(0.0, ""))
    followed = window.series.get((leader, PROGRESS_MATCH), _NONE)
    missed = [m for m in window.members if leader and followed.get(m.id, NO_POINTS).newest.at < at]
    if not missed:
        return window
    leads = window.points(leader, RAFT_LEAD)
    lists = [
        (point.at, _ids(point.value))
        for point in window.points(leader, MEMBER_LIST)
        if isinstance(point.value, MemberList)
        and point.at < at
        and next((p.value for p in reversed(leads) if p.at <= point.at), "") == leader
    ]
    returned = tuple(
        m
        for m in missed
        if any(
            m.id in ids and followed.get(m.id, NO_POINTS).newest.at + LIST_FOLLOWS < read
            for read, ids in lists
        )
    )
    members = tuple(m for m in window.members if m not in returned)
    return replace(window, members=members, returned=(*window.returned, *returned))


def _misses_a_quorum(window: Window, listed: MemberList, points: Mapping[str, Point]) -> bool:
    """Return whether a quorum of members is missing from this list and reports a different one."""
    ids = _ids(listed)
    missing = [
        own
        for member, point in points.items()
        if point.at > window.now - SAME_CLUSTER
        and isinstance(point.value, MemberList)
        and member in (own := _ids(point.value)) - ids
    ]
    return any(len(missing) >= quorum(len(own)) for own in missing)


def _without_removed(
    window: Window, listed: frozenset[str]
) -> Mapping[tuple[str, Signal], Mapping[str, Columns]]:
    """Drop the series of members that were removed long ago: etcd never reuses an id.

    ``log:NAME`` and URLs stay: they are few, and their member may become known.
    """
    left: dict[str, float] = {}  # removed member → its latest value
    for (member, _), by_key in window.series.items():
        if member and ":" not in member and member not in listed:
            latest = max((s.newest.at for s in by_key.values()), default=0.0)
            left[member] = max(latest, left.get(member, 0.0))
    most = {*sorted(left, key=left.__getitem__)[-MOST_LEFT:]}
    gone = {
        (member, signal)
        for (member, signal), by_key in window.series.items()
        if member in left
        and (
            member not in most
            or all(s.newest.at < window.now - max(signal.keep, LEFT) for s in by_key.values())
        )
    }
    if not gone:
        return window.series
    return {at: by_key for at, by_key in window.series.items() if at not in gone}


def _ids(listed: MemberList) -> frozenset[str]:
    return frozenset(m.id for m in listed.members)
