"""Groups deletions into bursts, each the work of one command, script or controller.

A burst can take any time, so no fixed pause ends it. It is followed backwards from its end for as
long as the gaps between its deletions resemble each other. In doubt it begins earlier: a key too
many is visible in a plan, while a key too few stays lost.
"""

from bisect import bisect_right, insort
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from msgspec import Struct

from etcdscope.agent.sources.registry import places
from etcdscope.agent.sources.registry.deletion_history import Deletion

# Controllers delete these all day.
_ROUTINE_RESOURCES: Final = frozenset(
    {
        *("controllerrevisions", "endpointslices", "events", "ipaddresses", "jobs", "leases"),
        *("masterleases", "peerserverleases", "pods", "replicasets", "services/endpoints"),
        *("certificatesigningrequests", "cilium.io/ciliumendpoints", "volumeattachments"),
    }
)
_CRDS: Final = "apiextensions.k8s.io/customresourcedefinitions"
# A gap is a pause if it has this many times the usual number of revisions, and this many more.
_PAUSE_FACTOR, _PAUSE_REVISIONS = 10, 10
# Requests or bursts that differ this much in size are not of one kind.
_SIZE_FACTOR: Final = 10
# This many deletions before a pause are too few to show that a slow burst had begun.
_STRAY_KEYS: Final = 2
# This many deletions that were made up for by new keys are a turnover, as in a queue.
_TURNOVER_KEYS: Final = 5
# A burst of this size is large beside any other. It is also the least for which the agent pages.
_LARGE_KEYS: Final = 50


class Burst(Struct, frozen=True):
    """``before``: the last revision before it began. ``last``: that of its last deletion."""

    before: int
    last: int
    deletions: Sequence[Deletion]

    @property
    def remaining(self) -> int:
        """Return the number of its keys that were not written again."""
        return sum(not one.superseded for one in self.deletions)


def is_routine(key: bytes) -> bool:
    if not places.is_kubernetes_key(key):
        return False
    return places.locate_key(key).resource.removeprefix("kubernetes.io/") in _ROUTINE_RESOURCES


def find_bursts(
    deletions: Iterable[Deletion], context: Iterable[Deletion] = (), *, boundary: int = 0
) -> list[Burst]:
    """Return the bursts, oldest first.

    ``context``: all deletions. That of a namespace or a CRD dates those of the objects in it.
    ``boundary``: a revision at which any pause ends a burst, since the user has named its time.
    """
    requests = _requests(deletions, context)
    if not requests:
        return []
    gaps, bursts = _gaps(requests), list[Burst]()
    current = _Growing(len(requests) - 1, len(requests), len(requests[-1].deletions))
    for index in reversed(range(len(gaps))):
        is_old = requests[index].last <= boundary < requests[index + 1].began
        if current.is_usual(gaps[index]) or _goes_on(requests, gaps, current, is_old=is_old):
            current.extend(requests[index], gaps[index])
        else:
            bursts += _without_turnover(requests[current.begin : current.end])
            current = _Growing(index, index + 1, len(requests[index].deletions))
    bursts += _without_turnover(requests[current.begin : current.end])
    return bursts[::-1]


def last_large(bursts: Sequence[Burst]) -> Burst | None:
    """Return the last burst that is not dwarfed by what an earlier one still leaves missing."""
    chosen, most_remaining = None, 0
    for burst in bursts:
        size = len(burst.deletions)
        large = 2 * size > most_remaining or size >= _LARGE_KEYS
        if large or any(_content_of(one.key) for one in burst.deletions):
            chosen = burst
        most_remaining = max(most_remaining, burst.remaining)
    return chosen


class _Request(Struct, gc=False):
    """What one transaction deleted, or what was deleted while an object was Terminating."""

    began: int
    last: int
    deletions: list[Deletion]


class _Gap(NamedTuple):
    """``rewrites``: the number of keys that were deleted later, and got their last value here."""

    revisions: int
    rewrites: int

    def stands_out(self, usual: "_Gap") -> bool:
        is_pause = self.revisions > _PAUSE_FACTOR * usual.revisions + _PAUSE_REVISIONS
        return is_pause or (self.rewrites > 0 and not usual.rewrites)


