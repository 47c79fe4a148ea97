"""Judges what etcdctl printed: who is down, who lags, whether the data differs.

Each finding is a situation of ``reference/situations/`` with the values for its sentence.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from itertools import combinations
from typing import Final, NamedTuple

from etcdscope.etcd.logs.quantities import duration
from etcdscope.model import thresholds
from etcdscope.model.addresses import hosts, is_loopback
from etcdscope.model.formatting import listed, share
from etcdscope.model.numbers import whole
from etcdscope.model.regex import regex
from etcdscope.model.version import DEFAULT_QUOTA, LOSES_WRITES, version_of
from etcdscope.paste.outputs.rows import Kind, Printed, Row, WholeRow, bytes_in
from etcdscope.reference import situations

# Members are asked one after another while entries arrive: less apart is normal.
_LAG: Final = 1000
_MOMENT: Final = 20
_LEAST_SIZE: Final = 100e6
_LARGE: Final = 6 * 2**30  # three quarters of the largest quota that etcd recommends
_MANY_TERMS: Final = 1000  # years of weekly restarts take fewer
_SLOW: Final = 1.0  # seconds for a connection and a read
_LOGIN_REFUSED: Final = regex(
    r"etcdserver: (?:user name is empty|permission denied|authentication failed|invalid auth token)"
)
_REFUSALS: Final = {
    "endpoint-refuses-user": _LOGIN_REFUSED,
    "endpoint-lacks-revision": regex(r"mvcc: required revision"),
    "learner-refuses-health": regex(r"for learner"),
}
# Further rows may refute these, and change the share of endpoints that fail.
_OF_ALL_ROWS: Final = ("even-voters", "leader-not-asked", "only-member-cannot-grow")
_WITHOUT_SHARE: Final = {
    "minority-has-quorum": "endpoint-fails",
    "majority-down": "endpoint-fails",
    "no-endpoint-answers": "endpoint-fails",
    "quorum-unstarted": "member-unstarted",
}
_KNOWN_ERROR: Final = regex("no leader|alarm:(?:NOSPACE|CORRUPT)")
_NO_HOST: Final = regex(r"://(?::\d+|\d+)(?:,|$)")


class OutputFinding(NamedTuple):
    """A situation by its name, and the values in its sentence."""

    name: str
    values: Mapping[str, str] = {}


def verdict(printed: Printed) -> OutputFinding:
    """Return the worst finding. A part of an output proves what it shows, not what it lacks."""
    found = list(_JUDGES[printed.kind](printed))
    if printed.cut:
        found = [_without_total(one) for one in found if one.name not in _OF_ALL_ROWS]
    if printed.is_partial:
        found.append(OutputFinding("output-cut"))
    return max(found, key=lambda one: situations()[one.name].rank)


def _without_total(found: OutputFinding) -> OutputFinding:
    return found._replace(name=_WITHOUT_SHARE.get(found.name, found.name))


def _status(printed: Printed) -> Iterator[OutputFinding]:
    # Two endpoints may lead to one member. Members with one id in two clusters differ in more.
    same = {_identity(row): row for row in printed.rows}
    rows = _told_apart([*same.values()])
    clusters = {row["cluster_id"] for row in printed.rows if row.get("cluster_id")}
    leaders = [row["endpoint"] for row in rows if row.get("is_leader") == "true"]
    followed = any(row.get("leader", "").strip("0") for row in rows)  # by members that were asked
    yield from _unwell(printed.unreached, len(rows), quorum=bool(leaders) or followed)
    if not rows:
        return
    if (several := max(len(clusters), len(leaders))) > 1:
        yield OutputFinding("several-clusters", {"count": str(several)})
    yield from _same_ids(printed.rows)
    every = not (printed.unreached or printed.cut) and all("is_leader" in row for row in rows)
    yield from _leaderless(rows, led=bool(leaders) or followed, all_answer=every)
    yield from _errors(rows)
    yield from _raft(rows)
    yield from _apart(rows)
    yield from _set_back(rows)
    yield from _sizes(rows)
    leader = {"leader": leaders[0]} if leaders else {}
    versions = {row["version"] for row in rows if row.get("version")}
    if len(versions) > 1:
        minors = [found[1] for one in versions if (found := version_of(one))] or [0]
        name = "versions-skip-a-minor" if max(minors) - min(minors) > 1 else "versions-differ"
        yield OutputFinding(name, {"versions": listed(sorted(versions))})
    for row in (row for row in rows if row.get("downgrade_enabled") == "true"):
        yield OutputFinding("downgrade-under-way", {"target": row["downgrade_target_version"]})
    if unsafe := [
        v for v in versions if LOSES_WRITES[0] <= (version_of(v) or ()) < LOSES_WRITES[1]
    ]:
        yield OutputFinding("version-loses-writes", {"versions": listed(sorted(unsafe))} | leader)
    if learners := [row for row in rows if row.get("is_learner") == "true"]:
        who = listed(row["endpoint"] for row in learners)
        yield OutputFinding("learner-listed", {"who": who, **_id("learner_id", learners)})
    two = {"two": "two"} if len(rows) == 2 else {}
    quota = {"quota": "0 B"} if any(row.get("quota") == "0 B" for row in rows) else {}
    two |= {"only": rows[0]["endpoint"]} if len(rows) == 1 and not leaders else {}
    asked = {"count": _members_in_words(len(rows))}
    yield OutputFinding("status-healthy", asked | leader | two | quota)


def _same_ids(rows: Sequence[Row]) -> Iterator[OutputFinding]:
    """Tell two addresses of a member from two processes, whose states differ."""
    for first, later in combinations(rows, 2):
        if _identity(first) == _identity(later):
            yield OutputFinding("endpoints-share-an-id")
        if first["id"] != later["id"] or len({row["id"] for row in rows}) == 1:
            continue
        back = 0 < _number(later["raft_index"]) < _number(first["raft_index"])
        apart = back or ("no leader" in first["errors"]) != ("no leader" in later["errors"])
        apart |= bool(later["raft_term"]) and first["raft_term"] != later["raft_term"]
        if apart and first["endpoint"] != later["endpoint"]:
            who = listed((first["endpoint"], later["endpoint"]))
            yield OutputFinding("member-runs-twice", {"id": first["id"], "who": who})


def _identity(row: Row) -> tuple[str, str]:
    return row["id"] or row["endpoint"], row["raft_term"]


def _told_apart(rows: Sequence[Row]) -> Sequence[Row]:
    """Name members by their ids if they share an endpoint: 127.0.0.1, or a masked host."""
    if len({row["endpoint"] for row in rows}) == len(rows):
        return rows
    return [WholeRow(row, endpoint=row["id"] or row["endpoint"]) for row in rows]


def _leaderless(rows: Sequence[Row], *, led: bool, all_answer: bool) -> Iterator[OutputFinding]:
    """Tell one member without a leader from a cluster without one. ``led``: a row shows one."""
    without = [row["endpoint"] for row in rows if "no leader" in row.get("errors", "")]
    if without and (led or len(rows) == 1):
        name = "member-cut-off" if led else "member-without-leader"
        yield OutputFinding(name, {"who": listed(without)})
    elif len(rows) > 1 and not led:
        lost = without or any("leader" in row for row in rows)
        if lost or all_answer:
            yield OutputFinding("no-leader" if lost or len(rows) > 2 else "leader-not-asked")


def _errors(rows: Sequence[Row]) -> Iterator[OutputFinding]:
    """Report whatever else the column ERRORS has. A whole alarm is found by its line."""
    for row in rows:
        if (error := row["errors"].strip(" ,>")) and not _KNOWN_ERROR.search(error):
            yield OutputFinding("member-reports-error", {"who": row["endpoint"], "why": error})


def _raft(rows: Iterable[Row]) -> Iterator[OutputFinding]:
    rows = [row for row in rows if row.get("raft_index")]  # the last one may be cut off
    indexes = {row["endpoint"]: _number(row.get("raft_index")) for row in rows}
    newest = max(indexes.values(), default=0)
    far = min(_LAG, max(0.9 * newest, _LAG / 10))  # of a young cluster it may lack nearly all
    if behind := [who for who, index in indexes.items() if newest - index > far]:
        yield OutputFinding("member-lags", {"who": listed(behind)})
    applied = {row["endpoint"]: _number(row.get("raft_applied_index")) for row in rows}
    # 3.3 reports no applied index.
    gaps = {who: indexes[who] - index for who, index in applied.items() if index}
    if late := [who for who, gap in gaps.items() if gap > thresholds.APPLY_LAG_ENTRIES]:
        yield OutputFinding("member-applies-late", {"who": listed(late)})
    if len({row["raft_term"] for row in rows if row.get("raft_term")}) > 1:
        yield OutputFinding("terms-differ")
    if (term := max((_number(row.get("raft_term")) for row in rows), default=0)) > _MANY_TERMS:
        yield OutputFinding("term-high", {"term": str(term)})


def _apart(rows: Iterable[Row]) -> Iterator[OutputFinding]:
    """Find data that differs: an entry of the log adds at most one revision."""
    known = [row for row in rows if row.get("revision") and row.get("raft_applied_index")]
    ordered = sorted(known, key=lambda row: _number(row["revision"]))
    if len(ordered) > 1:
        low, high = ordered[0], ordered[-1]
        revisions, entries = (
            _number(high[name]) - _number(low[name]) for name in ("revision", "raft_applied_index")
        )
        # Index and revision of one answer are read a moment apart.
        indexes = {row[name] for row in known for name in ("raft_index", "raft_applied_index")}
        idle = len(known) > 2 and len(indexes) == 1  # nothing was written while all were asked
        if revisions - max(entries, 0) > (1 if idle else _LAG if entries else _MOMENT):
            values = {"who": low["endpoint"], "low": low["revision"], "high": high["revision"]}
            yield OutputFinding("revisions-differ", values)


def _set_back(rows: Sequence[Row]) -> Iterator[OutputFinding]:
    """Find a leader that lacks what a member applied in an earlier term: Raft rules that out."""
    leaders = [row for row in rows if row.get("is_leader") == "true" and row["raft_applied_index"]]
    for row in rows if len(leaders) == 1 else ():
        high, low = row["raft_applied_index"], leaders[0]["raft_index"]
        earlier = _number(row["raft_term"]) < _number(leaders[0]["raft_term"])
        if earlier and _number(high) - _number(low) > _MOMENT:
            values = {"who": row["endpoint"], "high": high, "low": low}
            yield OutputFinding("majority-set-back", values)


def _sizes(rows: Sequence[Row]) -> Iterator[OutputFinding]:
    # OpenShift's omc prints two sizes in one column.
    sizes = {
        r["endpoint"]: bytes_in(r["db_size"] or r["db_size/in_use"].split("/")[0]) for r in rows
    }
    quotas = {row["endpoint"]: quota for row in rows if (quota := bytes_in(row["quota"]))}
    fullest = max(quotas, key=lambda one: sizes[one] / quotas[one], default=None)
    if fullest is not None and sizes[fullest] > thresholds.QUOTA_NEAR_SHARE * quotas[fullest]:
        values = {"who": fullest, "share": share(sizes[fullest], quotas[fullest])}
        yield OutputFinding("quota-nearly-reached", values)
    largest = max(sizes, key=lambda one: sizes[one])
    unknown = not quotas
    if unknown and thresholds.QUOTA_NEAR_SHARE < sizes[largest] / DEFAULT_QUOTA <= 1:
        yield OutputFinding("default-quota-near", {"who": largest})
    if unknown and sizes[largest] > _LARGE:
        yield OutputFinding("database-large", {"who": largest})
    if sizes[largest] > _LEAST_SIZE:
        used = [bytes_in(row["in_use"]) for row in rows]
        data = used if all(used) else list(sizes.values())
        files_differ = min(sizes.values()) < thresholds.SAME_DATA_SHARE * sizes[largest]
        if files_differ and min(data) < thresholds.SAME_DATA_SHARE * max(data):
            yield OutputFinding("sizes-differ", {"who": largest})
        elif sizes[largest] > thresholds.UNEVEN_FILES_RATIO * min(sizes.values()):
            yield OutputFinding("free-pages-differ", {"who": largest})


def _health(printed: Printed) -> Iterator[OutputFinding]:
    sick = {
        row["endpoint"]: row.get("error") or "no answer"
        for row in printed.rows
        if row.get("health") not in ("true", "healthy")
    }
    well = [row for row in printed.rows if row["endpoint"] not in sick]
    if learners := [who for who, why in sick.items() if "for learner" in why]:
        yield OutputFinding("learner-refuses-health", {"who": listed(learners)})
    voters = {who: why for who, why in sick.items() if who not in learners}
    yield from _unwell(voters, len(well), quorum=bool(well))  # the check reads through the quorum
    if slow := [row["endpoint"] for row in well if (duration(row.get("took")) or 0) > _SLOW]:
        yield OutputFinding("healthy-but-slow", {"who": listed(slow)})
    yield OutputFinding("all-healthy", {"count": str(len(printed.rows))})


def _unwell(sick: Mapping[str, str], well: int, *, quorum: bool = False) -> Iterator[OutputFinding]:
    """Judge endpoints that fail. ``quorum``: the answer of another one proves that there is one."""
    for name, refusal in _REFUSALS.items():
        if refusing := sorted(who for who, why in sick.items() if refusal.search(why)):
            yield OutputFinding(name, {"who": listed(refusing), "why": sick[refusing[0]].strip()})
        sick = {who: why for who, why in sick.items() if who not in refusing}
        well += len(refusing)  # a member that refuses is up
    if sick:
        total, why = len(sick) + well, next(iter(sick.values())).strip()
        values = {"sick": str(len(sick)), "total": str(total), "who": listed(sorted(sick))}
        few = "minority-has-quorum" if quorum else "majority-down"
        name = "endpoint-down" if well > total // 2 else few
        yield OutputFinding(name if well else "no-endpoint-answers", {**values, "why": why})


def _hashes(printed: Printed) -> Iterator[OutputFinding]:
    rows = printed.rows
    revisions = {row.get("hash_revision") or row.get("revision") or "" for row in rows}
    if len(times := Counter(row["hash"] for row in rows)) > 1:
        hashes = {(row["compact_revision"], row["hash"]) for row in rows}  # a hash begins there
        same = len(revisions) == 1 and "" not in revisions and len(hashes) > len(dict(hashes))
        odd = [row["endpoint"] for row in rows if times[row["hash"]] == 1]
        who = {"who": odd[0]} if len(odd) == 1 and len(times) == 2 else {}
        who |= {"silent": listed(sorted(printed.unreached))} if printed.unreached else {}
        yield OutputFinding("data-differs" if same else "hashes-not-comparable", who)
    else:
        yield from _unwell(printed.unreached, len(rows))
        yield OutputFinding("hashes-equal", {"count": str(len(rows))})


def _members(printed: Printed) -> Iterator[OutputFinding]:
    rows = printed.rows
    voters = [row for row in rows if row.get("is_learner") != "true"]
    if unstarted := [
        row for row in voters if row.get("status") == "unstarted" or not row.get("name")
    ]:
        who = listed(row["peer_addrs"] for row in unstarted)
        name = "member-unstarted" if 2 * len(unstarted) < len(voters) else "quorum-unstarted"
        yield OutputFinding(name, {"who": who, **_id("unstarted_member_id", unstarted)})
    yield from _local_peers(rows)
    # The initial cluster names its members, so that etcdctl calls them all started.
    silent = [row for row in voters if row not in unstarted and row.get("client_addrs") == ""]
    if silent and len(silent) < len(voters):
        who = listed(row["name"] or row["peer_addrs"] for row in silent)
        yield OutputFinding("member-never-announced", {"who": who})
    yield from _client_urls(rows)
    addresses = Counter(row["peer_addrs"] for row in rows)
    # etcd adds no address twice: these are the lists of two clusters.
    waited = {row["peer_addrs"] for row in unstarted}
    if apart := [row for row in rows if row not in unstarted and row["peer_addrs"] in waited]:
        yield OutputFinding("member-left-alone", {"who": listed(row["name"] for row in apart)})
    elif twice := [address for address, count in addresses.items() if count > 1]:
        yield OutputFinding("member-listed-twice", {"who": listed(twice)})
    if learners := [row for row in rows if row not in voters]:
        who = listed(row["name"] or row["peer_addrs"] for row in learners)
        name = "learner-listed" if all(row.get("name") for row in learners) else "learner-unstarted"
        two = {"two": "two"} if len(voters) == 2 else {}
        yield OutputFinding(name, {"who": who, **_id("learner_id", learners), **two})
    if len(voters) > thresholds.MAX_VOTERS:
        yield OutputFinding("too-many-voters", {"count": str(len(voters))})
    if voters and len(voters) % 2 == 0:
        yield OutputFinding(
            "even-voters", {"count": str(len(voters)), "less": str(len(voters) - 1)}
        )
    yield OutputFinding("members-listed", {"count": _members_in_words(len(voters))})


def _local_peers(rows: Sequence[Row]) -> Iterator[OutputFinding]:
    local = [
        row.get("name") or row["peer_addrs"]
        for row in rows
        if any(map(is_loopback, hosts(row["peer_addrs"].split(","))))
    ]
    clients = hosts(url for row in rows for url in row["client_addrs"].split(",") if url)
    if len(local) == len(rows) == 1 and not all(map(is_loopback, clients)):
        yield OutputFinding("only-member-cannot-grow", {"who": listed(local), **_peer_url(rows[0])})
    if 0 < len(local) < len(rows):
        yield OutputFinding("peer-url-is-localhost", {"who": listed(local)})


def _peer_url(row: Row) -> Mapping[str, str]:
    """Return the peer URL that fits a member's client URL, if that has the default port."""
    urls = [url for url in row["client_addrs"].split(",") if not _is_loopback_only(url)]
    usual = len(urls) == 1 and urls[0].endswith(":2379")
    return {"peer_url": urls[0].removesuffix("2379") + "2380"} if usual else {}


