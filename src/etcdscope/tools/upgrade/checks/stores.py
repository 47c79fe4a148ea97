"""Data of etcd 3.5 that etcd 3.6 refuses: wrong members in the v3 store, and all v2 data."""

from collections.abc import Iterator, Sequence

from etcdscope.model.incident import Level, Step
from etcdscope.model.knowledge.releases import PANICS_ON_WAL_OF_35, releases
from etcdscope.model.knowledge.version import format_version
from etcdscope.model.text.formatting import join_with_and
from etcdscope.model.values.start import StoredMembers, V2Data
from etcdscope.tools.upgrade.checks.releases import required_before
from etcdscope.tools.upgrade.checks.seen import labels, leader_url, oldest
from etcdscope.tools.upgrade.checks.steps import set_flags
from etcdscope.tools.upgrade.results import Check, UpgradeFacts

_MAX_KEYS_SHOWN = 5
_TRUE = ("true", "t", "1")  # the values that Go parses as true
# HandleMetricsHealth in etcd 3.4, HandleHealthForV2 in 3.5: both propose a QGET.
HEALTH_REQUESTS = (
    "etcd 3.4 writes a v2 request to the WAL for each call of /health, as does 3.5 with --enable-v2"
)
STARTUP_REQUESTS = (
    "etcd 3.5 writes a v2 request to the WAL at each start, and early patches of 3.7 panic on it."
    " A member is safe once it has written a raft snapshot after the whole cluster's upgrade to 3.6"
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
# A member's record is rewritten when that member starts, but only on members that already have the
# fix. See UpdateAttributes in server/etcdserver/api/membership/cluster.go.
RESTART_AGAIN = Step(
    f"While all run {format_version(required_before((3, 6)))} or later, restart each member"
    " once more, one at a"
    " time. That repairs its record in the files of all members."
)
CHECK_FILES = Step(
    "Check a new snapshot of each member, or run etcdscope on each member's host.",
    "etcdscope upgrade --to 3.6 --snapshot FILE_1 --snapshot FILE_2 --snapshot FILE_3",
)

# etcd 3.6.13 and later start in spite of v2 keys: AssertNoV2StoreContent in server/storage.
_SKIP_CHECK, _SKIP_CHECK_SINCE = "write-only-skip-check", (3, 6, 13)


def check_stored_members(facts: UpgradeFacts) -> Iterator[Check]:
    """Yield members in the database file that differ from the cluster's (before 3.6).

    etcd 3.5 reads the member list from the v2 store, 3.6 from the database file.
    """
    if not _upgrades_to_36(facts):
        return
    known = {member.id for member in facts.verdict.members}
    same_cluster = [stored for stored in facts.stored if known & stored.learners.keys()]
    for stored in facts.stored:
        if stored not in same_cluster:
            yield Check(
                "members-stored",
                Level.UNKNOWN,
                f"{stored.path} is from another cluster: it has none of these members"
                if stored.learners
                else f"{stored.path} lists no members: it may be cut off",
                before="3.6",
            )
    differences = [reason for stored in same_cluster for reason in _differences(facts, stored)]
    if differences:
        needed = format_version(required_before((3, 6)))
        yield Check(
            "members-stored",
            Level.CRITICAL,
            "The member list in the database file is wrong, and etcd 3.6 would use it",
            tuple(differences),
            (
                Step(f"Run {needed} or later on every member. Do not promote or remove members."),
                RESTART_AGAIN,
                CHECK_FILES,
            ),
            "3.6",
        )
    elif oldest(facts) >= required_before((3, 6)):
        yield from _check_unread_files(same_cluster, len(known))


def _check_unread_files(stored: Sequence[StoredMembers], total: int) -> Iterator[Check]:
    """Report unchecked database files. A snapshot may duplicate a local member's file."""
    local = {file.member for file in stored} - {""}
    read = max(len(local), len({file.path for file in stored if not file.member}))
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
    current = {member.id: member for member in facts.verdict.members}
    for member, learner in stored.learners.items():
        if member not in current:
            yield f"{stored.path}: {member} is listed, but was removed from the cluster"
        elif learner and not current[member].is_learner:
            yield f"{stored.path}: {current[member].name} is a learner, but a voter in the cluster"
    for member in current.keys() - stored.learners.keys():
        yield f"{stored.path}: {current[member].name} is missing"


def check_v2_data(facts: UpgradeFacts) -> Iterator[Check]:
    """Yield v2 data: etcd 3.5 is the last version that serves it, 3.6 refuses to start."""
    served = {member: keys for member, keys in facts.v2_keys.items() if keys}
    on_disk = [data for data in facts.v2_data if data.keys]
    if oldest(facts)[:2] < (3, 6) and (served or on_disk) and not _skips_keys(facts):
        yield Check(
            "v2-data",
            Level.CRITICAL if _upgrades_to_36(facts) else Level.WARNING,
            "The cluster has v2 data: etcd 3.6 does not start with it",
            (
                *(f"{labels(facts, [m])}: {_describe_keys(keys)}" for m, keys in served.items()),
                *(f"{data.path}: {_describe_keys(data.keys)}" for data in on_disk),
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
                    f" {format_version(_SKIP_CHECK_SINCE)} on, etcd starts with"
                    f" --v2-deprecation={_SKIP_CHECK}"
                    " instead of --enable-v2."
                ),
            ),
            "3.6",
        )


