"""Checks for required intermediate releases, and for unfinished upgrades and downgrades."""

from collections.abc import Iterator

from etcdscope.model.incident import Level, Step
from etcdscope.model.knowledge.behaviours import HAS_STORAGE_VERSION
from etcdscope.model.knowledge.releases import releases
from etcdscope.model.knowledge.version import Version, format_version
from etcdscope.tools.upgrade.checks.releases import minors_between, upgrade_path
from etcdscope.tools.upgrade.checks.seen import (
    endpoints,
    labels,
    leader_url,
    newest,
    oldest,
    responding_members,
    versions,
    without_version,
)
from etcdscope.tools.upgrade.checks.steps import install, snapshot_step
from etcdscope.tools.upgrade.results import Check, UpgradeFacts

AUTH_ENTRIES = (
    "3.4 cannot read the passwords that 3.5 writes to the log: users that change during the upgrade"
    " differ between members"
)
# 3.5 has no `etcdctl downgrade`. These steps are from the guide "Downgrade etcd from 3.5 to 3.4".
DOWNGRADE_TO_34 = (
    Step("If authentication is enabled, disable it and delete all users."),
    Step(
        "Use 3.4.32 or later, and add --next-cluster-version-compatible together with that binary:"
        " 3.5 refuses the flag."
    ),
)


def plan_downgrade(facts: UpgradeFacts) -> Check:
    """Return how to go back to an earlier minor version, by etcd's downgrade guides."""
    low, high, minor = oldest(facts), newest(facts), facts.release[:2]
    name = format_version(minor)
    # In the middle of an upgrade, the patch that the other members run is known to work.
    kept = [one for one in versions(facts).values() if one[:2] == minor and not facts.exact]
    downgrade_steps = (
        Step(f"Remove flags that {name} does not know, or write their old names."),
        *install(facts, max(kept, default=facts.release), back=True),
    )
    if low[:2] <= minor:  # the cluster version is that of the oldest member
        later = [member for member, version in versions(facts).items() if version[:2] > minor]
        runs, they = ("runs", "this member") if len(later) == 1 else ("run", "they")
        return Check(
            "downgrade",
            Level.WARNING,
            f"{labels(facts, later)} {runs} {format_version(high)}: the cluster"
            f" still behaves as {format_version(low[:2])}, so"
            f" {they} can return to {'it' if low[:2] == minor else name}",
            steps=(snapshot_step("downgrade"), *downgrade_steps),
        )
    if _is_prepared(facts, name):
        summary = f"The downgrade is prepared: every member has the storage version {name}"
        return Check(
            "downgrade",
            Level.WARNING,
            summary,
            steps=(snapshot_step("downgrade"), *downgrade_steps),
        )
    refusal = f"The cluster runs {format_version(low)}: etcd {name} does not start with its data"
    if high[1] - minor[1] > 1:
        first = format_version((3, high[1] - 1))
        step = Step(
            f"Go back one minor version at a time, to {first} first.", _recheck_command(first)
        )
        return Check("downgrade", Level.CRITICAL, refusal, steps=(step,))
    return Check(
        "downgrade",
        Level.CRITICAL,
        f"{refusal} before the downgrade is prepared",
        steps=(
            snapshot_step("downgrade"),
            *(DOWNGRADE_TO_34 if minor == (3, 4) else _prepare(facts, name)),
            *downgrade_steps,
        ),
    )


def _is_prepared(facts: UpgradeFacts, name: str) -> bool:
    stored = (facts.storage_versions.get(member.id, "") for member in facts.verdict.members)
    return all(version.startswith(f"{name}.") for version in (facts.downgrade_to, *stored))


def _prepare(facts: UpgradeFacts, name: str) -> tuple[Step, ...]:
    command = f"etcdctl --endpoints {leader_url(facts)} downgrade"
    enable = (
        Step("Ask etcd whether it can, with etcdctl 3.6 or later.", f"{command} validate {name}"),
        Step("Let etcd prepare it.", f"{command} enable {name}"),
    )
    wait = Step(
        f"Wait until the storage version of every member is {name}.", _status_command(facts)
    )
    return (wait,) if facts.downgrade_to.startswith(name) else (*enable, wait)