def _client_urls(rows: Sequence[Row]) -> Iterator[OutputFinding]:
    if hostless := [row["name"] for row in rows if _NO_HOST.search(row["client_addrs"])]:
        yield OutputFinding("client-url-without-host", {"who": listed(hostless)})
    near = [row["name"] for row in rows if _is_loopback_only(row["client_addrs"])]
    peers = hosts(row["peer_addrs"].split(",")[0] for row in rows)
    if near and len({host for host in peers if not is_loopback(host)}) > 1:
        yield OutputFinding("client-url-is-loopback", {"who": listed(near)})
    if same := [row for row in rows if row["peer_addrs"] == (row.get("client_addrs") or None)]:
        of_clients = same[0]["peer_addrs"].endswith(":2379")
        name = "peer-url-is-client-url" if of_clients else "client-url-is-peer-url"
        yield OutputFinding(name, {"who": listed(row["name"] for row in same), **_id("id", same)})


def _is_loopback_only(urls: str) -> bool:
    named = hosts(urls.split(",")) if urls else ()
    return bool(named) and all(map(is_loopback, named))


def _id(name: str, rows: Sequence[Row]) -> Mapping[str, str]:
    """Return the id for a command, if there is only one member that it can mean."""
    return {name: rows[0]["id"]} if len(rows) == 1 and rows[0].get("id") else {}


def _alarms(_: Printed) -> Iterator[OutputFinding]:
    yield OutputFinding("no-alarm")  # one that is raised is found by its line


def _revisions(printed: Printed) -> Iterator[OutputFinding]:
    """Judge what reads returned; they were not sent at the same moment."""
    ordered = sorted(printed.rows, key=lambda row: _number(row["revision"]))
    low, high = ordered[0], ordered[-1]
    if _number(high["revision"]) - _number(low["revision"]) > _LAG:
        values = {"who": low["id"], "low": low["revision"], "high": high["revision"]}
        yield OutputFinding("revisions-differ", values)
    yield OutputFinding("revisions-close")


def _members_in_words(count: int) -> str:
    return f"{count} member{'s' * (count != 1)}"


def _number(text: str | None) -> int:
    return whole(text or "") or 0


_JUDGES: Final[Mapping[Kind, Callable[[Printed], Iterator[OutputFinding]]]] = {
    "status": _status,
    "health": _health,
    "hashkv": _hashes,
    "members": _members,
    "alarms": _alarms,
    "revisions": _revisions,
}
