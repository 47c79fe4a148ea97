"""Data of etcd 3.5 that etcd 3.6 refuses: wrong members in the v3 store, and all v2 data."""

from collections.abc import Iterator, Sequence

from etcdscope.diagnose.upgrade.releases import REQUIRED, dotted
from etcdscope.diagnose.upgrade.seen import labels, leader_url, oldest
from etcdscope.diagnose.upgrade.steps import set_flags
from etcdscope.model.formatting import listed
from etcdscope.model.incident import Level, Step
from etcdscope.model.upgrade import Check, StoredMembers, UpgradeFacts, V2Data

_MOST_KEYS = 5
_TRUE = ("true", "t", "1")  # for Go
# HandleMetricsHealth in etcd 3.4, HandleHealthForV2 in 3.5: both propose a QGET.
HEALTH_REQUESTS = (
    "etcd 3.4 writes a v2 request to the WAL for each call of /health, as does 3.5 with --enable-v2"
)
PUBLISHED = (
    "etcd 3.5 writes a v2 request to the WAL at each start; 3.7 cannot read it and panics. A member"
    " is safe once it has written a raft snapshot after the whole cluster's upgrade to 3.6"
)
NEWER_SNAPSHOT = Step(
    "Or check there that the newest snapshot file is younger than the upgrade of the last member"
    " to 3.6. A cluster that never ran 3.5 needs no check.",
    "ls -l DATA_DIR/member/snap/*.snap",
)
CHECK_V2 = Step(
    "Or stop one member at a time, check it with etcdutl 3.5.32 or a later 3.5, and start it"
    " again. Add --wal-dir if etcd has one.",
    "etcdutl check v2store --data-dir DATA_DIR",
)
# A member's record is written anew when that member starts, but only by those that have the fix
# already: UpdateAttributes in server/etcdserver/api/membership/cluster.go.
RESTART_AGAIN = Step(
    f"While all run {dotted(REQUIRED[3, 6])} or later, restart each member once more, one at a"
    " time. That repairs its record in the files of all members."
)
CHECK_FILES = Step(
    "Check a new snapshot of each member, or run etcdscope on each member's host.",
    "etcdscope upgrade --to 3.6 --snapshot FILE_1 --snapshot FILE_2 --snapshot FILE_3",
)

# etcd 3.6.13 and later start in spite of v2 keys: AssertNoV2StoreContent in server/storage.
_SKIP_CHECK, _SKIPS_FROM = "write-only-skip-check", (3, 6, 13)


def members(facts: UpgradeFacts) -> Iterator[Check]:
    """Yield members in the database file that differ from the cluster's (before 3.6).

    etcd 3.5 reads the member list from the v2 store, 3.6 from the database file.
    """
    if not _to_36(facts):
        return
    known = {member.id for member in facts.verdict.members}
    ours = [stored for stored in facts.stored if known & stored.learners.keys()]
    for stored in facts.stored:
        if stored not in ours:
            yield Check(
                "members-stored",
                Level.UNKNOWN,
                f"{stored.path} is from another cluster: it has none of these members"
                if stored.learners
                else f"{stored.path} lists no members: it may be cut off",
                before="3.6",
            )
    wrong = [why for stored in ours for why in _differences(facts, stored)]
    if wrong:
        needed = dotted(REQUIRED[3, 6])
        yield Check(
            "members-stored",
            Level.CRITICAL,
            "The member list in the database file is wrong, and etcd 3.6 would use it",
            tuple(wrong),
            (
                Step(f"Run {needed} or later on every member. Do not promote or remove members."),
                RESTART_AGAIN,
                CHECK_FILES,
            ),
            "3.6",
        )
    elif oldest(facts) >= REQUIRED[3, 6]:
        yield from _unread(ours, len(known))


def _unread(stored: Sequence[StoredMembers], total: int) -> Iterator[Check]:
    """Yield that the files of some members were not read; a snapshot may be a local member's."""
    local = {one.member for one in stored} - {""}
    read = max(len(local), len({one.path for one in stored if not one.member}))
    if total > max(read, 1):
        yield Check(
            "members-stored",
            Level.UNKNOWN,
            f"The member list was checked in {read} of {total} database files",
            ("a file may still have a voter as a learner: then 3.6 may not start",),
            (RESTART_AGAIN, CHECK_FILES),
            "3.6",
        )


def _differences(facts: UpgradeFacts, stored: StoredMembers) -> Iterator[str]:
    listed_ = {member.id: member for member in facts.verdict.members}
    for member, learner in stored.learners.items():
        if member not in listed_:
            yield f"{stored.path}: {member} is listed, but was removed from the cluster"
        elif learner and not listed_[member].is_learner:
            yield f"{stored.path}: {listed_[member].name} is a learner, but a voter in the cluster"
    for member in listed_.keys() - stored.learners.keys():
        yield f"{stored.path}: {listed_[member].name} is missing"