def _status_command(facts: UpgradeFacts) -> str:
    return f"etcdctl --endpoints {endpoints(facts)} endpoint status --cluster -w table"


def _recheck_command(version: str) -> str:
    return f"etcdscope upgrade --to {version}"


def check_pending_downgrade(facts: UpgradeFacts) -> Iterator[Check]:
    if facts.downgrade_to:
        yield Check(
            "downgrade-under-way",
            Level.CRITICAL,
            f"A downgrade to {facts.downgrade_to.removesuffix('.0')} is in progress",
            tuple(
                f"{labels(facts, [member_id])}: etcd {format_version(v)}"
                for member_id, v in versions(facts).items()
            ),
            (
                Step(
                    "Finish it, or cancel it with etcdctl 3.6 or later.",
                    f"etcdctl --endpoints {leader_url(facts)} downgrade cancel",
                ),
            ),
        )


def check_versions_known(facts: UpgradeFacts) -> Iterator[Check]:
    """A member that does not respond is a blocker of its own."""
    if unknown := [m.id for m in responding_members(facts) if m.id in without_version(facts)]:
        yield Check(
            "version-unknown",
            Level.UNKNOWN,
            f"The version of {labels(facts, unknown)} is not known",
            steps=(
                Step(
                    "Check again once every member reports its version.",
                    _recheck_command(format_version(facts.release[:2])),
                ),
            ),
        )


def check_mixed_versions(facts: UpgradeFacts) -> Iterator[Check]:
    by_member = versions(facts)
    minors = sorted({version[:2] for version in by_member.values()})
    if len(minors) < 2 or facts.downgrade_to:
        return
    low, high = minors[0], minors[-1]
    behind = [member for member, version in by_member.items() if version[:2] < high]
    in_progress = high == facts.release[:2] and high[1] - low[1] == 1
    yield Check(
        "versions-mixed",
        Level.WARNING if in_progress else Level.CRITICAL,
        f"An upgrade to {format_version(high)} is in progress: {labels(facts, behind)} still"
        f" {'runs' if len(behind) == 1 else 'run'} {format_version(low)}",
        tuple(
            f"{labels(facts, [member_id])}: etcd {format_version(v)}"
            for member_id, v in sorted(by_member.items())
        ),
        ()
        if in_progress
        else (Step(f"Finish it first: every member must run {format_version(high)}."),),
    )


def check_storage_version(facts: UpgradeFacts) -> Iterator[Check]:
    """Yield a storage version that is older than the members' version (3.6 and later)."""
    low = oldest(facts)
    if not HAS_STORAGE_VERSION.of(low) or not minors_between(low, facts.release[:2]):
        return
    wanted = format_version(low[:2])
    behind = {m: v for m, v in facts.storage_versions.items() if not v.startswith(f"{wanted}.")}
    if behind:
        yield Check(
            "storage-version",
            Level.CRITICAL,
            f"The storage version of {labels(facts, behind)} is not {wanted} yet",
            tuple(f"{labels(facts, [m])}: storage {v or 'unknown'}" for m, v in behind.items()),
            (
                Step(
                    "Wait until the storage version changes. Before 3.6.5 this needs a raft"
                    " snapshot, or a newer patch.",
                    _status_command(facts),
                ),
            ),
        )


def check_required_patch(facts: UpgradeFacts) -> Iterator[Check]:
    """Yield the patch release that must come before the next minor version."""
    low, path = oldest(facts), upgrade_path(facts)
    if len(path) < 2 or path[0][:2] != low[:2]:
        return
    release, next_minor = path[0], path[1][:2]
    series = releases().by_minor[next_minor]
    required = low < series.requires
    minimum = format_version(series.requires if required else series.advises)
    yield Check(
        "version-first",
        Level.CRITICAL if required else Level.WARNING,
        f"etcd {format_version(next_minor)} needs {minimum} or later on every member first"
        if required
        else f"etcd's upgrade guide recommends {minimum} or later before"
        f" {format_version(next_minor)}",
        (*_older_members(facts, release), *((series.because,) if required else ())),
        _upgrade_steps(facts, release),
        format_version(next_minor),
    )


