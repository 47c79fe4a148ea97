"""Detects bad election settings: timeouts that differ or are too long, and disabled pre-vote.

The flags are read from the command line that each member publishes at /debug/vars. A flag that is
missing there may still be set by an environment variable, which etcdscope cannot see.
"""

from collections.abc import Iterator
from itertools import pairwise

from msgspec import Struct

from etcdscope.core.detect.causality import on_any_subject
from etcdscope.core.detect.detector import SLOW_PERIOD_SECONDS, detector
from etcdscope.core.detect.facts.flags import election_timeout, flags
from etcdscope.core.detect.facts.leader import leader, leader_changes
from etcdscope.model.finding import CLUSTER, Evidence, Finding, Limits, RuledOut, Severity, Subject
from etcdscope.model.incident import Step
from etcdscope.model.knowledge.behaviours import PRE_VOTE_BY_DEFAULT
from etcdscope.model.knowledge.version import version_of
from etcdscope.model.remedy import restart_each
from etcdscope.model.signal import FLAGS, PROCESS_START, RAFT_LEAD, RAFT_STATE, RAFT_TERM, VERSION
from etcdscope.model.text.formatting import duration
from etcdscope.model.timeseries.window import Window

# etcd's defaults, from embed/config.go.
DEFAULT_TIMEOUTS_MS = {"heartbeat-interval": "100", "election-timeout": "1000"}
# A rolling configuration change restarts the next member within this time.
ROLLING_CHANGE_SECONDS = 600.0
# A member that campaigned while isolated forces an election within this time of reconnecting.
FORCED_ELECTION_DELAY_SECONDS = 8.0
# A forced election is reported for this long.
REPORT_DURATION_SECONDS = 20.0


@detector(
    "timeouts-differ",
    period=SLOW_PERIOD_SECONDS,
    needs=(FLAGS,),
    opens_after=2.0,
    explains=(on_any_subject("leader-changed", "leader-flapping"),),
    kubernetes="writes are slow",
    impact="The member with the shortest election timeout starts needless elections when heartbeats"
    " are late.",
    runbook=(
        Step("Compare the flags of all members.", "curl -s {endpoint}/debug/vars | grep cmdline"),
        restart_each("Set the same values on all members, and restart them one by one."),
    ),
)
def timeouts_differ(window: Window, limits: Limits) -> Iterator[Finding]:
    """Members have different Raft heartbeat intervals or election timeouts.

    Signal:  the flags of the members' command lines; the default if a flag is missing.
    Source:  cmdline at /debug/vars. Members with a configuration file are left out.
    Means:   Somebody configured one member differently.
    Not:     a rolling change of the timeouts. The finding stays info until no member has started
             for ten minutes.
    """
    flags_by_member = {
        m: member_flags
        for m in window.evaluable_members
        if (member_flags := flags(window, m)) is not None and "config-file" not in member_flags
    }
    for flag, default in DEFAULT_TIMEOUTS_MS.items():
        values = {
            m: flags_by_member[m].get(flag, default)
            for m in sorted(flags_by_member, key=window.label)
        }
        if len(set(values.values())) < 2:
            continue
        explicit = [m for m, member_flags in flags_by_member.items() if flag in member_flags]
        certain = len(explicit) == len(flags_by_member)
        value_list = ", ".join(f"{window.label(m)} {value} ms" for m, value in values.items())
        name, default_note = flag.replace("-", "_"), "the default, unless the environment sets it"
        yield Finding(
            CLUSTER,
            Severity.WARNING if certain and not _rolling_change_possible(window) else Severity.INFO,
            f"--{flag} differs between members: {value_list}",
            tuple(
                window.evidence(
                    m, FLAGS, value, name=name, says="" if m in explicit else default_note
                )
                for m, value in values.items()
            ),
            confidence=0.95 if certain else 0.75,
            next_test=""
            if certain
            else f"Look for ETCD_{name.upper()} in the environment of each member.",
        )
        return


def _rolling_change_possible(window: Window) -> bool:
    """Return whether a member started so recently that a rolling change may be in progress."""
    starts = (window.number(m.id, PROCESS_START) for m in window.members)
    return any(
        start is not None and window.now - start < ROLLING_CHANGE_SECONDS for start in starts
    )


# --- a long election timeout ---------------------------------------------------------------------


