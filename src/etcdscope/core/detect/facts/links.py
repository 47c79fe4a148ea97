"""What replication and TCP show of a link between the leader and a follower.

Measured on etcd 3.5.30 with three members and sixty puts a second:

- If packets from a follower to the leader are lost, its replies do not arrive: before it lost the
  leader, its commit index was seven entries ahead of its match index on the leader.
- If only the leader's connections to the follower's peer port are lost, the follower still receives
  entries, on a connection that it dialled. Its replies use the one that the leader dialled: its
  match index on the leader stands still for ten seconds, until it sends replies as POST requests.
"""

from etcdscope.core.detect.facts.replication import late_arrivals
from etcdscope.model.incident import Step
from etcdscope.model.signal import (
    PROGRESS_MATCH,
    RAFT_COMMIT,
    TCP_RETRANSMITTED,
    TCP_SENT,
)
from etcdscope.model.timeseries.measurements import Measurements, Unknown
from etcdscope.model.timeseries.window import Window, cached_per_window

# A reply may be in flight, so one unacknowledged entry does not indicate loss. Two may.
MIN_UNACKNOWLEDGED_ENTRIES = 2.0
# Heartbeats arrive ten times a second; over a lossy link some arrive in any three seconds.
LINK_SILENCE_SECONDS = 2.4
TEST_MTU = Step(
    "Test the MTU from another member; the size is the interface's MTU less 28 (IPv6: 48). If"
    " only smaller packets get an answer, lower the MTU or fix the tunnel.",
    "ping -c 3 -M do -s 1472 {peer_host}",
)
RUNBOOK = (
    Step("Test the peer port in both directions.", "nc -vz {peer_host} {peer_port}"),
    Step(
        "Check the peer sockets for retransmits.",
        "ss -ti '( dport = :{peer_port} or sport = :{peer_port} )'",
    ),
    Step("Check interface errors and firewall rules on both hosts.", "ip -s link; iptables -S"),
    TEST_MTU,
)
# On a lossy link, the next burst follows within this time.
RECENT_BURST_SECONDS = 6.0
# The share of TCP segments that a host retransmits: 0 without loss, 3 to 4 % of the leader's
# segments with 30 % loss to one follower.
LOSSY_RETRANSMIT_RATIO = 0.02
MIN_RETRANSMITTED_SEGMENTS = 10.0
# TCP backs off on a cut link, where a follower retransmitted up to 10 segments in 6 s. On a lossy
# link it retransmitted 18 to 52, which client traffic may dilute to 1.5 % of all segments.
CUT_LINK_MAX_SEGMENTS = 15.0
# Without packet loss, hosts retransmitted up to 0.3 % of their segments, even with frozen
# processes, starved CPUs, full disks and thousands of watches. A follower with 25 % loss
# retransmitted 4 to 18 %.
CLEAN_RETRANSMIT_RATIO = 0.005


def has_unacknowledged_entries(window: Window, leader_id: str, member: str) -> bool:
    """Return whether the member has entries that it never acknowledged to the leader."""
    commit = window.number(member, RAFT_COMMIT)
    match = window.number(leader_id, PROGRESS_MATCH, member)
    return commit is not None and match is not None and commit - match >= MIN_UNACKNOWLEDGED_ENTRIES


@cached_per_window
def loses_packets(window: Window, leader_id: str, member: str) -> bool:
    """Return whether the link lost packets recently, so that silence does not mean a cut."""
    bursts = late_arrivals(window, leader_id, member)
    # When loss has just begun, earlier segments dilute it, so check a short span too.
    shares = (
        retransmit_share(window, (leader_id, member), over) for over in (LINK_SILENCE_SECONDS, 6.0)
    )
    retransmitted = Measurements(window, member).increase(TCP_RETRANSMITTED, over=6.0) or 0.0
    keeps_resending = (
        retransmitted > CUT_LINK_MAX_SEGMENTS
        and retransmit_share(window, (member,)) > 2 * CLEAN_RETRANSMIT_RATIO
    )
    return (
        any(at > window.now - RECENT_BURST_SECONDS for at in bursts)
        or max(shares) >= LOSSY_RETRANSMIT_RATIO
        or keeps_resending
    )


def retransmit_share(window: Window, members: tuple[str, ...], over: float = 6.0) -> float:
    """Return the highest recent share of TCP retransmits among the members' hosts."""
    shares = []
    for member in members:
        sent = Measurements(window, member).increase(TCP_SENT, over=over)
        retransmitted = Measurements(window, member).increase(TCP_RETRANSMITTED, over=over)
        if sent and retransmitted and retransmitted >= MIN_RETRANSMITTED_SEGMENTS:
            shares.append(retransmitted / sent)
    return max(shares, default=0.0)


def tcp_is_clean(window: Window, members: tuple[str, ...]) -> bool:
    """Return whether the hosts of all these members are monitored and hardly retransmit."""
    for member in members:
        sent, retransmitted = (
            Measurements(window, member).increase(signal, over=6.0)
            for signal in (TCP_SENT, TCP_RETRANSMITTED)
        )
        if isinstance(sent, Unknown) or isinstance(retransmitted, Unknown):
            return False
        if retransmitted >= max(MIN_RETRANSMITTED_SEGMENTS, CLEAN_RETRANSMIT_RATIO * sent):
            return False
    return True
