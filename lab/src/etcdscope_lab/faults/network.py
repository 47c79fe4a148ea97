"""Faults of the network between members, and between members and clients.

Every firewall rule is in the network namespace of the member whose packets it drops: in OUTPUT
those that it sends, in INPUT those that it receives.
"""

import asyncio
import contextlib
from collections.abc import Iterable
from typing import Final

from etcdscope_lab.gateway import encoded
from etcdscope_lab.injection import Injection, fault
from etcdscope_lab.member import LabMember
from etcdscope_lab.network import CLIENT_PORT, METRICS_PORT, PEER_PORT, Rule
from etcdscope_lab.spec import LabError

# Long enough for every stream to send a message and be reset.
RESET_S: Final = 0.5
CLIENT_PORTS: Final = f"{CLIENT_PORT},{METRICS_PORT}"


async def _block(on: Injection, rules: Iterable[tuple[LabMember, Rule]]) -> None:
    """Add the rules of all members at (nearly) the same time."""
    by_member: dict[str, tuple[LabMember, list[Rule]]] = {}
    for member, rule in rules:
        by_member.setdefault(member.name, (member, []))[1].append(rule)
    network = on.lab.network

    async def block(member: LabMember, its: list[Rule]) -> None:
        await network.block(member.place, its)
        on.undo.push_async_callback(network.unblock, member.place, its)

    await network.arm()
    on.begins()
    await asyncio.gather(*(block(member, its) for member, its in by_member.values()))


def _both_ways(here: LabMember, there: Iterable[LabMember]) -> list[tuple[LabMember, Rule]]:
    rules: list[tuple[LabMember, Rule]] = []
    for other in there:
        rules.append((here, ("OUTPUT", "-d", other.address, "-j", "DROP")))
        rules.append((here, ("INPUT", "-s", other.address, "-j", "DROP")))
    return rules


@fault("isolate", target="leader", needs="namespaces")
async def isolate(on: Injection) -> None:
    """Drop all packets between each target and the other members; clients still reach it."""
    everybody = on.lab.members
    rules = [
        rule
        for member in on.targets
        for rule in _both_ways(member, (other for other in everybody if other is not member))
    ]
    await _block(on, rules)


@fault("partition", target="leader", needs="namespaces")
async def partition(on: Injection) -> None:
    """Drop all packets between the targets and the other members."""
    await _block(on, [rule for one in on.targets for rule in _both_ways(one, on.others)])


@fault("forced-alone", target="follower", needs="namespaces")
async def forced_alone(on: Injection) -> None:
    """Isolate a member and start it with --force-new-cluster; heal replaces it by a new member.

    This is what operators do who think that no other member has survived. It then accepts writes as
    a cluster of one, and so do the others: two histories with one cluster id.
    """
    (member,) = on.targets
    on.undo.push_async_callback(on.lab.replace_member, member.name)
    await _block(on, _both_ways(member, on.others))
    on.undo.push_async_callback(member.kill)  # before the others can reach it
    await member.stop()
    member.with_flags("--force-new-cluster")
    on.begins()
    await member.start()


@fault("cut-pair", target="leader,follower", needs="namespaces")
async def cut_pair(on: Injection) -> None:
    """Drop all packets between two members; a third member still reaches both."""
    one, other = _pair(on)
    await _block(on, _both_ways(one, [other]))


# Observed with etcd 3.4 and 3.5, three members and 50 puts/s. In rafthttp the receiver connects: B
# sends messages to A over connections that A has opened.
#
# packets: Connections of both directions break. If A leads, B is leaderless after an election
#   timeout and keeps campaigning for pre-votes, which the third member ignores because its lease
#   has not expired; A's progress[B] does not advance. A's active_peers for B falls to 0, and its
#   peer_sent_failures rise, only when its socket to B is full: after 5 to 10 s at that load. B's
#   active_peers for A stays 1. After heal, TCP takes up to 10 s to try again.
# dialled: B's stream of messages to A stalls, and progress[B] with it, for 5 to 15 s, until B's
#   write times out and B falls back to its own POSTs, which work. Raft is healthy then, while A's
#   prober of B keeps reporting i/o timeouts. If B leads, A is leaderless for those seconds.
# new: B falls back to POSTs at once and raft is not affected, but A counts B as inactive
#   (active_peers 0).
@fault("one-way", target="leader,follower", needs="namespaces", what="packets")
async def one_way(on: Injection) -> None:
    """Drop packets from the first target (A) to the second (B), not those from B to A.

    what=packets: all packets; dialled: only those to B's peer port; new: reset the connections from
    A to B once, then drop only new ones.
    """
    one, other = _pair(on)
    to_peer = ("OUTPUT", "-d", other.address, "-p", "tcp", "--dport", str(PEER_PORT))
    drops: dict[str, Rule] = {
        "packets": ("OUTPUT", "-d", other.address, "-j", "DROP"),
        "dialled": (*to_peer, "-j", "DROP"),
        "new": (*to_peer, "--syn", "-j", "DROP"),
    }
    what = on.text("what")
    if what not in drops:
        raise LabError(f"one-way: what={what}: write {', '.join(drops)}")
    await _block(on, [(one, drops[what])])
    if what == "new":
        reset = (*to_peer, "-j", "REJECT", "--reject-with", "tcp-reset")
        await on.lab.network.block(one.place, [reset])
        try:
            await asyncio.sleep(RESET_S)
        finally:
            await on.lab.network.unblock(one.place, [reset])


