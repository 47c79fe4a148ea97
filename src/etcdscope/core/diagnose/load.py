"""Names the load in findings about growth, the quota, writes, reads and scarce resources."""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import islice
from typing import Final

from etcdscope.core.detect.facts import logs
from etcdscope.core.detect.facts.apiservers import APISERVER_LOOKBACK_SECONDS, request_rate
from etcdscope.core.detect.facts.nodes import apiservers
from etcdscope.core.detect.facts.shortage import list_shortage
from etcdscope.core.detect.observed import observed
from etcdscope.core.diagnose.culprit import with_reason, with_shortage
from etcdscope.core.diagnose.tracks import Key, Track
from etcdscope.model.changes.summary import CHANGES_ENDPOINT, ChangeRow, ChangeSummary
from etcdscope.model.changes.wording import (
    UNKNOWN_WRITER,
    change_headline,
    describe_keys,
    plural,
)
from etcdscope.model.culprit import NEIGHBOUR_EVIDENCE
from etcdscope.model.finding import Evidence, Finding
from etcdscope.model.records import replace
from etcdscope.model.signal import CHANGES, GRPC_STARTED, LOG_EVENT, Signal
from etcdscope.model.signal_kubernetes import (
    APISERVER_ETCD_REQUESTS,
    APISERVER_FLOW_SECONDS,
    APISERVER_LISTED_OBJECTS,
)
from etcdscope.model.text.formatting import count, share, size
from etcdscope.model.text.printable import one_line
from etcdscope.model.timeseries.window import Window
from etcdscope.model.usage import WRITER, Consumer, UsageOwner
from etcdscope.model.values.logs import REQUEST_SLOW

FILLS_QUOTA: Final = frozenset({"quota-exhausted", "quota-forecast", "quota-near"})
WRITE_CAUSES: Final = frozenset(
    {*FILLS_QUOTA, "events-flood", "registry-growing", "transaction-huge", "write-hotspot"}
)
READ_CAUSES: Final = frozenset({"list-storm"})
LOUDEST_WRITER: Final = "loudest_writer"  # the name of the evidence
WRITTEN_KEY: Final = "key"
WRITTEN_PREFIX: Final = "prefix"  # instead, where the names of keys are withheld
# A summary from longer before the findings began is about another problem, unless nothing
# was written since.
_EARLIER_SECONDS: Final = 15.0
# The API servers list some hundred objects in a quiet minute.
_MIN_LISTED_OBJECTS: Final = 1_000
_MAX_KEYS, _MAX_NAME_CHARS = 3, 200

_Load = tuple[str, tuple[Evidence, ...]]  # a sentence, and its evidence


def with_load(
    window: Window, tracks: Mapping[Key, Track], findings: Sequence[Finding]
) -> tuple[Finding, ...]:
    """Return the findings with a sentence on who causes the load, where that is known."""

    def named(finding: Finding) -> Finding:
        if finding.detector in WRITE_CAUSES:
            summary = _current_changes(window, tracks.values())
            if summary is None or (loudest := summary.loudest) is None:
                return finding
            finding = replace(finding, writer=_as_culprit(loudest))
            loads = [_writers(summary, loudest)]
        elif finding.detector in READ_CAUSES:
            if shortage := list_shortage(window):
                finding = with_shortage(finding, shortage)
            loads = [*_logged_reader(window), *_listed_resource(window)]
        else:
            return with_reason(window, finding)
        return replace(
            finding,
            summary=". ".join((finding.summary, *(sentence for sentence, _ in loads))),
            evidence=(*finding.evidence, *(one for _, evidence in loads for one in evidence)),
        )

    return tuple(map(named, findings))


def loudest_writers(evidence: Sequence[Evidence]) -> frozenset[str]:
    """Return the writer or the neighbour that the evidence blames, if it names one."""
    names = {LOUDEST_WRITER, *NEIGHBOUR_EVIDENCE}
    return frozenset(str(one.value) for one in evidence if one.signal in names)


def _current_changes(window: Window, tracks: Iterable[Track]) -> ChangeSummary | None:
    point = window.last(CHANGES_ENDPOINT, CHANGES)
    if point is None or not isinstance(summary := point.value, ChangeSummary):
        return None
    ongoing = (t for t in tracks if t.finding.detector in WRITE_CAUSES and t.present(window.now))
    began = min((track.since for track in ongoing), default=window.now)
    written_since = not 0 < window.persisted.revision.value <= summary.to_revision
    is_outdated = written_since and point.at < began - _EARLIER_SECONDS
    return None if is_outdated else summary