def check_skipped_minors(facts: UpgradeFacts) -> Iterator[Check]:
    """Yield the minor versions that must come before the target."""
    low = oldest(facts)
    for release in upgrade_path(facts)[:-1]:
        if release[:2] != low[:2]:
            yield Check(
                "version-first",
                Level.CRITICAL,
                f"etcd {format_version(release)} must come first: do not skip a minor version",
                tuple(_older_members(facts, release)),
                _upgrade_steps(facts, release),
                format_version(release[:2]),
            )


def _older_members(facts: UpgradeFacts, release: Version) -> Iterator[str]:
    """Yield the members with an older version, by version."""
    by_member = versions(facts)
    for version in sorted({version for version in by_member.values() if version < release}):
        yield (
            f"{labels(facts, [m for m, v in by_member.items() if v == version])}:"
            f" {format_version(version)}"
        )


def _upgrade_steps(facts: UpgradeFacts, release: Version) -> tuple[Step, ...]:
    recheck = Step(
        "Wait some minutes, then check again.", _recheck_command(format_version(facts.release[:2]))
    )
    # check_auth provides the steps for this case.
    if facts.auth_on and _rolls_from_34(facts) and release[:2] == (3, 5):
        return (recheck,)
    return (snapshot_step(format_version(release)), *install(facts, release), recheck)


def _rolls_from_34(facts: UpgradeFacts) -> bool:
    return len(facts.verdict.members) > 1 and oldest(facts)[:2] == (3, 4)


def check_auth(facts: UpgradeFacts) -> Iterator[Check]:
    """Report enabled authentication, because 3.4 and 3.5 store users and passwords differently."""
    if not _rolls_from_34(facts) or facts.auth_on is False:
        return
    if facts.auth_on is None:
        yield Check(
            "auth",
            Level.UNKNOWN,
            "Authentication may be enabled; then 3.4 and 3.5 must not run together",
            steps=(
                Step(
                    "Read without a user: with authentication, etcd refuses that.",
                    f"etcdctl --endpoints {leader_url(facts)} get x",
                ),
            ),
            before="3.5",
        )
        return
    yield Check(
        "auth",
        Level.CRITICAL,
        "Authentication is enabled: etcd does not support a rolling upgrade from 3.4 to 3.5",
        (AUTH_ENTRIES,),
        (
            Step("Plan a short outage. Do not change users, roles or passwords until its end."),
            snapshot_step("3.5-with-auth"),
            Step("Stop all members, replace each binary of 3.4 by 3.5, and start all members."),
        ),
        before="3.5",
    )


def check_target_defects(facts: UpgradeFacts) -> Iterator[Check]:
    release, known = facts.release, releases()
    name, minor = format_version(release), format_version(release[:2])
    if known.is_older_than(release):
        yield Check(
            "target-known-bad",
            Level.UNKNOWN,
            f"The defects of etcd {name} are not known: it is newer than the {known.name}",
            steps=(Step(f"Read etcd's changelog of {minor}, or upgrade etcdscope."),),
            before=minor,
        )
    elif defects := known.defects_of(release):
        fixes = [fix for d in defects if (fix := d.fix_for(release))]
        better = max([*fixes, known.by_minor[release[:2]].newest])
        yield Check(
            "target-known-bad",
            Level.CRITICAL if any(d.level == "warning" for d in defects) else Level.WARNING,
            f"etcd {name} has known defects in the {known.name}",
            tuple(f"{d.summary} ({d.id}); {d.fixed_in(release)}" for d in defects),
            (Step(f"Install {format_version(better)} or later instead."),) * (better > release),
            minor,
        )