@fault("loss", target="leader", needs="namespaces", p=0.2, direction="both")
async def loss(on: Injection) -> None:
    """Drop a random share p of the packets between each target and the other members.

    direction=out: only packets that the target sends; in: only those that it receives; both. The
    receiver's firewall drops them: TCP notices drops by the sender's, and retransmits at once.
    """
    sides = {"out": (False,), "in": (True,), "both": (False, True)}
    if on.text("direction") not in sides:
        raise LabError(f"loss: direction={on.text('direction')}: write {', '.join(sides)}")
    if not 0 < on.number("p") <= 1:
        raise LabError(f"loss: p={on.number('p')}: write a share above 0, at most 1")
    chance = ("-m", "statistic", "--mode", "random", "--probability", f"{on.number('p'):.6f}")
    pairs = [
        (member, other) if arrives else (other, member)
        for member in on.targets
        for other in on.lab.members
        if other is not member and other.program
        for arrives in sides[on.text("direction")]
    ]
    await _block(
        on,
        [(here, ("INPUT", "-s", there.address, *chance, "-j", "DROP")) for here, there in pairs],
    )


@fault("peer-reject", target="follower", needs="namespaces")
async def peer_reject(on: Injection) -> None:
    """Reset all connections to the target's peer port; it can still connect to the others."""
    port = ("-p", "tcp", "--dport", str(PEER_PORT))
    reject = ("INPUT", *port, "-j", "REJECT", "--reject-with", "tcp-reset")
    await _block(on, [(member, reject) for member in on.targets])


@fault("mtu", target="follower", needs="namespaces", bytes=1_200)
async def mtu(on: Injection) -> None:
    """Drop peer packets of more than `bytes` bytes, like a tunnel with too small an MTU."""
    large = ("-m", "length", "--length", f"{int(on.number('bytes')) + 1}:65535", "-j", "DROP")
    rules: list[tuple[LabMember, Rule]] = [
        (here, ("INPUT", "-s", there.address, *large))
        for member in on.targets
        for other in on.others
        for here, there in ((member, other), (other, member))
    ]
    await _block(on, rules)
    # Small writes fit into a packet: nothing shows until the first large one.
    value = encoded(bytes(2 * int(on.number("bytes"))))
    with contextlib.suppress(LabError):
        await on.lab.call("kv/put", key=encoded(b"/lab/mtu"), value=value)


@fault("client-cut", target="leader", needs="namespaces", how="drop")
async def client_cut(on: Injection) -> None:
    """Block the client port of the target; the other members still reach it.

    how=drop: connections time out; reject: they are refused.
    """
    verdicts: dict[str, Rule] = {
        "drop": ("DROP",),
        "reject": ("REJECT", "--reject-with", "tcp-reset"),
    }
    if on.text("how") not in verdicts:
        raise LabError(f"client-cut: how={on.text('how')}: write {', '.join(verdicts)}")
    ports = ("-p", "tcp", "-m", "multiport", "--dports", CLIENT_PORTS)
    source = ("-s", on.lab.network.observer)
    verdict = ("-j", *verdicts[on.text("how")])
    await _block(on, [(member, ("INPUT", *source, *ports, *verdict)) for member in on.targets])


@fault("host-cut", target="leader", needs="namespaces")
async def host_cut(on: Injection) -> None:
    """Drop all packets of the target, like a pulled network cable."""
    cut = [("INPUT", "-i", "eth0", "-j", "DROP"), ("OUTPUT", "-o", "eth0", "-j", "DROP")]
    await _block(on, [(member, rule) for member in on.targets for rule in cut])


def _pair(on: Injection) -> tuple[LabMember, LabMember]:
    if len(on.targets) != 2:
        raise LabError(f"this fault needs two members: write m1,m2, not {on.asked!r}")
    return on.targets[0], on.targets[1]


KINDS = (
    isolate,
    partition,
    forced_alone,
    cut_pair,
    one_way,
    loss,
    peer_reject,
    mtu,
    client_cut,
    host_cut,
)
