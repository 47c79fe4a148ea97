"""Collects all troubles that a text shows, the cause first, and the lines that nobody knows."""

from collections.abc import Mapping
from operator import attrgetter
from typing import Final, NamedTuple, cast

from etcdscope.etcd.logs.messages import OUT_OF_REACH, kind_of, recognise
from etcdscope.model.logs import ENDING, SERIOUS, START_FAILED
from etcdscope.model.records import replace
from etcdscope.model.regex import regex
from etcdscope.paste.aftermath import (
    PROBER,
    around_election,
    at_last_handover,
    before_restart,
    came_back,
    ended_by_reconnecting,
    never_back,
    of_peers_still_lost,
    outlasted,
    runs_after,
    while_leaderless,
    within_log,
)
from etcdscope.paste.bystanders import Bystander, bystanders
from etcdscope.paste.evidence import PastedText, SeenLine
from etcdscope.paste.narration import narrated
from etcdscope.paste.recognised import (
    Recognised,
    by_system,
    is_reason,
    of_any_connection,
    only_fails,
    recognised,
)
from etcdscope.paste.situations import Match, match_in, matches
from etcdscope.paste.variants import narrowed, variant_in
from etcdscope.reference import situations
from etcdscope.reference.entries import (
    Entry,
    ErrorEntry,
    MessageEntry,
    SituationEntry,
    TroubleEntry,
)

# The rank of a trouble that is over.
PASSED: Final = 13
# What ranks lower needs no action.
HARMLESS: Final = 20
# A lighter trouble than this is not worth a sentence beside the main one.
WORTH: Final = 30
# What every start writes. Who pastes more than such a line wants to know whether all is well.
EVERYDAY: Final = 8
# In longer texts, lines of level info are no trouble by themselves.
_SHORT: Final = 12
# Who pastes so few words asks about them, whoever wrote them.
_FEW_WORDS: Final = 12
# The same for an error of TLS or curl that stands alone: nothing says who had it.
_ERROR_ALONE: Final = regex(rb"(?:tls|x509|remote error): [^\n]*|curl: \(\d+\) (?s:.*)")
# Fewer lines are a choice of the one who pastes them, perhaps from several hosts and days.
_WHOLE_LOG: Final = 100
_LONG_AGO: Final = 900.0  # seconds
_OUTLIVED: Final = 3 * 86_400.0  # seconds; a member that still crashes logs that every few minutes
_FADES: Final = 30
# A peer that is refused tries again ten times a second (rafthttp/stream.go).
_OFTEN, _FELL_SILENT = 20, 20.0  # lines, seconds
_PROBER_SILENT: Final = 15.0  # seconds
_VOTE_IGNORED: Final = "lease is not expired"  # it comes again within two election timeouts
# etcd refuses such a change because of another trouble, which its whole log shows too.
_REFUSAL: Final = regex(r"rejecting member (?:add|remove|promote)")
_CONSEQUENCE: Final = 30
_ENDED: Final = "start-ended"  # "failed to start etcd", which systemd writes too
_ANY_TIMEOUT: Final = "context deadline exceeded"  # of equal troubles it says the least
_API: Final = regex(r":(?:644[34]|9345)\b")  # the API server, and the supervisor of RKE2
# The journal of k3s, or of a whole node, also has the failed connections of everything else.
_OTHER_PORT: Final = regex(r":(?:644[34]|7445|9345|1025\d|50000)\b|containerd\.sock")
_ETCD: Final = regex(r"/etcd\b|:23(?:79|80)\b")  # its image, its ports
# From this rank on a trouble may last without another line, as an alarm does.
_LASTING: Final = 80
# In a journal etcd 3.4 writes no levels: the line just before this one was fatal.
_EXITS, _LAST_WORDS = "ain process exited, code=exited, status=", 50
_DISCARDS: Final = frozenset({"@rejoin-remove", "@restore", "@restore-newest-data"})
# A member announces itself, or replays a change of members that was refused long ago.
_AT_START: Final = regex("^failed to publish local member|^publish error|shouldApplyV3=false")
_CRASH, _CANNOT_RUN = 74, 90


