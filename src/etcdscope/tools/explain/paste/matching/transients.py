"""Distinguishes transient symptoms from causes by the order and timestamps of log lines.

Requests wait during every election, and a busy host delays a heartbeat now and then. Such lines
must not hide the dead peer or the lost leader beside them.

A line's age is the number of seconds from its timestamp to the end of the log. Similar lines are
counted together, and ``last_number`` and ``age_of_last`` return the line number and the age of the
last of them.
"""

from collections.abc import Sequence
from itertools import pairwise
from typing import Final

from etcdscope.model.records import replace
from etcdscope.model.text.regex import regex
from etcdscope.tools.explain.paste.reading.chronology import parse_timestamp, timestamp_format
from etcdscope.tools.explain.paste.reading.evidence import PastedText, SeenLine
from etcdscope.tools.explain.paste.reading.unrelated_lines import is_whole_log

# etcd times a request out after 5 s plus two election timeouts (server/config/config.go), and only
# then logs it. k3s and RKE2 have the longest common election timeout, 5 s.
_REQUEST_TIMEOUT_SECONDS: Final = 15.0
# Reads block immediately, but the member takes up to two election timeouts to detect leader loss.
_LEADER_LOSS_DELAY_SECONDS: Final = 10.0
# A member logs an unreachable peer every 4 or 5 s.
_LOG_REPEAT_SECONDS: Final = 5.0
_FEW_LINES: Final = 4  # the leader logs one line for each follower
_ELECTED: Final = regex(r"elected leader \w+ at term|changed leader from")
_LOST: Final = regex(r"lost leader \w+ at term|changed leader from")
_TRANSFER_OR_STOP: Final = regex(r"received (?:MsgTimeoutNow|(?:\w++ )?signal)")
_ELECTION_LINES: Final = 30
_PEER_STATE: Final = regex(
    r"^peer (?:\w+ )?became (?:in)?active|^removed (?:remote )?peer| elected leader "
)
_PEER: Final = regex(r"(?:peer-id=|peer |elected leader )([0-9a-f]{8,16})\b")
_PEER_EVENT: Final = regex(rf"{_PEER_STATE.pattern}|^established (?:a )?TCP")
_PEER_STOPPED: Final = regex(r"^stopped (?:remote )?peer")
_ID: Final = regex(r"\b[0-9a-f]{8,16}\b")
# The prober logs an unhealthy peer every 5 s (rafthttp/probing_status.go).
PROBER: Final = regex(r"prober detected unhealthy status|health check for peer")
# The prober repeats its last error until its next probe succeeds.
_STALE_PROBE_SECONDS: Final = 35.0
# A peer that is refused tries again ten times a second (rafthttp/stream.go).
_REFUSED: Final = regex(r"^rejected connection(?! on client)|ID mismatch|TCP streaming conn")
_PEER_REJECTION: Final = regex(r" on peer endpoint|ID mismatch")
_CONNECTS: Final = regex(r"^peer (?:\w+ )?became active|^updated? member ")
_REDIAL_SECONDS: Final = 0.1
_SERVER_LINE: Final = regex(
    r"Running: |etcd Version: |Starting (?:k3s|rke2) v|.{0,40}Starting etcd setup"
    r"|.{0,120}? local-member-id="
)
_ETCD_RUNNING: Final = regex(
    r"^(?:ready to serve|published |finished scheduled compaction|slow fdatasync|sync duration"
    r"|alarm |lost (?:the )?TCP)|took too long| is healthy: |[|│] ++true ++[|│]"
)
_WAS_REMOVED: Final = regex(r"reject.{0,80}(?:it was removed|from removed member)")
_REMOVAL: Final = regex(r"^removed (?:member|(?:remote )?peer) ")
_MAX_EXCERPT_LINES: Final = 8  # a text this short is probably an excerpt
_STABLE_SECONDS: Final = 600.0  # a member is stable after this long without a crash
_SLIGHTLY_LATE: Final = regex(
    r"(?:exceeded-duration=|timeout for )(?:\d\d?(?:\.\d++)?ms|[\d.]++µs)"
)
_MAX_JITTER_LINES: Final = 4  # one line for each follower
_FLOOD_LINES: Final = 200