def _as_culprit(row: ChangeRow) -> Consumer:
    """Outside Kubernetes, only the first directory of its keys hints at the writer: /calico."""
    name = row.writer if row.resource else row.prefix.strip("/").partition("/")[0]
    return Consumer(UsageOwner(WRITER, name, row.namespace), row.bytes, target=row.resource)


def _writers(summary: ChangeSummary, loudest: ChangeRow) -> _Load:
    extent = f"of {size(summary.bytes)} in the revisions"
    extent += f" {count(summary.from_revision + 1)} to {count(summary.to_revision)}"
    evidence = [
        _named(
            LOUDEST_WRITER,
            loudest.writer,
            f"{describe_keys(loudest)}: {size(loudest.bytes)} {extent}",
        )
    ]
    evidence += _written_keys(summary, loudest)
    evidence += (
        _named(
            "writer",
            row.writer,
            f"{describe_keys(row)}: {plural(row.writes, 'write')} of {size(row.bytes)},"
            f" {plural(row.deletions, 'deletion')}",
        )
        for row in summary.rows
        if row != loudest
    )
    return change_headline(summary), tuple(evidence)


def _written_keys(summary: ChangeSummary, loudest: ChangeRow) -> Iterator[Evidence]:
    """The steps know the busiest writer by the first of these, so that must be its own."""
    if loudest.top_key:
        sizes = {
            key.key: f"{plural(key.writes, 'write')} of {size(key.bytes)}" for key in summary.keys
        }
        own_first = {loudest.top_key: "the largest key of the busiest writer"} | sizes
        for key, says in islice(own_first.items(), _MAX_KEYS):
            yield _named(WRITTEN_KEY, key, says)
    elif loudest.prefix:
        yield _named(WRITTEN_PREFIX, loudest.prefix, plural(loudest.writes, "write"))


def _named(signal: str, name: str, says: str, source: str = CHANGES.source) -> Evidence:
    return Evidence(
        signal, one_line(name, _MAX_NAME_CHARS) or UNKNOWN_WRITER, source=source, says=says
    )


def _calls_per_second(window: Window, method: str) -> float:
    key, span = f"etcdserverpb.KV/{method}", APISERVER_LOOKBACK_SECONDS
    return sum(
        observed(window, m.id).rate(GRPC_STARTED, key, over=span) or 0.0 for m in window.members
    )


def _logged_reader(window: Window) -> Iterator[_Load]:
    # etcd counts reads of single keys as Range too, so only API servers know the share of lists.
    requests = _increases(window, APISERVER_ETCD_REQUESTS)
    streams = _calls_per_second(window, "RangeStream")
    if requests["listStream"] > requests["list"] or streams > _calls_per_second(window, "Range"):
        yield "Most lists use RangeStream, whose clients etcd's log does not show", ()
        return
    if streams:
        yield "Some lists use RangeStream, whose clients etcd's log does not show", ()
    sent = Counter[tuple[str, str]]()
    for log in logs.writers(window):
        for event in logs.events(window, log, REQUEST_SLOW, within=APISERVER_LOOKBACK_SECONDS):
            if event.operation == "range" and event.client and event.bytes:
                sent[event.client, event.prefix] += int(event.bytes) * event.count
    for (client, prefix), read_bytes in sent.most_common(1):
        part = f"{share(read_bytes, sent.total())} of the bytes of the slow reads in etcd's log"
        sentence = f"Client {client} reads {prefix or 'a range'}: {part}"
        yield sentence, (_named("reader", client, part, LOG_EVENT.source),)


def _listed_resource(window: Window) -> Iterator[_Load]:
    listed = _increases(window, APISERVER_LISTED_OBJECTS)
    if listed.total() < _MIN_LISTED_OBJECTS:
        return
    source = APISERVER_LISTED_OBJECTS.source
    ((resource, objects),) = listed.most_common(1)
    part = f"{share(objects, listed.total())} of the objects that the API servers list from etcd"
    yield f"The resource {resource} has {part}", (_named("listed", resource, part, source),)
    busy = _increases(window, APISERVER_FLOW_SECONDS, scale=1_000)
    for schema, milliseconds in busy.most_common(1):
        part = f"{share(milliseconds, busy.total())} of their time for requests"
        yield (
            f"The flow schema {schema} takes {part}",
            (_named("flow_schema", schema, part, source),),
        )


def _increases(window: Window, signal: Signal, scale: int = 1) -> Counter[str]:
    totals = Counter[str]()
    for server in apiservers(window):
        for key in window.keys(server, signal):
            name = one_line(key.strip("/"), _MAX_NAME_CHARS)
            per_second = request_rate(window, server, signal, key)
            totals[name] += round(scale * per_second * APISERVER_LOOKBACK_SECONDS)
    return +totals
