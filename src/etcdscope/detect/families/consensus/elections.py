"""The settings by which raft elects: the same on every member, not too long, and pre-vote on.

A member's command line stands at /debug/vars. A flag that is missing there may still come from an
environment variable, which etcdscope cannot see.
"""

from collections.abc import Iterator
from itertools import pairwise

from msgspec import Struct

from etcdscope.detect.causality import anywhere
from etcdscope.detect.detector import detector
from etcdscope.detect.facts.flags import election_timeout, flags
from etcdscope.detect.facts.leader import leader, leader_changes
from etcdscope.model.finding import CLUSTER, Evidence, Finding, Limits, RuledOut, Severity, Subject
from etcdscope.model.formatting import duration
from etcdscope.model.incident import Step
from etcdscope.model.signal import FLAGS, PROCESS_START, RAFT_LEAD, RAFT_STATE, RAFT_TERM, VERSION
from etcdscope.model.window import Window

# Defaults of embed/config.go, in milliseconds.
DEFAULTS = {"heartbeat-interval": "100", "election-timeout": "1000"}
# A rolling change goes from member to member within this time.
ROUND = 600.0
# A member that campaigned alone forces its election at once when it returns.
FORCES_WITHIN = 8.0
# A forced election is reported for this long.
REPORTED_FOR = 20.0


@detector(
    "timeouts-differ",
    needs=(FLAGS,),
    opens_after=2.0,
    explains=(anywhere("leader-changed", "leader-flapping"),),
    kubernetes="writes are slow",
    impact="The member with the shortest election timeout starts needless elections when heartbeats"
    " are late.",
    runbook=(
        Step("Compare the flags of all members.", "curl -s {endpoint}/debug/vars | grep cmdline"),
        Step("Set the same values on all members, and restart them one by one."),
    ),
)
def timeouts_differ(window: Window, limits: Limits) -> Iterator[Finding]:
    """Members have different heartbeat intervals or election timeouts.

    Signal:  the flags of the members' command lines; the default if a flag is missing.
    Source:  cmdline at /debug/vars. Members with a configuration file are left out.
    Means:   Somebody configured one member differently.
    Not:     a rolling change of the timeouts. The finding stays info until no member has started
             for ten minutes.
    """
    known = {
        m: own
        for m in window.judgeable
        if (own := flags(window, m)) is not None and "config-file" not in own
    }
    for flag, default in DEFAULTS.items():
        values = {m: known[m].get(flag, default) for m in sorted(known, key=window.label)}
        if len(set(values.values())) < 2:
            continue
        explicit = [m for m, own in known.items() if flag in own]
        certain = len(explicit) == len(known)
        each = ", ".join(f"{window.label(m)} {value} ms" for m, value in values.items())
        name, unless_set = flag.replace("-", "_"), "the default, unless the environment sets it"
        yield Finding(
            CLUSTER,
            Severity.WARNING if certain and not _rolling(window) else Severity.INFO,
            f"--{flag} differs between members: {each}",
            tuple(
                window.evidence(
                    m, FLAGS, value, name=name, says="" if m in explicit else unless_set
                )
                for m, value in values.items()
            ),
            confidence=0.95 if certain else 0.75,
            next_test=""
            if certain
            else f"Look for ETCD_{name.upper()} in the environment of each member.",
        )
        return


def _rolling(window: Window) -> bool:
    """Return whether a member started recently, so that the others may follow."""
    starts = (window.number(m.id, PROCESS_START) for m in window.members)
    return any(start is not None and window.now - start < ROUND for start in starts)


# --- a long election timeout ---------------------------------------------------------------------


@detector(
    "failover-slow",
    needs=(FLAGS,),
    # Ten round trips of 500 ms, which is longer than between any two continents.
    limits={"info": 5.0},
    opens_after=2.0,
    impact="None while the leader works. When it fails, writes and linearizable reads wait until"
    " the election timeout is over.",
    runbook=(
        Step("Measure the round trips between the hosts of all members, with ping."),
        Step(
            "Set --election-timeout to ten times the longest round trip, but not under 1000 (ms),"
            " the"
            " same on all members. Restart them one by one."
        ),
        Step("If it was raised because leaders changed too often, look for a slow disk or CPU."),
    ),
)
def failover_slow(window: Window, limits: Limits) -> Iterator[Finding]:
    """The election timeout is so long that writes stop for many seconds when the leader fails.

    Signal:  the shortest election timeout of all voters, from their command lines.
    Source:  cmdline at /debug/vars. Configuration files and environment variables are not seen.
    Means:   Somebody raised --election-timeout, often to hide elections that a slow disk causes.
    Not:     a single member with a long timeout: the others elect without it. timeouts-differ
             reports that.
    """
    timeouts = {
        m.id: election_timeout(window, m.id)[0] for m in window.voters if m.id in window.judgeable
    }
    if len(window.voters) < 2 or not timeouts:
        return
    first = min(timeouts, key=lambda m: timeouts[m])
    if severity := limits.graded(timeouts[first]):
        shortest, longest = duration(timeouts[first]), duration(2 * timeouts[first])
        yield Finding(
            CLUSTER,
            severity,
            f"If the leader fails, writes stop for {shortest} to {longest}, because of"
            " --election-timeout",
            (
                window.evidence(
                    first,
                    FLAGS,
                    timeouts[first],
                    limit=limits["info"],
                    name="election_timeout",
                    says="the shortest of all voters",
                ),
            ),
            confidence=0.95,
        )


