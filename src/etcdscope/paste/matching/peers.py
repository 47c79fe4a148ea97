"""Checks what a member's log shows of its peers and of their elections."""

from collections import Counter
from collections.abc import Callable, Mapping
from typing import Final

from etcdscope.etcd.logs.quantities import duration
from etcdscope.model.formatting import listed
from etcdscope.model.regex import regex
from etcdscope.paste.matching.transients import PROBER, at_the_pace_of_dials, of_peers_still_lost
from etcdscope.paste.reading.evidence import VOTERS, PastedText

_MISSING: Final = regex(r"member=\{ID:(\w+) RaftAttributes:\{PeerURLs:\[([^\]\s]+)")
_RECOVERED: Final = regex(r"recovered-remote-peer-id=(\w+) recovered-remote-peer-urls=([^\s,]+)")
_SELF: Final = regex(r"local-member-id=(\w+)")
_PEER: Final = regex(r"remote-peer-id=(\w+)")
_UNREACHED: Final = ("no route to host", "i/o timeout")
_WON: Final = regex(r"(?:became leader|elected leader \w+|leader from \w+ to \w+) at term (\d+)")
_ELECTS: Final = regex(r"is starting a new election|sent Msg(?:Pre)?Vote request")
_STANDS: Final = regex(r"is starting a new election")
_STEPS_DOWN: Final = regex(r"since quorum is not active")
_ASKED: Final = regex(r"received MsgTimeoutNow")
_ASKS: Final = regex(r"^leadership transfer finished|finished leadership transfer")
_FOLLOWS: Final = regex(r"elected leader|changed leader from")
_SUCCESSION: Final = regex(
    r"lost leader (?P<lost>\w+)|elected leader (?P<won>\w+)"
    r"|changed leader from (?P<old>\w+) to (?P<new>\w+)"
)
_PEER_DIALLED: Final = regex(
    r"dial tcp (\S+:2380): (?:\w+: )?(no route to host|connection refused|i/o timeout)"
)
_LEADERSHIP: Final = regex(r"(?:lost|elected|changed) leader |(?i:no leader)")
_OLD_REQUEST: Final = regex(r"etcdserver: leader changed|due to previous leader failure")
_INACTIVE: Final = regex(r"^peer (?:became inactive.*?peer-id=(\w+)|(\w+) became inactive)")
_REMOVED: Final = regex(r"^removed (?:remote peer .*?peer-id=|peer )(\w+)")
_STREAM_ENDS: Final = regex(r"(?:closed(?: an existing)?|lost(?: the)?) TCP streaming")
_REPLACED: Final = regex(r"^closed .{0,200}?peer(?:-id=| )([0-9a-f]{8,16})\b")
_STILL: Final = 60.0  # seconds
_ONE_ROUND: Final = 6.0  # seconds in which the prober names all peers that it misses
_PLANNED: Final = regex(r"^starting an etcd server|^etcd Version: |MsgTimeoutNow")
_ACTIVE: Final = regex(r"peer (?:became active peer-id=(\w+)|(\w+) became active)")
_OUR_CLUSTER: Final = regex(r"(?:local-member-cluster-id|, local)=(\w+)")
# A peer and its cluster, as this member calls it and as it calls itself: the two IDs may differ.
_FOREIGN: Final = (
    regex(r"(?:remote-peer-id=|peer\[|remote\[)(\w+)(?: remote-peer-cluster-id|\])=(\w+)"),
    regex(r"remote-peer-server-name=(\w++) .{0,200}?remote-peer-cluster-id=(\w+)"),
)
_UPDATED: Final = regex(r"^updated member (?:.{0,160}?peer-id=)?([0-9a-f]{8,16})\b")
_REFUSES: Final = regex(
    r"^(?P<who>\w++) \[logterm: \d++, index: (?P<high>\d{1,19}), vote: 0\] rejected MsgVote from"
    r" (?P<winner>\w++) \[logterm: \d++, index: (?P<low>\d{1,19})\] at term (?P<term>\d++)"
)
_DROPS_ENTRIES: Final = regex(r"found conflict at index|unstable entries|restored snapshot")
_IN_FLIGHT: Final = 20  # entries
_CHOSEN: Final = 40  # of fewer lines, somebody may have left those out
_CATCHES_UP: Final = 1.0  # seconds
_LATELY: Final = 600.0  # seconds
# A member that stops in order forgets its peers before it closes its port (rafthttp/transport.go).
_SHUTS_DOWN: Final = regex(r"peer (\w+) failed to find local node")
_ONE_RESTART: Final = 10.0  # seconds: Bitnami's script starts etcd three times
_AT_ONCE: Final = 10  # lines
_MANY, _ALL_THE_TIME = 3, 50


