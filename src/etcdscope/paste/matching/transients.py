"""Tells a moment's slowness from a cause, by the order and the times of a member's log.

Requests wait during every election, and a busy host delays a heartbeat now and then. Such lines
must not hide the dead peer or the lost leader beside them.
"""

from collections.abc import Sequence
from itertools import pairwise
from typing import Final

from etcdscope.model.records import replace
from etcdscope.model.regex import regex
from etcdscope.paste.reading.chronology import form_of, time_of
from etcdscope.paste.reading.evidence import PastedText, SeenLine

# etcd gives a request up after 5 s and two election timeouts (server/config/config.go), and only
# then logs it. k3s and RKE2 have the longest usual election timeout, 5 s.
_WAITS: Final = 15.0
# Reads wait at once; the member gives its leader up within two election timeouts.
_NOTICES: Final = 10.0
# A member that cannot reach a peer says so every 4 or 5 s.
_REPEATS: Final = 5.0
_FEW: Final = 4  # lines: the leader writes one for each follower
_ELECTED: Final = regex(r"elected leader \w+ at term|changed leader from")
_LOST: Final = regex(r"lost leader \w+ at term|changed leader from")
_HANDOVER_OR_STOP: Final = regex(r"received (?:MsgTimeoutNow|(?:\w++ )?signal)")
_ONE_ELECTION: Final = 30  # lines
_LINK: Final = regex(
    r"^peer (?:\w+ )?became (?:in)?active|^removed (?:remote )?peer| elected leader "
)
_PEER: Final = regex(r"(?:peer-id=|peer |elected leader )([0-9a-f]{8,16})\b")
_NEWS: Final = regex(rf"{_LINK.pattern}|^established (?:a )?TCP")
_LETS_GO: Final = regex(r"^stopped (?:remote )?peer")
_ID: Final = regex(r"\b[0-9a-f]{8,16}\b")
# While a peer is unwell the prober says so every 5 s (rafthttp/probing_status.go).
PROBER: Final = regex(r"prober detected unhealthy status|health check for peer")
# The prober repeats its last error until its next probe succeeds.
_STALE: Final = 35.0
# A peer that is refused tries again ten times a second (rafthttp/stream.go).
_REFUSED: Final = regex(r"^rejected connection(?! on client)|ID mismatch|TCP streaming conn")
_OF_A_PEER: Final = regex(r" on peer endpoint|ID mismatch")
_CONNECTS: Final = regex(r"^peer (?:\w+ )?became active|^updated? member ")
_REDIAL: Final = 0.1  # seconds
_OF_A_SERVER: Final = regex(
    r"Running: |etcd Version: |Starting (?:k3s|rke2) v|.{0,40}Starting etcd setup"
    r"|.{0,120}? local-member-id="
)
_RUNS: Final = regex(
    r"^(?:ready to serve|published |finished scheduled compaction|slow fdatasync|sync duration"
    r"|alarm |lost (?:the )?TCP)|took too long| is healthy: |[|│] ++true ++[|│]"
)
_WAS_REMOVED: Final = regex(r"reject.{0,80}(?:it was removed|from removed member)")
_REMOVAL: Final = regex(r"^removed (?:member|(?:remote )?peer) ")
_CHOSEN: Final = 8  # so few lines somebody has picked
_PROVEN: Final = 600.0  # seconds without a crash
_FLOOD: Final = 200  # lines


def of_peers_still_lost(lines: Sequence[SeenLine], text: PastedText) -> list[SeenLine]:
    """Return the lines without those about a peer that is active again, leads or was removed."""
    newest = {one: line for line in text.newest(_LINK) for one in _PEER.findall(line.whole)[:1]}
    back = {one: line for one, line in newest.items() if "became inactive" not in line.whole}

    def is_past(line: SeenLine) -> bool:
        since = (back[one] for one in _ID.findall(line.whole) if one in back)
        if PROBER.search(line.whole):
            return any(_ended(line, active, text) for active in since)
        return any(line.number < active.number for active in since)

    return [line for line in lines if not is_past(line)]


def never_back(lines: Sequence[SeenLine], text: PastedText) -> list[SeenLine]:
    """Return the lines about peers of which the last news in this run is that they are gone."""
    news = {one: line for line in text.newest(_NEWS) for one in _PEER.findall(line.whole)[:1]}
    lost = {one: line for one, line in news.items() if "became inactive" in line.whole}
    since = max([text.started_at, *(line.number for line in text.newest(_LETS_GO))])
    gone = {one for one, line in lost.items() if line.number > since and not line.while_stopping}
    return [line for line in lines if gone.intersection(_ID.findall(line.whole))]


def _ended(line: SeenLine, active: SeenLine, text: PastedText) -> bool:
    return text.last(line) < active.number or 0 < text.age(active) - text.silent_for(line) < _STALE


def at_the_pace_of_dials(lines: Sequence[SeenLine], *, of_one_stream: bool = False) -> bool:
    """Return whether several follow each other at the pace at which a peer dials.

    Lines that come all at once do not: a member that was paused works off what has waited.
    """
    times = [time for one in lines if (time := time_of(one.raw.encode()))]
    times = sorted(one for one in times if form_of(one) == form_of(times[0]))
    gaps = [(b - a).total_seconds() for a, b in pairwise(times)]
    if not any(one.microsecond for one in times):
        return gaps.count(0) >= _FEW and 1 in gaps
    gaps += [a + b for a, b in pairwise(gaps)]  # two may dial in turn
    least = _REDIAL * (0.8 if of_one_stream else 0.2)
    return any(least < one < 1.5 * _REDIAL for one in gaps)


