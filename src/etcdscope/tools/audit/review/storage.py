"""Judges the quota, the compaction and the snapshot count by what the members write."""

from collections.abc import Iterator, Mapping
from statistics import median_low
from typing import Final

from etcdscope.core.detect.observed import observed
from etcdscope.inputs.durations import duration_or_none
from etcdscope.model.knowledge.behaviours import KEEPS_ENTRIES_UNTIL_SNAPSHOT
from etcdscope.model.knowledge.version import DEFAULT_QUOTA_BYTES
from etcdscope.model.public.audit import AuditLine, Judgement
from etcdscope.model.records import replace
from etcdscope.model.signal import (
    COMPACT_REVISION,
    PROCESS_START,
    PUT_BYTES,
    PUTS,
    QUOTA_BYTES,
    Signal,
)
from etcdscope.model.text.formatting import count, rough_duration, size
from etcdscope.model.text.numbers import parse_uint
from etcdscope.model.timeseries.hourly import HOUR_SECONDS
from etcdscope.model.timeseries.versions import holds
from etcdscope.model.timeseries.window import Window
from etcdscope.tools.audit.review.capacity import memory_limit
from etcdscope.tools.audit.review.findings import source

# By member id, the flags that are known to be set.
MemberSettings = Mapping[str, Mapping[str, str]]

_MAX_QUOTA_BYTES: Final = 8 * 2**30  # MaxQuotaBytes in server/storage/quota.go
# The periodic compactor keeps up to two periods, and pages are rarely full.
_QUOTA_PER_PERIOD: Final = 0.125
_RECENT_SECONDS: Final = 120.0
# An API server compacts every five minutes, and its lists and watches rely on that much history.
_KUBERNETES_HISTORY_SECONDS: Final = 300.0
# The default of etcd 3.6, which kubeadm sets too, and the default before that.
_SNAPSHOT_COUNT, _OLD_SNAPSHOT_COUNT = 10_000, 100_000
_MIN_SNAPSHOT_COUNT: Final = 1_000
# What the entries between two snapshots may take: a share of the memory, or else so many bytes.
_ENTRIES_SHARE, _ENTRIES_BYTES = 0.25, 2**30
_MIN_PUTS: Final = 1_000


def quota_lines(window: Window) -> Iterator[AuditLine]:
    if not (quotas := _quotas(window)):
        return
    value = f"The quota is {size(max(quotas))}." if min(quotas) > 0 else "The quota is turned off."
    basis = (
        "etcd recommends at most 8 GiB, since a larger database is slow to start and to restore."
    )
    if min(quotas) < 0 or max(quotas) > _MAX_QUOTA_BYTES:
        change = (
            f"Set --quota-backend-bytes={_MAX_QUOTA_BYTES} or less, if the database is smaller."
        )
        yield AuditLine("quota-size", "advice", value, basis, change)
    else:
        yield AuditLine("quota-size", "fine", value, basis)


def _quotas(window: Window) -> list[float]:
    return [quota for one in window.members if (quota := window.number(one.id, QUOTA_BYTES))]


def compaction_lines(
    window: Window, settings: MemberSettings, *, kubernetes: bool
) -> Iterator[AuditLine]:
    """Only the leader's setting acts, but any voter may become the leader."""
    retentions = {_retention(window, flags) for flags in settings.values()} - {None}
    revisions = (window.number(member.id, COMPACT_REVISION) for member in window.members)
    compacted = max((one for one in revisions if one is not None), default=None)
    value, seconds = min(filter(None, retentions), key=lambda one: one[1], default=("", 0.0))
    if kubernetes and value and seconds < _KUBERNETES_HISTORY_SECONDS:
        basis = "Lists and watches of Kubernetes need the revisions of the last five minutes."
        change = "Set --auto-compaction-retention=0 on all members: the API servers compact."
        yield AuditLine("compaction", "advice", value, basis, change)
    elif kubernetes:
        yield AuditLine("compaction", "fine", value or "The API servers compact old revisions.")
    elif value:
        yield AuditLine("compaction", "fine", value)
    elif compacted and compacted > 0:
        value = f"The revisions up to {count(compacted)} are compacted."
        yield AuditLine("compaction", "fine", value, source(COMPACT_REVISION.source))
    elif compacted is not None:
        yield _without_compaction(window)


