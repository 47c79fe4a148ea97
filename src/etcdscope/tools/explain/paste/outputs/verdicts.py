"""Evaluates etcdctl output for members that are down, lag or have different data.

Each finding names a situation, which is a known problem in ``core/reference/situations/``. It also
has the values for the placeholders in the description of that problem. For example, ``who`` lists
the affected members, ``why`` is their error, and ``sick`` is the number of failed endpoints.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from itertools import combinations
from typing import Final, NamedTuple

from etcdscope.clients.etcd.logs.quantities import parse_go_duration
from etcdscope.core.reference import situations
from etcdscope.model.knowledge import thresholds
from etcdscope.model.knowledge.releases import LOSES_WRITES, releases
from etcdscope.model.knowledge.version import DEFAULT_QUOTA_BYTES, version_of
from etcdscope.model.text.addresses import hosts, is_loopback
from etcdscope.model.text.formatting import join_with_and, share
from etcdscope.model.text.numbers import parse_uint
from etcdscope.model.text.regex import regex
from etcdscope.tools.explain.paste.outputs.rows import EtcdctlOutput, Kind, Row, SparseRow, bytes_in

# etcdctl queries members one at a time while writes continue, so a smaller gap is normal.
_MAX_LAG_ENTRIES: Final = 1000
_READ_SKEW_ENTRIES: Final = 20
_MIN_DB_BYTES: Final = 100e6
_LARGE_DB_BYTES: Final = 6 * 2**30  # three quarters of the largest quota that etcd recommends
_MANY_TERMS: Final = 1000  # years of weekly restarts take fewer
_SLOW_HEALTH_SECONDS: Final = 1.0  # to connect and read
_LOGIN_REFUSED: Final = regex(
    r"etcdserver: (?:user name is empty|permission denied|authentication failed|invalid auth token)"
)
_REFUSALS: Final = {
    "endpoint-refuses-user": _LOGIN_REFUSED,
    "endpoint-lacks-revision": regex(r"mvcc: required revision"),
    "learner-refuses-health": regex(r"for learner"),
}
# In truncated output, the missing rows may refute these findings or change the share of failed
# endpoints.
_NEED_ALL_ROWS: Final = ("even-voters", "leader-not-asked", "only-member-cannot-grow")
_NAME_IF_TRUNCATED: Final = {
    "minority-has-quorum": "endpoint-fails",
    "majority-down": "endpoint-fails",
    "no-endpoint-answers": "endpoint-fails",
    "quorum-unstarted": "member-unstarted",
}
_KNOWN_ERROR: Final = regex("no leader|alarm:(?:NOSPACE|CORRUPT)")
_NO_HOST: Final = regex(r"://(?::\d+|\d+)(?:,|$)")


class OutputFinding(NamedTuple):
    """The name of a situation, and the values for its message."""

    name: str
    values: Mapping[str, str] = {}


def evaluate_output(output: EtcdctlOutput) -> OutputFinding:
    """Return the worst finding. Findings that need all rows are skipped for truncated output."""
    findings = list(_EVALUATORS[output.kind](output))
    if output.truncated:
        findings = [
            _adjust_for_truncation(finding)
            for finding in findings
            if finding.name not in _NEED_ALL_ROWS
        ]
    if output.is_partial:
        findings.append(OutputFinding("output-cut"))
    return max(findings, key=lambda finding: situations()[finding.name].rank)


def _adjust_for_truncation(found: OutputFinding) -> OutputFinding:
    return found._replace(name=_NAME_IF_TRUNCATED.get(found.name, found.name))


def _evaluate_status(output: EtcdctlOutput) -> Iterator[OutputFinding]:
    # Two endpoints may reach the same member. Members of two clusters that share an ID differ in
    # their term.
    unique = {_identity(row): row for row in output.rows}
    rows = _disambiguate_endpoints([*unique.values()])
    clusters = {row["cluster_id"] for row in output.rows if row.get("cluster_id")}
    leaders = [row["endpoint"] for row in rows if row.get("is_leader") == "true"]
    reports_leader = any(row.get("leader", "").strip("0") for row in rows)
    yield from _check_failed_endpoints(
        output.unreachable, len(rows), quorum=bool(leaders) or reports_leader
    )
    if not rows:
        return
    if (cluster_count := max(len(clusters), len(leaders))) > 1:
        yield OutputFinding("several-clusters", {"count": str(cluster_count)})
    yield from _check_duplicate_ids(output.rows)
    all_responded = not (output.unreachable or output.truncated) and all(
        "is_leader" in row for row in rows
    )
    yield from _check_leader(
        rows, has_leader=bool(leaders) or reports_leader, all_responded=all_responded
    )
    yield from _check_errors(rows)
    yield from _check_raft_progress(rows)
    yield from _check_divergence(rows)
    yield from _check_rollback(rows)
    yield from _check_sizes(rows)
    leader = {"leader": leaders[0]} if leaders else {}
    versions = {row["version"] for row in rows if row.get("version")}
    if len(versions) > 1:
        minors = [found[1] for version in versions if (found := version_of(version))] or [0]
        name = "versions-skip-a-minor" if max(minors) - min(minors) > 1 else "versions-differ"
        yield OutputFinding(name, {"versions": join_with_and(sorted(versions))})
    for row in (row for row in rows if row.get("downgrade_enabled") == "true"):
        yield OutputFinding("downgrade-under-way", {"target": row["downgrade_target_version"]})
    if unsafe := [
        version
        for version in versions
        if (numbers := version_of(version)) and releases().defect(LOSES_WRITES).affects(numbers)
    ]:
        values = {"versions": join_with_and(sorted(unsafe)), "list": releases().name}
        yield OutputFinding("version-loses-writes", values | leader)
    if learners := [row for row in rows if row.get("is_learner") == "true"]:
        endpoints = join_with_and(row["endpoint"] for row in learners)
        yield OutputFinding(
            "learner-listed", {"who": endpoints, **_unique_id("learner_id", learners)}
        )
    extra_values = {"two": "two"} if len(rows) == 2 else {}
    quota = {"quota": "0 B"} if any(row.get("quota") == "0 B" for row in rows) else {}
    extra_values |= {"only": rows[0]["endpoint"]} if len(rows) == 1 and not leaders else {}
    member_count = {"count": _members_in_words(len(rows))}
    yield OutputFinding("status-healthy", member_count | leader | extra_values | quota)


def _check_duplicate_ids(rows: Sequence[Row]) -> Iterator[OutputFinding]:
    """Distinguish two addresses of one member from two processes that share its ID."""
    for first, later in combinations(rows, 2):
        if _identity(first) == _identity(later):
            yield OutputFinding("endpoints-share-an-id")
        if first["id"] != later["id"] or len({row["id"] for row in rows}) == 1:
            continue
        index_decreased = 0 < _number(later["raft_index"]) < _number(first["raft_index"])
        differs = index_decreased or ("no leader" in first["errors"]) != (
            "no leader" in later["errors"]
        )
        differs |= bool(later["raft_term"]) and first["raft_term"] != later["raft_term"]
        if differs and first["endpoint"] != later["endpoint"]:
            endpoints = join_with_and((first["endpoint"], later["endpoint"]))
            yield OutputFinding("member-runs-twice", {"id": first["id"], "who": endpoints})


def _identity(row: Row) -> tuple[str, str]:
    return row["id"] or row["endpoint"], row["raft_term"]


def _disambiguate_endpoints(rows: Sequence[Row]) -> Sequence[Row]:
    """Name members by their ids if they share an endpoint: 127.0.0.1, or a masked host."""
    if len({row["endpoint"] for row in rows}) == len(rows):
        return rows
    return [SparseRow(row, endpoint=row["id"] or row["endpoint"]) for row in rows]


def _check_leader(
    rows: Sequence[Row], *, has_leader: bool, all_responded: bool
) -> Iterator[OutputFinding]:
    """Distinguish a member without a leader from a cluster without one."""
    leaderless = [row["endpoint"] for row in rows if "no leader" in row.get("errors", "")]
    if leaderless and (has_leader or len(rows) == 1):
        name = "member-cut-off" if has_leader else "member-without-leader"
        yield OutputFinding(name, {"who": join_with_and(leaderless)})
    elif len(rows) > 1 and not has_leader:
        lost = leaderless or any("leader" in row for row in rows)
        if lost or all_responded:
            yield OutputFinding("no-leader" if lost or len(rows) > 2 else "leader-not-asked")


def _check_errors(rows: Sequence[Row]) -> Iterator[OutputFinding]:
    """Report other text in the ERRORS column. Alarms are matched separately, as lines."""
    for row in rows:
        if (error := row["errors"].strip(" ,>")) and not _KNOWN_ERROR.search(error):
            yield OutputFinding("member-reports-error", {"who": row["endpoint"], "why": error})


def _check_raft_progress(rows: Iterable[Row]) -> Iterator[OutputFinding]:
    rows = [row for row in rows if row.get("raft_index")]  # the last one may be cut off
    indexes = {row["endpoint"]: _number(row.get("raft_index")) for row in rows}
    newest = max(indexes.values(), default=0)
    # In a new cluster, a member may lack nearly all entries and still be within the threshold.
    max_lag = min(_MAX_LAG_ENTRIES, max(0.9 * newest, _MAX_LAG_ENTRIES / 10))
    if behind := [endpoint for endpoint, index in indexes.items() if newest - index > max_lag]:
        yield OutputFinding("member-lags", {"who": join_with_and(behind)})
    applied = {row["endpoint"]: _number(row.get("raft_applied_index")) for row in rows}
    # 3.3 reports no applied index.
    gaps = {endpoint: indexes[endpoint] - index for endpoint, index in applied.items() if index}
    if late := [endpoint for endpoint, gap in gaps.items() if gap > thresholds.APPLY_LAG_ENTRIES]:
        yield OutputFinding("member-applies-late", {"who": join_with_and(late)})
    if len({row["raft_term"] for row in rows if row.get("raft_term")}) > 1:
        yield OutputFinding("terms-differ")
    if (term := max((_number(row.get("raft_term")) for row in rows), default=0)) > _MANY_TERMS:
        yield OutputFinding("term-high", {"term": str(term)})


def _check_divergence(rows: Iterable[Row]) -> Iterator[OutputFinding]:
    """Report diverged revisions. A Raft entry adds at most one revision."""
    known = [row for row in rows if row.get("revision") and row.get("raft_applied_index")]
    ordered = sorted(known, key=lambda row: _number(row["revision"]))
    if len(ordered) > 1:
        low, high = ordered[0], ordered[-1]
        revisions, entries = (
            _number(high[name]) - _number(low[name]) for name in ("revision", "raft_applied_index")
        )
        # etcd does not read the index and the revision of a response atomically.
        indexes = {row[name] for row in known for name in ("raft_index", "raft_applied_index")}
        idle = len(known) > 2 and len(indexes) == 1  # no writes occurred between the queries
        if revisions - max(entries, 0) > (
            1 if idle else _MAX_LAG_ENTRIES if entries else _READ_SKEW_ENTRIES
        ):
            values = {"who": low["endpoint"], "low": low["revision"], "high": high["revision"]}
            yield OutputFinding("revisions-differ", values)


def _check_rollback(rows: Sequence[Row]) -> Iterator[OutputFinding]:
    """Find a leader that lacks what a member applied in an earlier term: Raft rules that out."""
    leaders = [row for row in rows if row.get("is_leader") == "true" and row["raft_applied_index"]]
    for row in rows if len(leaders) == 1 else ():
        high, low = row["raft_applied_index"], leaders[0]["raft_index"]
        earlier = _number(row["raft_term"]) < _number(leaders[0]["raft_term"])
        if earlier and _number(high) - _number(low) > _READ_SKEW_ENTRIES:
            values = {"who": row["endpoint"], "high": high, "low": low}
            yield OutputFinding("majority-set-back", values)


def _check_sizes(rows: Sequence[Row]) -> Iterator[OutputFinding]:
    # OpenShift's omc prints two sizes in one column.
    sizes = {
        row["endpoint"]: bytes_in(row["db_size"] or row["db_size/in_use"].split("/")[0])
        for row in rows
    }
    quotas = {row["endpoint"]: quota for row in rows if (quota := bytes_in(row["quota"]))}
    fullest = max(quotas, key=lambda endpoint: sizes[endpoint] / quotas[endpoint], default=None)
    if fullest is not None and sizes[fullest] > thresholds.QUOTA_NEAR_SHARE * quotas[fullest]:
        values = {"who": fullest, "share": share(sizes[fullest], quotas[fullest])}
        yield OutputFinding("quota-nearly-reached", values)
    largest = max(sizes, key=lambda endpoint: sizes[endpoint])
    quota_unknown = not quotas
    if quota_unknown and thresholds.QUOTA_NEAR_SHARE < sizes[largest] / DEFAULT_QUOTA_BYTES <= 1:
        yield OutputFinding("default-quota-near", {"who": largest})
    if quota_unknown and sizes[largest] > _LARGE_DB_BYTES:
        yield OutputFinding("database-large", {"who": largest})
    if sizes[largest] > _MIN_DB_BYTES:
        used = [bytes_in(row["in_use"]) for row in rows]
        data = used if all(used) else list(sizes.values())
        files_differ = min(sizes.values()) < thresholds.SAME_DATA_SHARE * sizes[largest]
        if files_differ and min(data) < thresholds.SAME_DATA_SHARE * max(data):
            yield OutputFinding("sizes-differ", {"who": largest})
        elif sizes[largest] > thresholds.UNEVEN_FILES_RATIO * min(sizes.values()):
            yield OutputFinding("free-pages-differ", {"who": largest})


def _evaluate_health(output: EtcdctlOutput) -> Iterator[OutputFinding]:
    failed = {
        row["endpoint"]: row.get("error") or "no answer"
        for row in output.rows
        if row.get("health") not in ("true", "healthy")
    }
    healthy = [row for row in output.rows if row["endpoint"] not in failed]
    if learners := [endpoint for endpoint, error in failed.items() if "for learner" in error]:
        yield OutputFinding("learner-refuses-health", {"who": join_with_and(learners)})
    voters = {endpoint: error for endpoint, error in failed.items() if endpoint not in learners}
    # The health check is a quorum read, so one healthy endpoint proves a quorum.
    yield from _check_failed_endpoints(voters, len(healthy), quorum=bool(healthy))
    if slow := [
        row["endpoint"]
        for row in healthy
        if (parse_go_duration(row.get("took")) or 0) > _SLOW_HEALTH_SECONDS
    ]:
        yield OutputFinding("healthy-but-slow", {"who": join_with_and(slow)})
    yield OutputFinding("all-healthy", {"count": str(len(output.rows))})


def _check_failed_endpoints(
    failed: Mapping[str, str], up_count: int, *, quorum: bool = False
) -> Iterator[OutputFinding]:
    """Evaluate failing endpoints. ``quorum`` means that another response proves a quorum."""
    for name, refusal in _REFUSALS.items():
        if refusing := sorted(
            endpoint for endpoint, error in failed.items() if refusal.search(error)
        ):
            yield OutputFinding(
                name, {"who": join_with_and(refusing), "why": failed[refusing[0]].strip()}
            )
        failed = {endpoint: error for endpoint, error in failed.items() if endpoint not in refusing}
        up_count += len(refusing)  # a member that refuses is up
    if failed:
        total, error = len(failed) + up_count, next(iter(failed.values())).strip()
        values = {
            "sick": str(len(failed)),
            "total": str(total),
            "who": join_with_and(sorted(failed)),
        }
        minority_name = "minority-has-quorum" if quorum else "majority-down"
        name = "endpoint-down" if up_count > total // 2 else minority_name
        yield OutputFinding(name if up_count else "no-endpoint-answers", {**values, "why": error})


def _evaluate_hashes(output: EtcdctlOutput) -> Iterator[OutputFinding]:
    rows = output.rows
    revisions = {row.get("hash_revision") or row.get("revision") or "" for row in rows}
    if len(counts := Counter(row["hash"] for row in rows)) > 1:
        # A hash covers the revisions since the last compaction.
        hashes = {(row["compact_revision"], row["hash"]) for row in rows}
        comparable = len(revisions) == 1 and "" not in revisions and len(hashes) > len(dict(hashes))
        outliers = [row["endpoint"] for row in rows if counts[row["hash"]] == 1]
        values = {"who": outliers[0]} if len(outliers) == 1 and len(counts) == 2 else {}
        values |= (
            {"silent": join_with_and(sorted(output.unreachable))} if output.unreachable else {}
        )
        yield OutputFinding("data-differs" if comparable else "hashes-not-comparable", values)
    else:
        yield from _check_failed_endpoints(output.unreachable, len(rows))
        yield OutputFinding("hashes-equal", {"count": str(len(rows))})


def _evaluate_members(output: EtcdctlOutput) -> Iterator[OutputFinding]:
    rows = output.rows
    voters = [row for row in rows if row.get("is_learner") != "true"]
    if unstarted := [
        row for row in voters if row.get("status") == "unstarted" or not row.get("name")
    ]:
        names = join_with_and(row["peer_addrs"] for row in unstarted)
        name = "member-unstarted" if 2 * len(unstarted) < len(voters) else "quorum-unstarted"
        yield OutputFinding(name, {"who": names, **_unique_id("unstarted_member_id", unstarted)})
    yield from _check_loopback_peers(rows)
    # --initial-cluster gives every member a name, so etcdctl lists all of them as started.
    unannounced = [row for row in voters if row not in unstarted and row.get("client_addrs") == ""]
    if unannounced and len(unannounced) < len(voters):
        names = join_with_and(row["name"] or row["peer_addrs"] for row in unannounced)
        yield OutputFinding("member-never-announced", {"who": names})
    yield from _check_client_urls(rows)
    addresses = Counter(row["peer_addrs"] for row in rows)
    # etcd never adds a peer URL twice, so such rows come from the lists of two clusters.
    pending_urls = {row["peer_addrs"] for row in unstarted}
    if separate := [
        row for row in rows if row not in unstarted and row["peer_addrs"] in pending_urls
    ]:
        yield OutputFinding(
            "member-left-alone", {"who": join_with_and(row["name"] for row in separate)}
        )
    elif duplicates := [address for address, count in addresses.items() if count > 1]:
        yield OutputFinding("member-listed-twice", {"who": join_with_and(duplicates)})
    if learners := [row for row in rows if row not in voters]:
        names = join_with_and(row["name"] or row["peer_addrs"] for row in learners)
        name = "learner-listed" if all(row.get("name") for row in learners) else "learner-unstarted"
        extra_values = {"two": "two"} if len(voters) == 2 else {}
        yield OutputFinding(
            name, {"who": names, **_unique_id("learner_id", learners), **extra_values}
        )
    if len(voters) > thresholds.MAX_VOTERS:
        yield OutputFinding("too-many-voters", {"count": str(len(voters))})
    if voters and len(voters) % 2 == 0:
        yield OutputFinding(
            "even-voters", {"count": str(len(voters)), "less": str(len(voters) - 1)}
        )
    yield OutputFinding("members-listed", {"count": _members_in_words(len(voters))})


def _check_loopback_peers(rows: Sequence[Row]) -> Iterator[OutputFinding]:
    local = [
        row.get("name") or row["peer_addrs"]
        for row in rows
        if any(map(is_loopback, hosts(row["peer_addrs"].split(","))))
    ]
    clients = hosts(url for row in rows for url in row["client_addrs"].split(",") if url)
    if len(local) == len(rows) == 1 and not all(map(is_loopback, clients)):
        yield OutputFinding(
            "only-member-cannot-grow", {"who": join_with_and(local), **_peer_url(rows[0])}
        )
    if 0 < len(local) < len(rows):
        yield OutputFinding("peer-url-is-localhost", {"who": join_with_and(local)})


def _peer_url(row: Row) -> Mapping[str, str]:
    """Return the peer URL that fits a member's client URL, if that has the default port."""
    urls = [url for url in row["client_addrs"].split(",") if not _is_loopback_only(url)]
    usual = len(urls) == 1 and urls[0].endswith(":2379")
    return {"peer_url": urls[0].removesuffix("2379") + "2380"} if usual else {}


