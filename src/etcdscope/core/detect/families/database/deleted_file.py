"""Detects a running member whose database file was deleted."""

from collections.abc import Iterator

from etcdscope.core.detect.detector import detector
from etcdscope.model.finding import Finding, Limits, Severity, Subject
from etcdscope.model.incident import Step
from etcdscope.model.remedy import Procedure, remedy
from etcdscope.model.signal import DB_FILE_DELETED
from etcdscope.model.timeseries.window import Window


@detector(
    "db-file-deleted",
    needs=(DB_FILE_DELETED,),
    closes_after=2.0,
    impact="The member works until it stops, and then loses its database. If that happens to all"
    " members, the data is lost.",
    runbook=(
        Step("Do not stop or restart any member."),
        remedy(Procedure.SAVE_MEMBER, "Save its data now.", "rescued"),
        Step(
            "If that does not end, as with etcd 3.5.16, press Ctrl-C. If it has saved nothing, find"
            " the open file, and copy that path to another disk.",
            "find /proc/[0-9]*/fd -lname '*/member/snap/db (deleted)'   # on the host of {member}",
        ),
        Step(
            "A defragmentation writes a new file. Go on only if the directories member/snap and"
            " member/wal still exist. Otherwise replace the member, while others have their files."
        ),
        remedy(Procedure.DEFRAGMENT_MEMBER),
    ),
)
def db_file_deleted(window: Window, limits: Limits) -> Iterator[Finding]:
    """The database file of a running member was deleted.

    Signal:  member/snap/db is missing, while the process still has it open or still has a WAL.
    Source:  /proc and the data directory, if etcdscope runs on the member's host and may read them.
    Means:   Somebody has removed or moved the file, often to free space. etcd goes on with the open
             file and reports nothing.
    """
    for member in window.evaluable_members:
        if window.number(member, DB_FILE_DELETED) == 1:
            yield Finding(
                Subject.member(member),
                Severity.CRITICAL,
                f"The database file of {window.label(member)} was deleted: do not restart it",
                (window.evidence(member, DB_FILE_DELETED, 1.0, says="member/snap/db is missing"),),
                confidence=1.0,
            )