def _retention(window: Window, flags: Mapping[str, str]) -> tuple[str, float] | None:
    """Return a sentence, and the seconds that a revision is kept. None: etcd never compacts."""
    text = flags.get("auto-compaction-retention", "0")
    number = parse_uint(text)
    if flags.get("auto-compaction-mode") != "revision":
        seconds = duration_or_none(text) if number is None else number * HOUR_SECONDS
        return (
            (f"etcd keeps revisions for {rough_duration(seconds)}.", seconds) if seconds else None
        )
    if not number:  # a duration counts as its nanoseconds
        return None
    # Even an idle Kubernetes renews a lease every second.
    seconds = number / max(_per_second(window, PUTS), 1.0)
    return f"etcd keeps only the last {count(number)} revisions.", seconds


def _without_compaction(window: Window) -> AuditLine:
    quota = min((one for one in _quotas(window) if one > 0), default=DEFAULT_QUOTA_BYTES)
    rate = _per_second(window, PUT_BYTES)
    seconds = int(min(_QUOTA_PER_PERIOD * quota / rate, HOUR_SECONDS) if rate else HOUR_SECONDS)
    retention = f"{seconds // 60}m" if seconds >= 60 else f"{max(seconds, 1)}s"
    basis = "Every write stays until the quota is full."
    if rate:
        hourly = size(rate * HOUR_SECONDS)
        basis = f"At their rate so far, clients add {hourly} an hour to a quota of {size(quota)}."
    return AuditLine(
        "compaction",
        "advice",
        "Nothing has ever been compacted, and no setting was seen that will do so.",
        basis,
        "Unless a client compacts, set --auto-compaction-mode=periodic and"
        f" --auto-compaction-retention={retention} on all members.",
    )


def _per_second(window: Window, signal: Signal) -> float:
    """Return the recent rate or that since the start, whichever is higher, of the middle member.

    A member that has just started or caught up has applied old writes much faster.
    """
    rates = []
    for member in window.members:
        total, start = (window.number(member.id, one) for one in (signal, PROCESS_START))
        if total is not None and start and window.now > start:
            recent = observed(window, member.id).rate(signal, over=_RECENT_SECONDS) or 0.0
            rates.append(max(recent, total / (window.now - start)))
    return median_low(rates) if rates else 0.0


def snapshot_lines(window: Window, settings: MemberSettings, known: set[str]) -> list[AuditLine]:
    """Return a line for each count that needs a change, or else for each count."""
    alike: dict[tuple[Judgement, str], dict[str, AuditLine]] = {}
    for member, flags in settings.items():
        if member in known or "snapshot-count" in flags:
            line = _snapshot_line(window, member, flags)
            alike.setdefault((line.level, line.value), {})[member] = line
    lines = [
        replace(
            next(iter(by_member.values())),
            value=f"{window.labels(by_member)} write{'s' * (len(by_member) == 1)} {what}.",
        )
        for (_, what), by_member in alike.items()
    ]
    return [line for line in lines if line.level != "fine"] or lines


def _snapshot_line(window: Window, member: str, flags: Mapping[str, str]) -> AuditLine:
    """Its value lacks the subject, so that members can share a line."""
    keeps_entries = holds(window, member, KEEPS_ENTRIES_UNTIL_SNAPSHOT)
    default = _OLD_SNAPSHOT_COUNT if keeps_entries else _SNAPSHOT_COUNT
    entries = parse_uint(flags.get("snapshot-count", "")) or default
    value = f"a Raft snapshot every {count(entries)} entries"
    change = f"Set --snapshot-count={_SNAPSHOT_COUNT} on all members."
    if entries < _MIN_SNAPSHOT_COUNT:
        basis = "Each one makes writes wait for a commit of the database."
        return AuditLine("snapshot-count", "advice", value, basis, change)
    puts, written = (window.number(member, signal) or 0.0 for signal in (PUTS, PUT_BYTES))
    if not keeps_entries or puts < _MIN_PUTS:
        return AuditLine("snapshot-count", "fine", value)
    held, memory = entries * written / puts, memory_limit(window, member)
    basis = f"At {size(written / puts)} a write, they take {size(held)} of memory until then."
    if entries > _SNAPSHOT_COUNT and held > (_ENTRIES_SHARE * memory if memory else _ENTRIES_BYTES):
        return AuditLine("snapshot-count", "advice", value, basis, change)
    return AuditLine("snapshot-count", "fine", value, basis)