# --- pre-vote ------------------------------------------------------------------------------------


class Campaign(Struct, frozen=True):
    """A member that raised its term alone: by how many terms, and when it last campaigned."""

    member: str
    terms: float
    ended: float


@detector(
    "pre-vote-off",
    needs=(RAFT_STATE, RAFT_TERM),
    closes_after=5.0,
    explains=(anywhere("leader-changed"),),
    kubernetes="writes are slow",
    impact="When a member that was cut off returns, it forces an election, and writes stop for a"
    " second or more.",
    runbook=(
        Step("Start the members with --pre-vote=true, one by one. It is the default since 3.5."),
        Step("Repair the network of that member: each return costs an election."),
    ),
)
def pre_vote_off(window: Window, limits: Limits) -> Iterator[Finding]:
    """A member campaigns without pre-vote, and forces an election when it returns.

    Signal:  a member raises its term while a quorum follows a leader in a lower term, which
             pre-vote prevents; or command lines leave pre-vote off (the default of etcd 3.4, an
             option in 3.5).
    Source:  raft.status and cmdline at /debug/vars, Maintenance.Status.
    Means:   --pre-vote=false, or etcd 3.4 without the flag.
    """
    campaigns = tuple(_campaigns(window))
    current = [c for c in campaigns if c.ended >= window.now - 2.0]
    if forced := next((found for c in campaigns if (found := _forced(window, c))), None):
        yield forced
    elif current:
        yield _campaigning(window, current[0])
    if off := [m.id for m in window.members if _is_off(window, m.id)]:
        yield _left_off(window, off)


def _campaigns(window: Window) -> Iterator[Campaign]:
    """Yield members that raised their term above that of the leader of a quorum."""
    lead = leader(window)
    for member in window.voters:
        if "candidate" not in window.columns(member.id, RAFT_STATE).values:
            continue
        states = {p.at: p.value for p in window.points(member.id, RAFT_STATE)}
        points = window.samples(member.id, RAFT_TERM, over=REPORTED_FOR * 6)
        raised = [
            b
            for a, b in pairwise(points)
            if b.value >= a.value + 1 and states.get(b.at) == "candidate" and member.id != lead
        ]
        alone = [p for p in raised if _quorum_follows(window, p.at, p.value)]
        if len(alone) >= 2:
            last = max(p.at for p in points if states.get(p.at) == "candidate")
            yield Campaign(member.id, float(len(alone)), last)


def _quorum_follows(window: Window, at: float, term: float) -> bool:
    """Return whether a quorum followed a leader of a lower term at that time."""
    following = 0
    for voter in window.voters:
        terms = [p for p in window.samples(voter.id, RAFT_TERM) if abs(p.at - at) < 1.0]
        leads = [p for p in window.points(voter.id, RAFT_LEAD) if abs(p.at - at) < 1.0]
        lower = bool(terms) and terms[-1].value < term
        following += lower and any(p.value != "" for p in leads)
    return following >= window.quorum


def _forced(window: Window, campaign: Campaign) -> Finding | None:
    for at, old, new in leader_changes(window, REPORTED_FOR):
        if 0.0 <= at - campaign.ended + 1.5 <= FORCES_WITHIN and old != campaign.member:
            name = window.label(campaign.member)
            return Finding(
                Subject.member(campaign.member),
                Severity.INFO,
                f"Pre-vote is off: {name} returned and forced an election"
                f" (leader changed from {window.label(old)} to {window.label(new)})",
                (_raised(window, campaign),),
                ruled_out=(
                    RuledOut("leader-flapping", f"the leader was healthy until {name} returned"),
                ),
                confidence=0.92,
            )
    return None


def _campaigning(window: Window, campaign: Campaign) -> Finding:
    name = window.label(campaign.member)
    return Finding(
        Subject.member(campaign.member),
        Severity.INFO,
        f"Pre-vote is off: {name} raises its term alone, and will force an election on return",
        (_raised(window, campaign),),
        confidence=0.95,
    )


def _raised(window: Window, campaign: Campaign) -> Evidence:
    return window.evidence(
        campaign.member,
        RAFT_TERM,
        campaign.terms,
        name="terms_raised_alone",
        says="while a quorum followed a leader in a lower term",
    )


def _is_off(window: Window, member: str) -> bool:
    own, version = flags(window, member), window.word(member, VERSION, within=900.0)
    if own is None or not version or "config-file" in own:
        return False
    given = own.get("pre-vote")
    return given == "false" or (given is None and version.startswith("3.4."))


def _left_off(window: Window, off: list[str]) -> Finding:
    given = {m: (flags(window, m) or {}).get("pre-vote", "not given") for m in off}
    certain = set(given.values()) == {"false"}
    return Finding(
        CLUSTER,
        Severity.INFO,
        f"Pre-vote is off on {window.labels(off)}: a member that was cut off forces an election",
        tuple(
            window.evidence(
                m,
                FLAGS,
                value,
                name="pre_vote",
                says=f"etcd {window.word(m, VERSION, within=900.0)}",
            )
            for m, value in given.items()
        ),
        confidence=0.95 if certain else 0.8,
        next_test=""
        if certain
        else "Look for ETCD_PRE_VOTE=true in the environment of the members: if it is set, pre-vote"
        " is on.",
    )
