"""Summaries of a key-space count."""

from collections.abc import Callable, Iterator

from etcdscope.model.text.formatting import count, duration, join_with_and, share, size
from etcdscope.model.values.keyspace import EVENTS, MAX_REQUEST_BYTES, OTHER, KeyspaceCount
from etcdscope.model.values.keyspace_change import Difference, KeyspaceChange

# Larger objects are close to etcd's request limit.
NEAR = 0.8 * MAX_REQUEST_BYTES
# Old revisions are mentioned from this share of all stored bytes.
MUCH_HISTORY = 0.2
# The largest resource is named alone if it has this many times the bytes of the next one.
ALONE = 1.5


def headline(keyspace: KeyspaceCount) -> str:
    total, rows = keyspace.total, keyspace.by_resource()
    if not total.keys:
        return "The key space is empty." if keyspace.complete else "No keys were counted."
    keys = f"{count(total.keys)} key{'' if total.keys == 1 else 's'}"
    if not keyspace.sized:
        most = max(rows, key=lambda row: row.keys)
        return f"Most keys: {most.resource}, {share(most.keys, total.keys)} of {keys}."
    first, *others = sorted(rows, key=lambda row: -row.bytes)
    if others and first.bytes < ALONE * others[0].bytes:
        both = share(first.bytes + others[0].bytes, total.bytes)
        largest = f"resources: {first.resource} and {others[0].resource}, together {both}"
    else:
        largest = f"resource: {first.resource}, {share(first.bytes, total.bytes)}"
    return f"Largest {largest} of {size(total.bytes)} in {keys}.{_history(keyspace)}"


def _history(keyspace: KeyspaceCount) -> str:
    """Return the size of old revisions, if they take much space."""
    total = keyspace.total
    old = (total.kept_bytes or 0) - total.value_bytes
    if not total.kept_bytes or old < MUCH_HISTORY * total.kept_bytes:
        return ""
    by_resource = {c.resource: (c.kept_bytes or 0) - c.value_bytes for c in keyspace.by_resource()}
    most = max(by_resource, key=by_resource.__getitem__)
    return f" Old revisions: {size(old)}, {share(by_resource[most], old)} of them {most}."


def remarks(keyspace: KeyspaceCount) -> Iterator[str]:
    """Yield notes that the tables do not show."""
    yield from _events(keyspace)
    if keyspace.helm.keys:
        helm = keyspace.helm
        yield (
            f"Helm stores {count(helm.keys)} secrets for {count(helm.releases)} releases"
            f" ({size(helm.bytes)}), up to {count(helm.longest)} per release."
            " --history-max limits them."
        )
    near = [key for key in keyspace.largest if key.value_bytes >= NEAR]
    if near:
        yield (
            f"{len(near)} object{'s are' if len(near) > 1 else ' is'} close to etcd's default"
            " request limit of 1.5 MiB. etcd may reject the next update."
        )
    for orphan in keyspace.orphans or ():
        yield (
            f"{orphan.resource}: {count(orphan.keys)} keys ({size(orphan.bytes)}) without a"
            " CustomResourceDefinition. No API lists or deletes them."
        )
    if keyspace.leases and keyspace.leases_used is not None:
        idle = keyspace.leases - keyspace.leases_used
        tail = f", {count(idle)} of them without keys" if idle > 0 else ""
        yield (
            f"Leases: {count(keyspace.leases)}{tail}."
            f" Keys with a lease: {count(keyspace.total.leased)}."
        )
    if encrypted := dict(keyspace.kinds).get("encrypted", 0):
        yield f"{count(encrypted)} values are encrypted at rest. Key names and sizes are visible."


def _events(keyspace: KeyspaceCount) -> Iterator[str]:
    events, total = keyspace.of_resource(EVENTS), keyspace.total
    if events.keys < total.keys / 3 or not keyspace.kubernetes:
        return
    by_namespace = [
        c for c in keyspace.cells if c.resource == EVENTS and c.namespace not in ("", OTHER)
    ]
    most = max(by_namespace, key=lambda c: c.keys, default=None)
    where = f", {share(most.keys, events.keys)} of them in {most.namespace}" if most else ""
    yield f"Events are {share(events.keys, total.keys)} of all keys{where}."


def growth(difference: Difference) -> str:
    total = difference.total
    within = f" in {duration(difference.seconds)}" if difference.seconds > 0 else ""
    if not total.bytes or not difference.resources:
        return f"No growth{within}.{_writes(difference)}"
    change = f"{_change(total)}{within}."
    if total.bytes < 0:
        most = min(difference.resources, key=lambda c: c.bytes)
        return f"{change} Largest decrease: {most.name}.{_writes(difference)}"
    most = max(difference.resources, key=lambda c: c.bytes)
    return f"{change} Largest increase: {most.name}, {_change(most)}.{_writes(difference)}"


def _change(change: KeyspaceChange) -> str:
    keys = f" and {signed(change.keys, count)} keys" if change.keys else ""
    return f"{signed(change.bytes, size)}{keys}"


def _writes(difference: Difference) -> str:
    busy = sorted(difference.resources, key=lambda c: -c.writes)[:2]
    if difference.revisions <= 0 or not busy or busy[0].writes <= 0:
        return ""
    names = join_with_and(f"{c.name} ({count(c.writes)})" for c in busy if c.writes > 0)
    return f" Most of the {count(difference.revisions)} writes: {names}."


def signed(number: int, form: Callable[[float], str]) -> str:
    """Return a change with its sign, "·" for none."""
    return f"{'+' if number > 0 else '−'}{form(abs(number))}" if number else "·"
