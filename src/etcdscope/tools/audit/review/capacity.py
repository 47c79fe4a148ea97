"""Capacity: the database against its quota, disk and memory, and how it grows."""

from collections.abc import Iterator, Sequence
from datetime import UTC

from etcdscope.core.detect.facts.database import first_quota_forecast
from etcdscope.core.detect.facts.keyspace import counted_at, keyspace_digest
from etcdscope.model.finding import Finding
from etcdscope.model.public.audit import AuditLine
from etcdscope.model.signal import (
    DB_BYTES,
    DB_BYTES_LONG,
    FS_BYTES,
    FS_FREE,
    MEMORY_LIMIT,
    QUOTA_BYTES,
    RESIDENT_BYTES,
)
from etcdscope.model.text.formatting import day, rough_duration, share, size
from etcdscope.model.timeseries.hourly import DAY_SECONDS, HOUR_SECONDS
from etcdscope.model.timeseries.window import Window
from etcdscope.tools.audit.review.findings import judged, lines_of, not_seen, not_seen_of, source
from etcdscope.tools.audit.review.rules import CAPACITY

ON_THEIR_HOSTS = "Run this as root on their hosts."


def capacity_lines(window: Window, findings: Sequence[Finding]) -> Iterator[AuditLine]:
    found = lines_of(window, findings, CAPACITY)
    named = {line.id for line in found}
    if "quota-exhausted" in named:  # which explains the others
        found = [line for line in found if line.id not in ("quota-near", "quota-forecast")]
        named |= {"quota-near", "quota-forecast"}
    yield from found
    measured = (*_size(window), *_growth(window), *_grower(window), *_disks(window))
    yield from (line for line in (*measured, *_memory(window)) if line.id not in named)


def memory_limit(window: Window, member: str) -> float | None:
    """Return the bytes of the member's host, or of its cgroup if that has less."""
    limits = (window.number(member, MEMORY_LIMIT, of) for of in window.keys(member, MEMORY_LIMIT))
    return min(filter(None, limits), default=None)


def _size(window: Window) -> Iterator[AuditLine]:
    sizes = [
        (used, quota, member.label)
        for member in window.members
        if (used := window.number(member.id, DB_BYTES))
        and (quota := window.number(member.id, QUOTA_BYTES) or 0.0) > 0
    ]
    if not sizes:
        yield not_seen("quota-near", "the size against a quota", "It needs the members' metrics.")
        return
    used, quota, name = max(sizes, key=lambda one: one[0] / one[1])
    value = f"The database takes {size(used)} of its quota of {size(quota)} ({share(used, quota)})."
    yield judged("quota-near", "fine", value, f"{name} is the fullest member.")


def _growth(window: Window) -> Iterator[AuditLine]:
    starts = (at for one in window.members for at, _ in window.samples(one.id, DB_BYTES_LONG)[:1])
    observed = window.now - min(starts, default=window.now)
    if first := first_quota_forecast(window):
        value = (
            f"The quota is full in about {rough_duration(first.likely)}"
            f" ({day(window.now + first.likely, UTC)})."
        )
        basis = (
            f"It grew by {size(first.rate * DAY_SECONDS)} a day in the last"
            f" {rough_duration(first.looked_back)}."
        )
        yield judged("quota-forecast", "fine", value, basis)
    elif observed >= HOUR_SECONDS:
        basis = f"Its size was observed for {rough_duration(observed)}."
        yield judged("quota-forecast", "fine", "No trend leads to the quota.", basis)
    else:
        yield not_seen("quota-forecast", "growth", "It needs --agent, with an hour of history.")


def _grower(window: Window) -> Iterator[AuditLine]:
    if (counts := keyspace_digest(window)) and counts.grower:
        rate = size(counts.grower.rate * DAY_SECONDS)
        value = f"Of all keys, {counts.grower.name} grow most, by {rate} a day."
        yield judged(
            "registry-growing", "fine", value, f"They were {counted_at(window, counts.last)}."
        )


def _disks(window: Window) -> Iterator[AuditLine]:
    unseen = []
    for member in window.members:
        free, total = (window.number(member.id, signal, "data") for signal in (FS_FREE, FS_BYTES))
        if free is None or not total:
            unseen.append(member)
        else:
            value = f"The disk of {member.label} has {size(free)} of {size(total)} free."
            yield judged("disk-full", "fine", value, source("its host"), member.label)
    yield from not_seen_of(window, "disk-full", "disk and memory", unseen, ON_THEIR_HOSTS)


def _memory(window: Window) -> Iterator[AuditLine]:
    for member in window.members:
        limit, name = memory_limit(window, member.id), member.label
        used, database = (window.number(member.id, one) for one in (RESIDENT_BYTES, DB_BYTES))
        if limit and database and database > limit:
            value = f"The database of {name} has {size(database)}, and its memory {size(limit)}."
            basis = "etcd maps the whole file, so reads wait for the disk."
            yield judged("memory-exhausted", "advice", value, basis, name)
        elif limit and used:
            value = f"{name} uses {size(used)} of {size(limit)} of memory."
            yield judged("memory-exhausted", "fine", value, source(RESIDENT_BYTES.source), name)
