"""Raft's settings on a member's command line."""

from etcdscope.core.detect.facts.nodes import pods
from etcdscope.core.detect.facts.place import detect_platform
from etcdscope.model.knowledge.place import K3S, KUBEADM, RKE2
from etcdscope.model.signal import FLAGS
from etcdscope.model.text.numbers import parse_uint
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.kubernetes import ETCD

# etcd's tuning guide: the election timeout is at least ten round trips. Its default is 1 s.
ROUND_TRIPS_PER_ELECTION = 10.0
DEFAULT_ELECTION_SECONDS = 1.0
# k3s and RKE2 set this in a file (pkg/etcd/etcd.go), Kubespray in the environment.
LONGEST_ELECTION_SECONDS = 5.0


def flags(window: Window, member: str) -> dict[str, str] | None:
    """Return raft's settings on the member's command line, None if not known."""
    # This includes a member that is down.
    if (given := window.typed_value(member, FLAGS, tuple, within=FLAGS.keep)) is None:
        return None
    pairs = [pair for pair in given if isinstance(pair, tuple) and len(pair) == 2]
    return {str(name): str(value) for name, value in pairs}


def election_timeout(window: Window, member: str) -> tuple[float, bool]:
    """Return the member's election timeout in seconds, and whether that is known.

    The timeout is known if the command line or the distribution sets it. Otherwise etcd's default
    is assumed.
    """
    configured = (flags(window, member) or {}).get("election-timeout", "")
    if window.through_pod(member):
        configured = next((pod.flag("election-timeout") for pod in pods(window, ETCD)), "")
    if milliseconds := parse_uint(configured):
        return milliseconds / 1000, True
    return (
        (LONGEST_ELECTION_SECONDS, True)
        if detect_platform(window) in (K3S, RKE2)
        else (DEFAULT_ELECTION_SECONDS, False)
    )


def longest_election_timeout(window: Window, member: str) -> float:
    """Return the member's election timeout; if it is not known, the longest in common use."""
    seconds, known = election_timeout(window, member)
    return seconds if known or detect_platform(window) == KUBEADM else LONGEST_ELECTION_SECONDS
