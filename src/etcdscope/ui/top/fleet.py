"""The text of the fleet view: one row a cluster, the most severe first. Pure functions."""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence

from rich.text import Text

from etcdscope.core.diagnose.sentence import headline_incident
from etcdscope.model.cluster_facts import backup_cell, versions_of
from etcdscope.model.incident import Level, Verdict, needing_attention
from etcdscope.model.incident_labels import AGENT_CAUSES, of_the_cluster
from etcdscope.model.text.formatting import join_with_and, share
from etcdscope.output.terminal.symbols import DIM, LEVELS, WORST_FIRST
from etcdscope.ui.top import timebar
from etcdscope.ui.top.cluster import Cursor, matches
from etcdscope.ui.top.headline import cut, heading, spread
from etcdscope.ui.top.row import Row, plain
from etcdscope.ui.top.sparklines import Axis, SparkPoint, bars, slowest
from etcdscope.ui.top.timeline import ClusterSnapshot, Timeline

CLUSTER = "cluster "
_STATE_WORDS = ("critical", "degraded", "unknown", "not proven healthy", "healthy")
LAST = 60.0  # seconds of the sparkline
MIN_SCALE = 0.02
MOST_GROUPS = 3
LONGEST_LEADER = 15  # an IPv4 address
# A narrower screen needs all its room for the verdict.
FACTS_WIDTH, SPARKLINE_WIDTH = 100, 120


def head(cursor: Cursor, clusters: Sequence[Cursor], width: int) -> list[Text]:
    """Return the heading and a summary of all clusters."""
    right = timebar.time_label(cursor.timeline, cursor.when, cursor.now, cursor.zone)
    levels = [s.snapshot.verdict.level if s.snapshot else Level.UNKNOWN for s in clusters]
    states = Counter(_state_word(cluster.snapshot) for cluster in clusters)
    counts = [f"{states[word]} {word}" for word in _STATE_WORDS if word in states]
    sign = LEVELS[min(levels, key=WORST_FIRST.index)]
    text = Text(
        f" {sign.shape} {len(clusters)} clusters: {join_with_and(counts)}.", f"bold {sign.style}"
    )
    together = (cut(Text(f"   {line}", DIM), width) for line in _failing_together(clusters))
    of_agent = (cut(Text(f"   {line}", "yellow"), width) for line in _agent_failures(clusters))
    return [heading("fleet", None, right, width), cut(text, width), *of_agent, *together]


def _agent_failures(clusters: Sequence[Cursor]) -> list[str]:
    """No cluster's verdict has them."""
    snapshots = (one.snapshot for one in clusters if one.snapshot and not one.snapshot.stale)
    found = (one for snapshot in snapshots for one in needing_attention(snapshot.incidents))
    return [f"The agent: {one.summary}" for one in found if one.cause in AGENT_CAUSES][:MOST_GROUPS]


def _state_word(snapshot: ClusterSnapshot | None) -> str:
    if snapshot is None:
        return "unknown"
    verdict = snapshot.verdict
    if verdict.level is Level.OK:
        proven = all(sign.state == "good" for sign in verdict.vital_signs)
        return "healthy" if proven else "not proven healthy"
    return "degraded" if verdict.level is Level.WARNING else verdict.level.value


def _failing_together(clusters: Sequence[Cursor]) -> Iterator[str]:
    """Yield the causes that several clusters have in their headline, the most frequent first."""
    names: dict[str, list[str]] = {}
    for cursor in clusters:
        snapshot = cursor.snapshot
        incidents = snapshot.incidents if snapshot and not snapshot.stale else ()
        if found := needing_attention(of_the_cluster(incidents)):
            names.setdefault(headline_incident(found).cause, []).append(cursor.timeline.name)
    for cause, group in sorted(names.items(), key=lambda item: -len(item[1]))[:MOST_GROUPS]:
        if len(group) > 1:
            yield f"{len(group)} with {cause}: {', '.join(sorted(group))}"


