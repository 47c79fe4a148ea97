"""The text output of ``etcdscope logs``. ``width``: None disables line breaks."""

from collections.abc import Iterator, Mapping
from datetime import tzinfo
from itertools import chain, repeat

from rich.text import Text

from etcdscope.clients.etcd.logs.traces import STAGE_EXPLANATIONS
from etcdscope.core.reference import brief, messages
from etcdscope.model.incident import Level
from etcdscope.model.text.formatting import (
    clock,
    count,
    day,
    duration,
    host,
    member_name,
    share,
    size,
)
from etcdscope.model.text.regex import regex
from etcdscope.model.values.logs import (
    BACKEND_CORRUPT,
    CLOCK_DRIFT,
    DISK_FULL,
    ERROR_LEVELS,
    FSYNC_SLOW,
    HEARTBEAT_LATE,
    RAFT_STATE_LOST,
    SELF_REMOVED,
    SKIPPED,
    WAL_CORRUPT,
    LogEvent,
)
from etcdscope.output.terminal.columns import Cell, columns
from etcdscope.output.terminal.lines import EMPTY, WrappedLine, fold, line
from etcdscope.output.terminal.symbols import DIM, LEVELS
from etcdscope.tools.logs.digest import Episode, Log, LogDigest, is_probe
from etcdscope.tools.logs.troubles import troubles, verdicts

# Maximum rows of each table; the omitted ones are counted.
MOST_ROWS = 200
MOST_REQUESTS = 12
MOST_UNKNOWN = 12
NAMED = 18  # maximum columns of a log's name
_DOMAIN = regex(r"(?:\.[a-z][\w\-]*+){2,8}$")
_NO_TIME = "without a time"
_PROBE = "a client left during the TLS handshake, as etcdscope and health checks do (harmless)"
_BRIEF = 90  # maximum length of an error in a line below level error
# Kinds that stop a member or endanger the data.
_CRITICAL = frozenset({WAL_CORRUPT, BACKEND_CORRUPT, RAFT_STATE_LOST, DISK_FULL, SELF_REMOVED,
                    "hash-differs", "inconsistent-start", "quota-exceeded", "save-failed",
                    "raft-stepped-down", "panic"})  # fmt: skip
_ROUTINE = frozenset({"raft-leader", "leader-elected", "server-ready", "server-starting",
                    "peer-active", "member-promoted", "alarm-disarmed", "downgrade-running",
                    "downgrade-finished", "audit-probe"})  # fmt: skip
# A new cluster begins in term 1 and elects its first leader in term 2.
_FIRST_ELECTION = frozenset({("raft-pre-candidate", 1), ("raft-candidate", 2)})


def logs(digest: LogDigest, *, width: int | None = None, zone: tzinfo | None = None) -> list[Text]:
    sections = (
        [_headline(digest, zone), *(_log(log) for log in digest.logs)],
        list(verdicts(digest)),
        list(_summary(digest)),
        _timeline(digest, zone),
        list(_requests(digest)),
        list(_traced(digest)),
        list(_caveats(digest)),
        list(_unknown(digest)),
        list(_selection(digest)),
    )
    lines = [one for section in sections if section for one in (*section, EMPTY)]
    return fold(lines[:-1], width)


def sentence(event: LogEvent, times: int, names: Mapping[str, str]) -> str:
    """Describe an episode: meaning, peer, term, duration, number of events."""
    if event.kind == SKIPPED:
        return f"{event.text}: skipped {size(event.bytes or 0)}"
    known = messages().get(event.kind)
    parts = [brief(known) if known else event.text]
    if is_probe(event):
        parts = [_PROBE]
    if event.peer:
        parts.append(f"peer {member_name(event.peer, names)}")
    if event.host:
        parts.append(host(event.host))
    if event.term is not None:
        parts.append(f"term {event.term}")
    if event.seconds:  # a peer that was never reached has a round trip of 0
        parts.append(f"up to {duration(event.seconds)}" if times > 1 else duration(event.seconds))
    if times > 1:
        parts.append(_times(times))
    text = "; ".join(parts)
    error = event.error if event.level in ERROR_LEVELS else _cut(event.error)
    return f"{text}: {error}" if error else text


def _times(times: int) -> str:
    return "once" if times == 1 else f"{count(times)} times"


def _lines(times: int) -> str:
    return f"{count(times)} line{'s' if times != 1 else ''}"


