"""Advances a window: appends new readings, drops expired data and updates the membership."""

from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Any

from etcdscope.model.cluster import MemberList, quorum
from etcdscope.model.reading import TLS_FAILURES, Failure, Reading, TargetHealth, Value
from etcdscope.model.records import replace
from etcdscope.model.signal import (
    CLUSTER_ID,
    LONG_TERM_SIGNALS,
    MEMBER_LIST,
    PROGRESS_MATCH,
    RAFT_LEAD,
    SCRAPE_INTERVAL,
    Signal,
)
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.series import NO_POINTS, Columns, Point, SeriesCache
from etcdscope.model.timeseries.window import Window

# Seconds until a member list, and the cluster id of the member that returned it, are stale.
MEMBER_LIST_STALE_SECONDS = 15.0
# Seconds until the data of a removed member is dropped.
REMOVED_MEMBER_RETENTION_SECONDS = 3600.0
# A faulty endpoint may report a different member or different peers in each response. These limits
# bound the memory use; the most recent entries are kept.
MAX_REMOVED_MEMBERS = 50
MAX_KEYS_PER_SIGNAL = 2_000
_NO_SERIES: Mapping[str, Columns] = {}
# The longest expected delay between a member's removal from Raft and from the member list.
MEMBER_LIST_DELAY_SECONDS = 2.0


def slide(window: Window, readings: Sequence[Reading], now: float) -> Window:
    """Return the window at ``now`` with the new readings, without expired data."""
    endpoints = dict(window.endpoints)
    for reading in readings:
        if reading.member and reading.endpoint and not reading.source.auxiliary:
            endpoints[reading.endpoint] = reading.member
    readings = [
        r if r.member else replace(r, member=endpoints.get(r.endpoint, "")) for r in readings
    ]
    advanced = replace(
        window,
        now=now,
        began=window.began or now,
        series=_append_readings(window.series, readings, now),
        targets=_update_targets(window.targets, readings, endpoints),
        endpoints=endpoints,
        interval=_scrape_interval(readings) or window.interval,
    )
    return _exclude_zombie_members(_update_membership(advanced, readings))


def _scrape_interval(readings: Iterable[Reading]) -> float:
    """Return the Prometheus scrape interval in the readings, or 0 if there is none."""
    scraped = (r for r in readings if r.source is SourceName.PROMETHEUS)
    intervals = (o.value for r in scraped for o in r.observations if o.signal is SCRAPE_INTERVAL)
    return max((value for value in intervals if isinstance(value, float)), default=0.0)


def _append_readings(
    series: Mapping[tuple[str, Signal], Mapping[str, Columns]],
    readings: Iterable[Reading],
    now: float,
) -> Mapping[tuple[str, Signal], Mapping[str, Columns]]:
    new = dict(series)
    incoming = defaultdict[tuple[str, Signal, str], list[Any]](list)  # time, value, time, ...
    for reading in readings:
        subject, ended = reading.member or reading.endpoint, reading.ended
        for observation in reading.observations:
            signal, value = observation.signal, observation.value
            if signal.every:  # restored from the history
                _append_long_term(new, subject, signal, ended, value)
                continue
            incoming[subject, signal, observation.key].extend((ended, value))
            if signal in LONG_TERM_SIGNALS:
                _append_long_term(new, subject, LONG_TERM_SIGNALS[signal], ended, value)
    changed: dict[tuple[str, Signal], dict[str, Columns]] = {}
    shared: SeriesCache = {}
    for (subject, signal, key), points in incoming.items():
        times, values = points[::2], points[1::2]
        if (by_key := changed.get(series_id := (subject, signal))) is None:
            # Copy, so that the old window is unchanged.
            by_key = changed[series_id] = {**series.get(series_id, _NO_SERIES)}
        by_key[key] = by_key.get(key, NO_POINTS).extended(times, values, now - signal.keep, shared)
    for series_id, by_key in changed.items():
        new[series_id] = _keep_newest_keys(by_key) if len(by_key) > MAX_KEYS_PER_SIGNAL else by_key
    return new


def _keep_newest_keys(by_key: Mapping[str, Columns]) -> Mapping[str, Columns]:
    return dict(sorted(by_key.items(), key=lambda item: item[1].newest.at)[-MAX_KEYS_PER_SIGNAL:])


