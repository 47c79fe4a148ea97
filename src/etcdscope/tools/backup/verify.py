"""Verifies snapshots: checksum, page structure, and optionally a test restore."""

import os
from collections.abc import AsyncIterator, Iterator, Sequence
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Final

from etcdscope.clients.etcd.bolt.file import BoltFile, FileError
from etcdscope.clients.etcd.restore_record import record_restore
from etcdscope.clients.etcd.snapshot import check_trailer
from etcdscope.clients.etcd.snapshot_marks import Mark, mark_of, suspicion_of
from etcdscope.clients.etcd.snapshot_summary import CHANGED
from etcdscope.inputs.age import Identities
from etcdscope.inputs.errors import FileContentError, UnsupportedPackingError, reason_of
from etcdscope.model.records import replace
from etcdscope.runtime.threads import in_thread
from etcdscope.tools.backup.contents import SnapshotContents, read_contents
from etcdscope.tools.backup.directory import file_chunks
from etcdscope.tools.backup.last_good import with_last_good, with_wipe_noticed
from etcdscope.tools.backup.location import BackupLocation
from etcdscope.tools.backup.results import (
    BackupError,
    BackupStatus,
    Progress,
    SnapshotReport,
    VerifyReport,
    no_progress,
)
from etcdscope.tools.backup.trial_restore import TrialRestore, restore_and_compare

_CORRUPT_ALARM: Final = (
    "It was taken under a CORRUPT alarm, so it may hold wrong data. Prefer an earlier snapshot."
)
_NO_CHECKSUM: Final = (
    "Like any copy of member/snap/db, it has no checksum, so a changed value would go unnoticed,"
    " and it may lack the last writes. To restore it, give etcdutl --skip-hash-check."
)
_UNCONFIRMED: Final = "When it was saved, no majority of the members confirmed its data."
_IN_USE: Final = "etcd changed the file while it was read. Stop etcd, or save a snapshot instead."


async def verify_location(
    location: BackupLocation,
    *,
    latest: bool = False,
    trial: TrialRestore | None = None,
    identities: Identities = (),
    progress: Progress = no_progress,
) -> AsyncIterator[SnapshotReport]:
    """Yield at least one report, newest first. With ``trial``, each snapshot is restored."""
    listing = location.snapshots()
    try:
        newest = await in_thread(lambda: next(listing, None))
        if newest is None:
            raise BackupError("No snapshot was found there.")
        names = [newest] if latest else [newest, *await in_thread(lambda: [*listing])]
    except (BackupError, OSError) as error:
        yield failure_report(location.address(), error)
        return
    checked: dict[str, SnapshotReport] = {}

    async def check(name: str) -> SnapshotReport:
        if name not in checked:
            checked[name] = await _verify(location, name, None, identities, progress)
        return checked[name]

    for index, name in enumerate(names):
        report = await _verify(location, name, trial, identities, progress)
        if name and (report.keys == 0 or (latest and report.status in ("suspect", "damaged"))):
            try:
                earlier = names[index + 1 :] or await in_thread(lambda: [*listing])
            except (BackupError, OSError) as error:
                (reason, *_) = failure_report("", error).problems
                note = f"The earlier snapshots cannot be listed. {reason}"
                yield replace(report, notes=(*report.notes, note))
                continue
            report = await with_wipe_noticed(report, name, earlier, check)
            if latest and report.status in ("suspect", "damaged"):
                report = await with_last_good(report, name, earlier, check)
        yield report


def summarize(reports: Sequence[SnapshotReport]) -> VerifyReport:
    order: tuple[BackupStatus, ...] = ("sound", "no-checksum", "unknown", "suspect", "damaged")
    worst = max(order.index(report.status) for report in reports)
    return VerifyReport(status=order[worst], snapshots=tuple(reports))


async def _verify(
    location: BackupLocation,
    name: str,
    trial: TrialRestore | None,
    identities: Identities,
    progress: Progress,
) -> SnapshotReport:
    return with_mark(await _verify_content(location, name, trial, identities, progress))


def with_mark(report: SnapshotReport) -> SnapshotReport:
    """Add what ``backup save`` knew. A link such as latest.db has the mark of its target."""
    name = report.path if mark_of(report.path) else os.path.realpath(report.path)
    if mark_of(name) is Mark.UNCONFIRMED:
        return replace(report, notes=(*report.notes, _UNCONFIRMED))
    if suspicion := suspicion_of(name):
        problem = f"It was saved as suspect, because {suspicion}."
        status: BackupStatus = "damaged" if report.status == "damaged" else "suspect"
        return replace(report, status=status, problems=(*report.problems, problem))
    return report