def _returned_members(evidence: PastedText) -> Mapping[str, str] | None:
    """Agree if the list has a member that was removed once.

    Two members have the same peer URL, or one that only the new store knows cannot be reached. In
    a young cluster the old store lacks all members: that is normal.
    """
    text = "\n".join(line.whole for line in evidence.last_start or evidence.lines)
    owners: dict[str, set[str]] = {}
    for member, url in (*_MISSING.findall(text), *_RECOVERED.findall(text)):
        owners.setdefault(url, set()).add(member)
    twice = [url for url, members in owners.items() if len(members) > 1]
    if twice:
        return {"url": twice[0]}
    missing = dict(_MISSING.findall(text))
    recovered = {member for member, _ in _RECOVERED.findall(text)}
    young = missing.keys() & set(_SELF.findall(text)) or missing.keys() == recovered
    silent = [one.whole for one in evidence.lines if any(why in one.whole for why in _UNREACHED)]
    gone = [missing[one] for whole in silent for one in _PEER.findall(whole) if one in missing]
    return {"gone": gone[0]} if gone and not young else None


def _failed_elections(evidence: PastedText) -> Mapping[str, str] | None:
    """Disagree if the last election has a winner, and no leader was lost: as at each start."""
    running = [line for line in evidence.lines if not line.while_stopping]
    began, won = (
        max((evidence.last(line) for line in running if sign.search(line.whole)), default=0)
        for sign in (_ELECTS, _WON)
    )
    lost = any("lost leader" in line.whole for line in running)
    failed = began > won or (lost and not _only_handovers(evidence))
    return _unreached(evidence) if failed else None


def _only_handovers(evidence: PastedText) -> bool:
    """Return whether, since its first leader, the member stood only when a leader asked it to."""
    first = next((line.number for line in evidence.lines if _WON.search(line.whole)), 0)
    founding = sum(line.number < first for line in evidence.lines if _STANDS.search(line.whole))
    asked = evidence.times(_ASKED)
    rounds = evidence.times(_STANDS) - min(founding, 1)
    handed_over = asked or evidence.times(_ASKS)
    return bool(handed_over) and rounds <= asked and not evidence.times(_STEPS_DOWN)


def _unreached(evidence: PastedText) -> Mapping[str, str]:
    """Return the peers that refuse connections, and the silent ones, as of lately."""
    first = (line for line in evidence.lines if _PEER_DIALLED.search(line.whole))
    recent = (
        one for one in (*first, *evidence.newest(_PEER_DIALLED)) if evidence.age(one) < _STILL
    )
    errors = dict(one for line in recent for one in _PEER_DIALLED.findall(line.whole))
    refusing = {peer for peer, why in errors.items() if why not in _UNREACHED}
    groups = {"refusing": refusing, "silent": errors.keys() - refusing}
    return {name: listed(sorted(peers)) for name, peers in groups.items() if peers}


def _several_peers(evidence: PastedText) -> Mapping[str, str] | None:
    """Agree if the prober still misses two or more peers of one member."""
    probes = [one for one in evidence.lines if PROBER.search(one.whole)]
    probes = of_peers_still_lost(probes, evidence)
    last = min(map(evidence.age, probes), default=0)
    within = min(_STILL, last + _ONE_ROUND) if evidence.total > _CHOSEN else _STILL
    lost = [one.whole for one in probes if evidence.age(one) < within]
    peers = {peer for one in lost for peer, _ in _PEER_DIALLED.findall(one)}
    writers = set(_SELF.findall("\n".join(lost)))
    return {"peers": listed(sorted(peers))} if len(writers) <= 1 < len(peers) else None


def _never_met(evidence: PastedText) -> Mapping[str, str] | None:
    """Agree if the prober still misses a peer that has never been active."""
    met = {"".join(one) for line in evidence.lines for one in _ACTIVE.findall(line.whole)}
    probes = (one.whole for one in evidence.newest(PROBER) if evidence.age(one) < _STILL)
    missed = {peer for one in probes for peer in _PEER.findall(one)} - met
    return {"id": min(missed)} if missed else None


