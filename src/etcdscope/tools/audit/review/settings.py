"""Settings: timeouts, storage, dangerous flags, differences between members, and the version."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from etcdscope.core.detect.detector import Detector
from etcdscope.core.detect.facts.flags import DEFAULT_ELECTION_SECONDS, flags
from etcdscope.core.detect.families.consensus.elections import (
    failover_slow,
    pre_vote_off,
    timeouts_differ,
)
from etcdscope.core.detect.families.database.durability import fsync_off
from etcdscope.model.changes.wording import plural
from etcdscope.model.finding import Finding, Limits
from etcdscope.model.knowledge.releases import releases
from etcdscope.model.knowledge.version import Version, format_version, version_of
from etcdscope.model.public.audit import AuditLine, Judgement
from etcdscope.model.records import replace
from etcdscope.model.signal import QUOTA_BYTES, VERSION
from etcdscope.model.text.formatting import size
from etcdscope.model.text.numbers import parse_uint
from etcdscope.model.timeseries.window import Window
from etcdscope.tools.audit.review.capacity import ON_THEIR_HOSTS
from etcdscope.tools.audit.review.findings import judged, line_of, lines_of, not_seen, not_seen_of
from etcdscope.tools.audit.review.storage import (
    MemberSettings,
    compaction_lines,
    quota_lines,
    snapshot_lines,
)
from etcdscope.tools.audit.review.timeouts import (
    measurements,
    needs_its_timeout,
    timeout_change,
    timeout_lines,
)

_MAX_REQUEST_BYTES: Final = 10 * 2**20  # recommendedMaxRequestBytes in server/etcdserver/server.go
# Those that must be equal, and that no detector compares outside Kubernetes.
_COMPARED: Final = (
    *("auto-compaction-mode", "auto-compaction-retention"),
    *("max-request-bytes", "max-txn-ops", "snapshot-count"),
)


def settings_lines(
    window: Window,
    findings: Sequence[Finding],
    limits: Mapping[str, Limits],
    known: set[str],
    changed: Sequence[str],
    *,
    kubernetes: bool,
) -> Iterator[AuditLine]:
    """``known``: the members whose flags in the window include their variables and files.

    ``changed``: those whose configuration file no longer shows what they run with.
    """
    given = {member.id: flags(window, member.id) for member in window.members}
    settings = {m: one for m, one in given.items() if one is not None and "config-file" not in one}
    yield from _of_raft(window, limits, known)
    yield from _dangerous_flags(window, settings)
    yield from quota_lines(window)
    yield from lines_of(window, findings, {"compaction-stalled"}) or compaction_lines(
        window, settings, kubernetes=kubernetes
    )
    yield from snapshot_lines(window, settings, known)
    yield from lines_of(window, findings, {"flags-drift"}) or _differences(window, settings, known)
    yield from _versions(window, findings)
    if changed:
        value = f"The configuration file has changed on {window.labels(changed)} without a restart."
        basis = "The settings in effect are unknown, so an earlier finding may still hold."
        yield judged("config-file-changed", "advice", value, basis)
    unseen = [member for member in window.members if member.id not in {*known, *changed}]
    yield from not_seen_of(
        window, "flags-drift", "variables and configuration files", unseen, ON_THEIR_HOSTS
    )


def _of_raft(window: Window, limits: Mapping[str, Limits], known: set[str]) -> Iterator[AuditLine]:
    """Run the detectors of flags again, since the audit may have read more than command lines."""

    def lines(detector: Detector) -> list[AuditLine]:
        return [line_of(window, one) for one in detector(window, limits.get(detector.id))]

    yield from (replace(line, level="danger") for line in lines(fsync_off))
    if len(window.voters) < 2:
        return
    change, basis = timeout_change(window), measurements(window, DEFAULT_ELECTION_SECONDS)
    yield from (replace(line, change=change) for line in lines(timeouts_differ))
    # A long timeout is right if the network or the disks need it.
    too_long = lines(failover_slow) if not needs_its_timeout(window) else []
    yield from [replace(line, basis=basis, change=change) for line in too_long] or timeout_lines(
        window, known
    )
    yield from lines(pre_vote_off)[-1:]


def _dangerous_flags(window: Window, settings: MemberSettings) -> Iterator[AuditLine]:
    def having(flag: str, value: str) -> str:
        return window.labels(member for member, one in settings.items() if one.get(flag) == value)

    if names := having("force-new-cluster", "true"):
        level: Judgement = "danger" if len(window.members) > 1 else "advice"
        basis = "At every start, the member drops all others from the cluster."
        yield judged("force-new-cluster", level, f"--force-new-cluster is set on {names}.", basis)
    if names := having("strict-reconfig-check", "false"):
        value = f"--strict-reconfig-check is off on {names}."
        basis = "etcd then accepts a membership change that loses the quorum."
        yield judged("strict-reconfig-check", "advice", value, basis)
    sizes = (parse_uint(one.get("max-request-bytes", "")) or 0 for one in settings.values())
    if (largest := max(sizes, default=0)) > _MAX_REQUEST_BYTES:
        basis = "etcd recommends at most 10 MiB, since a large write delays all others."
        yield judged("max-request-bytes", "advice", f"A write may have {size(largest)}.", basis)


def _differences(window: Window, settings: MemberSettings, known: set[str]) -> list[AuditLine]:
    """A flag that is missing counts only where no variable can set it unseen."""
    quotas = {member.id: window.number(member.id, QUOTA_BYTES) for member in window.members}
    values = {"quota-backend-bytes": {m: f"{quota:.0f}" for m, quota in quotas.items() if quota}}
    for flag in _COMPARED:
        having = {m: one for m, one in settings.items() if flag in one or m in known}
        values[flag] = {m: one.get(flag, "not set") for m, one in having.items()}
    lines = [
        judged("flags-drift", "advice", f"--{flag} differs between members: {_each(window, of)}.")
        for flag, of in values.items()
        if len(set(of.values())) > 1
    ]
    if lines or len(settings) < 2:
        return lines
    return [judged("flags-drift", "fine", "No setting that was seen differs between members.")]


def _each(window: Window, values: Mapping[str, str]) -> str:
    return ", ".join(sorted(f"{window.label(member)} {one}" for member, one in values.items()))


def _versions(window: Window, findings: Sequence[Finding]) -> Iterator[AuditLine]:
    texts = (window.string(member.id, VERSION, within=VERSION.keep) for member in window.members)
    if not (versions := sorted({one for one in map(version_of, texts) if one})):
        return
    known, oldest = releases(), versions[0]
    yield from lines_of(window, findings, {"version-skew"})
    detected = lines_of(window, findings, {"version-known-bad"})
    yield from detected
    yield from (_defects(one) for one in versions if known.is_older_than(one) or not detected)
    # A series that is older than the list has ended before those in it.
    ended = next((one for one in known.series if one.newest[:2] >= oldest[:2]), None)
    if ended and ended.end_of_life:
        basis = (
            f"The support of {format_version(ended.newest[:2])} ended on {ended.end_of_life}"
            f" ({known.name})."
        )
        value = f"etcd {format_version(oldest)} gets no more patches."
        line = judged("end-of-life", "advice", value, basis)
        supported = next(one.newest[:2] for one in known.series if not one.end_of_life)
        yield replace(line, change=line.change.replace("VERSION", format_version(supported)))


def _defects(version: Version) -> AuditLine:
    known, name = releases(), f"etcd {format_version(version)}"
    if known.is_older_than(version):
        what = f"the defects of {name}, which are not known to the {known.name}"
        return not_seen("version-known-bad", what, "Upgrade etcdscope.")
    if not (defects := known.defects_of(version)):
        value = f"The {known.name} has no defect of {name}."
        return judged("version-known-bad", "fine", value, "Source: etcd's changelogs.")
    value = f"{name} has {plural(len(defects), 'known defect')} in the {known.name}."
    each = "; ".join(f"{one.summary} ({one.id}, {one.fixed_in(version)})" for one in defects)
    line = judged("version-known-bad", "advice", value, f"In that release, {each}.")
    fixes = [fix for one in defects if (fix := one.fix_for(version))]
    change = f"Upgrade to {format_version(max(fixes))} or later." if fixes else ""
    return replace(line, change=change)