@dataclass
class _Growing:
    """A burst of ``requests[begin:end]``, which grows towards the past."""

    begin: int
    end: int
    keys: int
    _lengths: list[int] = field(default_factory=list)
    _gaps_with_rewrites: int = 0

    def is_usual(self, gap: _Gap) -> bool:
        lengths = self._lengths
        median = lengths[len(lengths) // 2] if lengths else 0
        return not gap.stands_out(_Gap(median, 2 * self._gaps_with_rewrites > len(lengths)))

    def extend(self, request: _Request, gap: _Gap) -> None:
        self.begin -= 1
        self.keys += len(request.deletions)
        insort(self._lengths, gap.revisions)
        self._gaps_with_rewrites += gap.rewrites > 0


def _goes_on(
    requests: Sequence[_Request], gaps: Sequence[_Gap], burst: _Growing, *, is_old: bool
) -> bool:
    """Return whether the same work went on before the unusual gap at the start of the burst."""
    index = burst.begin - 1
    gap, keys = gaps[index], len(requests[index].deletions)
    keys_per_request = burst.keys / (burst.end - burst.begin)
    if not keys_per_request / _SIZE_FACTOR < keys < keys_per_request * _SIZE_FACTOR:
        return False
    if burst.keys == keys == 1 and index:
        earlier = gaps[index - 1]
        if not (gap.stands_out(earlier) or earlier.stands_out(gap)):
            return True  # three deletions in a rhythm
    if is_old or 2 * gap.rewrites >= burst.keys or (gap.rewrites and keys_per_request >= 2):
        return False
    enough = min(burst.keys, max(_STRAY_KEYS + 1, burst.keys / _SIZE_FACTOR))
    while keys < enough and index and _resembles(gaps[index - 1], gap, burst):
        index -= 1
        keys += len(requests[index].deletions)
    return keys >= enough


def _resembles(gap: _Gap, pause: _Gap, burst: _Growing) -> bool:
    """Return whether a gap fits the burst, or is a pause like the one in question."""
    similar = pause.revisions <= 2 * gap.revisions <= 4 * pause.revisions
    return burst.is_usual(gap) or (similar and not gap.rewrites and not pause.rewrites)


def _requests(deletions: Iterable[Deletion], context: Iterable[Deletion]) -> list[_Request]:
    """Merge the deletions whose spans of revisions overlap."""
    containers: dict[tuple[str, str], list[Deletion]] = {}
    for one in context:
        was_terminating = one.began < one.revision or not one.finished
        if was_terminating and (content := _content_of(one.key)):
            containers.setdefault(content, []).append(one)
    requests: list[_Request] = []
    for one in deletions:
        began = _began_with(one, containers) if containers else one.began
        if requests and requests[-1].last >= began:
            request = requests[-1]
            request.deletions.append(one)
            request.began, request.last = min(request.began, began), one.revision
            while len(requests) > 1 and requests[-2].last >= requests[-1].began:
                later = requests.pop()
                request = requests[-1]
                request.deletions += later.deletions
                request.began, request.last = min(request.began, later.began), later.last
        else:
            requests.append(_Request(began, one.revision, [one]))
    return requests


def _content_of(key: bytes) -> tuple[str, str] | None:
    """Return what a namespace or a CRD takes along, as a field of KeyLocation and its value."""
    if not places.is_kubernetes_key(key):
        return None
    resource, name = places.locate_key(key).resource, places.key_text(key.rpartition(b"/")[2])
    if resource == _CRDS:
        plural, _, group = name.partition(".")
        return "resource", f"{group}/{plural}"
    return ("namespace", name) if resource == "namespaces" else None


def _began_with(deletion: Deletion, containers: dict[tuple[str, str], list[Deletion]]) -> int:
    place = places.locate_key(deletion.key)
    around = (
        container.began
        for content in (("namespace", place.namespace), ("resource", place.resource))
        for container in containers.get(content, ())
        if container.revision >= deletion.revision or not container.finished
    )
    return min(deletion.began, min(around, default=deletion.began))


def _gaps(requests: Sequence[_Request]) -> list[_Gap]:
    ends = [request.last for request in requests]
    rewrites = Counter(
        bisect_right(ends, one.written) - 1
        for request in requests
        for one in request.deletions
        if one.written
    )
    return [
        _Gap(request.began - ends[index] - 1, rewrites[index])
        for index, request in enumerate(requests[1:])
    ]


def _without_turnover(requests: Sequence[_Request]) -> Iterator[Burst]:
    """Split off what was deleted before the keys were most numerous. The later part is first."""
    births = sorted(
        one.created
        for request in requests
        for one in request.deletions
        if one.created > requests[0].began
    )
    peak = most = deleted = 0
    for index, request in enumerate(requests if births else ()):
        alive = bisect_right(births, request.began) - deleted
        if alive >= most and deleted >= _TURNOVER_KEYS:
            peak, most = index, alive
        deleted += len(request.deletions)
    for part in filter(None, (requests[peak:], requests[:peak])):
        deletions = [one for request in part for one in request.deletions]
        yield Burst(part[0].began - 1, part[-1].last, deletions)
