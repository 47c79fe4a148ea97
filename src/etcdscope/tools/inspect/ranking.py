"""Chooses the directory from which a recovery loses least. Pure."""

from collections.abc import Sequence

from etcdscope.tools.inspect.member import InspectedMember


def is_suspect(member: InspectedMember) -> bool:
    return member.corrupt_alarm or member.diverged or member.stray


def is_complete(member: InspectedMember) -> bool:
    """Return whether the member can run again with all that it has ever stored."""
    report = member.report
    if member.removed or member.forgets_restore or is_suspect(member):
        return False
    return member.rebuildable or (bool(report.starts) and report.wal == report.database == "intact")


def has_data(member: InspectedMember) -> bool:
    """Even a start that fails leaves a new, empty database behind."""
    report = member.report
    return report.database == "intact" and bool(report.applied_index or report.revision != 1)


def can_lead(member: InspectedMember) -> bool:
    return is_complete(member) and not member.report.learner


def recoverable_index(member: InspectedMember) -> int:
    """Return the last entry that a recovery keeps: with the WAL, or from the database alone."""
    report = member.report
    return (report.committed_index if can_lead(member) else report.applied_index) or 0


def best_of(members: Sequence[InspectedMember]) -> InspectedMember | None:
    """Compare members of one cluster. Of equal ones, the first is chosen."""
    usable = [one for one in members if can_lead(one) or has_data(one)]
    newest = max(usable, key=_rank, default=None)
    voter = max(filter(can_lead, usable), key=_rank, default=None)
    # An election adds entries that change no key. They are no reason to prefer a damaged member.
    if newest and voter and _state(voter) == _state(newest):
        return voter
    return newest


def _state(member: InspectedMember) -> tuple[object, ...]:
    return member.report.database, member.report.revision, member.contents.settings


def _rank(member: InspectedMember) -> tuple[int, ...]:
    report = member.report
    return (
        not member.stray,
        not member.diverged,
        not member.corrupt_alarm,
        recoverable_index(member),
        can_lead(member),
        report.status == "intact",
        report.last_term or 0,
        report.last_index or 0,
    )
