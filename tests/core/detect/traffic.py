"""Traffic counters as rafthttp keeps them: each stream has keepalives at its own phase."""

from math import floor, inf
from random import Random

from tests.simulation.series import keepalive_bytes

from etcdscope.core.detect.facts.arrivals import SHORTEST_PERIOD_SECONDS, Traffic
from etcdscope.core.detect.facts.keepalive_sizes import keepalive_sizes
from etcdscope.model.knowledge.version import version_of

HEARTBEAT_BYTES = 470


def scrapes(
    members,
    times,
    *,
    lost="",
    closed="",
    stalled="",
    posts="",
    seed=0,
    versions=None,
    period=None,
    lost_at=-inf,
):
    """Members are letters, and "a" leads. "bc" in ``lost``: what b sends does not reach c.

    In ``closed``, b has no stream to c, and does not even send.
    In ``stalled``, only the stream with Raft's messages is lost. In ``posts``, both streams are,
    and the messages arrive as POST requests.
    """
    random, period = Random(seed), period or SHORTEST_PERIOD_SECONDS
    spread = random.choice((0.01, period))  # members that start together beat together
    start = random.uniform(0, period)
    streams = [a + b for a in members for b in members if a != b]
    phases = {stream: [start + random.uniform(0, spread) for _ in "12"] for stream in streams}

    versions = dict.fromkeys(members, "3.5.30") | (versions or {})

    def beats(stream, counted_by, at, second_at=None):
        sizes = keepalive_bytes(versions[counted_by], versions[stream[0]])
        ends = zip(sizes, (at, second_at or at), phases[stream], strict=True)
        octets = (size * floor((100 + end - phase) / period) for size, end, phase in ends)
        return 0 if stream in closed.split() else sum(octets)

    def messages(stream, at):
        return HEARTBEAT_BYTES * floor(100 + 10 * at) * ("a" in stream)

    def counters(member, at):
        peers = members.replace(member, "")
        silent = (*lost.split(), *stalled.split(), *posts.split())
        until = {p: min(at, max(lost_at, -1)) if p + member in silent else at for p in peers}
        keepalives = sum(
            beats(
                p + member,
                member,
                until[p] - random.uniform(0, 0.1) * (until[p] == at),
                at * (p + member in stalled.split()),
            )
            for p in peers
        )
        return Traffic(
            at,
            keepalives,
            {
                p: messages(p + member, at if p + member in posts.split() else until[p])
                for p in peers
                if "a" in p + member
            },
            {p: beats(member + p, member, at) + messages(member + p, at) for p in peers},
            keepalive_sizes(
                version_of(versions[member]), {p: version_of(versions[p]) for p in peers}
            ),
            frozenset(p for p in peers if member + p in closed.split()),
        )

    return {member: [counters(member, at) for at in times] for member in members}