def drop_recovered_peers(lines: Sequence[SeenLine], text: PastedText) -> list[SeenLine]:
    """Drop the lines about peers that have since reconnected, become leader or been removed."""
    newest = {
        peer: line
        for line in text.newest(_PEER_STATE)
        for peer in _PEER.findall(line.full_text)[:1]
    }
    recovered = {
        peer: line for peer, line in newest.items() if "became inactive" not in line.full_text
    }

    def is_resolved(line: SeenLine) -> bool:
        since = (recovered[peer] for peer in _ID.findall(line.full_text) if peer in recovered)
        if PROBER.search(line.full_text):
            return any(_probe_error_resolved(line, active, text) for active in since)
        return any(line.number < active.number for active in since)

    return [line for line in lines if not is_resolved(line)]


def keep_inactive_peers(lines: Sequence[SeenLine], text: PastedText) -> list[SeenLine]:
    """Return the lines about peers whose last logged state in this run is inactive."""
    last_events = {
        peer: line
        for line in text.newest(_PEER_EVENT)
        for peer in _PEER.findall(line.full_text)[:1]
    }
    lost = {peer: line for peer, line in last_events.items() if "became inactive" in line.full_text}
    since = max([text.start_line_number, *(line.number for line in text.newest(_PEER_STOPPED))])
    gone = {peer for peer, line in lost.items() if line.number > since and not line.while_stopping}
    return [line for line in lines if gone.intersection(_ID.findall(line.full_text))]


def _probe_error_resolved(line: SeenLine, active: SeenLine, text: PastedText) -> bool:
    return (
        text.last_number(line) < active.number
        or 0 < text.age(active) - text.age_of_last(line) < _STALE_PROBE_SECONDS
    )


def matches_redial_rate(lines: Sequence[SeenLine], *, of_one_stream: bool = False) -> bool:
    """Return whether the lines are spaced at the interval at which a peer redials.

    A single burst does not count, because a member that was paused logs its backlog all at once.
    """
    times = [time for line in lines if (time := parse_timestamp(line.raw.encode()))]
    times = sorted(
        stamp for stamp in times if timestamp_format(stamp) == timestamp_format(times[0])
    )
    gaps = [(b - a).total_seconds() for a, b in pairwise(times)]
    if not any(stamp.microsecond for stamp in times):
        return gaps.count(0) >= _FEW_LINES and 1 in gaps
    gaps += [a + b for a, b in pairwise(gaps)]  # two peers may dial alternately
    min_gap = _REDIAL_SECONDS * (0.8 if of_one_stream else 0.2)
    return any(min_gap < gap < 1.5 * _REDIAL_SECONDS for gap in gaps)


def ended_by_reconnecting(lines: Sequence[SeenLine], text: PastedText) -> bool:
    """Return whether repeated rejections ended when a peer connected or its URL was updated."""
    refusals = [line for line in lines if _REFUSED.search(line.full_text)]
    others = [
        replace(line, number=text.last_number(line)) for line in lines if line not in refusals
    ]
    active = text.newest(_CONNECTS)
    if not active or drop_recovered_peers(others, text):
        return False
    from_peers = all(_PEER_REJECTION.search(line.full_text) for line in refusals)
    # A tail may start with the last few rejections. Only the first lines of a flood are kept.
    tail = from_peers and any(line.number == 1 for line in refusals)
    flood = from_peers and any(text.count(line) >= _FLOOD_LINES for line in refusals)
    redialing = (tail or not _are_few(refusals, text)) and matches_redial_rate(refusals)
    persistent = not refusals or flood or redialing
    return persistent and text.follows(active[-1], refusals or lines)


def followed_by(patterns: Sequence[str], lines: Sequence[SeenLine], text: PastedText) -> bool:
    """Return whether a line that matches one of the patterns follows all of ``lines``."""
    return any(
        text.follows(line, lines) for pattern in patterns for line in text.newest(regex(pattern))
    )


def rejected_during_removal(lines: Sequence[SeenLine], text: PastedText) -> bool:
    """Return whether a peer was rejected only during its removal, which is how etcd notifies it."""
    if not all(_WAS_REMOVED.match(line.full_text) for line in lines):
        return False
    last = min(map(text.age_of_last, lines))
    if any(abs(text.age(line) - last) < _LOG_REPEAT_SECONDS for line in text.served):
        return False  # --force-new-cluster removes members as etcd starts
    return any(0 < text.age(line) < last + _LOG_REPEAT_SECONDS for line in text.newest(_REMOVAL))


def is_jitter(line: SeenLine, text: PastedText) -> bool:
    """Return whether this is one of a few heartbeats in a whole log, late by less than 100 ms."""
    is_rare = is_whole_log(text) and text.count(line) <= _MAX_JITTER_LINES
    return is_rare and bool(_SLIGHTLY_LATE.search(line.full_text))


