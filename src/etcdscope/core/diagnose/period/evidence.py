"""The evidence of an answer about a period: one line for each thing that was measured."""

from collections.abc import Iterator, Sequence
from typing import Final

from etcdscope.core.diagnose.period.facts import (
    SHORTEST_GAP_SECONDS,
    PeriodFacts,
    seconds_of,
    without,
)
from etcdscope.core.diagnose.period.lines import Measured
from etcdscope.core.diagnose.period.samples import code_of
from etcdscope.core.diagnose.period.times import Times
from etcdscope.core.diagnose.period.wording import by_code, counted, subject_name
from etcdscope.model.disruption import Disruption, Interval, Witness
from etcdscope.model.finding import CLUSTER
from etcdscope.model.impact import Total, outages
from etcdscope.model.records import replace
from etcdscope.model.text.formatting import count, duration, join_with_and, length
from etcdscope.model.text.impact import lost_leadership

NOT_MEASURED: Final = "not measured"
# A line names at most so many elections or gaps.
_MOST_NAMED: Final = 3
# A controller exits if it cannot renew its Lease for so long.
_RENEW_DEADLINE_SECONDS: Final = 10.0
# From this bound on, etcd's histogram of fsyncs has no further bucket.
_LAST_BUCKET_SECONDS: Final = 8.0


def evidence(facts: PeriodFacts, times: Times) -> Iterator[tuple[str, str]]:
    """Yield (label, text)."""
    samples = facts.samples
    if not (facts.is_measured or facts.of_etcd):
        if samples.elections:  # the samples on both sides of a gap differ
            yield "Elections", _elections(samples.elections, times)
        return
    yield "Longest stall", _stalls(facts, times)
    yield "Failed requests", _failed_requests(facts)
    yield "Elections", _elections(samples.elections, times)
    yield "Expired leases", _total(samples.expired_leases, times)
    if controllers := _controllers(facts):
        yield "Controllers", controllers
    # A read has no duration left if the agent's own delay can explain all of it.
    if (read := samples.slowest_read) and read.value > 0:
        yield "Slowest read", f"{duration(read.value)}, of etcdscope's own that succeeded"
    if fsync := samples.slowest_fsync:
        bound = "more than 4 s" if fsync.value > _LAST_BUCKET_SECONDS else ""
        where = f", on {fsync.who}" if fsync.who else ""
        yield "Slowest WAL fsync", f"{bound or f'at most {duration(fsync.value)}'}{where}"
    if not facts.has_only_summaries:
        yield "Observed", _observed(facts, times)


def longest_stall(disruptions: Sequence[Disruption]) -> Disruption | None:
    """Return the longest time without a write, of any one member or of etcd as a whole."""
    stops = [one for one in disruptions if one.blocks_writes]
    joined = (
        replace(first, began=began, until=until)
        for first in {one.affected: one for one in stops}.values()
        for began, until in Total.of(d for d in stops if d.affected == first.affected).periods
    )
    return max(joined, key=lambda one: one.seconds, default=None)


def _stalls(facts: PeriodFacts, times: Times) -> str:
    of_all = longest_stall([one for one in facts.of_etcd if one.affected == CLUSTER])
    of_member = longest_stall([one for one in facts.of_etcd if one.affected != CLUSTER])
    if of_all and of_member and of_member.seconds < of_all.seconds + 1.0:
        of_member = None
    stalls = [
        f"{length(one.seconds)} of {'all of ' * one.is_of_all}{subject_name(one)},"
        f" from {times.at(one.began)}"
        for one in (of_all, of_member)
        if one
    ]
    if stalls:
        return "; ".join(stalls)
    if held := max(facts.samples.held_reads, key=lambda one: one.value, default=None):
        return f"at least {duration(held.value)} of {held.who}, {times.between(_span(held))}"
    if not facts.observed_seconds or facts.unrecorded:
        return NOT_MEASURED
    if not facts.times_stalls or facts.sampled_harm:
        return "none recorded"
    return "none while it was observed" if facts.gaps else "none"


