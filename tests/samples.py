"""Which cases of a test with many run in `make check`, which in CI, and which only nightly."""

from collections import defaultdict
from hashlib import sha256
from itertools import count

# A prime, so that the sample of a cross product varies in each parameter.
STRIDE = 11
# The markers of the tests that CI runs outside of `make test`.
SLOW = frozenset({"exhaustive", "replay", "slow"})


def left_out_of_check(items):
    """Yield the cases of ``exhaustive_sampled`` tests that `make check` leaves out."""
    numbers = defaultdict(count)
    for item in items:
        sampled = item.get_closest_marker("exhaustive_sampled")
        if sampled and next(numbers[item.function]) % STRIDE:
            yield item


def left_out_of_ci(items, seed):
    """Yield the cases of ``sampled(N)`` tests that are not among the N which the seed draws.

    The cases in one file that share a marker are drawn together, also if they are of several tests.
    A case's place in the draw depends only on the seed and its name. Every worker therefore draws
    the same cases, and a new case displaces at most one other.
    """
    pools = defaultdict(list)
    for item in items:
        sampled = item.get_closest_marker("sampled")
        markers = {marker.name for marker in item.iter_markers()}
        if sampled and markers & SLOW and not markers & {"live", "nightly"}:
            pools[item.path, id(sampled), sampled.args[0]].append(item)
    for (*_, size), pool in pools.items():
        pool.sort(key=lambda item: sha256(f"{seed} {item.name}".encode()).digest())
        yield from pool[size:]