def _headline(digest: LogDigest, zone: tzinfo | None) -> WrappedLine:
    total = sum(log.tally.lines for log in digest.logs)
    if not total:
        return line("", ("The logs are empty.", "bold"))
    known = share(total - digest.unknown.total(), total)
    return line("", (f"{_lines(total)}, {_span(digest, zone)}", "bold"), f"; {known} recognized")


def _span(digest: LogDigest, zone: tzinfo | None) -> str:
    if not (timed := [log for log in digest.logs if log.timed]):
        return _NO_TIME
    begin, end = min(log.begin for log in timed), max(log.end for log in timed)
    first, last = _day(digest, begin, zone), _day(digest, end, zone)
    date = "" if first == last else f"{last} "
    return f"{first} {clock(begin, zone)} to {date}{clock(end, zone)}"


def _day(digest: LogDigest, at: float, zone: tzinfo | None) -> str:
    """Return the date, without the year if no log says it."""
    if not at:
        return _NO_TIME
    date = day(at, zone)
    return date if any(log.dated for log in digest.logs) else date.partition("-")[2]


def _cut(error: str) -> str:
    return error if len(error) <= _BRIEF else f"{error[:_BRIEF].rstrip()}…"


def _log(log: Log) -> WrappedLine:
    member = f"member {log.member}" if log.member else "member unknown"
    return line("  ", (f"{log.name}  ", "bold"), (f"{member}, {_lines(log.tally.lines)}", DIM))


def _selection(digest: LogDigest) -> Iterator[WrappedLine]:
    """Yield the files of a bundle that were read, and those that were not."""
    if digest.files:
        yield line("", ("Read", "bold"))
    yield from (line("  ", (path, DIM)) for path in digest.files)
    yield from (line("  ", f"Not read: {path}: {why}") for path, why in digest.skipped.items())


def _summary(digest: LogDigest) -> Iterator[WrappedLine]:
    """Yield elections and the most serious events."""
    heads = chain(("Summary   ",), repeat(" " * 10))
    won = {e.event.term: e for e in digest.timeline if e.event.kind == "raft-leader"}
    if won:
        leaders = ", ".join(
            f"{e.log} (term {term}{', planned transfer' * (term in digest.transfer_terms)})"
            for term, e in list(won.items())[:8]
        )
        elections = "1 election" if len(won) == 1 else f"{count(len(won))} elections"
        yield line(next(heads), f"{elections}, won by {leaders}.")
    for log in digest.logs:
        kinds = log.tally.kinds
        serious = {
            kind: brief(messages()[kind])
            for e in digest.episodes
            if e.log == log.name and (kind := e.event.kind) in _CRITICAL
            if log.name not in troubles(digest)  # a verdict weighs all lines, and says it better
        }
        if kinds[FSYNC_SLOW]:
            serious[FSYNC_SLOW] = f"{_times(kinds[FSYNC_SLOW])} {brief(messages()[FSYNC_SLOW])}"
        for means in serious.values():
            whose = [(f"{_shortened(log.name)}: ", "bold")] if len(digest.logs) > 1 else []
            yield line(next(heads), *whose, f"{means}.")


def _shortened(name: str) -> str:
    """Keep the end of the host's name, in which the members of one cluster differ."""
    name = name if len(name) <= NAMED else _DOMAIN.sub("", name)
    return name if len(name) <= NAMED else f"…{name[1 - NAMED :]}"


def _timeline(digest: LogDigest, zone: tzinfo | None) -> list[WrappedLine]:
    if not digest.episodes:
        unread = 0 < digest.unknown.total() == sum(log.tally.lines for log in digest.logs)
        says = "No line was recognized as an etcd log line." if unread else "No important events."
        return [] if digest.troubles else [line("", (says, "bold"))]
    won = {e.event.term for e in digest.episodes if e.event.kind == "raft-leader"}
    rows = [  # the winner's own message is enough
        e for e in digest.timeline if e.event.kind != "leader-elected" or e.event.term not in won
    ]
    alone = len(digest.logs) == 1
    shown = rows if len(rows) <= MOST_ROWS else _most_severe(rows)
    lines = [line("", ("Timeline", "bold"))]
    today = ""
    cells = (_episode_cells(episode, digest, zone) for episode in shown)
    widths = [len("00:00:00–00:00:00")] if any(episode.since for episode in shown) else []
    table = columns(cells, indent=2, gap=1, min_widths=widths, wrap_from=2 if alone else 3)
    for episode, row in zip(shown, table, strict=True):
        if (date := _day(digest, episode.since, zone)) != today:
            lines.append(line("  ", (date, DIM)))
            today = date
        lines.append(row)
    if left := len(rows) - len(shown) + digest.dropped:
        omitted = f"{count(left)} less important episodes omitted; --json prints all."
        lines.append(line("  ", (omitted, DIM)))
    return lines


