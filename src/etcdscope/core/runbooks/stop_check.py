"""Asks `etcdscope ok-to-stop` before a step stops a member, wherever it can answer yes."""

from typing import Final

from etcdscope.model.plan import CORRUPT, ClusterState, MemberFacts
from etcdscope.model.text.printable import shell_word

# The member that was restarted before needs time to catch up.
_EACH_IN_TURN: Final = "MEMBER --wait 5m"


def can_ask(cluster: ClusterState) -> bool:
    """Return False where the command would refuse the very stop that a repair needs.

    It does so for damaged data, and always with fewer than three voters. It also needs a direct or
    a discovered connection, which Prometheus and data directories do not give.
    """
    damaged = any(one.db_deleted or one.wal_deleted or one.hash_differs for one in cluster.members)
    return (
        cluster.complete
        and len(cluster.voters) > 2
        and bool(cluster.leader and cluster.leader.up and cluster.leader.endpoint)
        and not (damaged or cluster.data_agrees is False or cluster.has_alarm(CORRUPT))
    )


def stop_check(cluster: ClusterState, member: MemberFacts | None = None) -> str:
    """Return the command for a member. Without one, the reader names each in turn."""
    name = (shell_word(member.name) or shell_word(member.id)) if member else ""
    others = (one.endpoint for one in cluster.voters if one != member and one.up is not False)
    endpoints = shell_word(",".join(filter(None, others)), "ENDPOINTS")
    return f"etcdscope ok-to-stop {name or _EACH_IN_TURN} --endpoints {endpoints}"