def _check_client_urls(rows: Sequence[Row]) -> Iterator[OutputFinding]:
    if hostless := [row["name"] for row in rows if _NO_HOST.search(row["client_addrs"])]:
        yield OutputFinding("client-url-without-host", {"who": join_with_and(hostless)})
    loopback = [row["name"] for row in rows if _is_loopback_only(row["client_addrs"])]
    peers = hosts(row["peer_addrs"].split(",")[0] for row in rows)
    if loopback and len({host for host in peers if not is_loopback(host)}) > 1:
        yield OutputFinding("client-url-is-loopback", {"who": join_with_and(loopback)})
    if same := [row for row in rows if row["peer_addrs"] == (row.get("client_addrs") or None)]:
        has_client_port = same[0]["peer_addrs"].endswith(":2379")
        name = "peer-url-is-client-url" if has_client_port else "client-url-is-peer-url"
        yield OutputFinding(
            name, {"who": join_with_and(row["name"] for row in same), **_unique_id("id", same)}
        )


def _is_loopback_only(urls: str) -> bool:
    named = hosts(urls.split(",")) if urls else ()
    return bool(named) and all(map(is_loopback, named))


def _unique_id(name: str, rows: Sequence[Row]) -> Mapping[str, str]:
    """Return the member ID for a command, if there is exactly one candidate."""
    return {name: rows[0]["id"]} if len(rows) == 1 and rows[0].get("id") else {}