class Trouble(NamedTuple):
    """Something that the text shows: a situation, or an entry for a single line.

    ``ago``: seconds from its last line to the end of the log, if that is long.
    """

    rank: int
    what: Match | Recognised
    lines: list[SeenLine]
    ago: float = 0.0

    @property
    def entry(self) -> TroubleEntry:
        return situations()[self.what.name] if isinstance(self.what, Match) else self.what.entry

    @property
    def weight(self) -> int:
        """Return its rank. An outage that is over still comes before all that is harmless."""
        return HARMLESS - 1 if _was(self) >= _LASTING else self.rank

    @property
    def discards(self) -> bool:
        """Return whether its steps replace a member or restore."""
        entry = self.worded()[0]
        further = entry.several + entry.alone if isinstance(entry, SituationEntry) else ()
        return not _DISCARDS.isdisjoint(entry.steps + further)

    def times(self, evidence: PastedText) -> int:
        """Return how many lines of the whole text show it."""
        return sum(evidence.counts.get(one, 1) for one in _signatures([self]))

    def worded(self) -> tuple[Entry, Mapping[str, str]]:
        """Return the entry as its newest lines narrow it down, and the values for its sentences."""
        values = self.what.values if isinstance(self.what, Match) else {}
        newest = sorted(self.lines, key=lambda line: line.number, reverse=True)
        if found := variant_in(self.entry, (line.whole for line in newest)):
            return narrowed(self.entry, found[0]), {**values, **found[1]}
        return self.entry, values


def troubles(evidence: PastedText) -> tuple[list[Trouble], list[SeenLine]]:
    """Return the troubles, the cause first, and the serious lines that none of them explains."""
    exact, general = _situations(evidence)
    if others := [one for one in exact if cast("SituationEntry", one.entry).elsewhere]:
        return others[:1], []
    entries, unknown = _entries(evidence, [one for one in exact if not _is_vague(one)])
    failing = _signatures([one for one in exact if _is_vague(one)])
    entries = [t for t in entries if t.what.name != _ENDED or not _signatures([t]) <= failing]
    if any(isinstance(one.entry, ErrorEntry) for one in entries):
        entries = [one for one in entries if not _lacks_its_error(one)]
    known = _signatures([one for one in entries if one.rank >= HARMLESS])
    known |= _signatures([one for one in exact if one.rank < HARMLESS])
    found = [*exact, *entries, *(one for one in general if not _signatures([one]) <= known)]
    explained = _signatures(general + exact)
    unexplained = [line for line in unknown if line.signature not in explained]
    few = len(evidence.head.split()) <= _FEW_WORDS or _ERROR_ALONE.fullmatch(evidence.head.strip())
    if not (evidence.concerns_etcd or few):
        found = [one for one in found if not one.entry.common]
    if apart := bystanders(evidence):
        found = [_unless_of_bystander(one, apart) for one in found]
    found = [_unless_out_of_reach(one, evidence) for one in found]
    found = [one._replace(rank=PASSED) if _mended(one, evidence) else one for one in found]
    found = [_unless_one_is_missing(one, evidence) for one in found]
    if evidence.total > _WHOLE_LOG:
        found = [_aged(_by_peer(one, evidence), evidence) for one in found]
    found = [_unless_outlived(one, evidence) for one in found]
    found = [_in_its_time(one, found, evidence) for one in found]
    found = reason_first(_etcd_first(found))
    found.sort(key=lambda t: (-t.weight, -_was(t), t.what.name == _ANY_TIMEOUT, t.lines[0].number))
    return found, unexplained


def _lacks_its_error(trouble: Trouble) -> bool:
    """Return whether a light message was copied apart from the field that has its cause."""
    carries = isinstance(entry := trouble.entry, MessageEntry) and "error" in entry.fields
    return carries and trouble.rank < HARMLESS and all(one.is_prose for one in trouble.lines)


def _was(trouble: Trouble) -> int:
    """Return the rank that a trouble had before it was over."""
    what = trouble.what
    if trouble.rank != PASSED:
        return 0
    return situations()[what.name].rank if isinstance(what, Match) else what.rank