def ended_by_reconnecting(lines: Sequence[SeenLine], text: PastedText) -> bool:
    """Return whether members refused each other all the time, until one connected or moved."""
    refusals = [one for one in lines if _REFUSED.search(one.whole)]
    others = [replace(one, number=text.last(one)) for one in lines if one not in refusals]
    active = text.newest(_CONNECTS)
    if not active or of_peers_still_lost(others, text):
        return False
    of_peers = all(_OF_A_PEER.search(one.whole) for one in refusals)
    # A tail may begin with the last few; of a flood only the first are kept.
    tail = of_peers and any(one.number == 1 for one in refusals)
    flood = of_peers and any(text.count(one) >= _FLOOD for one in refusals)
    paced = (tail or not _few(refusals, text)) and at_the_pace_of_dials(refusals)
    often = not refusals or flood or paced
    return often and text.follows(active[-1], refusals or lines)


def followed_by(signs: Sequence[str], lines: Sequence[SeenLine], text: PastedText) -> bool:
    """Return whether a line that fits one of these patterns comes after all of them."""
    return any(text.follows(one, lines) for sign in signs for one in text.newest(regex(sign)))


def at_removal(lines: Sequence[SeenLine], text: PastedText) -> bool:
    """Return whether a member was refused only as it was removed: that is how it learns of it."""
    if not all(_WAS_REMOVED.match(one.whole) for one in lines):
        return False
    last = min(map(text.silent_for, lines))
    if any(abs(text.age(one) - last) < _REPEATS for one in text.served):
        return False  # --force-new-cluster removes members as etcd starts
    return any(0 < text.age(one) < last + _REPEATS for one in text.newest(_REMOVAL))


def hides_recoveries(text: PastedText) -> bool:
    """Return whether it is a log without the level info, at which etcd says that all is well."""
    levels = [one.parsed.level for one in text.lines if one.parsed.stamp and " N | " not in one.raw]
    return levels.count("warn") > _CHOSEN and "info" not in levels


def around_election(lines: Sequence[SeenLine], text: PastedText) -> bool:
    """Return whether all were written while one leader was replaced by the next."""
    lost, won = text.newest(_LOST), text.newest(_ELECTED)
    if not (lost and won) or won[-1].number < lost[-1].number:
        return False
    began, ended = max(map(text.age, lines)), min(map(text.silent_for, lines))
    if not (began or text.age(won[-1])):  # no times
        return _few(lines, text)
    return began - _WAITS <= text.age(won[-1]) <= ended + _WAITS


def while_leaderless(lines: Sequence[SeenLine], text: PastedText) -> bool:
    """Return whether they began as a leader was lost, and ended before the last was elected."""
    lost, won = text.newest(_LOST), text.newest(_ELECTED)
    first, last = min(lines, key=lambda line: line.number), max(map(text.last, lines))
    if not (lost and won and lost[-1].number < last < won[-1].number):
        return False
    turns = [one for one in text.lines if _LOST.search(one.whole) or _ELECTED.search(one.whole)]
    before = [one.whole for one in turns if one.number < first.number]
    unnoticed = 0 < text.age(first) - text.age(lost[-1]) < _NOTICES and text.age(lost[-1]) > _WAITS
    return unnoticed or lost[-1].number < first.number or "lost leader" in "".join(before[-1:])


def before_restart(lines: Sequence[SeenLine], text: PastedText) -> bool:
    """Return whether these are a few, and the member has started and served since."""
    return _few(lines, text) and max(map(text.last, lines)) < text.started_at < text.serves_since


def within_log(lines: Sequence[SeenLine], text: PastedText) -> bool:
    """Return whether the log began before them: people paste a client's error above it."""
    last = max(map(text.last, lines))
    return any(one.number < last for one in text.lines if _OF_A_SERVER.match(one.whole))


def came_back(lines: Sequence[SeenLine], text: PastedText) -> bool:
    """Return whether the member served between them, and lately: another start proves nothing."""
    first, last = min(line.number for line in lines), max(lines, key=text.last)
    between = any(first < one.number < text.last(last) for one in text.served)
    return between and text.silent_for(last) < _PROVEN


def runs_after(lines: Sequence[SeenLine], text: PastedText) -> bool:
    """Return whether some member works after them. A filtered log does not show which one."""
    return any(text.follows(one, lines) for one in text.lines if _RUNS.search(one.whole))


def at_last_handover(lines: Sequence[SeenLine], text: PastedText) -> bool:
    """Return whether they end with a handover that this member's own shutdown cut short."""
    return any(
        "MsgTimeoutNow" in asked.whole
        and asked.number < max(map(text.last, lines)) < stop.number < asked.number + _ONE_ELECTION
        for asked, stop in pairwise(text.newest(_HANDOVER_OR_STOP))
    )


def outlasted(lines: Sequence[SeenLine], by: Sequence[SeenLine], text: PastedText) -> bool:
    """Return whether the others go on after these have ended, or after only a few of these."""
    if max(map(text.last, by)) < max(map(text.last, lines)):
        return False
    ended = min(map(text.silent_for, lines))
    return _few(lines, text) or ended > min(map(text.silent_for, by)) + _REPEATS


def _few(lines: Sequence[SeenLine], text: PastedText) -> bool:
    return sum(text.counts[one] for one in {line.signature for line in lines}) <= _FEW