def _evaluate_alarms(_: EtcdctlOutput) -> Iterator[OutputFinding]:
    yield OutputFinding("no-alarm")  # active alarms are matched separately, as lines


def _evaluate_revisions(output: EtcdctlOutput) -> Iterator[OutputFinding]:
    """Compare the revisions of read responses, allowing for writes between the reads."""
    ordered = sorted(output.rows, key=lambda row: _number(row["revision"]))
    low, high = ordered[0], ordered[-1]
    if _number(high["revision"]) - _number(low["revision"]) > _MAX_LAG_ENTRIES:
        values = {"who": low["id"], "low": low["revision"], "high": high["revision"]}
        yield OutputFinding("revisions-differ", values)
    yield OutputFinding("revisions-close")


def _members_in_words(count: int) -> str:
    return f"{count} member{'s' * (count != 1)}"


def _number(text: str | None) -> int:
    return parse_uint(text or "") or 0


_EVALUATORS: Final[Mapping[Kind, Callable[[EtcdctlOutput], Iterator[OutputFinding]]]] = {
    "status": _evaluate_status,
    "health": _evaluate_health,
    "hashkv": _evaluate_hashes,
    "members": _evaluate_members,
    "alarms": _evaluate_alarms,
    "revisions": _evaluate_revisions,
}