async def _verify_content(
    location: BackupLocation,
    name: str,
    trial: TrialRestore | None,
    identities: Identities,
    progress: Progress,
) -> SnapshotReport:
    address = location.address(name)
    try:
        with ExitStack() as stack:
            fetched = location.fetched(name, progress, identities)
            path = await in_thread(lambda: stack.enter_context(fetched))
            report, contents = await in_thread(
                lambda: check_file(path, address, progress, fingerprint=trial is not None)
            )
            if trial is None or contents is None:
                return report
            with progress("restoring"):
                return await _with_restore(report, path, contents, trial)
    except UnsupportedPackingError as error:
        return await in_thread(
            partial(_unopened, location, name, failure_report(address, error), progress)
        )
    except (BackupError, OSError) as error:
        return failure_report(address, error)


def _unopened(
    location: BackupLocation, name: str, report: SnapshotReport, progress: Progress
) -> SnapshotReport:
    """Without the private key, the summary still tells whether the file has changed."""
    try:
        summary = location.summary(name)
        if not summary or not summary.sha256:
            return report
        unchanged = summary.sha256 == location.sha256(name, progress)
    except (BackupError, OSError) as error:
        reason = failure_report(report.path, error).problems[0]
        return replace(report, notes=(f"It could not be compared with its summary. {reason}",))
    if unchanged:
        return replace(report, unchanged=True, notes=("It has not changed since it was saved.",))
    return replace(report, status="damaged", unchanged=False, problems=(f"The file {CHANGED}.",))


async def _with_restore(
    report: SnapshotReport, path: Path, contents: SnapshotContents, trial: TrialRestore
) -> SnapshotReport:
    try:
        result = await restore_and_compare(path, contents, trial)
    except BackupError as error:  # the installed version of etcd may be the reason
        status: BackupStatus = "suspect" if contents.corrupt_alarm else "unknown"
        problems = (*report.problems, f"The test restore failed. {error}")
        return replace(report, status=status, problems=problems)
    if result.matches:
        return await in_thread(partial(_recorded, replace(report, restore=result)))
    problem = "The restored etcd serves keys or values that differ from those in the file."
    return replace(report, status="damaged", problems=(problem, *report.problems), restore=result)


def _recorded(report: SnapshotReport) -> SnapshotReport:
    try:
        record_restore(Path(report.path))
    except OSError as error:
        note = f"The test restore could not be recorded for etcdscope audit: {reason_of(error)}."
        return replace(report, notes=(*report.notes, note))
    return report


def check_file(
    path: Path,
    address: str,
    progress: Progress,
    *,
    fingerprint: bool = False,
    key_hashes: bool = False,
) -> tuple[SnapshotReport, SnapshotContents | None]:
    """Check an unpacked snapshot. A damaged one has no contents. Blocks. Errors: OSError."""
    damaged = SnapshotReport(path=address, status="damaged", problems=(), bytes=path.stat().st_size)
    with progress("checking SHA-256") as advance:
        trailer = check_trailer(file_chunks(path, advance))
    if trailer.problem and not trailer.absent:
        return replace(damaged, problems=(f"The file {trailer.problem}.",)), None
    try:
        with BoltFile(path) as file, progress("checking pages") as advance:
            contents = read_contents(file, advance, fingerprint=fingerprint, key_hashes=key_hashes)
            if file.damaged and file.transactions_since_open():
                return replace(damaged, status="unknown", problems=(_IN_USE,)), None
    except FileError:
        return replace(damaged, problems=("The file has no valid meta page.",)), None
    if file.damaged:
        return replace(damaged, problems=tuple(map(_sentence, file.damaged))), None
    report = SnapshotReport(
        path=address,
        status="no-checksum" if trailer.absent else "sound",
        problems=(_NO_CHECKSUM,) if trailer.absent else (),
        notes=tuple(_notes(contents)),
        bytes=file.bytes,
        revision=contents.revision,
        keys=contents.keys,
        has_checksum=not trailer.absent,
    )
    if contents.corrupt_alarm:
        report = replace(report, status="suspect", problems=(_CORRUPT_ALARM, *report.problems))
    return report, contents


def _notes(contents: SnapshotContents) -> Iterator[str]:
    if contents.nospace_alarm:
        yield "The snapshot contains a NOSPACE alarm. After a restore, run etcdscope fix."
    if not contents.keys:
        yield "It has no keys, so a restore gives an empty cluster."


def failure_report(address: str, error: BackupError | OSError) -> SnapshotReport:
    damaged = isinstance(error, FileContentError) and not isinstance(error, UnsupportedPackingError)
    reason = _sentence(reason_of(error)) if isinstance(error, OSError) else str(error)
    return SnapshotReport(
        path=address,
        status="damaged" if damaged else "unknown",
        problems=(reason.removeprefix(f"{address}: "),),
    )


def _sentence(text: str) -> str:
    return f"{text[:1].upper()}{text[1:]}."