def _episode_cells(episode: Episode, digest: LogDigest, zone: tzinfo | None) -> list[Cell]:
    span = clock(episode.since, zone)
    if episode.until - episode.since >= 1:
        span += f"–{clock(episode.until, zone)}"
    log = [] if len(digest.logs) == 1 else [_shortened(episode.log)]
    says = sentence(episode.event, episode.count, digest.names)
    return [span if episode.since else "", *log, _sign(episode.event), says]


def _most_severe(rows: list[Episode]) -> list[Episode]:
    order = sorted(rows, key=lambda e: (-_severity(e.event), -e.count, e.since))[:MOST_ROWS]
    return sorted(order, key=lambda e: (e.since, e.log))


def _severity(event: LogEvent) -> int:
    if event.level in ERROR_LEVELS:
        return 2
    if is_probe(event):
        return 0
    return 0 if event.kind in _ROUTINE or (event.kind, event.term) in _FIRST_ELECTION else 1


def _sign(event: LogEvent) -> tuple[str, str]:
    level = (Level.OK, Level.WARNING, Level.CRITICAL)[_severity(event)]
    sign = LEVELS[level]
    return (" ", "") if level is Level.OK else (sign.shape, sign.style)


def _requests(digest: LogDigest) -> Iterator[WrappedLine]:
    rows = sorted(digest.requests.values(), key=lambda a: (-a.count * a.seconds, a.prefix))
    if not rows:
        return
    yield line("", ("Slow requests", "bold"))
    for row in rows[:MOST_REQUESTS]:
        parts = [f"{_times(row.count)}, up to {duration(row.seconds)}"]
        if row.entries and row.entries > 1:
            parts.append(f"up to {count(row.entries)} keys")
        if row.bytes:
            parts.append(f"up to {size(row.bytes)}")
        client = row.client or "(client not logged)"
        what = f"{row.operation} {row.prefix}".strip() or "other requests"
        yield line("  ", f"{client}  {what}  ", (", ".join(parts), DIM))
    if len(rows) > MOST_REQUESTS:
        yield line("  ", (f"and {count(len(rows) - MOST_REQUESTS)} more", DIM))


def _traced(digest: LogDigest) -> Iterator[WrappedLine]:
    rows = sorted(digest.traced.values(), key=lambda t: -t.count)
    if not rows:
        return
    yield line("", ("Slowest steps of traced requests", "bold"))
    for row in rows:
        total = sum(row.seconds.values()) or 1.0
        spent = sorted(row.seconds.items(), key=lambda one: -one[1])[:4]
        stage = spent[0][0] if spent else "other"
        shares = ", ".join(f"{name} {share(seconds, total)}" for name, seconds in spent)
        yield line(
            "  ",
            f"{row.operation}, {_times(row.count)}, up to {duration(row.slowest)}: "
            f"{STAGE_EXPLANATIONS[stage]}. ",
            (f"({shares})", DIM),
        )


def _caveats(digest: LogDigest) -> Iterator[WrappedLine]:
    """Yield log messages whose explanation is often wrong."""
    notes = []
    for log in digest.logs:
        kinds = log.tally.kinds
        if kinds[HEARTBEAT_LATE] and not kinds[FSYNC_SLOW]:
            notes.append(
                f"{log.name}: etcd blames a slow disk for late heartbeats, but no fsync took longer"
                " than 1 s. CPU starvation, a paused process or fsyncs of 0.3 s are also possible."
            )
        if kinds[CLOCK_DRIFT]:
            notes.append(
                f"{log.name}: etcd reports clock drift. Packet loss causes the same message;"
                " compare the clocks."
            )
    if notes:
        yield line("", ("Caveats", "bold"))
        yield from (line("  ", note) for note in notes)


def _unknown(digest: LogDigest) -> Iterator[WrappedLine]:
    unknown = digest.unknown
    if not unknown:
        return
    yield line("", (f"Messages that the timeline does not know ({count(unknown.total())})", "bold"))
    rows = ([(count(times), DIM), (text, "")] for text, times in unknown.most_common(MOST_UNKNOWN))
    yield from columns(rows, indent=2, right=[0], min_widths=[6], wrap_from=1)
    if len(unknown) > MOST_UNKNOWN:
        yield line("  ", (f"and {count(len(unknown) - MOST_UNKNOWN)} more", DIM))