def check_v2_enabled(facts: UpgradeFacts) -> Iterator[Check]:
    """Report v2 being enabled by a variable or file, which keeps adding v2 requests to the WAL."""
    configured = {m: o.settings if o.config_file else o.variables for m, o in facts.options.items()}
    serving = [
        m
        for m, values in configured.items()
        if (values or {}).get("enable-v2", "").lower() in _TRUE
    ]
    if serving and _upgrades_to_36(facts):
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
    configured = [
        {**(options.variables or {}), **options.flags} for options in facts.options.values()
    ]
    skipping = [options for options in configured if options.get("v2-deprecation") == _SKIP_CHECK]
    return facts.release >= _SKIP_CHECK_SINCE and len(skipping) == len(facts.verdict.members)


def check_v2_requests(facts: UpgradeFacts) -> Iterator[Check]:
    """Yield v2 requests in the WAL, with which 3.6 or 3.7 does not start, and unchecked members."""
    if _upgrades_to_36(facts):
        yield from _v2_wal(
            facts,
            "3.6",
            [
                data
                for data in facts.v2_data
                if data.requests or (data.keys and not _skips_keys(facts))
            ],
            "The last raft snapshot or the WAL has v2 data or requests",
            "On 3.5, without v2 keys and without --enable-v2",
        )
    elif _upgrades_from_36(facts):
        panics = releases().defect(PANICS_ON_WAL_OF_35).affects(facts.release)
        affected = [data for data in facts.v2_data if data.requests or (panics and data.published)]
        if panics or affected:
            summary = "The WAL has requests of etcd 3.5 and no raft snapshot after them"
            yield from _v2_wal(facts, "3.7", affected, summary, "On 3.6")


def notes_on_wal(facts: UpgradeFacts) -> Iterator[str]:
    """The target reads what 3.5 wrote at its starts, but a platform may ship an earlier patch."""
    known = releases()
    defect = known.defect(PANICS_ON_WAL_OF_35)
    read = {data.member for data in facts.v2_data if not data.published}
    is_clean = read >= {member.id for member in facts.verdict.members}
    if _upgrades_from_36(facts) and not (defect.affects(facts.release) or is_clean):
        yield (
            f"install no patch of 3.7 before {format_version(defect.fixed[0])} without checking it"
            f" with --to: there, {defect.summary} ({defect.id}, {known.name})"
        )


def _v2_wal(
    facts: UpgradeFacts, version: str, affected: Sequence[V2Data], summary: str, precondition: str
) -> Iterator[Check]:
    reason, check = (
        (HEALTH_REQUESTS, CHECK_V2) if version == "3.6" else (STARTUP_REQUESTS, NEWER_SNAPSHOT)
    )
    if affected:
        yield Check(
            "v2-wal",
            Level.CRITICAL,
            f"{summary}: etcd {version} does not start",
            tuple(f"{data.path}: {_describe_requests(data)}" for data in affected),
            (
                Step(
                    f"{precondition}, start each member once with"
                    " --snapshot-count=1 in place of its"
                    " present value, so that a new raft snapshot replaces them."
                ),
                set_flags(facts),
                Step("Set --snapshot-count back in the same way."),
                Step("Check again.", f"etcdscope upgrade --to {version}"),
            ),
            version,
        )
    read = {data.member for data in facts.v2_data}
    unread = [m.id for m in facts.verdict.members if m.id not in read]
    if unread and "" not in read:
        yield Check(
            "v2-wal",
            Level.UNKNOWN,
            f"The WAL of {labels(facts, unread)} was not checked for v2 requests: it is only on the"
            " member's disk",
            (reason,),
            (Step("Run etcdscope on the member's host."), check),
            version,
        )


def _describe_requests(data: V2Data) -> str:
    """Return the requests and keys; QGET requests come from /health, not from clients."""
    parts = [f"{number} {method}" for method, number in sorted(data.requests.items())]
    parts += [f"keys {_describe_keys(data.keys)}"] if data.keys else []
    parts += [f"{data.published} of etcd 3.5 itself"] if not parts else []
    return join_with_and(parts) + (f" ({HEALTH_REQUESTS})" if "QGET" in data.requests else "")


def _describe_keys(keys: tuple[str, ...]) -> str:
    more = f" and {len(keys) - _MAX_KEYS_SHOWN} more" if len(keys) > _MAX_KEYS_SHOWN else ""
    return ", ".join(keys[:_MAX_KEYS_SHOWN]) + more


def _upgrades_from_36(facts: UpgradeFacts) -> bool:
    return oldest(facts)[:2] == (3, 6) < facts.release[:2]


def _upgrades_to_36(facts: UpgradeFacts) -> bool:
    return oldest(facts)[:2] < (3, 6) <= facts.release[:2]
