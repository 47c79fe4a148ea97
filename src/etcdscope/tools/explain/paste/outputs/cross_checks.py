"""Compares an error with the output of etcdctl beside it, which may contradict or narrow it."""

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from typing import Final, Literal, NamedTuple

from etcdscope.model.incident import Step
from etcdscope.model.knowledge.version import DEFAULT_QUOTA_BYTES
from etcdscope.model.remedy import Procedure, remedy
from etcdscope.model.text.formatting import etcdctl_size, join_with_and
from etcdscope.model.text.regex import regex
from etcdscope.tools.explain.paste.outputs.rows import (
    EtcdctlOutput,
    Row,
    bytes_in,
    healthy_rows,
    raised_alarm,
    rows_of,
)

# A database below this fraction of its quota cannot have just reached it.
_FAR_BELOW_QUOTA_RATIO: Final = 0.5
_DIALED: Final = regex(r"dial tcp (\S{1,255}:\d{1,5}): ")
_PEER_ID: Final = regex(r"(?:peer-id=|remote-member-id=|peer )([0-9a-f]{8,16})\b")
_REPEAT: Final = Step(
    "Repeat the request. If it succeeds, the error was temporary. If it fails, check that the"
    " client uses the endpoints in this output."
)


class CrossCheck(NamedTuple):
    """The text and steps that an output adds to an error. The steps precede the usual ones.

    If ``contradicts`` is set, the usual steps apply only if the error persists.
    """

    summary: str
    steps: tuple[Step, ...] = ()
    contradicts: bool = True
    confidence: Literal["likely", "possible"] = "possible"


def cross_check(name: str, error: str, outputs: Sequence[EtcdctlOutput]) -> CrossCheck | None:
    """Compare the finding ``name``, whose lines are ``error``, with complete outputs."""
    check = _CHECKS.get(name)
    return (
        check(error, outputs) if check and not any(output.truncated for output in outputs) else None
    )


def _check_quota(_error: str, outputs: Sequence[EtcdctlOutput]) -> CrossCheck | None:
    rows = [row for row in rows_of(outputs, "status") if bytes_in(row["db_size"])]
    if not rows:
        return None
    fullest = max(rows, key=lambda row: (_share_of_quota(row), raised_alarm(row)))
    total, used = bytes_in(fullest["db_size"]), bytes_in(fullest["in_use"])
    shown = f"{etcdctl_size(total)} on {fullest['endpoint']}"
    if _share_of_quota(fullest) >= _FAR_BELOW_QUOTA_RATIO:
        fix = "defragmenting frees the rest" if used < total / 2 else "compact it first"
        in_use = f" Of that, {etcdctl_size(used)} is in use, so {fix}." if used else ""
        return CrossCheck(f"The fullest database has {shown}.{in_use}", contradicts=False)
    quota = bytes_in(fullest["quota"])
    limit = f"its quota of {etcdctl_size(quota)}" if quota else "the default quota of 2 GiB"
    summary = (
        f"etcd reported a full database, but the status shows at most {shown}, far below {limit}."
    )
    reasons = ["space was freed after the error", "a member that is not in this output is full"]
    steps = [
        Step("Check the size of every member.", "etcdctl endpoint status --cluster -w table"),
        remedy(
            Procedure.DISARM,
            "If all are far below their quota, clear the alarm. It never clears by itself.",
        ),
    ]
    if not quota:
        reasons.insert(0, "the quota is set very low")
        read = "curl -s ENDPOINT/metrics | grep ^etcd_server_quota_backend_bytes"
        advice = "Read the quota. If it is close to that size, raise --quota-backend-bytes."
        steps.insert(0, Step(advice, read))
    return CrossCheck(f"{summary} Either {', or '.join(reasons)}.", tuple(steps))


def _share_of_quota(row: Row) -> float:
    return bytes_in(row["db_size"]) / (bytes_in(row["quota"]) or DEFAULT_QUOTA_BYTES)


def _check_hashes(_error: str, outputs: Sequence[EtcdctlOutput]) -> CrossCheck | None:
    """Name the members whose hash differs from that of a majority, at the same revision."""
    rows = rows_of(outputs, "hashkv")
    ranges = {(row["compact_revision"], row["hash_revision"] or row["revision"]) for row in rows}
    hashes = {row["endpoint"]: row["hash"] for row in rows}
    if len(ranges) != 1 or not all(ranges.pop()):
        return None
    ((majority_hash, votes),) = Counter(hashes.values()).most_common(1)
    members = max(len(output.rows) + len(output.unreachable) for output in outputs)
    outliers = sorted(endpoint for endpoint, found in hashes.items() if found != majority_hash)
    if not outliers or 2 * votes <= max(members, len(hashes)):
        return None
    summary = f"The hash of {join_with_and(outliers)} differs from that of the majority."
    return CrossCheck(summary, contradicts=False)


def _rows_if_all_healthy(outputs: Sequence[EtcdctlOutput]) -> list[Row]:
    """Return the rows of all endpoints if each is healthy, otherwise none."""
    rows = healthy_rows(outputs)
    queried = len(rows_of(outputs, "status", "health")) + sum(
        len(output.unreachable) for output in outputs
    )
    return rows if len(rows) == queried else []