def _as_situation(name: str, trouble: Trouble, **values: str) -> Trouble:
    match = Match(name, tuple(trouble.lines), values)
    return Trouble(min(trouble.rank, situations()[name].rank), match, trouble.lines)


def _unless_of_bystander(trouble: Trouble, apart: Mapping[int, Bystander]) -> Trouble:
    """Blame etcd for no error that another program has met."""
    entry, what = trouble.entry, trouble.what
    if isinstance(entry, SituationEntry) and entry.of_bystander:
        return trouble
    anyones = entry.common or isinstance(entry, MessageEntry)
    anyones |= isinstance(what, Recognised) and of_any_connection(what)
    own = [
        line
        for line in trouble.lines
        if line.number not in apart or not (anyones or apart[line.number].unrelated)
    ]
    if own or trouble.rank < HARMLESS:
        return trouble._replace(lines=own or trouble.lines)
    program = apart[trouble.lines[0].number].program
    return _as_situation("other-program-fails", trouble, program=program)


def _unless_out_of_reach(trouble: Trouble, evidence: PastedText) -> Trouble:
    """Replace no member, and restore nothing, for files that the system only withholds."""
    if trouble.entry.common or not trouble.discards:
        return trouble
    last = max(trouble.lines, key=attrgetter("number"))
    # Go repeats the message of a panic without its error.
    before = (one for one in evidence.lines if one.number == last.number - 1)
    logged = next((one for one in before if one.parsed.text == last.parsed.text), last)
    why = OUT_OF_REACH.search(f"{last.whole} {logged.whole}")
    return _as_situation("files-out-of-reach", trouble, error=why[0]) if why else trouble


def _is_vague(trouble: Trouble) -> bool:
    """Return whether it says what fails and not why, as a situation or as a single error."""
    if isinstance(what := trouble.what, Match):
        return situations()[what.name].vague
    return only_fails(what)


def _etcd_first(found: list[Trouble]) -> list[Trouble]:
    """Let no failed connection to the API server or a kubelet hide what etcd suffers."""
    foreign = list(filter(_is_of_another_service, found))
    own = [one for one in found if one not in foreign]
    if any(one.rank > HARMLESS and not _is_vague(one) for one in own):
        foreign = [one._replace(rank=min(one.rank, HARMLESS)) for one in foreign]
    # A situation says more about its own lines than "connection refused" does.
    covered = _signatures([one for one in own if isinstance(one.what, Match)])
    return [*own, *(one for one in foreign if not _signatures([one]) <= covered)]


def _is_of_another_service(trouble: Trouble) -> bool:
    """Return whether it is an error of any connection, and none of its lines is about etcd's.

    A certificate that the API server's port refuses does count: etcd's have expired with it.
    """
    system = isinstance(what := trouble.what, Recognised) and by_system(what)
    texts = [line.whole for line in trouble.lines]
    return system and all(_OTHER_PORT.search(one) and not _ETCD.search(one) for one in texts)


def reason_first(found: list[Trouble]) -> list[Trouble]:
    """Let what says why outweigh "the client cannot reach etcd" and "the pod crashes".

    Ranks cannot do that: a symptom is often fatal for its program, and its cause only a warning.
    """
    vague = max((one.rank for one in found if _is_vague(one)), default=0)
    why = max(filter(_says_why, found), key=lambda one: one.rank, default=None)
    return [one._replace(rank=max(one.rank, vague + 1)) if one is why else one for one in found]


def _says_why(trouble: Trouble) -> bool:
    if _is_vague(trouble):
        return False
    if isinstance(what := trouble.what, Match) or what.table == "messages":
        return trouble.rank > _CONSEQUENCE
    if trouble.entry.course == "passes" and not is_reason(what):
        return False
    if by_system(what):  # whoever waits for the API server is refused as well
        return trouble.rank > HARMLESS and not all(_API.search(one.whole) for one in trouble.lines)
    return trouble.rank > HARMLESS