def _new_leader(evidence: PastedText) -> Mapping[str, str] | None:
    """Agree if the last leader that was lost has a successor, and no handover explains that."""
    old, new, elected = "", "", 0
    for line in evidence.newest(_SUCCESSION):
        if found := _SUCCESSION.search(line.whole):
            old, new = found["lost"] or found["old"] or old, found["won"] or found["new"] or ""
            elected = line.number
    handed_over = any("MsgTimeoutNow" in line.whole for line in evidence.lines)
    if not old or new in ("", old) or handed_over or _stepped_down(old, evidence):
        return None
    after = (one for one in evidence.lines if 0 < one.number - elected < _AT_ONCE)
    stopped = any(old in _SHUTS_DOWN.findall(one.whole) for one in after)
    return {"old": old, "new": new} | ({"stopped": old} if stopped else {})


def _stepped_down(leader: str, evidence: PastedText) -> bool:
    return any(line.whole.startswith(leader) for line in evidence.newest(_STEPS_DOWN))


def _leaderless(evidence: PastedText) -> Mapping[str, str] | None:
    """Disagree if a leader was elected last, on request or while old requests still fail."""
    elected = any(_WON.search(line.whole) for line in evidence.newest(_LEADERSHIP)[-1:])
    return None if elected and (evidence.times(_OLD_REQUEST) or _only_handovers(evidence)) else {}


def _leader_has_less(evidence: PastedText) -> Mapping[str, str] | None:
    """Agree if it follows one whom it refused for a far shorter log, and has dropped no entry."""
    refusal = "".join(one.whole for one in evidence.newest(_REFUSES)[-1:])
    if not (found := _REFUSES.search(refusal)) or evidence.times(_DROPS_ENTRIES):
        return None
    elected = f"elected leader {found['winner']} at term {found['term']}"
    follows = any(one.whole.endswith(elected) for one in evidence.newest(_FOLLOWS))
    far = int(found["high"]) - int(found["low"]) > _IN_FLIGHT
    return found.groupdict() if follows and far and evidence.total > _CHOSEN else None


def _peers_flap(evidence: PastedText) -> Mapping[str, str] | None:
    """Agree if the same peer was lost several times of late; a rolling restart loses each once."""
    lost = (line for line in evidence.lines if _INACTIVE.search(line.whole))
    recent = (line for line in lost if not line.while_stopping and evidence.age(line) < _LATELY)
    times, stopped = Counter[str](), dict[str, float]()
    for line in recent:
        peer, age = "".join(_INACTIVE.findall(line.whole)[0]), evidence.age(line)
        in_order = _SHUTS_DOWN.search(line.whole)
        if in_order or not 0 < stopped.get(peer, 0) - age < _ONE_RESTART:
            times[peer] += 1
            stopped[peer] = age if in_order else 0
    removed = {one for line in evidence.lines for one in _REMOVED.findall(line.whole)}
    often = max((times[peer] for peer in times.keys() - removed), default=0)
    return {"times": f"at least {often}"} if often >= _MANY else None


