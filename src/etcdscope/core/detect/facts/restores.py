"""Recent restores, as the persisted state records them."""

from etcdscope.core.detect.facts.copies import had_copies_at
from etcdscope.core.detect.facts.rewinds import fall_below_backup
from etcdscope.model.knowledge.version import USUAL_BUMP
from etcdscope.model.persisted import IdentityChange
from etcdscope.model.timeseries.window import Window

# etcdscope reports a restore for an hour: it cannot see whether clients were restarted since.
RESTORE_REPORTED_SECONDS = 3600.0
# Clients write to an empty cluster at once, so its first observed revision may be above 1.
EMPTY_REVISION_RATIO = 0.1
# A larger result shows that the revision was bumped by another amount than the usual one.
MAX_LOST_REVISIONS = USUAL_BUMP / 10
RESTORED = "etcd was restored from a backup."


def recent_change(window: Window, what: str) -> IdentityChange | None:
    """Return the latest change of this kind that is still reported."""
    for change in reversed(window.persisted.changes):
        if change.what == what and 0 <= window.now - change.at < RESTORE_REPORTED_SECONDS:
            # The lower revision or index may be that of another process with the same id.
            return None if had_copies_at(window, change.at) else change
    return None


def was_bumped_since(window: Window, fall: IdentityChange) -> bool:
    """Return whether a later restore has raised the revision to at least its former value.

    Writes cannot have done that if there are more new revisions than raft entries.
    """
    revision, entries = window.persisted.revision.value, window.persisted.index.value
    return revision >= float(fall.before) and revision - float(fall.after) > entries > 0


def emptied(window: Window) -> IdentityChange | None:
    """Return the latest fall of the revision, if next to nothing was left."""
    change = recent_change(window, "revision")
    return change if change and left_nothing(change) else None


def left_nothing(fall: IdentityChange) -> bool:
    return float(fall.after) <= max(1.0, EMPTY_REVISION_RATIO * float(fall.before))


def is_wipe(window: Window, fall: IdentityChange) -> bool:
    """Return whether the cluster runs on the database that it began anew at this fall.

    There every revision has its raft entry. A restore keeps the revision and restarts the raft log.
    """
    revision = window.persisted.revision.value
    began_anew = revision <= window.persisted.index.value
    return left_nothing(fall) and began_anew and revision < float(fall.before)


def may_have_begun_anew(window: Window, fall: IdentityChange) -> bool:
    """Return whether the raft log had an entry for every revision when the fall was seen.

    That rules out a restored snapshot, but not a copy of the data directories.
    """
    index_fall = recent_change(window, "index")
    entries = float(index_fall.after) if index_fall else window.persisted.index.value
    revision = float(fall.after) if fall.what == "revision" else window.persisted.revision.value
    return revision <= entries


def wipe(window: Window) -> IdentityChange | None:
    """Return the latest fall of the revision, if it is a wipe."""
    change = recent_change(window, "revision")
    return change if change and is_wipe(window, change) else None


def loss_by_backup(window: Window) -> IdentityChange | None:
    """Return a fall that only a backup shows.

    A fall that was observed is reported as such, and an observed restore ends with that report.
    """
    fall = fall_below_backup(window)
    if fall is None or recent_change(window, "revision"):
        return None
    observed = [one for one in window.persisted.changes if one.what == "revision"]
    last = observed[-1] if observed else None
    is_reported = last and float(last.before) >= float(fall.before) and not left_nothing(last)
    return None if is_reported and not is_wipe(window, fall) else fall


def highest_revision(window: Window) -> int:
    """Return the highest revision that a quorum has reached, also before a recent fall."""
    fall = recent_change(window, "revision")
    return int(max(window.persisted.revision.value, float(fall.before) if fall else 0.0))


def restore_loss(window: Window, since: float) -> str:
    """Return what a restore after that time has lost, or "" if no revision jumped.

    The backup's revision shows behind the usual bump, but writes may have raised it already.
    """
    jump = recent_change(window, "jump")
    if jump is None or jump.at < since:
        return ""
    fall = recent_change(window, "revision")
    reached = max(float(jump.before), float(fall.before) if fall else 0.0)
    lost = (reached - float(jump.after)) % USUAL_BUMP
    is_known = 0 < lost < min(reached, MAX_LOST_REVISIONS)
    amount = f"{lost:.0f} or more revisions" if is_known else "an unknown number"
    return (
        f"{RESTORED} All writes after that backup are lost: {amount}, up to revision {reached:.0f}."
    )
