"""Lowers the rank of troubles that are over, long ago, or outlasted by another."""

from operator import attrgetter
from typing import Final

from etcdscope.model.logs import ENDING
from etcdscope.model.records import replace
from etcdscope.model.regex import regex
from etcdscope.paste.matching.situations import match_in
from etcdscope.paste.matching.transients import (
    PROBER,
    around_election,
    at_last_handover,
    at_removal,
    before_restart,
    came_back,
    ended_by_reconnecting,
    followed_by,
    never_back,
    of_peers_still_lost,
    outlasted,
    runs_after,
    while_leaderless,
    within_log,
)
from etcdscope.paste.ranking.ranks import (
    CONSEQUENCE,
    HARMLESS,
    LASTING,
    OFTEN,
    PASSED,
    WORTH,
    Trouble,
)
from etcdscope.paste.reading.evidence import PastedText
from etcdscope.paste.reading.narration import narrated
from etcdscope.reference.entries import (
    SituationEntry,
)

# Fewer lines are a choice of the one who pastes them, perhaps from several hosts and days.
_WHOLE_LOG: Final = 100
_LONG_AGO: Final = 900.0  # seconds
_OUTLIVED: Final = 3 * 86_400.0  # seconds; a member that still crashes logs that every few minutes
_FADES: Final = 30
# A peer that is refused tries again ten times a second (rafthttp/stream.go).
_FELL_SILENT: Final = 20.0  # seconds
_PROBER_SILENT: Final = 15.0  # seconds
_VOTE_IGNORED: Final = "lease is not expired"  # it comes again within two election timeouts
# etcd refuses such a change because of another trouble, which its whole log shows too.
_REFUSAL: Final = regex(r"rejecting member (?:add|remove|promote)")
# A member announces itself, or replays a change of members that was refused long ago.
_AT_START: Final = regex("^failed to publish local member|^publish error|shouldApplyV3=false")
_CRASH, _CANNOT_RUN = 74, 90


def as_of_now(found: list[Trouble], evidence: PastedText) -> list[Trouble]:
    """Return the troubles with the ranks that they have at the end of the text."""
    found = [one._replace(rank=PASSED) if _mended(one, evidence) else one for one in found]
    found = [_unless_one_is_missing(one, evidence) for one in found]
    if evidence.total > _WHOLE_LOG:
        found = [_aged(_by_peer(one, evidence), evidence) for one in found]
    found = [_unless_outlived(one, evidence) for one in found]
    return [_in_its_time(one, found, evidence) for one in found]


def _mended(trouble: Trouble, evidence: PastedText) -> bool:
    """Return whether it kept etcd from serving or a peer from connecting, and that now works."""
    entry = trouble.entry
    ends = () if isinstance(entry, SituationEntry) else entry.over  # a match has read them
    if followed_by(ends, trouble.lines, evidence) or at_removal(trouble.lines, evidence):
        return True
    refuses = (entry.course == "repeats" or entry.common) and trouble.rank >= HARMLESS
    if refuses and ended_by_reconnecting(trouble.lines, evidence):
        return True
    if max(map(evidence.last, trouble.lines)) >= evidence.serves_since:
        return False
    return _ended_a_run(trouble, evidence) or _delayed_a_start(trouble, evidence)


def _ended_a_run(trouble: Trouble, evidence: PastedText) -> bool:
    """Return whether an earlier run ended with it, and it is no crash that keeps coming back."""
    last = max(trouble.lines, key=evidence.last)
    if 0 < evidence.started_at <= evidence.last(last):  # etcd runs on with it
        return False
    if last.parsed.level in ENDING:
        own = trouble.rank >= _CRASH or within_log(trouble.lines, evidence)
        return own and not came_back(trouble.lines, evidence)
    return trouble.rank >= (_CANNOT_RUN if last.parsed.level else _CRASH)


def _delayed_a_start(trouble: Trouble, evidence: PastedText) -> bool:
    """Return whether it only says that the member did not serve yet."""
    entry, lines = trouble.entry, trouble.lines
    if entry.course == "at-start" or all(_AT_START.search(one.whole) for one in lines):
        return True
    between_runs = max(map(evidence.last, lines)) < evidence.started_at
    light = entry.common and trouble.rank < WORTH and between_runs
    return (light or trouble.is_vague) and within_log(lines, evidence)


