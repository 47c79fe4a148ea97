"""Collects all troubles that a text shows, the cause first, and the lines that nobody knows."""

from collections.abc import Mapping
from operator import attrgetter
from typing import Final, cast

from etcdscope.etcd.logs.messages import OUT_OF_REACH, kind_of, recognise
from etcdscope.model.logs import SERIOUS, START_FAILED
from etcdscope.model.regex import regex
from etcdscope.paste.matching.entries import (
    Recognised,
    by_system,
    is_reason,
    of_any_connection,
    recognised,
)
from etcdscope.paste.matching.situations import Match, matches
from etcdscope.paste.ranking.ranks import CONSEQUENCE, HARMLESS, OFTEN, PASSED, Trouble
from etcdscope.paste.ranking.recency import as_of_now
from etcdscope.paste.reading.evidence import PastedText, SeenLine
from etcdscope.paste.reading.unrelated_lines import Bystander, bystanders
from etcdscope.reference import situations
from etcdscope.reference.entries import (
    ErrorEntry,
    MessageEntry,
    SituationEntry,
)

OF_BYSTANDER: Final = "other-program-fails"
# In longer texts, lines of level info are no trouble by themselves.
_SHORT: Final = 12
# Who pastes so few words asks about them, whoever wrote them.
_FEW_WORDS: Final = 12
# The same for an error of TLS or curl that stands alone: nothing says who had it.
_ERROR_ALONE: Final = regex(rb"(?:tls|x509|remote error): [^\n]*|curl: \(\d+\) (?s:.*)")
_ENDED: Final = "start-ended"  # "failed to start etcd", which systemd writes too
_ANY_TIMEOUT: Final = "context deadline exceeded"  # of equal troubles it says the least
_API: Final = regex(r":(?:644[34]|9345)\b")  # the API server, and the supervisor of RKE2
# The journal of k3s, or of a whole node, also has the failed connections of everything else.
_OTHER_PORT: Final = regex(r":(?:644[34]|7445|9345|1025\d|50000)\b|containerd\.sock")
_ETCD: Final = regex(r"/etcd\b|:23(?:79|80)\b")  # its image, its ports
# In a journal etcd 3.4 writes no levels: the line just before this one was fatal.
_EXITS, _LAST_WORDS = "ain process exited, code=exited, status=", 50


def troubles(evidence: PastedText) -> tuple[list[Trouble], list[SeenLine]]:
    """Return the troubles, the cause first, and the serious lines that none of them explains."""
    exact, general = _situations(evidence)
    if others := [one for one in exact if cast("SituationEntry", one.entry).elsewhere]:
        return others[:1], []
    entries, unknown = _entries(evidence, [one for one in exact if not one.is_vague])
    failing = _signatures([one for one in exact if one.is_vague])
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
    found = reason_first(_etcd_first(as_of_now(found, evidence)))
    found.sort(
        key=lambda t: (-t.weight, -t.former_rank, t.what.name == _ANY_TIMEOUT, t.lines[0].number)
    )
    return found, unexplained


def _lacks_its_error(trouble: Trouble) -> bool:
    """Return whether a light message was copied apart from the field that has its cause."""
    carries = isinstance(entry := trouble.entry, MessageEntry) and "error" in entry.fields
    return carries and trouble.rank < HARMLESS and all(one.is_prose for one in trouble.lines)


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
    return _as_situation(OF_BYSTANDER, trouble, program=program)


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


def _etcd_first(found: list[Trouble]) -> list[Trouble]:
    """Let no failed connection to the API server or a kubelet hide what etcd suffers."""
    foreign = list(filter(_is_of_another_service, found))
    own = [one for one in found if one not in foreign]
    if any(one.rank > HARMLESS and not one.is_vague for one in own):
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
    vague = max((one.rank for one in found if one.is_vague), default=0)
    why = max(filter(_says_why, found), key=lambda one: one.rank, default=None)
    return [one._replace(rank=max(one.rank, vague + 1)) if one is why else one for one in found]


def _says_why(trouble: Trouble) -> bool:
    if trouble.is_vague:
        return False
    if isinstance(what := trouble.what, Match) or what.table == "messages":
        return trouble.rank > CONSEQUENCE
    if trouble.entry.course == "passes" and not is_reason(what):
        return False
    if by_system(what):  # whoever waits for the API server is refused as well
        return trouble.rank > HARMLESS and not all(_API.search(one.whole) for one in trouble.lines)
    return trouble.rank > HARMLESS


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
        isinstance(entry, MessageEntry) and not entry.harmless and (entry.task or times >= OFTEN)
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
    if 2 * evidence.count(line) > evidence.total == evidence.last(line):  # it waits, to the end
        return True
    # k0s passes on at level info whatever etcd prints, also why it does not start.
    return "component=etcd" in line.raw and kind_of(recognise(line.parsed.text)[0]) == START_FAILED


def _signatures(found: list[Trouble]) -> set[bytes]:
    return {line.signature for one in found for line in one.lines}
