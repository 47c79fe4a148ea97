"""Recovery: the backups, and the failures that the cluster survives."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence

from etcdscope.core.detect.facts.backups import backup_status
from etcdscope.core.detect.facts.locations import location_of
from etcdscope.core.detect.facts.nodes import bindings
from etcdscope.model.changes.wording import plural
from etcdscope.model.cluster import Member, tolerance
from etcdscope.model.finding import Finding
from etcdscope.model.public.audit import AuditLine
from etcdscope.model.records import replace
from etcdscope.model.signal import DISK_NAME, HOST_VIEW, MEMBER_LIST
from etcdscope.model.text.addresses import hosts, is_loopback
from etcdscope.model.text.formatting import rough_duration
from etcdscope.model.timeseries.window import Window
from etcdscope.tools.audit.review.findings import judged, lines_of, not_seen, source


def recovery_lines(
    window: Window, findings: Sequence[Finding], restored_at: float | None
) -> Iterator[AuditLine]:
    """``restored_at``: the last test restore; 0 if none is recorded, None if that is unknown."""
    yield from _backup(window, findings, restored_at)
    if window.voters and not window.through_prometheus:  # which may not scrape every member
        yield from _voters(window, findings)
    if len(window.voters) > 1:
        yield from _hosts(window)
        yield from _zones(window)


def _backup(
    window: Window, findings: Sequence[Finding], restored_at: float | None
) -> Iterator[AuditLine]:
    status, stale = backup_status(window), lines_of(window, findings, {"backup-stale"})
    basis = source("the files of --backup" if window.has_backup_files else "its CronJob")
    if stale:
        is_lost = status.state == "none" and window.has_backup_files
        yield from (replace(line, level="danger") if is_lost else line for line in stale)
    elif status.last_good_at:
        age = rough_duration(max(window.now - status.last_good_at, 0.0))
        yield judged("backup-stale", "fine", f"The last good backup is {age} old.", basis)
    elif status.state == "unknown":
        yield not_seen(
            "backup-stale", "the last good backup", "For the reason, run etcdscope check."
        )
    else:
        line = judged("backup-stale", "advice", "No backup is known.")
        yield replace(line, change=f"Name your backups with --backup. {line.change}")
    if not status.last_good_at:
        return
    if restored_at is None:
        yield not_seen("restore-test", "test restores", "Name the backups with --backup.")
    elif restored_at:
        age = rough_duration(max(window.now - restored_at, 0.0))
        yield judged("restore-test", "fine", f"A backup was restored as a test {age} ago.", basis)
    else:
        yield judged("restore-test", "advice", "No test restore of a backup is recorded.")


def _voters(window: Window, findings: Sequence[Finding]) -> list[AuditLine]:
    voters = len(window.voters)
    if voters == 1:
        return [judged("voters", "advice", "The only voter is a single point of failure.")]
    value = f"{voters} voters tolerate {plural(tolerance(voters), 'failure')}."
    return lines_of(window, findings, {"voters-even", "voters-too-many"}) or [
        judged("voters", "fine", value, source(MEMBER_LIST.source))
    ]


def _hosts(window: Window) -> Iterator[AuditLine]:
    host_of = {voter.id: _host(window, voter) for voter in window.voters}
    shared = [members for members in _grouped(host_of).values() if len(members) > 1]
    for members in shared:
        disks = {window.string(member, DISK_NAME) for member in members}
        disk = f" and the disk {disks.pop()}" if len(disks) == 1 and None not in disks else ""
        loss = "the quorum" if _holds_quorum(window, members) else f"{len(members)} voters"
        value = f"{window.labels(members)} share a host{disk}. Its failure loses {loss}."
        yield judged("shared-host", "advice", value, f"They have {host_of[members[0]]}.")
    if not shared and all(host_of.values()):
        basis = "Virtual machines may still share a server or a disk."
        yield judged("shared-host", "fine", "Each voter has its own host address.", basis)


def _host(window: Window, member: Member) -> str:
    """Return what identifies the host, in words that can stand as a line's basis."""
    address = min(hosts(member.peer_urls), default="")
    if node := location_of(window, member).node:
        return f"the node {node}"
    if window.string(member.id, HOST_VIEW) == "proc":
        return "processes on the machine where etcdscope runs"
    if is_loopback(address):
        return "peer URLs on loopback"
    return address and f"peer URLs on {address}"


def _zones(window: Window) -> Iterator[AuditLine]:
    zone_of = {one.member.id: one.node.zone for one in bindings(window) if one.node}
    zones = _grouped({voter.id: zone_of.get(voter.id, "") for voter in window.voters})
    basis = source("the zone labels of the nodes")
    if not tolerance(len(window.voters)):
        return
    for zone, members in zones.items():
        if _holds_quorum(window, members):
            value = f"{window.labels(members)} are in zone {zone}. Its failure loses the quorum."
            yield judged("shared-zone", "advice", value, basis)
            return
    if sum(map(len, zones.values())) == len(window.voters):
        yield judged("shared-zone", "fine", f"The voters are in {len(zones)} zones.", basis)
    else:
        yield not_seen("shared-zone", "the zones", "They come from the labels of Kubernetes nodes.")


def _holds_quorum(window: Window, members: Sequence[str]) -> bool:
    return len(members) > tolerance(len(window.voters))


def _grouped(place_of: Mapping[str, str]) -> dict[str, list[str]]:
    members = defaultdict(list)
    for member, place in place_of.items():
        if place:
            members[place].append(member)
    return members
