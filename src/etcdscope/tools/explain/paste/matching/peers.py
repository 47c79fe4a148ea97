"""Checks a member's log for problems with peers and elections.

The known problems in ``core/reference/situations/`` refer to these checks by name. A check returns
None if it does not match. Otherwise it returns the values for the placeholders in the description
of the problem, which may be an empty mapping.

A line's age is the number of seconds from its timestamp to the end of the log.
"""

from collections import Counter
from collections.abc import Callable, Mapping
from typing import Final

from etcdscope.clients.etcd.logs.quantities import parse_go_duration
from etcdscope.model.text.formatting import join_with_and
from etcdscope.model.text.numbers import parse_uint
from etcdscope.model.text.regex import regex
from etcdscope.tools.explain.paste.matching.transients import (
    PROBER,
    drop_recovered_peers,
    matches_redial_rate,
)
from etcdscope.tools.explain.paste.reading.evidence import VOTERS, PastedText

_MISSING_MEMBER: Final = regex(r"member=\{ID:(\w+) RaftAttributes:\{PeerURLs:\[([^\]\s]+)")
_RECOVERED: Final = regex(r"recovered-remote-peer-id=(\w+) recovered-remote-peer-urls=([^\s,]+)")
_SELF: Final = regex(r"local-member-id=(\w+)")
_PEER: Final = regex(r"remote-peer-id=(\w+)")
_UNREACHABLE_ERRORS: Final = ("no route to host", "i/o timeout")
_ELECTION_WON: Final = regex(
    r"(?:became leader|elected leader \w+|leader from \w+ to \w+) at term (\d+)"
)
_ELECTION_ACTIVITY: Final = regex(r"is starting a new election|sent Msg(?:Pre)?Vote request")
_CAMPAIGN: Final = regex(r"is starting a new election")
_STEPS_DOWN: Final = regex(r"since quorum is not active")
_TRANSFER_RECEIVED: Final = regex(r"received MsgTimeoutNow")
_TRANSFER_FINISHED: Final = regex(r"^leadership transfer finished|finished leadership transfer")
_NEW_LEADER: Final = regex(r"elected leader|changed leader from")
_LEADER_CHANGE: Final = regex(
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
_CLOSED_STREAM_PEER: Final = regex(r"^closed .{0,200}?peer(?:-id=| )([0-9a-f]{8,16})\b")
_ONGOING_SECONDS: Final = 60.0
_PROBE_ROUND_SECONDS: Final = 6.0  # the prober logs every unreachable peer within this time
_PLANNED: Final = regex(r"^starting an etcd server|^etcd Version: |MsgTimeoutNow")
_ACTIVE: Final = regex(r"peer (?:became active peer-id=(\w+)|(\w+) became active)")
_OUR_CLUSTER: Final = regex(r"(?:local-member-cluster-id|, local)=(\w+)")
# A peer's ID and its cluster ID. The first pattern has the ID that this member expects, and the
# second has the ID that the peer reports. The two may differ.
_FOREIGN_CLUSTER: Final = (
    regex(r"(?:remote-peer-id=|peer\[|remote\[)(\w+)(?: remote-peer-cluster-id|\])=(\w+)"),
    regex(r"remote-peer-server-name=(\w++) .{0,200}?remote-peer-cluster-id=(\w+)"),
)
_UPDATED: Final = regex(r"^updated member (?:.{0,160}?peer-id=)?([0-9a-f]{8,16})\b")
_VOTE_REJECTED: Final = regex(
    r"^(?P<who>\w++) \[logterm: \d++, index: (?P<high>\d{1,19}), vote: 0\] rejected MsgVote from"
    r" (?P<winner>\w++) \[logterm: \d++, index: (?P<low>\d{1,19})\] at term (?P<term>\d++)"
)
_DROPS_ENTRIES: Final = regex(r"found conflict at index|unstable entries|restored snapshot")
_MAX_IN_FLIGHT_ENTRIES: Final = 20
_MAX_EXCERPT_LINES: Final = 40  # a shorter text may be an excerpt that omits relevant lines
_CATCH_UP_SECONDS: Final = 1.0
_RECENT_SECONDS: Final = 600.0
# In a graceful shutdown, a member drops its peers before it closes its port
# (rafthttp/transport.go).
_PEER_SHUTDOWN: Final = regex(r"peer (\w+) failed to find local node")
_RESTART_SECONDS: Final = 10.0  # Bitnami's script starts etcd three times
_RECONNECT_SECONDS: Final = 0.5  # a peer's state flips while its streams connect one by one
_NEARBY_LINES: Final = 10
_REPEAT_COUNT, _FLOOD_LINES = 3, 50


def _removed_members_returned(paste: PastedText) -> Mapping[str, str] | None:
    """Match if a removed member has reappeared in the member list.

    Either two members share a peer URL, or a member that exists only in the v3 store is
    unreachable. In a new cluster, it is normal for the v2 store to lack all members.
    """
    text = "\n".join(line.full_text for line in paste.last_start or paste.lines)
    members_by_url: dict[str, set[str]] = {}
    for member, url in (*_MISSING_MEMBER.findall(text), *_RECOVERED.findall(text)):
        members_by_url.setdefault(url, set()).add(member)
    duplicates = [url for url, members in members_by_url.items() if len(members) > 1]
    if duplicates:
        return {"url": duplicates[0]}
    missing = dict(_MISSING_MEMBER.findall(text))
    recovered = {member for member, _ in _RECOVERED.findall(text)}
    is_new_cluster = missing.keys() & set(_SELF.findall(text)) or missing.keys() == recovered
    failures = [
        line.full_text
        for line in paste.lines
        if any(error in line.full_text for error in _UNREACHABLE_ERRORS)
    ]
    unreachable_urls = [
        missing[peer] for message in failures for peer in _PEER.findall(message) if peer in missing
    ]
    return {"gone": unreachable_urls[0]} if unreachable_urls and not is_new_cluster else None


def _failed_elections(paste: PastedText) -> Mapping[str, str] | None:
    """Match if the last election has no winner, or a leader was lost without a transfer."""
    running = [line for line in paste.lines if not line.while_stopping]
    began, won = (
        max(
            (paste.last_number(line) for line in running if pattern.search(line.full_text)),
            default=0,
        )
        for pattern in (_ELECTION_ACTIVITY, _ELECTION_WON)
    )
    lost = any("lost leader" in line.full_text for line in running)
    failed = began > won or (lost and not _only_leadership_transfers(paste))
    return _unreachable_peers(paste) if failed else None


def _only_leadership_transfers(paste: PastedText) -> bool:
    """Return whether each campaign after the first election was for a leadership transfer."""
    first = next((line.number for line in paste.lines if _ELECTION_WON.search(line.full_text)), 0)
    initial_campaigns = sum(
        line.number < first for line in paste.lines if _CAMPAIGN.search(line.full_text)
    )
    transfers = paste.count_lines(_TRANSFER_RECEIVED)
    rounds = paste.count_lines(_CAMPAIGN) - min(initial_campaigns, 1)
    transferred = transfers or paste.count_lines(_TRANSFER_FINISHED)
    return bool(transferred) and rounds <= transfers and not paste.count_lines(_STEPS_DOWN)


def _unreachable_peers(paste: PastedText) -> Mapping[str, str]:
    """Return the peers that recently refused connections, and those that were unreachable."""
    first = (line for line in paste.lines if _PEER_DIALLED.search(line.full_text))
    recent = (
        line
        for line in (*first, *paste.newest(_PEER_DIALLED))
        if paste.age(line) < _ONGOING_SECONDS
    )
    errors = dict(failure for line in recent for failure in _PEER_DIALLED.findall(line.full_text))
    refusing = {peer for peer, error in errors.items() if error not in _UNREACHABLE_ERRORS}
    groups = {"refusing": refusing, "silent": errors.keys() - refusing}
    return {name: join_with_and(sorted(peers)) for name, peers in groups.items() if peers}


def _several_peers_unreachable(paste: PastedText) -> Mapping[str, str] | None:
    """Match if one member's prober still reports two or more unreachable peers."""
    probes = [line for line in paste.lines if PROBER.search(line.full_text)]
    probes = drop_recovered_peers(probes, paste)
    last = min(map(paste.age, probes), default=0)
    max_age_seconds = (
        min(_ONGOING_SECONDS, last + _PROBE_ROUND_SECONDS)
        if paste.total > _MAX_EXCERPT_LINES
        else _ONGOING_SECONDS
    )
    lost = [line.full_text for line in probes if paste.age(line) < max_age_seconds]
    peers = {peer for message in lost for peer, _ in _PEER_DIALLED.findall(message)}
    local_member_ids = set(_SELF.findall("\n".join(lost)))
    return (
        {"peers": join_with_and(sorted(peers))} if len(local_member_ids) <= 1 < len(peers) else None
    )


def _peer_never_active(paste: PastedText) -> Mapping[str, str] | None:
    """Match if the prober still reports a peer that has never been active."""
    active = {"".join(groups) for line in paste.lines for groups in _ACTIVE.findall(line.full_text)}
    probes = (line.full_text for line in paste.newest(PROBER) if paste.age(line) < _ONGOING_SECONDS)
    unreachable = {peer for message in probes for peer in _PEER.findall(message)} - active
    return {"id": min(unreachable)} if unreachable else None


def _new_leader(paste: PastedText) -> Mapping[str, str] | None:
    """Match if another member replaced the last lost leader without a leadership transfer."""
    old, new, elected, term = "", "", 0, ""
    for line in paste.newest(_LEADER_CHANGE):
        if found := _LEADER_CHANGE.search(line.full_text):
            old, new = found["lost"] or found["old"] or old, found["won"] or found["new"] or ""
            elected, term = line.number, line.full_text.rpartition(" at term ")[2].partition(" ")[0]
    transferred = any("MsgTimeoutNow" in line.full_text for line in paste.lines)
    transferred |= (new, parse_uint(term)) in paste.transfers
    if not old or new in ("", old) or transferred or _stepped_down(old, paste):
        return None
    after = (line for line in paste.lines if 0 < line.number - elected < _NEARBY_LINES)
    stopped = any(old in _PEER_SHUTDOWN.findall(line.full_text) for line in after)
    return {"old": old, "new": new} | ({"stopped": old} if stopped else {})


def _stepped_down(leader: str, paste: PastedText) -> bool:
    return any(line.full_text.startswith(leader) for line in paste.newest(_STEPS_DOWN))


def ends_with_leader(paste: PastedText) -> bool:
    """Return whether the last leadership event is an election that a member won."""
    return any(_ELECTION_WON.search(line.full_text) for line in paste.newest(_LEADERSHIP)[-1:])


def _leaderless(paste: PastedText) -> Mapping[str, str] | None:
    """Match unless the last leadership event is an election that explains the errors.

    That is the case after a leadership transfer, or if requests to the previous leader failed.
    """
    return (
        None
        if ends_with_leader(paste)
        and (paste.count_lines(_OLD_REQUEST) or _only_leadership_transfers(paste))
        else {}
    )


def _leader_log_shorter(paste: PastedText) -> Mapping[str, str] | None:
    """Match if the member follows a leader whose far shorter log it rejected in the vote.

    It must not have dropped any of its own entries.
    """
    refusal = "".join(line.full_text for line in paste.newest(_VOTE_REJECTED)[-1:])
    if not (found := _VOTE_REJECTED.search(refusal)) or paste.count_lines(_DROPS_ENTRIES):
        return None
    elected = f"elected leader {found['winner']} at term {found['term']}"
    follows = any(line.full_text.endswith(elected) for line in paste.newest(_NEW_LEADER))
    far_behind = int(found["high"]) - int(found["low"]) > _MAX_IN_FLIGHT_ENTRIES
    return (
        found.groupdict() if follows and far_behind and paste.total > _MAX_EXCERPT_LINES else None
    )


def _peers_flap(paste: PastedText) -> Mapping[str, str] | None:
    """Match if one peer was lost repeatedly and recently. A rolling restart loses each once."""
    lost = (line for line in paste.lines if _INACTIVE.search(line.full_text))
    recent = (
        line for line in lost if not line.while_stopping and paste.age(line) < _RECENT_SECONDS
    )
    losses, stopped = Counter[str](), dict[str, float]()
    counted = dict[str, float]()
    for line in recent:
        peer, age = "".join(_INACTIVE.findall(line.full_text)[0]), paste.age(line)
        if 0 < counted.get(peer, 0) - age < _RECONNECT_SECONDS:
            continue
        graceful = _PEER_SHUTDOWN.search(line.full_text)
        if graceful or not 0 < stopped.get(peer, 0) - age < _RESTART_SECONDS:
            losses[peer] += 1
            counted[peer] = age
            stopped[peer] = age if graceful else 0
    removed = {peer for line in paste.lines for peer in _REMOVED.findall(line.full_text)}
    max_losses = max((losses[peer] for peer in losses.keys() - removed), default=0)
    return {"times": f"at least {max_losses}"} if max_losses >= _REPEAT_COUNT else None


def _stream_repeatedly_replaced(paste: PastedText) -> Mapping[str, str] | None:
    """Match if one peer's stream closes several times a second.

    After a process pause, by contrast, the streams of all peers close once.
    """
    # Scale the threshold, because the text may be a tail or a complete log.
    min_lines = min(_FLOOD_LINES, max(paste.total // 15, 2))
    closes = [line for line in paste.lines if _STREAM_ENDS.match(line.full_text)]
    closes = [
        line
        for line in closes
        if paste.count(line) >= min_lines and paste.age(line) < _ONGOING_SECONDS
    ]
    same = (
        [line for line in closes if line.full_text == message]
        for message in {line.full_text for line in closes}
    )
    replaced = [lines for lines in same if matches_redial_rate(lines, of_one_stream=True)]
    newest = max((lines[-1].number for lines in replaced), default=0)
    near = (line for line in closes if line.number > newest - _FLOOD_LINES)
    ids = {found for line in near for found in _CLOSED_STREAM_PEER.findall(line.full_text)}
    if not replaced or len(ids) > 1:
        return None
    return {"id": min(ids)} if ids else {}


def _many_leaders(paste: PastedText) -> Mapping[str, str] | None:
    """Match if there were several leader changes that starts and transfers do not explain."""
    terms = {found[1] for line in paste.lines if (found := _ELECTION_WON.search(line.full_text))}
    unplanned = paste.count_lines(_NEW_LEADER) - paste.count_lines(_PLANNED)
    unplanned -= paste.count_lines(_PEER_SHUTDOWN)  # a third member's only sign of a transfer
    return {} if min(len(terms), unplanned) >= _REPEAT_COUNT else None


def _votes_ignored(paste: PastedText) -> Mapping[str, str] | None:
    """Match if a peer's vote requests were ignored more often than one election explains."""
    refused = (line for line in paste.lines if "lease is not expired" in line.full_text)
    return {} if max(map(paste.count, refused), default=0) >= _REPEAT_COUNT else None


def _cluster_id_outlier(paste: PastedText) -> Mapping[str, str]:
    """Always match, and identify the member with the odd cluster ID if the log shows it.

    ``ours`` and ``theirs`` are the local and the foreign cluster ID. If this member is the outlier,
    ``agreeing`` is the number of peers that share the foreign ID. If a peer is the outlier,
    ``stranger`` is its member ID, and ``friend`` is that of a peer which did connect.
    """
    start = paste.start_line_number
    text = "\n".join(line.full_text for line in paste.lines if line.number > start)
    foreign = max((dict(pattern.findall(text)) for pattern in _FOREIGN_CLUSTER), key=len)
    if len(set(_OUR_CLUSTER.findall(text))) != 1 or len(set(foreign.values())) != 1:
        return {}
    # The logs of several members may follow each other: the IDs must be this member's as well.
    ids = {"ours": _OUR_CLUSTER.findall(text)[0], "theirs": min(foreign.values())}
    if len(foreign) > 1:
        later = (line.full_text for line in paste.lines if paste.last_number(line) > start)
        return {} if any(map(_ACTIVE.search, later)) else ids | {"agreeing": str(len(foreign))}
    active_peers = {"".join(groups) for groups in _ACTIVE.findall(text)} - foreign.keys()
    return ids | {"stranger": min(foreign), "friend": min(active_peers)} if active_peers else {}


def _own_removal(paste: PastedText) -> Mapping[str, str] | None:
    """Match if the member that was removed is the one that writes the log."""
    since = (line for line in paste.lines if line.number > paste.serving_line_number)
    logged = (line.parsed.fields for line in since if line.parsed.text == "removed member")
    is_self = any(
        fields.get("local-member-id", "") == fields.get("removed-remote-peer-id")
        for fields in logged
    )
    return {} if is_self else None


def _removed_member_starts(paste: PastedText) -> Mapping[str, str] | None:
    """Match unless the member that failed to start is the one that rejects a removed peer."""
    starting, refusing = (
        {
            member
            for line in paste.lines
            if words in line.full_text
            for member in _SELF.findall(line.full_text)
        }
        for words in ("failed to publish local member", " removed ")
    )
    return None if starting and starting <= refusing and paste.total > _MAX_EXCERPT_LINES else {}


def _updated_learner(paste: PastedText) -> Mapping[str, str] | None:
    """Match if a member whose URL was updated is a learner in the last Raft configuration."""
    last = "".join(line.full_text for line in paste.newest(VOTERS)[-1:])
    learners = last.partition(" learners=(")[2].partition(")")[0].split()  # in decimal
    updated = (member for line in paste.lines for member in _UPDATED.findall(line.full_text))
    return next(
        ({"member_id": member} for member in updated if str(int(member, 16)) in learners), None
    )


def _slow_probes(paste: PastedText) -> Mapping[str, str] | None:
    """Match if every clock drift is below the round-trip time of the probe that measured it."""
    probes = [line.parsed.fields for line in paste.lines if "clock-drift" in line.parsed.fields]
    times = [
        [parse_go_duration(str(fields.get(name))) or 0 for name in ("clock-drift", "rtt")]
        for fields in probes
    ]
    return {} if times and all(0 < drift < rtt for drift, rtt in times) else None


def _dials_itself(paste: PastedText) -> Mapping[str, str] | None:
    """Match if the member received a connection from itself, other than while it was joining."""
    since = paste.serving_line_number
    serving = min(map(paste.age_of_last, paste.served), default=0)  # seconds
    later = (line for line in paste.lines if paste.last_number(line) > since)
    lines = (
        line.parsed.fields
        for line in later
        if not serving or paste.age_of_last(line) < serving - _CATCH_UP_SECONDS
    )
    is_self = any(
        fields.get("remote-peer-id-from", "") == fields.get("local-member-id") for fields in lines
    )
    return {} if is_self else None


CHECKS: Final[Mapping[str, Callable[[PastedText], Mapping[str, str] | None]]] = {
    "dials-itself": _dials_itself,
    "failed-elections": _failed_elections,
    "leader-has-less": _leader_log_shorter,
    "leaderless": _leaderless,
    "many-leaders": _many_leaders,
    "never-met": _peer_never_active,
    "new-leader": _new_leader,
    "own-removal": _own_removal,
    "peers-flap": _peers_flap,
    "removed-one-starts": _removed_member_starts,
    "returned-members": _removed_members_returned,
    "several-peers": _several_peers_unreachable,
    "slow-probes": _slow_probes,
    "stranger": _cluster_id_outlier,
    "stream-taken-in-turn": _stream_repeatedly_replaced,
    "unreached": _unreachable_peers,
    "updated-learner": _updated_learner,
    "votes-in-vain": _votes_ignored,
}