def v2_data(facts: UpgradeFacts) -> Iterator[Check]:
    """Yield v2 data: etcd 3.5 is the last version that serves it, 3.6 refuses to start."""
    served = {member: keys for member, keys in facts.v2_keys.items() if keys}
    held = [one for one in facts.v2_data if one.keys]
    if oldest(facts)[:2] < (3, 6) and (served or held) and not _skips_keys(facts):
        yield Check(
            "v2-data",
            Level.CRITICAL if _to_36(facts) else Level.WARNING,
            "The cluster has v2 data: etcd 3.6 does not start with it",
            (
                *(f"{labels(facts, [m])}: {_keys(keys)}" for m, keys in served.items()),
                *(f"{one.path}: {_keys(one.keys)}" for one in held),
            ),
            (
                Step(
                    "Stop one member, copy its data directory, and start it again: a snapshot has"
                    " no v2 data."
                ),
                Step(
                    "Migrate the clients to the v3 API, then delete the v2 keys. That cannot be"
                    " undone, and etcd must run with --enable-v2 for it. With TLS, add --cacert,"
                    " --cert and --key. Users and roles are at /v2/auth/users/NAME and"
                    " /v2/auth/roles/NAME.",
                    f"curl -g -X DELETE '{leader_url(facts, served)}/v2/keys/KEY?recursive=true'",
                ),
                Step(
                    f"Or abandon the v2 data, users and roles too: from 3.5.32 and"
                    f" {dotted(_SKIPS_FROM)} on, etcd starts with --v2-deprecation={_SKIP_CHECK}"
                    " instead of --enable-v2."
                ),
            ),
            "3.6",
        )


def v2_served(facts: UpgradeFacts) -> Iterator[Check]:
    """Yield a variable or a file that enables v2: a WAL that is clean now does not stay so."""
    given = {m: o.settings if o.config_file else o.variables for m, o in facts.options.items()}
    serving = [m for m, one in given.items() if (one or {}).get("enable-v2", "").lower() in _TRUE]
    if serving and _to_36(facts):
        yield Check(
            "v2-enabled",
            Level.CRITICAL,
            f"The v2 API is on at {labels(facts, serving)}: one request to it keeps etcd 3.6 from"
            " starting",
            (HEALTH_REQUESTS,),
            (
                Step("Remove ETCD_ENABLE_V2, or enable-v2 in the file, while the members run 3.5."),
                set_flags(facts),
                Step("Check again.", "etcdscope upgrade --to 3.6"),
            ),
            "3.6",
        )


def _skips_keys(facts: UpgradeFacts) -> bool:
    given = [{**(one.variables or {}), **one.flags} for one in facts.options.values()]
    skipping = [one for one in given if one.get("v2-deprecation") == _SKIP_CHECK]
    return facts.release >= _SKIPS_FROM and len(skipping) == len(facts.verdict.members)


def v2_requests(facts: UpgradeFacts) -> Iterator[Check]:
    """Yield v2 requests in the WAL, with which 3.6 or 3.7 does not start, and unchecked members."""
    if _to_36(facts):
        yield from _v2_wal(
            facts,
            "3.6",
            [one for one in facts.v2_data if one.requests or (one.keys and not _skips_keys(facts))],
            "The last raft snapshot or the WAL has v2 data or requests",
            "On 3.5, without v2 keys and without --enable-v2",
        )
    elif oldest(facts)[:2] == (3, 6) and facts.release >= (3, 7, 0):
        yield from _v2_wal(
            facts,
            "3.7",
            [one for one in facts.v2_data if one.requests or one.published],
            "The WAL has requests of etcd 3.5 and no raft snapshot after them",
            "On 3.6",
        )


def _v2_wal(
    facts: UpgradeFacts, version: str, found: Sequence[V2Data], summary: str, where: str
) -> Iterator[Check]:
    why, check = (HEALTH_REQUESTS, CHECK_V2) if version == "3.6" else (PUBLISHED, NEWER_SNAPSHOT)
    if found:
        yield Check(
            "v2-wal",
            Level.CRITICAL,
            f"{summary}: etcd {version} does not start",
            tuple(f"{one.path}: {_requests(one)}" for one in found),
            (
                Step(
                    f"{where}, start each member once with --snapshot-count=1 in place of its"
                    " present value, so that a new raft snapshot replaces them."
                ),
                set_flags(facts),
                Step("Set --snapshot-count back in the same way."),
                Step("Check again.", f"etcdscope upgrade --to {version}"),
            ),
            version,
        )
    read = {one.member for one in facts.v2_data}
    unread = [m.id for m in facts.verdict.members if m.id not in read]
    if unread and "" not in read:
        yield Check(
            "v2-wal",
            Level.UNKNOWN,
            f"The WAL of {labels(facts, unread)} was not checked for v2 requests: it is only on the"
            " member's disk",
            (why,),
            (Step("Run etcdscope on the member's host."), check),
            version,
        )


def _requests(data: V2Data) -> str:
    """Return the requests and keys; QGET requests come from /health, not from clients."""
    found = [f"{number} {method}" for method, number in sorted(data.requests.items())]
    found += [f"keys {_keys(data.keys)}"] if data.keys else []
    found += [f"{data.published} of etcd 3.5 itself"] if not found else []
    return listed(found) + (f" ({HEALTH_REQUESTS})" if "QGET" in data.requests else "")


def _keys(keys: tuple[str, ...]) -> str:
    more = f" and {len(keys) - _MOST_KEYS} more" if len(keys) > _MOST_KEYS else ""
    return ", ".join(keys[:_MOST_KEYS]) + more


def _to_36(facts: UpgradeFacts) -> bool:
    return oldest(facts)[:2] < (3, 6) <= facts.release[:2]