def _unless_one_is_missing(trouble: Trouble, evidence: PastedText) -> Trouble:
    """Let one peer's return not end the loss of another."""
    entry = trouble.entry
    if not (isinstance(entry, SituationEntry) and entry.of_one_peer and trouble.rank == PASSED):
        return trouble
    lines = never_back(trouble.lines, evidence)
    return Trouble(entry.rank, match_in(trouble.what.name, lines), lines) if lines else trouble


def _by_peer(trouble: Trouble, evidence: PastedText) -> Trouble:
    """Blame no peer that is back: who restarts that one may lose the quorum."""
    if not (isinstance(entry := trouble.entry, SituationEntry) and entry.of_one_peer):
        return trouble
    lines = of_peers_still_lost(trouble.lines, evidence)
    if not lines:
        return trouble._replace(rank=PASSED)
    # How the peer fails now, not how it first did.
    lines = sorted(
        (replace(one, number=evidence.last(one)) for one in lines), key=attrgetter("number")
    )
    return trouble._replace(what=match_in(trouble.what.name, lines), lines=lines)


def _aged(trouble: Trouble, evidence: PastedText) -> Trouble:
    """Let last night's hiccup weigh less than what goes on at the end of the log."""
    repeats = trouble.entry.course == "repeats"
    if trouble.rank < HARMLESS or (trouble.rank >= LASTING and not repeats):
        return trouble
    last = max(trouble.lines, key=evidence.last)
    ago = evidence.silent_for(last)
    if repeats and ago > _FELL_SILENT and max(map(evidence.count, trouble.lines)) >= OFTEN:
        return trouble._replace(rank=HARMLESS, ago=ago)
    if ago > _PROBER_SILENT and (PROBER.search(last.whole) or _VOTE_IGNORED in last.whole):
        return trouble._replace(rank=HARMLESS, ago=ago)
    if _REFUSAL.search(last.whole):
        trouble = trouble._replace(rank=min(trouble.rank, CONSEQUENCE))
    if ago < _LONG_AGO:
        return trouble
    return trouble._replace(rank=max(trouble.rank - _FADES, HARMLESS), ago=ago)


def _unless_outlived(trouble: Trouble, evidence: PastedText) -> Trouble:
    """Let a crash of last month weigh less than what a running etcd has logged since."""
    crashes = [line for line in trouble.lines if line.parsed.level in ENDING]
    if trouble.rank < _CRASH or not (crashes and runs_after(trouble.lines, evidence)):
        return trouble
    if evidence.parts or narrated(evidence):  # the lines may be those of two members
        return trouble
    ago = min(filter(None, map(evidence.silent_for, trouble.lines)), default=0)
    return trouble._replace(rank=WORTH, ago=ago) if ago > _OUTLIVED else trouble


def _in_its_time(trouble: Trouble, found: list[Trouble], evidence: PastedText) -> Trouble:
    """Let a moment's slowness yield to the election that caused it, and to what outlasts it."""
    course = trouble.entry.course
    if course in ("waits", "lasts") and at_last_handover(trouble.lines, evidence):
        return trouble._replace(rank=min(trouble.rank, PASSED))
    if course == "passes" and any(_drowns(one, trouble, evidence) for one in found):
        return trouble._replace(rank=min(trouble.rank, HARMLESS))
    if course not in ("waits", "stalls"):
        return trouble
    over = (while_leaderless, before_restart) if course == "waits" else ()
    if any(test(trouble.lines, evidence) for test in over):
        return trouble._replace(rank=min(trouble.rank, PASSED))
    if course == "waits" and around_election(trouble.lines, evidence):
        return trouble._replace(rank=min(trouble.rank, HARMLESS))
    later = (
        one.rank
        for one in found
        if one.entry.course == "lasts"
        and one.rank > CONSEQUENCE
        and outlasted(trouble.lines, one.lines, evidence)
    )
    return trouble._replace(rank=min(trouble.rank, max(later, default=trouble.rank + 1) - 1))


def _drowns(one: Trouble, other: Trouble, evidence: PastedText) -> bool:
    """Return whether a trouble has far more lines than another, and goes on well after it."""
    after = max(map(evidence.last, one.lines)) - max(map(evidence.last, other.lines))
    more = one.times(evidence) >= 2 * other.times(evidence)
    return one.rank > HARMLESS and more and after >= OFTEN