def _stream_taken_in_turn(evidence: PastedText) -> Mapping[str, str] | None:
    """Agree if a stream ends several times a second. After a pause, those of all peers do once."""
    often = min(_ALL_THE_TIME, max(evidence.total // 15, 2))  # of a tail, or of a whole log
    ends = [one for one in evidence.lines if _STREAM_ENDS.match(one.whole)]
    ends = [one for one in ends if evidence.count(one) >= often and evidence.age(one) < _STILL]
    same = ([one for one in ends if one.whole == said] for said in {one.whole for one in ends})
    taken = [lines for lines in same if at_the_pace_of_dials(lines, of_one_stream=True)]
    newest = max((lines[-1].number for lines in taken), default=0)
    near = (one for one in ends if one.number > newest - _ALL_THE_TIME)
    ids = {found for one in near for found in _REPLACED.findall(one.whole)}
    if not taken or len(ids) > 1:
        return None
    return {"id": min(ids)} if ids else {}


def _many_leaders(evidence: PastedText) -> Mapping[str, str] | None:
    """Agree if there were several leaders more than starts and handovers explain."""
    terms = {found[1] for line in evidence.lines if (found := _WON.search(line.whole))}
    unplanned = evidence.times(_FOLLOWS) - evidence.times(_PLANNED)
    unplanned -= evidence.times(_SHUTS_DOWN)  # a third member sees no more of a handover
    return {} if min(len(terms), unplanned) >= _MANY else None


def _votes_in_vain(evidence: PastedText) -> Mapping[str, str] | None:
    """Agree if a peer asked for votes in vain more often than one election needs."""
    refused = (line for line in evidence.lines if "lease is not expired" in line.whole)
    return {} if max(map(evidence.count, refused), default=0) >= _MANY else None


def _stranger(evidence: PastedText) -> Mapping[str, str]:
    """Agree always, and say who is alone with its cluster ID if one member's log shows it."""
    start = evidence.started_at
    text = "\n".join(one.whole for one in evidence.lines if one.number > start)
    foreign = max((dict(pattern.findall(text)) for pattern in _FOREIGN), key=len)
    if len(set(_OUR_CLUSTER.findall(text))) != 1 or len(set(foreign.values())) != 1:
        return {}
    # The logs of several members may follow each other: the IDs must be this member's as well.
    ids = {"ours": _OUR_CLUSTER.findall(text)[0], "theirs": min(foreign.values())}
    if len(foreign) > 1:
        later = (one.whole for one in evidence.lines if evidence.last(one) > start)
        return {} if any(map(_ACTIVE.search, later)) else ids | {"agreeing": str(len(foreign))}
    friends = {"".join(one) for one in _ACTIVE.findall(text)} - foreign.keys()
    return ids | {"stranger": min(foreign), "friend": min(friends)} if friends else {}


def _own_removal(evidence: PastedText) -> Mapping[str, str] | None:
    """Agree if the member that was removed is the one that writes the log."""
    since = (one for one in evidence.lines if one.number > evidence.serves_since)
    logged = (one.parsed.fields for one in since if one.parsed.text == "removed member")
    own = any(one.get("local-member-id", "") == one.get("removed-remote-peer-id") for one in logged)
    return {} if own else None


def _removed_one_starts(evidence: PastedText) -> Mapping[str, str] | None:
    """Disagree if the member that had trouble starting is the one that refuses a removed peer."""
    starting, refusing = (
        {one for line in evidence.lines if words in line.whole for one in _SELF.findall(line.whole)}
        for words in ("failed to publish local member", " removed ")
    )
    return None if starting and starting <= refusing and evidence.total > _CHOSEN else {}


def _updated_learner(evidence: PastedText) -> Mapping[str, str] | None:
    """Agree if Raft's last configuration has a member as a learner whose URL was updated."""
    last = "".join(line.whole for line in evidence.newest(VOTERS)[-1:])
    learners = last.partition(" learners=(")[2].partition(")")[0].split()  # in decimal
    updated = (one for line in evidence.lines for one in _UPDATED.findall(line.whole))
    return next(({"member_id": one} for one in updated if str(int(one, 16)) in learners), None)


def _slow_probes(evidence: PastedText) -> Mapping[str, str] | None:
    """Agree if no clock differs by more than the round trip of the probe that has measured it."""
    probes = [line.parsed.fields for line in evidence.lines if "clock-drift" in line.parsed.fields]
    times = [
        [duration(str(one.get(name))) or 0 for name in ("clock-drift", "rtt")] for one in probes
    ]
    return {} if times and all(0 < drift < rtt for drift, rtt in times) else None


def _dials_itself(evidence: PastedText) -> Mapping[str, str] | None:
    """Agree if a connection came from the member that received it, and not only as it joined."""
    since = evidence.serves_since
    serving = min(map(evidence.silent_for, evidence.served), default=0)  # seconds
    later = (line for line in evidence.lines if evidence.last(line) > since)
    lines = (
        one.parsed.fields
        for one in later
        if not serving or evidence.silent_for(one) < serving - _CATCHES_UP
    )
    own = any(one.get("remote-peer-id-from", "") == one.get("local-member-id") for one in lines)
    return {} if own else None


CHECKS: Final[Mapping[str, Callable[[PastedText], Mapping[str, str] | None]]] = {
    "dials-itself": _dials_itself,
    "failed-elections": _failed_elections,
    "leader-has-less": _leader_has_less,
    "leaderless": _leaderless,
    "many-leaders": _many_leaders,
    "never-met": _never_met,
    "new-leader": _new_leader,
    "own-removal": _own_removal,
    "peers-flap": _peers_flap,
    "removed-one-starts": _removed_one_starts,
    "returned-members": _returned_members,
    "several-peers": _several_peers,
    "slow-probes": _slow_probes,
    "stranger": _stranger,
    "stream-taken-in-turn": _stream_taken_in_turn,
    "unreached": _unreached,
    "updated-learner": _updated_learner,
    "votes-in-vain": _votes_in_vain,
}