def hides_recoveries(text: PastedText) -> bool:
    """Return whether the log lacks the info level, at which etcd reports recoveries."""
    levels = [
        line.parsed.level for line in text.lines if line.parsed.stamp and " N | " not in line.raw
    ]
    return levels.count("warn") > _MAX_EXCERPT_LINES and "info" not in levels


def around_election(lines: Sequence[SeenLine], text: PastedText) -> bool:
    """Return whether all the lines were logged during one leader change."""
    lost, won = text.newest(_LOST), text.newest(_ELECTED)
    if not (lost and won) or won[-1].number < lost[-1].number:
        return False
    began, ended = max(map(text.age, lines)), min(map(text.age_of_last, lines))
    if not (began or text.age(won[-1])):  # the log has no timestamps
        return _are_few(lines, text)
    return began - _REQUEST_TIMEOUT_SECONDS <= text.age(won[-1]) <= ended + _REQUEST_TIMEOUT_SECONDS


def while_leaderless(lines: Sequence[SeenLine], text: PastedText) -> bool:
    """Return whether the lines start with a leader loss and end before the last election."""
    lost, won = text.newest(_LOST), text.newest(_ELECTED)
    first, last = min(lines, key=lambda line: line.number), max(map(text.last_number, lines))
    if not (lost and won and lost[-1].number < last < won[-1].number):
        return False
    leader_changes = [
        line
        for line in text.lines
        if _LOST.search(line.full_text) or _ELECTED.search(line.full_text)
    ]
    before = [line.full_text for line in leader_changes if line.number < first.number]
    unnoticed = (
        0 < text.age(first) - text.age(lost[-1]) < _LEADER_LOSS_DELAY_SECONDS
        and text.age(lost[-1]) > _REQUEST_TIMEOUT_SECONDS
    )
    return unnoticed or lost[-1].number < first.number or "lost leader" in "".join(before[-1:])


def before_restart(lines: Sequence[SeenLine], text: PastedText) -> bool:
    """Return whether there are only a few lines, and the member has since restarted and served."""
    return (
        _are_few(lines, text)
        and max(map(text.last_number, lines)) < text.start_line_number < text.serving_line_number
    )


def within_log(lines: Sequence[SeenLine], text: PastedText) -> bool:
    """Return whether the server log starts before the lines end.

    Users often paste a client's error above the log.
    """
    last = max(map(text.last_number, lines))
    return any(line.number < last for line in text.lines if _SERVER_LINE.match(line.full_text))


def crash_recurred(lines: Sequence[SeenLine], text: PastedText) -> bool:
    """Return whether a crash recurred recently, after the member had served in between.

    In that case, another successful start does not prove a recovery.
    """
    first, last = min(line.number for line in lines), max(lines, key=text.last_number)
    between = any(first < line.number < text.last_number(last) for line in text.served)
    return between and text.age_of_last(last) < _STABLE_SECONDS


def etcd_runs_after(lines: Sequence[SeenLine], text: PastedText) -> bool:
    """Return whether any member runs after the lines. A filtered log does not show which one."""
    return any(
        text.follows(line, lines) for line in text.lines if _ETCD_RUNNING.search(line.full_text)
    )


def during_shutdown_transfer(lines: Sequence[SeenLine], text: PastedText) -> bool:
    """Return whether the lines end in a leadership transfer cut short by this member's shutdown."""
    return any(
        "MsgTimeoutNow" in transfer.full_text
        and transfer.number
        < max(map(text.last_number, lines))
        < stop.number
        < transfer.number + _ELECTION_LINES
        for transfer, stop in pairwise(text.newest(_TRANSFER_OR_STOP))
    )


def is_outlasted(lines: Sequence[SeenLine], by: Sequence[SeenLine], text: PastedText) -> bool:
    """Return whether ``by`` continues well after ``lines``, or after only a few such lines."""
    if max(map(text.last_number, by)) < max(map(text.last_number, lines)):
        return False
    ended = min(map(text.age_of_last, lines))
    return _are_few(lines, text) or ended > min(map(text.age_of_last, by)) + _LOG_REPEAT_SECONDS


def _are_few(lines: Sequence[SeenLine], text: PastedText) -> bool:
    return (
        sum(text.counts[signature] for signature in {line.signature for line in lines})
        <= _FEW_LINES
    )
