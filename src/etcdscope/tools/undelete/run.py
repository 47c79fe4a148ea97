"""One run: read the old keys, show the plan, ask, create the keys, and read them back.

The cluster is the only state, so a run that was killed needs no saved position.
"""

from collections import Counter
from collections.abc import Sequence
from contextlib import AbstractContextManager, AsyncExitStack
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final, Protocol

from etcdscope.clients.etcd.bolt.file import BoltFile
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.kubernetes.errors import KubernetesError
from etcdscope.core.runbooks.render import render
from etcdscope.model.incident import Step
from etcdscope.model.plan import ClusterState, Plan
from etcdscope.model.protocols import Clock
from etcdscope.model.reading import Failure
from etcdscope.model.text.formatting import count
from etcdscope.tools.operations.executor import GRACE_SECONDS, ExecutionListener
from etcdscope.tools.operations.history_snapshot import newest_snapshot
from etcdscope.tools.operations.results import (
    NEEDS_ROOT,
    CompletedAction,
    OperationResult,
    OperationStatus,
)
from etcdscope.tools.undelete.errors import KeyRejectedError, UndeleteError, UnknownStateError
from etcdscope.tools.undelete.export import prepare_directory, write_file
from etcdscope.tools.undelete.guard import END_NOSPACE, ClusterGuard, stored_bytes
from etcdscope.tools.undelete.history import USE_SNAPSHOT
from etcdscope.tools.undelete.next_steps import (
    from_earlier_revision,
    from_snapshot_of_fix,
    next_steps,
)
from etcdscope.tools.undelete.old_keys import OldKeys, Progress
from etcdscope.tools.undelete.results import KeyState, UndeleteRequest, UndeleteResult
from etcdscope.tools.undelete.source import KeySource
from etcdscope.tools.undelete.target import KeyGroup, Ledger, UndeleteTarget

SAVE_COMMAND: Final = "etcdscope backup save DIRECTORY"
SAVE_HISTORY: Final = (
    "The next compaction destroys the old values. To keep them, first run {}. Then add"
    " --from-snapshot to later runs."
)
_UNFINISHED: Final = {KeyState.MISSING, KeyState.EXISTS, KeyState.BEING_DELETED, KeyState.REJECTED}
_TOTALS: Final = {KeyState.EXISTS: "with another value", KeyState.BEING_DELETED: "being deleted"}


class UndeleteDialog(ExecutionListener, Protocol):
    def show_keys(self, planned: UndeleteResult) -> None: ...

    async def approves(self) -> bool: ...

    def progress(self, what: str, unit: str) -> AbstractContextManager[Progress]: ...