def _append_long_term(
    series: dict[tuple[str, Signal], Mapping[str, Columns]],
    subject: str,
    signal: Signal,
    at: float,
    value: Value,
) -> None:
    """Append to a long-term series if its last point is at least ``signal.every`` seconds old."""
    old = series.get((subject, signal), _NO_SERIES).get("", NO_POINTS)
    if at - old.newest.at >= signal.every and isinstance(value, (int, float)):
        series[subject, signal] = {"": old.extended([at], [float(value)], at - signal.keep, {})}


def _update_targets(
    targets: Mapping[tuple[SourceName, str], TargetHealth],
    readings: Iterable[Reading],
    endpoints: Mapping[str, str],
) -> Mapping[tuple[SourceName, str], TargetHealth]:
    new = dict(targets)
    for reading in readings:
        target = (reading.source, reading.endpoint)
        previous = new.get(target)
        failed = reading.failure is not None
        same_outcome = previous is not None and (previous.failure is not None) == failed
        tls_failed_at = previous.tls_failed_at if previous else 0.0
        new[target] = TargetHealth(
            reading.source,
            reading.endpoint,
            reading.member or endpoints.get(reading.endpoint, ""),
            at=reading.ended,
            took=reading.took,
            since=previous.since if same_outcome and previous else reading.ended,
            failure=reading.failure,
            detail=reading.detail,
            failures=(previous.failures if previous else 0) + 1 if failed else 0,
            last_ok=(previous.last_ok if previous else None) if failed else reading.ended,
            tls_failed_at=reading.ended if reading.failure in TLS_FAILURES else tls_failed_at,
        )
    return new


def _update_membership(window: Window, readings: Iterable[Reading]) -> Window:
    listing = {
        r.endpoint: r.member
        for r in readings
        for observation in r.observations
        if observation.signal is MEMBER_LIST
    }
    if not listing:
        return window
    trusted = _trusted_list(window, _latest_lists(window, listing.values()))
    if trusted is None:
        return window
    advertised = {url.rstrip("/"): m.id for m in trusted.members for url in m.client_urls}
    endpoints = advertised | dict(window.endpoints)
    series = _drop_removed_series(window, _ids(trusted))
    return replace(
        window, members=trusted.members, removed_but_listed=(), endpoints=endpoints, series=series
    )


def _latest_lists(window: Window, just_listed: Iterable[str]) -> Mapping[str, Point]:
    """Return the latest member list from each member that is still polled."""
    # After a restore, new members respond at the same endpoints. Ignore the old members' lists.
    polled = {window.endpoints.get(url, t.member or url) for (_, url), t in window.targets.items()}
    if not window.members:  # at a load balancer, another member may have answered another poll
        polled.update(just_listed)
    reporters = {m for m, signal in window.series if signal is MEMBER_LIST and m in polled}
    # The order breaks ties between lists, so it must be the same in every replay.
    lists = {m: p for m in sorted(reporters) if (p := window.last(m, MEMBER_LIST))}
    current = {m: point for m, point in lists.items() if not _has_left(window, m, point.at)}
    # The original side of a split remains the cluster for as long as one of its members responds.
    split_off = {change.member for change in window.persisted.changes if change.what == "split"}
    original = {m: point for m, point in current.items() if m not in split_off}
    if split_off and not original and _responds_besides(window, split_off):
        return {}
    return original or current


def _responds_besides(window: Window, excluded: Collection[str]) -> bool:
    """Return whether another listed member runs. Without a quorum, it may return no list."""
    others = (m.id for m in window.members if m.id not in excluded)
    responses = (window.last_response_at(member) or 0.0 for member in others)
    return max(responses, default=0.0) > window.now - MEMBER_LIST_STALE_SECONDS


def _has_left(window: Window, member: str, listed_at: float) -> bool:
    """Return whether it is unlisted, and has exited since it returned its own list.

    An earlier refusal was that of the endpoint's former member, and a rare poll keeps it for long.
    """
    return window.member(member) is None and any(
        target.member == member and target.failure is Failure.REFUSED and target.at >= listed_at
        for target in window.targets.values()
    )


