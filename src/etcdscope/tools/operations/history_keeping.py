"""The snapshot before a compaction: its part in the plan, in the confirmation and in the run."""

from contextlib import AbstractContextManager
from dataclasses import dataclass
from pathlib import Path
from typing import Final, Protocol

from etcdscope.agent.wiring.settings import Settings
from etcdscope.inputs.paths import optional_path
from etcdscope.model.plan import SaveSnapshot
from etcdscope.model.protocols import Clock
from etcdscope.model.records import replace
from etcdscope.model.text.formatting import size
from etcdscope.runtime.threads import in_thread
from etcdscope.tools.backup.results import Advance
from etcdscope.tools.operations.cluster_session import ClusterSession
from etcdscope.tools.operations.executor import ExecutionListener
from etcdscope.tools.operations.history_copy import SECRETS, compaction_of, with_copy, without_copy
from etcdscope.tools.operations.history_snapshot import (
    HistoryNotKeptError,
    HistorySnapshots,
    newest_snapshot,
)
from etcdscope.tools.operations.results import (
    CompletedAction,
    HistoryCopy,
    OperationRequest,
    OperationResult,
    OperationStatus,
    SkippedAction,
)

_LOSS_NOT_ACCEPTED: Final = (
    "A compaction without a snapshot was not confirmed. To accept it without a question, give"
    " both --yes and --allow-no-snapshot."
)
_OUTDATED: Final = "The cluster or the backup has changed since the plan was shown. Run it again."


class SnapshotDialog(ExecutionListener, Protocol):
    async def approves(self) -> bool: ...

    async def approves_loss(self) -> bool: ...

    def phase(self, name: str) -> AbstractContextManager[Advance]: ...

    def failed(self, reason: str) -> None: ...


@dataclass
class HistoryKeeper:
    """A missing snapshot never blocks a repair, but somebody must accept the loss."""

    settings: Settings
    request: OperationRequest
    dialog: SnapshotDialog
    session: ClusterSession
    clock: Clock

    async def planned(self, result: OperationResult) -> OperationResult:
        """Add the snapshot to a plan that compacts, or the reason why there can be none."""
        if not (compaction := compaction_of(result.plan)):
            return result
        try:
            copy = await self._snapshots.planned(
                result.cluster, result.plan, compaction.revision or 0
            )
        except HistoryNotKeptError as error:
            return replace(result, plan=without_copy(result.plan, str(error)))
        return replace(result, plan=with_copy(result.plan, copy), snapshot=copy)

    async def with_earlier_snapshot(self, result: OperationResult) -> OperationResult:
        """Name the file of an earlier run, which may have been killed after its compaction."""
        directory = optional_path(self.request.snapshot_directory)
        if compaction_of(result.plan) or not (
            path := await in_thread(lambda: newest_snapshot(result.cluster, directory))
        ):
            return result
        note = f"An earlier run saved {path}. {SECRETS} Delete it when you no longer need it."
        return replace(result, plan=replace(result.plan, notes=(*result.plan.notes, note)))

    async def approved_and_saved(self, result: OperationResult) -> OperationResult:
        """Ask for consent, and save the snapshot. The status stays PLANNED if the run may go on."""
        loses = compaction_of(result.plan) and not result.snapshot
        if loses and not self.request.allow_no_snapshot:
            return await self._if_loss_accepted(result)
        if not await self.dialog.approves():
            return _refused(result, "The plan was not confirmed.")
        action, copy = result.plan.actions[0], result.snapshot
        if copy and isinstance(action, SaveSnapshot):
            return await self._saved(result, action, copy)
        if copy and not await self._still_covers(copy, result):
            return _refused(result, _OUTDATED)
        return result

    async def _still_covers(self, copy: HistoryCopy, shown: OperationResult) -> bool:
        """The question may have been open for long, and the compaction is planned anew."""
        now = await self.session.observe()
        if not any(voter.healthy for voter in now.voters):
            return False
        if now.revision == shown.cluster.revision:
            return await in_thread(Path(copy.path).exists)
        revision = (now.revision or 0) - self.request.policy.keep_revisions
        return await self._snapshots.existing(now, revision) is not None

    async def _saved(
        self, result: OperationResult, action: SaveSnapshot, planned: HistoryCopy
    ) -> OperationResult:
        began = self.clock.now()
        self.dialog.started(action)
        try:
            copy = await self._snapshots.save(planned, result.cluster, self.request.timeout)
        except HistoryNotKeptError as error:
            reason = f"The snapshot failed. {error}"
            self.dialog.failed(reason)
            result = replace(result, snapshot=None, skipped=(SkippedAction(action, reason),))
            return (
                result if self.request.allow_no_snapshot else await self._if_loss_accepted(result)
            )
        outcome = f"Saved and verified {size(copy.bytes)}, up to revision {copy.revision}."
        completed = CompletedAction(action, outcome, self.clock.now() - began)
        self.dialog.completed(completed)
        return replace(result, snapshot=copy, completed=(completed,))

    async def _if_loss_accepted(self, result: OperationResult) -> OperationResult:
        if await self.dialog.approves_loss():
            return result
        return _refused(result, _LOSS_NOT_ACCEPTED)

    @property
    def _snapshots(self) -> HistorySnapshots:
        return HistorySnapshots(
            clients=self.session.direct_clients,
            directory=optional_path(self.request.snapshot_directory),
            backups=self.settings.backups,
            progress=self.dialog.phase,
        )


def _refused(result: OperationResult, summary: str) -> OperationResult:
    return replace(result, status=OperationStatus.REFUSED, summary=summary)
