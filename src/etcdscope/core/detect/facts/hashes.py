"""The KV hashes of the members, compared with each other."""

from collections.abc import Mapping
from math import inf

from msgspec import Struct

from etcdscope.core.detect.facts.liveness import responds
from etcdscope.model.cluster import Alarm, Hashed
from etcdscope.model.signal import ALARMS, DB_BYTES, DB_IN_USE_BYTES, HASHED, REVISION, VERSION
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.window import Window, cached_per_window

# The polls of one round are closer together than this. Scheduled rounds are further apart.
HASH_ROUND_SECONDS = 45.0
# A member commits nothing while it hashes. For this much data, that takes about 80 ms.
CHEAP_HASH_BYTES = 128 << 20


class Comparison(Struct, frozen=True):
    """The members' last comparable hashes."""

    at: Hashed  # one of the hashes, which gives the revision that was compared
    groups: tuple[tuple[str, ...], ...]  # members with the same hash, largest group first
    minority: tuple[str, ...] = ()  # members that differ from a majority


@cached_per_window
def latest_hash_comparison(window: Window) -> Comparison | None:
    """Return the last comparison of two or more members, if any.

    Hashes of different versions are not comparable: etcd 3.5.16 changed what a compaction keeps.
    """
    rounds: dict[tuple[int, int, str], dict[str, Hashed]] = {}
    ended_at: dict[tuple[int, int, str], float] = {}
    for m in window.members:
        version = window.string(m.id, VERSION, within=900.0) or ""
        for at, hashed in _last_hashes(window, m.id, 2):  # this round and the previous one
            round_key = (hashed.revision, hashed.compact_revision, version)
            rounds.setdefault(round_key, {})[m.id] = hashed
            ended_at[round_key] = max(ended_at.get(round_key, 0.0), at)
    if not rounds:
        return None
    # The current round may be incomplete, so use the latest round with the most responses.
    hashes = rounds[
        max(rounds, key=lambda round_key: (len(rounds[round_key]), ended_at[round_key]))
    ]
    if len(hashes) < 2:
        return None
    groups, minority = group_by_value(
        window, {member: hashed.hash for member, hashed in hashes.items()}
    )
    return Comparison(next(iter(hashes.values())), groups, minority)


def last_agreement(window: Window) -> tuple[float | None, int]:
    """Return the time and revision of the last hash that all voters shared, or (None, 0)."""
    series = [window.columns(voter.id, HASHED) for voter in window.voters]
    if len(series) < 2:
        return None, 0
    # Usually the newest hashes agree, which saves a search through two hours.
    if len({columns.newest.value for columns in series}) == 1:
        times = [{columns.newest.value: columns.newest.at} for columns in series]
    else:
        times = [dict(zip(columns.values, columns.times, strict=True)) for columns in series]
    agreements = (
        (min(by_hash[hashed] for by_hash in times), hashed.revision)
        for hashed in times[0]
        if isinstance(hashed, Hashed) and all(hashed in by_hash for by_hash in times)
    )
    return max(agreements, default=(None, 0))


def group_by_value(
    window: Window, values: Mapping[str, float]
) -> tuple[tuple[tuple[str, ...], ...], tuple[str, ...]]:
    """Return groups of members with equal values, the largest first, and the minority.

    There is a minority only if a quorum of all voters agrees. A majority of the responding members
    is not enough.
    """
    groups: dict[float, tuple[str, ...]] = {}
    for member, value in values.items():
        groups[value] = (*groups.get(value, ()), member)
    ordered = tuple(sorted(groups.values(), key=lambda g: (-len(g), g)))
    largest = ordered[0] if ordered else ()
    votes = sum(voter.id in largest for voter in window.voters)
    majority = len(largest) * 2 > len(values) and votes >= window.quorum
    return ordered, tuple(m for g in ordered[1:] for m in g) if majority else ()


def differed_twice(window: Window, first: str, second: str) -> bool:
    """Return whether two members differed in their last two comparisons."""
    matches = [
        own.hash == other.hash
        for at, own in _last_hashes(window, first, 4)
        for other_at, other in _last_hashes(window, second, 4)
        if (own.revision, own.compact_revision) == (other.revision, other.compact_revision)
        if abs(at - other_at) < HASH_ROUND_SECONDS
    ]
    return len(matches) >= 2 and not any(matches[-2:])


def _last_hashes(window: Window, member: str, count: int) -> list[tuple[float, Hashed]]:
    points = window.points(member, HASHED)[-count:]
    return [(at, hashed) for at, hashed in points if isinstance(hashed, Hashed)]


def hash_of(window: Window, member: str) -> int:
    point = window.last(member, HASHED)
    return point.value.hash if point and isinstance(point.value, Hashed) else 0


def corrupt_alarms(window: Window, member: str) -> tuple[Alarm, ...]:
    """Return the CORRUPT alarms that a member reports."""
    alarms = window.typed_value(member, ALARMS, tuple) or ()
    return tuple(a for a in alarms if isinstance(a, Alarm) and a.kind == "CORRUPT")


def under_corrupt_alarm(window: Window) -> bool:
    return any(corrupt_alarms(window, member.id) for member in window.members)


def hashes_pending(window: Window) -> bool:
    """Return whether a member has yet to be hashed, or a difference has yet to be confirmed."""
    up = (member.id for member in window.voters if responds(window, member.id))
    if any(SourceName.HASHES not in window.targets_of(member) for member in up):
        return True
    return difference_unconfirmed(window)


def difference_unconfirmed(window: Window) -> bool:
    """Return whether a member's hash has differed from that of the others only once so far."""
    if (comparison := latest_hash_comparison(window)) is None:
        return False
    (first, *_), *others = comparison.groups
    return not all(differed_twice(window, first, m) for group in others for m in group)


def bytes_to_hash(window: Window, member: str) -> float:
    """Return the size of the member's data, or 0 if it is not known."""
    return (
        window.number(member, DB_IN_USE_BYTES, within=60.0)
        or window.number(member, DB_BYTES, within=60.0)
        or 0.0
    )


def is_cheap_to_compare(window: Window) -> bool:
    """Return whether there are several voters, and hashing them holds up no client for long."""
    sizes = (bytes_to_hash(window, member.id) for member in window.members)
    return len(window.voters) > 1 and max(sizes) <= CHEAP_HASH_BYTES


def _has_present_hash(window: Window, member: str) -> bool:
    """Return whether its last hash covers all that was written before the window began."""
    revisions = (n for m in window.members for n in window.numbers(m.id, REVISION, over=inf))
    oldest = min(revisions, default=inf)
    return any(hashed.revision >= oldest for _, hashed in _last_hashes(window, member, 1))


def present_data_agrees(window: Window) -> bool:
    """Return whether all voters have the same hash of their present data."""
    comparison = latest_hash_comparison(window)
    return comparison is not None and all(
        voter.id in comparison.groups[0] and _has_present_hash(window, voter.id)
        for voter in window.voters
    )


def present_hashes_pending(window: Window) -> bool:
    """Return whether the data is cheap to compare, and a voter has yet to answer for its own."""
    return is_cheap_to_compare(window) and any(
        responds(window, voter.id)
        and window.fresh(voter.id, REVISION)
        and not _has_present_hash(window, voter.id)
        and not ((poll := window.targets_of(voter.id).get(SourceName.HASHES)) and poll.failure)
        for voter in window.voters
    )


def confirmed_minority(window: Window, comparison: Comparison) -> tuple[str, ...]:
    """Return the members whose hash differed from that of a majority twice in a row."""
    return tuple(
        m for m in comparison.minority if differed_twice(window, comparison.groups[0][0], m)
    )