@detector(
    "failover-slow",
    period=SLOW_PERIOD_SECONDS,
    needs=(FLAGS,),
    # Five seconds are ten round trips of 500 ms, and no intercontinental round trip takes that
    # long.
    limits={"info": 5.0},
    opens_after=2.0,
    impact="None while the leader works. When it fails, writes and most reads wait until"
    " the election timeout is over.",
    runbook=(
        Step("Measure the round trips between the hosts of all members, with ping."),
        restart_each(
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
        m.id: election_timeout(window, m.id)[0]
        for m in window.voters
        if m.id in window.evaluable_members
    }
    if len(window.voters) < 2 or not timeouts:
        return
    first_to_time_out = min(timeouts, key=lambda m: timeouts[m])
    if severity := limits.severity_for(timeouts[first_to_time_out]):
        shortest, longest = (
            duration(timeouts[first_to_time_out]),
            duration(2 * timeouts[first_to_time_out]),
        )
        yield Finding(
            CLUSTER,
            severity,
            f"If the leader fails, writes stop for {shortest} to {longest}, because of"
            " --election-timeout",
            (
                window.evidence(
                    first_to_time_out,
                    FLAGS,
                    timeouts[first_to_time_out],
                    limit=limits["info"],
                    name="election_timeout",
                    says="the shortest of all voters",
                ),
            ),
            confidence=0.95,
        )


# --- pre-vote ------------------------------------------------------------------------------------


class Campaign(Struct, frozen=True):
    """The campaigns of an isolated member: the number of term increases, and when they ended."""

    member: str
    terms: float
    ended: float


@detector(
    "pre-vote-off",
    period=SLOW_PERIOD_SECONDS,
    needs=(RAFT_STATE, RAFT_TERM),
    closes_after=5.0,
    explains=(on_any_subject("leader-changed"),),
    kubernetes="writes are slow",
    impact="When a member that was cut off returns, it forces an election, and writes stop for a"
    " second or more.",
    runbook=(
        restart_each(
            "Start the members with --pre-vote=true, one by one. It is the default since 3.5."
        ),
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
    campaigns = tuple(_isolated_campaigns(window))
    ongoing = [c for c in campaigns if c.ended >= window.now - 2.0]
    if forced := next(
        (finding for c in campaigns if (finding := _forced_election_finding(window, c))), None
    ):
        yield forced
    elif ongoing:
        yield _ongoing_campaign_finding(window, ongoing[0])
    if without_pre_vote := [m.id for m in window.members if _is_pre_vote_disabled(window, m.id)]:
        yield _pre_vote_disabled_finding(window, without_pre_vote)


def _isolated_campaigns(window: Window) -> Iterator[Campaign]:
    """Yield the campaigns of voters that raised their term while a quorum had a leader."""
    leader_id = leader(window)
    for member in window.voters:
        if "candidate" not in window.columns(member.id, RAFT_STATE).values:
            continue
        states = {p.at: p.value for p in window.points(member.id, RAFT_STATE)}
        points = window.samples(member.id, RAFT_TERM, over=REPORT_DURATION_SECONDS * 6)
        term_increases = [
            current
            for previous, current in pairwise(points)
            if current.value >= previous.value + 1
            and states.get(current.at) == "candidate"
            and member.id != leader_id
        ]
        isolated_increases = [
            p for p in term_increases if _quorum_had_leader(window, p.at, p.value)
        ]
        if len(isolated_increases) >= 2:
            last_candidate_at = max(p.at for p in points if states.get(p.at) == "candidate")
            yield Campaign(member.id, float(len(isolated_increases)), last_candidate_at)


def _quorum_had_leader(window: Window, at: float, term: float) -> bool:
    """Return whether, at time ``at``, a quorum followed a leader in a term below ``term``."""
    following = 0
    for voter in window.voters:
        terms = [p for p in window.samples(voter.id, RAFT_TERM) if abs(p.at - at) < 1.0]
        leaders = [p for p in window.points(voter.id, RAFT_LEAD) if abs(p.at - at) < 1.0]
        has_lower_term = bool(terms) and terms[-1].value < term
        following += has_lower_term and any(p.value != "" for p in leaders)
    return following >= window.quorum


def _forced_election_finding(window: Window, campaign: Campaign) -> Finding | None:
    for at, old, new in leader_changes(window, REPORT_DURATION_SECONDS):
        if (
            0.0 <= at - campaign.ended + 1.5 <= FORCED_ELECTION_DELAY_SECONDS
            and old != campaign.member
        ):
            name = window.label(campaign.member)
            return Finding(
                Subject.member(campaign.member),
                Severity.INFO,
                f"Pre-vote is off: {name} returned and forced an election"
                f" (leader changed from {window.label(old)} to {window.label(new)})",
                (_term_increase_evidence(window, campaign),),
                ruled_out=(
                    RuledOut("leader-flapping", f"the leader was healthy until {name} returned"),
                ),
                confidence=0.92,
            )
    return None


def _ongoing_campaign_finding(window: Window, campaign: Campaign) -> Finding:
    name = window.label(campaign.member)
    return Finding(
        Subject.member(campaign.member),
        Severity.INFO,
        f"Pre-vote is off: {name} raises its term alone, and will force an election on return",
        (_term_increase_evidence(window, campaign),),
        confidence=0.95,
    )


def _term_increase_evidence(window: Window, campaign: Campaign) -> Evidence:
    return window.evidence(
        campaign.member,
        RAFT_TERM,
        campaign.terms,
        name="terms_raised_alone",
        says="while a quorum followed a leader in a lower term",
    )


def _is_pre_vote_disabled(window: Window, member: str) -> bool:
    member_flags, version = flags(window, member), window.string(member, VERSION, within=900.0)
    if member_flags is None or not version or "config-file" in member_flags:
        return False
    flag_value = member_flags.get("pre-vote")
    is_off_by_default = PRE_VOTE_BY_DEFAULT.of(version_of(version)) is False
    return flag_value == "false" or (flag_value is None and is_off_by_default)


def _pre_vote_disabled_finding(window: Window, members: list[str]) -> Finding:
    flag_values = {m: (flags(window, m) or {}).get("pre-vote", "not given") for m in members}
    certain = set(flag_values.values()) == {"false"}
    return Finding(
        CLUSTER,
        Severity.INFO,
        f"Pre-vote is off on {window.labels(members)}:"
        " a member that was cut off forces an election",
        tuple(
            window.evidence(
                m,
                FLAGS,
                value,
                name="pre_vote",
                says=f"etcd {window.string(m, VERSION, within=900.0)}",
            )
            for m, value in flag_values.items()
        ),
        confidence=0.95 if certain else 0.8,
        next_test=""
        if certain
        else "Look for ETCD_PRE_VOTE=true in the environment of the members: if it is set, pre-vote"
        " is on.",
    )