def _check_leader(_error: str, outputs: Sequence[EtcdctlOutput]) -> CrossCheck | None:
    rows = _rows_if_all_healthy(outputs)
    leaders = {row["endpoint"] for row in rows if row["is_leader"] == "true"}
    if not leaders and not any(row["health"] for row in rows):
        return None
    proof = f"{join_with_and(sorted(leaders))} as the leader" if leaders else "healthy endpoints"
    elections = Step(
        "Run this twice, a minute apart. A member that fails is cut off or down; a rising raft"
        " term means repeated elections.",
        "etcdctl endpoint status --cluster -w table",
    )
    return CrossCheck(
        f"The error reports no leader, but etcdctl shows {proof}, so the cluster had a quorum when"
        " etcdctl ran. The error comes from another moment, such as an election, or from a member"
        " that is not in this output.",
        (_REPEAT, elections),
    )


def _check_timeout(_error: str, outputs: Sequence[EtcdctlOutput]) -> CrossCheck | None:
    if not any(
        row["health"] or row["is_leader"] == "true" for row in _rows_if_all_healthy(outputs)
    ):
        return None
    return CrossCheck(
        "The cluster had a quorum when etcdctl ran, so look for a slow disk, a large request or a"
        " problem with the client's connection.",
        contradicts=False,
    )


def _check_connection(error: str, outputs: Sequence[EtcdctlOutput]) -> CrossCheck | None:
    endpoints = (row["endpoint"].rpartition("://")[2] for row in _rows_if_all_healthy(outputs))
    # `cluster-health` names members by their IDs, which are no addresses.
    responded = {endpoint for endpoint in endpoints if ":" in endpoint}
    dialed = {
        address
        for address in _DIALED.findall(error)
        if address.endswith(":2379") or address in responded
    }
    if not dialed or not responded:
        return None
    if others := sorted(dialed - responded):
        return CrossCheck(
            f"The client dials {join_with_and(others)}, but etcdctl reached the cluster at"
            f" {join_with_and(sorted(responded))}.",
            (Step("If the client's address is outdated, configure those that etcdctl used."),),
            contradicts=False,
        )
    return CrossCheck(
        f"A client could not connect to {join_with_and(sorted(dialed))},"
        " but etcdctl got an answer there."
        " Either etcd was down at another moment, or only that client cannot reach it.",
        (_REPEAT, Step("Test the connection from the client's host.", "nc -vz HOST PORT")),
    )


def _check_peer(error: str, outputs: Sequence[EtcdctlOutput]) -> CrossCheck | None:
    lost = set(_PEER_ID.findall(error))
    running = {row["id"]: row["endpoint"] for row in healthy_rows(outputs) if row["id"] in lost}
    if not lost or running.keys() != lost:
        return None
    return CrossCheck(
        f"A member lost its connection to {join_with_and(sorted(lost))},"
        " but etcdctl got an answer from"
        f" {join_with_and(sorted(running.values()))}. Either the peer"
        " was down at another moment, or only"
        " its peer port is unreachable.",
        (Step("Test the peer port from the host that logged this.", "nc -vz PEER_HOST 2380"),),
    )


def _check_learners(_error: str, outputs: Sequence[EtcdctlOutput]) -> CrossCheck | None:
    rows = rows_of(outputs, "members")
    if not rows or any(row["is_learner"] != "false" for row in rows):
        return None
    return CrossCheck(
        "etcd refused another learner, but the member list has none. Another member was probably"
        " joining at the same time, and has since been promoted or removed.",
        (Step("Repeat the join, one member at a time."),),
    )


def _check_membership(_error: str, outputs: Sequence[EtcdctlOutput]) -> CrossCheck | None:
    members, rows = rows_of(outputs, "members"), _rows_if_all_healthy(outputs)
    if not members or len({row["endpoint"] for row in rows}) < len(members):
        return None
    return CrossCheck(
        "etcd refused a membership change, but all listed members answered etcdctl. etcd also"
        " refuses it until its peers have been connected for 5 s, for example after a restart.",
        (Step("Wait a few seconds, and repeat the change."),),
    )


_CHECKS: Final[Mapping[str, Callable[[str, Sequence[EtcdctlOutput]], CrossCheck | None]]] = {
    "quota-reached": _check_quota,
    "members-differ": _check_hashes,
    "no-quorum": _check_leader,
    "etcdserver: no leader": _check_leader,
    "v2-client-says-no-leader": _check_leader,
    "request-timed-out": _check_timeout,
    "etcdserver: request timed out": _check_timeout,
    "context deadline exceeded": _check_timeout,
    "connection refused": _check_connection,
    "own-etcd-refuses": _check_connection,
    "peer-lost": _check_peer,
    "peer-does-not-answer": _check_peer,
    "peer-refuses-connections": _check_peer,
    "several-peers-lost": _check_peer,
    "etcdserver: too many learner members in cluster": _check_learners,
    "learner-joins-already": _check_learners,
    "etcdserver: unhealthy cluster": _check_membership,
    "membership-change-refused": _check_membership,
}