def rows(clusters: Iterable[Cursor], words: str, width: int) -> list[Row]:
    """Return one row a cluster, sorted by severity and name."""
    chosen = [s for s in clusters if matches(words, _searchable(s))]
    chosen.sort(key=lambda s: (_rank(s.snapshot), s.timeline.name))
    leaders = (len(_leader(s.snapshot.verdict)) for s in chosen if s.snapshot)
    room = min(max([8, *leaders]), LONGEST_LEADER)
    side = f"{'MARGIN':8} {'LEADER':{room}} {'QUOTA':>5} "
    side += f" {'RESPONSE TIME, 1 MIN':20}" if width >= SPARKLINE_WIDTH else ""
    side += f" {'VERSION':8} {'BACKUP':13} " if width >= FACTS_WIDTH else ""
    top = spread(Text(f"   {'CLUSTER':16} ", DIM), Text(side, DIM), width)
    if not chosen:
        return plain(top, Text(f"   Nothing matches {words}.", DIM))
    return [
        Row(top),
        *(Row(_row(s, width, room), CLUSTER + s.timeline.name) for s in chosen),
    ]


def _searchable(cursor: Cursor) -> str:
    verdict = cursor.snapshot.verdict if cursor.snapshot else None
    return (
        f"{cursor.timeline.name} {verdict.level} {verdict.sentence}"
        if verdict
        else cursor.timeline.name
    )


def _rank(snapshot: ClusterSnapshot | None) -> int:
    return WORST_FIRST.index(snapshot.verdict.level if snapshot else Level.UNKNOWN)


def _row(cursor: Cursor, width: int, leader: int) -> Text:
    snapshot, name = cursor.snapshot, cursor.timeline.name
    if snapshot is None or snapshot.stale:
        text = cursor.timeline.trouble or (
            snapshot.verdict.sentence if snapshot else "connecting …"
        )
        return cut(Text(f" {LEVELS[Level.UNKNOWN].shape} {name:16.16} {text}", DIM), width)
    verdict = snapshot.verdict
    sign = LEVELS[verdict.level]
    left = Text(" ").append(f"{sign.shape} ", style=sign.style)
    has_fault = needing_attention(of_the_cluster(snapshot.incidents))
    left.append(f"{name:16.16} ", style="bold" if has_fault else "")
    side = (
        Text().append_text(_margin(verdict)).append(f" {_end(_leader(verdict), leader):{leader}} ")
    )
    side.append(f"{_quota(verdict):>5} ")
    if width >= SPARKLINE_WIDTH:
        side.append(" ").append_text(_response_times(cursor.timeline, snapshot))
    if width >= FACTS_WIDTH:
        side.append(f" {_version(verdict):8} {backup_cell(verdict.backup, snapshot.at):13} ")
    room = width - left.cell_len - side.cell_len - 1
    summary = verdict.sentence
    if verdict.level is Level.OK and len(summary) > room:
        summary = summary.partition(".")[0] + "."
    sentence = Text(summary, style="" if verdict.level is not Level.OK else DIM)
    return spread(left.append_text(cut(sentence, room)), side, width)


def _margin(verdict: Verdict) -> Text:
    """Return ● for each voter that may still fail, and ○ for each one that has failed."""
    if verdict.margin is None:
        return Text(f"{'unknown':8}", DIM)
    if verdict.margin < 0:
        return Text(f"{'none':8}", "red")
    full = max(verdict.voters - verdict.quorum, verdict.margin)
    style = "" if verdict.margin or verdict.level is Level.OK else "yellow"
    return Text(f"{'●' * verdict.margin + '○' * (full - verdict.margin):8.8}", style)


def _version(verdict: Verdict) -> str:
    """Return the oldest version, with a plus if some members are newer."""
    versions = versions_of(verdict)
    return versions[0] + "+" * (len(versions) > 1) if versions else "–"


def _leader(verdict: Verdict) -> str:
    return next((m.name for m in verdict.members if m.id == verdict.leader), "–")


def _end(name: str, room: int) -> str:
    """Return the end of a long name, which tells members apart."""
    return name if len(name) <= room else f"…{name[1 - room :]}"


def _quota(verdict: Verdict) -> str:
    used = [m.db_bytes / m.quota_bytes for m in verdict.members if m.db_bytes and m.quota_bytes]
    return share(max(used), 1) if used else "–"


def _response_times(timeline: Timeline, snapshot: ClusterSnapshot) -> Text:
    axis = Axis(snapshot.at, LAST, 20)
    seen = [
        SparkPoint(
            past.at, max((m.answer_seconds or 0.0 for m in past.verdict.members), default=0.0)
        )
        for past in timeline.between(snapshot.at - LAST, snapshot.at)
        if past.verdict.members
    ]
    values = slowest(seen, axis)
    return bars(values, max([MIN_SCALE, *(v for v in values if v is not None)]))
