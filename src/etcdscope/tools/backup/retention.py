"""Decides which snapshots ``--keep N`` deletes.

- A good snapshot expires when N newer good ones are sound.
- An unconfirmed one expires when N newer ones, good or unconfirmed, are sound.
- One that cannot be verified counts for neither. At most N of these stay besides.
- Suspect and damaged ones only fill the places that are left.

So no kind of snapshot displaces a better kind, and none piles up.
"""

from collections.abc import Callable, Iterable, Sequence
from enum import IntEnum
from itertools import takewhile

from etcdscope.clients.etcd.snapshot_marks import Mark, mark_of, suspicion_of
from etcdscope.tools.backup.naming import earlier_than


class Soundness(IntEnum):
    """Of a stored file today, from best to worst."""

    SOUND = 0
    UNKNOWN = 1
    DAMAGED = 2


Check = Callable[[str], Soundness]


def expired(
    names: Iterable[str], saved: str, keep: int, check: Check = lambda _: Soundness.SOUND
) -> list[str]:
    """Return the snapshots that ``saved`` replaces, newest first.

    Only files older than ``saved`` count, so two concurrent runs cannot delete both results.
    Whatever ``check`` finds, it adds only damaged and suspect files to the result without it.
    """
    earlier = earlier_than(saved, names)
    if suspicion_of(saved):
        return _expired_suspects([*takewhile(suspicion_of, earlier)], keep, check)
    replaceable = [name for name in earlier if _is_good(saved) or not _is_good(name)]
    found = _expired_by_usable(replaceable, saved, keep, check)
    return sorted(found - _needed_acceptance(earlier, found, saved), reverse=True)


def _is_good(name: str) -> bool:
    return mark_of(name) in (None, Mark.ACCEPTED)


def _expired_by_usable(earlier: Sequence[str], saved: str, keep: int, check: Check) -> set[str]:
    good, usable, unknown = int(_is_good(saved)), 1, 0
    found: set[str] = set()
    damaged: list[str] = []
    for name in (name for name in earlier if not suspicion_of(name)):
        if (good if _is_good(name) else usable) >= keep:
            found.add(name)
        elif (condition := check(name)) is Soundness.SOUND:
            good += _is_good(name)
            usable += 1
        elif condition is Soundness.DAMAGED:
            damaged.append(name)
        elif (unknown := unknown + 1) > keep:
            found.add(name)
    suspects = [*filter(suspicion_of, earlier)]
    if usable >= keep:
        return {*found, *suspects, *damaged}
    return found.union(sorted([*suspects, *damaged], key=check)[keep - usable :])


def _needed_acceptance(earlier: Sequence[str], found: set[str], saved: str) -> set[str]:
    """Even a damaged acceptance must outlive the snapshots that it excludes from comparisons."""
    if mark_of(saved) is not Mark.ACCEPTED:
        for index, name in enumerate(earlier):
            if mark_of(name) is Mark.ACCEPTED:
                return set() if found.issuperset(earlier[index + 1 :]) else {name}
    return set()


def _expired_suspects(suspects: Sequence[str], keep: int, check: Check) -> list[str]:
    """Spare the first snapshot after each kind of fault: its history may hold the lost keys."""
    best_last = sorted(suspects, key=check, reverse=True)
    first = {mark_of(name): name for name in best_last}.values()
    others = sorted((name for name in suspects if name not in first), key=check)
    return sorted(others[max(keep - 1 - len(first), 0) :], reverse=True)