def _mended(trouble: Trouble, evidence: PastedText) -> bool:
    """Return whether it kept etcd from serving or a peer from connecting, and that now works."""
    entry = trouble.entry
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
    return (light or _is_vague(trouble)) and within_log(lines, evidence)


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
    if trouble.rank < HARMLESS or (trouble.rank >= _LASTING and not repeats):
        return trouble
    last = max(trouble.lines, key=evidence.last)
    ago = evidence.silent_for(last)
    if repeats and ago > _FELL_SILENT and max(map(evidence.count, trouble.lines)) >= _OFTEN:
        return trouble._replace(rank=HARMLESS, ago=ago)
    if ago > _PROBER_SILENT and (PROBER.search(last.whole) or _VOTE_IGNORED in last.whole):
        return trouble._replace(rank=HARMLESS, ago=ago)
    if _REFUSAL.search(last.whole):
        trouble = trouble._replace(rank=min(trouble.rank, _CONSEQUENCE))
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
        and one.rank > _CONSEQUENCE
        and outlasted(trouble.lines, one.lines, evidence)
    )
    return trouble._replace(rank=min(trouble.rank, max(later, default=trouble.rank + 1) - 1))


def _drowns(one: Trouble, other: Trouble, evidence: PastedText) -> bool:
    """Return whether a trouble has far more lines than another, and goes on well after it."""
    after = max(map(evidence.last, one.lines)) - max(map(evidence.last, other.lines))
    more = one.times(evidence) >= 2 * other.times(evidence)
    return one.rank > HARMLESS and more and after >= _OFTEN


def _situations(evidence: PastedText) -> tuple[list[Trouble], list[Trouble]]:
    """Return the situations, and apart those that an entry for the same line outdoes."""
    exact, general = list[Trouble](), list[Trouble]()
    for match in matches(evidence):
        entry = situations()[match.name]
        if entry.elsewhere and evidence.concerns_etcd:
            continue
        trouble = Trouble(PASSED if match.over else entry.rank, match, list(match.lines))
        (general if entry.general else exact).append(trouble)
    return exact, general


def _entries(evidence: PastedText, exact: list[Trouble]) -> tuple[list[Trouble], list[SeenLine]]:
    """Return the entries of all other lines, and the serious lines without one."""
    found, unknown = dict[str, Trouble](), list[SeenLine]()
    known = dict[bytes, Recognised | None]()
    exits = {line.number for line in evidence.lines if _EXITS in line.whole}
    covered = _signatures(exact)
    settled = _signatures([t for t in exact if cast("SituationEntry", t.entry).sure == "certain"])
    for line in evidence.lines:
        if line.signature in settled or not _matters(line, evidence):
            continue
        if line.signature not in known:
            known[line.signature] = recognised(line.parsed)
        entry = known[line.signature]
        if line.signature in covered and not (entry and is_reason(entry)):
            continue
        if entry:
            before = found.get(entry.name, Trouble(entry.rank, entry, []))
            rank = max(before.rank, entry.rank)  # a panic repeats a line of level info
            if line.number + 1 in exits and not line.parsed.level and rank > PASSED:
                rank = max(rank, _LAST_WORDS)
            found[entry.name] = before._replace(rank=rank, lines=[*before.lines, line])
        elif line.parsed.level in SERIOUS:
            unknown.append(line)
    return [one for one in found.values() if _stands_out(one, evidence)], unknown


def _stands_out(trouble: Trouble, evidence: PastedText) -> bool:
    """Return whether it is worth an answer: a light one if it repeats, or is most of the text."""
    times = trouble.times(evidence)
    entry = trouble.entry
    warns = (
        isinstance(entry, MessageEntry) and not entry.harmless and (entry.task or times >= _OFTEN)
    )
    return (
        trouble.rank >= HARMLESS
        or (warns and bool(entry.steps))
        or evidence.total <= max(_SHORT, 2 * times)
    )


def _matters(line: SeenLine, evidence: PastedText) -> bool:
    """Return whether a line may be a trouble by itself."""
    if line.while_stopping:
        return False
    if line.parsed.level not in ("info", "debug") or evidence.total <= _SHORT:
        return True
    # k0s passes on at level info whatever etcd prints, also why it does not start.
    return "component=etcd" in line.raw and kind_of(recognise(line.parsed.text)[0]) == START_FAILED


def _signatures(found: list[Trouble]) -> set[bytes]:
    return {line.signature for one in found for line in one.lines}