def _trusted_list(window: Window, points: Mapping[str, Point]) -> MemberList | None:
    """Return the newest list that a quorum confirmed, else the list that most members return.

    If the endpoints belong to two clusters, the cluster with more endpoints wins, then the larger
    one, then the one that shares members with the previous list: a member that lost its data forms
    a cluster of its own and confirms a list with only itself. etcd 3.4 has no linearizable
    MemberList; there the majority decides.
    """
    lists = [
        (p.at, p.value, window.string(member, CLUSTER_ID, within=MEMBER_LIST_STALE_SECONDS) or "")
        for member, p in points.items()
        if isinstance(p.value, MemberList)
    ]
    previous_ids = {m.id for m in window.members}
    clusters = [cluster for _, _, cluster in lists]
    votes = Counter(_ids(member_list) for _, member_list, _ in lists)

    def rank(at: float, member_list: MemberList, cluster: str) -> tuple[float, ...]:
        ids = _ids(member_list)
        overlaps = not previous_ids.isdisjoint(ids)
        return (
            clusters.count(cluster),
            max((len(other) for other in votes if not other.isdisjoint(ids)), default=0),
            len(set(clusters)) == 1 or overlaps,
            member_list.linearizable and not _omits_quorum(window, member_list, points),
            votes[ids],
            overlaps,
            at,
        )

    return max(lists, key=lambda item: rank(*item))[1] if lists else None


def _exclude_zombie_members(window: Window) -> Window:
    """Move listed members that the leader does not replicate to into ``Window.removed_but_listed``.

    etcd 3.6 may list "zombie" members, which were removed long ago and have no vote. A membership
    change reaches Raft before the member list, so a zombie must be absent from the leader's
    progress both before and after the list was read. Lists from before the member became leader are
    ignored, because --force-new-cluster makes it the leader of a smaller cluster.
    """
    progress = (
        (by_peer[m.id].newest.at, m.id)
        for m in window.members
        if m.id in (by_peer := window.series.get((m.id, PROGRESS_MATCH), _NO_SERIES))
    )
    at, leader = max(progress, default=(0.0, ""))
    match_indexes = window.series.get((leader, PROGRESS_MATCH), _NO_SERIES)
    untracked = [
        m for m in window.members if leader and match_indexes.get(m.id, NO_POINTS).newest.at < at
    ]
    if not untracked:
        return window
    leader_history = window.points(leader, RAFT_LEAD)
    lists = [
        (point.at, _ids(point.value))
        for point in window.points(leader, MEMBER_LIST)
        if isinstance(point.value, MemberList)
        and point.at < at
        and next((p.value for p in reversed(leader_history) if p.at <= point.at), "") == leader
    ]
    zombies = tuple(
        m
        for m in untracked
        if any(
            m.id in ids
            and match_indexes.get(m.id, NO_POINTS).newest.at + MEMBER_LIST_DELAY_SECONDS < listed_at
            for listed_at, ids in lists
        )
    )
    members = tuple(m for m in window.members if m not in zombies)
    return replace(
        window, members=members, removed_but_listed=(*window.removed_but_listed, *zombies)
    )


def _omits_quorum(window: Window, member_list: MemberList, points: Mapping[str, Point]) -> bool:
    """Return whether a quorum of members is missing from this list and reports a different one."""
    ids = _ids(member_list)
    missing = [
        reported_ids
        for member, point in points.items()
        if point.at > window.now - MEMBER_LIST_STALE_SECONDS
        and isinstance(point.value, MemberList)
        and member in (reported_ids := _ids(point.value)) - ids
    ]
    return any(len(missing) >= quorum(len(reported_ids)) for reported_ids in missing)


def _drop_removed_series(
    window: Window, member_ids: frozenset[str]
) -> Mapping[tuple[str, Signal], Mapping[str, Columns]]:
    """Drop the series of members that were removed long ago: etcd never reuses an id.

    ``log:NAME`` and URLs stay: they are few, and their member may become known.
    """
    last_seen: dict[str, float] = {}  # the time of each removed member's last value
    for (member, _), by_key in window.series.items():
        if member and ":" not in member and member not in member_ids:
            latest = max((s.newest.at for s in by_key.values()), default=0.0)
            last_seen[member] = max(latest, last_seen.get(member, 0.0))
    retained = {*sorted(last_seen, key=last_seen.__getitem__)[-MAX_REMOVED_MEMBERS:]}
    expired = {
        (member, signal)
        for (member, signal), by_key in window.series.items()
        if member in last_seen
        and (
            member not in retained
            or all(
                s.newest.at < window.now - max(signal.keep, REMOVED_MEMBER_RETENTION_SECONDS)
                for s in by_key.values()
            )
        )
    }
    if not expired:
        return window.series
    return {
        series_id: by_key for series_id, by_key in window.series.items() if series_id not in expired
    }


def _ids(member_list: MemberList) -> frozenset[str]:
    return frozenset(m.id for m in member_list.members)