@dataclass(kw_only=True)
class UndeleteRun:
    """``guard``: None if only the API server can be reached."""

    request: UndeleteRequest
    snapshot: BoltFile | None
    guard: ClusterGuard | None
    target: UndeleteTarget
    ledger: Ledger
    dialog: UndeleteDialog
    clock: Clock
    _source: KeySource = field(init=False)
    _old: OldKeys | None = field(default=None, init=False)
    _plan: Plan = field(default_factory=Plan, init=False)
    _writing: bool = field(default=False, init=False)
    _completed: list[CompletedAction] = field(default_factory=list, init=False)
    _retry: Step | None = field(default=None, init=False)

    def __post_init__(self) -> None:
        self._source = KeySource(
            request=self.request,
            snapshot=self.snapshot,
            guard=self.guard,
            target=self.target,
            ledger=self.ledger,
            progress=self.dialog.progress,
            now=self.clock.now(),
        )

    async def run(self) -> UndeleteResult:
        try:
            async with AsyncExitStack() as stack:
                return await self._run(stack)
        except (UndeleteError, EtcdError, KubernetesError) as error:
            status = OperationStatus.FAILED if self._writing else _status_before_writing(error)
            if lacks_root(error):
                return self._result(status, NEEDS_ROOT)
            return self._result(status, str(error))

    async def _run(self, stack: AsyncExitStack) -> UndeleteResult:
        ledger = self.ledger
        if self.guard:
            await self.guard.refresh()
        elif not self.request.export:
            ledger.warnings.append("etcd's quota and alarms cannot be checked from here.")
        old = self._old = await self._source.read(stack)
        groups = await self.target.plan(old)
        self._source.report_later_values()
        ledger.outside = sorted(set(ledger.outside).difference(ledger.outcomes, ledger.identical))
        self._plan = Plan(
            () if self.request.export else tuple(group.action for group in groups),
            warnings=tuple(filter(None, (old.incomplete, *ledger.warnings))),
            notes=tuple(self._source.notes),
        )
        if self.request.export:
            return await self._export(old, Path(self.request.export))
        self._source.require_last_values()
        if not groups:
            return self._without_actions(old)
        needed_bytes = sum(stored_bytes(key) for group in groups for key in group.keys)
        await self._require_room(needed_bytes)
        self.dialog.show_keys(self._result(OperationStatus.PLANNED, ""))
        if self.request.dry_run:
            return self._result(OperationStatus.PLANNED, "")
        if not await self.dialog.approves():
            raise UndeleteError("The plan was not confirmed.")
        await self._require_room(needed_bytes)  # the question may have been open for long
        self._writing = True
        for group in groups:
            await self._create(group, old)
        return await self._verified(groups, old)

    def _without_actions(self, old: OldKeys) -> UndeleteResult:
        if old.incomplete:
            raise UndeleteError(old.incomplete)
        if self._is_unfinished():
            raise UndeleteError(f"No key can be created: {self._totals()}.")
        if self._source.blind:
            raise UnknownStateError(self._source.blind)
        if burst := self._source.passed_over:
            self._retry = from_earlier_revision(self.request, burst.before)
            raise UndeleteError(
                f"Revision {old.revision} is too late: {count(burst.remaining)} of the selected"
                f" keys went in a deletion that began at revision {burst.before + 1}."
            )
        summary = (
            f"No selected key of revision {old.revision} is missing. If you expected some, check"
            " the selection, or try an earlier revision."
        )
        if self.ledger.outcomes:
            summary = f"{self._totals()}."
        return self._result(OperationStatus.NOTHING_TO_DO, summary)

    async def _export(self, old: OldKeys, directory: Path) -> UndeleteResult:
        states = ((one, self.ledger.state_of(one.key)) for one in old.keys)
        keys = [
            one
            for one, state in states
            if state and not (one.is_object and state is KeyState.SKIPPED)
        ]
        if not keys:
            return self._without_actions(old)
        what = f"{count(len(keys))} old {'value' if len(keys) == 1 else 'values'}"
        if self.request.dry_run:
            return self._result(OperationStatus.PLANNED, f"{what} would go to {directory}.")
        prepare_directory(directory)
        self._writing = True
        for one in keys:
            try:
                file = await self.target.exported(one, old)
                self.ledger.files[one.key] = str(write_file(directory, file))
                if file.remark:
                    self.ledger.remark(one.key, file.remark)
            except KeyRejectedError as error:
                self.ledger.set(one.key, KeyState.REJECTED, str(error))
        written = len(self.ledger.files)
        is_whole = written == len(keys) and not old.incomplete
        summary = f"{count(written)} of {what} written to {directory}. The cluster is unchanged."
        return self._result(OperationStatus.DONE if is_whole else OperationStatus.FAILED, summary)

    async def _require_room(self, needed_bytes: int) -> None:
        if self.guard:
            await self.guard.require_room(needed_bytes, GRACE_SECONDS)

    async def _create(self, group: KeyGroup, old: OldKeys) -> None:
        began = self.clock.now()
        self.dialog.started(group.action)
        with self.dialog.progress("creating", "keys") as progress:
            await self.target.create(group, old, progress)
        created = sum(self.ledger.outcomes[k.key].state is KeyState.CREATED for k in group.keys)
        result = f"{count(created)} of {count(len(group.keys))} created"
        self._completed.append(CompletedAction(group.action, result, self.clock.now() - began))
        self.dialog.completed(self._completed[-1])

    async def _verified(self, groups: Sequence[KeyGroup], old: OldKeys) -> UndeleteResult:
        await self.target.read_back(groups, old)
        failed = self._is_unfinished() or old.incomplete
        status = OperationStatus.FAILED if failed else OperationStatus.DONE
        return self._result(status, f"{self._totals()}. {old.incomplete}".strip())

    def _is_unfinished(self) -> bool:
        outcomes = self.ledger.outcomes.values()
        return bool(self.ledger.repairs) or any(one.state in _UNFINISHED for one in outcomes)

    def _totals(self) -> str:
        totals = Counter(one.state for one in self.ledger.outcomes.values())
        totals[KeyState.IDENTICAL] = len(self.ledger.identical)
        parts = [f"{count(totals[s])} {_TOTALS.get(s, s)}" for s in KeyState if totals[s]]
        if self.ledger.repairs:
            parts.append(f"{count(len(self.ledger.repairs))} to repair by hand")
        if self.ledger.outside:
            parts.append(f"{count(len(self.ledger.outside))} missing outside the selection")
        return ", ".join(parts)

    def _result(self, status: OperationStatus, summary: str) -> UndeleteResult:
        old, ledger, source = self._old, self.ledger, self._source
        unfinished = status not in (OperationStatus.DONE, OperationStatus.NOTHING_TO_DO)
        is_at_risk = old and not (self.snapshot or old.incomplete or source.blind)
        if unfinished and is_at_risk and END_NOSPACE not in summary:
            summary = f"{summary} {SAVE_HISTORY.format(SAVE_COMMAND)}".strip()
        cluster = self.guard.cluster if self.guard else ClusterState()
        retry = self._retry
        if USE_SNAPSHOT in summary and not self.snapshot and (path := newest_snapshot(cluster)):
            retry = from_snapshot_of_fix(self.request, path)
            summary = summary.replace(USE_SNAPSHOT, f"Use --from-snapshot {path}, which fix saved.")
        steps = (
            next_steps(self.request, ledger, old.revision, source.outside_revision) if old else ()
        )
        by_hand = () if self._plan.refusal else render(self._plan, cluster)
        return UndeleteResult(
            OperationResult(status, summary, cluster, self._plan, by_hand, tuple(self._completed)),
            revision=old.revision if old else None,
            keys=tuple(ledger.outcomes.values()),
            identical=ledger.identical,
            outside=ledger.outside,
            candidates=source.candidates,
            next_steps=(*steps, retry) if retry else tuple(steps),
            files=ledger.files,
        )


def lacks_root(error: Exception) -> bool:
    """Recent releases require the role root even for a status."""
    return isinstance(error, EtcdError) and "permission denied" in error.code


def _status_before_writing(error: UndeleteError | EtcdError | KubernetesError) -> OperationStatus:
    if isinstance(error, UndeleteError):
        refused = not isinstance(error, UnknownStateError)
    else:
        refused = error.failure is Failure.PERMISSION_DENIED or lacks_root(error)
    return OperationStatus.REFUSED if refused else OperationStatus.UNKNOWN