def _failed_requests(facts: PeriodFacts) -> str:
    samples = facts.samples
    if samples.requests is None or not facts.is_measured:
        return NOT_MEASURED
    failed, rejected = (sum(m.value for m in found) for found in (samples.failed, samples.rejected))
    total = count(max(samples.requests, failed + rejected))
    text = f"{count(failed) if failed else 'none'} of the {total} that etcd counted"
    if failed:
        text += f" ({by_code((code_of(one), one.value) for one in samples.failed)})"
    elif not samples.requests:
        text = "none; etcd counted no request of a client"
    if rejected:
        codes = by_code((code_of(one), one.value) for one in samples.rejected)
        text += f"; {counted(rejected, 'other')} rejected as the client's error ({codes})"
    if any(one.blocks_writes and one.witness is Witness.STATUS for one in facts.of_etcd):
        text += "; a member that hangs or is down may not count its own"
    return text


def _elections(found: Sequence[Measured] | None, times: Times) -> str:
    if not found or len(found) > _MOST_NAMED:
        return _total(found, times)
    each = (f"{times.between(_span(one))}{f', won by {one.who}' * bool(one.who)}" for one in found)
    return f"{count(sum(one.value for one in found))}{':' if found[1:] else ','} {'; '.join(each)}"


def _total(found: Sequence[Measured] | None, times: Times) -> str:
    if not found:
        return NOT_MEASURED if found is None else "none"
    span = min(one.began for one in found), max(one.until for one in found)
    return f"{count(sum(one.value for one in found))}, {times.between(span)}"


def _span(one: Measured) -> Interval:
    return one.began, one.until


def _controllers(facts: PeriodFacts) -> str:
    """Return nothing for an etcd without Kubernetes."""
    if lost := lost_leadership(facts.of_kubernetes):
        return lost
    if facts.awaited_controllers:
        return "not known yet"
    if outages(facts.of_kubernetes).longest >= _RENEW_DEADLINE_SECONDS:
        return "no successor was recorded, but an outage of this length can end them"
    if facts.samples.sees_controllers and not facts.unrecorded:
        return "none lost its leadership in a disruption"
    return NOT_MEASURED if facts.of_kubernetes or facts.samples.sees_controllers else ""


def _observed(facts: PeriodFacts, times: Times) -> str:
    answered, silences = facts.samples.answered, _silences(facts)
    is_partial = silences or (facts.unobserved_members and not facts.gaps)
    members = "etcd" if is_partial or not answered else join_with_and(sorted(answered))
    if not facts.gaps:
        parts = [f"{members}, for all {length(facts.seconds)}"]
    else:
        some = f"{members}, for {length(facts.observed_seconds)}" if facts.observed_seconds else ""
        parts = [some, f"nothing {_absences(facts.gaps, times)}"]
    parts += (
        f"not {name} {_absences(own, times)}" for name, own in facts.unobserved_members.items()
    )
    # Where no member has a sample, the samples may only be unwritten.
    unsampled = without([facts.period], (span for own in answered.values() for span in own))
    parts += (
        f"{name} did not answer {_absences(certain, times)}"
        for name, own in silences.items()
        if (certain := without(own, unsampled))
    )
    return "; ".join(filter(None, parts))


def _silences(facts: PeriodFacts) -> dict[str, list[Interval]]:
    """Return when a member that answered at other times was out of service and has no samples."""
    found = {}
    for name, own in sorted(facts.samples.answered.items()):
        stops = (d for d in facts.of_etcd if d.blocks_writes and name in (d.name, d.affected.name))
        serving = without([facts.period], ((one.began, one.until) for one in stops))
        silent = without([facts.period], (*serving, *own, *facts.gaps))
        found[name] = [(a, b) for a, b in silent if b - a >= SHORTEST_GAP_SECONDS]
    return {name: own for name, own in found.items() if own}


def _absences(gaps: Sequence[Interval], times: Times) -> str:
    if len(gaps) > _MOST_NAMED:
        return f"for {length(seconds_of(gaps))} in {len(gaps)} gaps"
    return join_with_and(f"from {times.span(gap)}" for gap in gaps)
