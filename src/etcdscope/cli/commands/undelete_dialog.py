"""Adds the lists of keys and a progress bar to the dialog of ``fix``."""

from collections.abc import Callable
from contextlib import AbstractContextManager

from rich.text import Text

from etcdscope.cli.commands.operation_dialog import TerminalDialog
from etcdscope.cli.terminal.progress_bar import bar
from etcdscope.tools.operations.results import OperationStatus
from etcdscope.tools.operations.text import Lines, paragraph, result_lines
from etcdscope.tools.undelete.results import KeyOutcome, KeyState, UndeleteResult
from etcdscope.tools.undelete.text import (
    candidate_lines,
    key_lines,
    next_step_lines,
    other_key_lines,
)


class KeyListDialog(TerminalDialog):
    _plan_shown = False
    exports = False

    def show_keys(self, planned: UndeleteResult) -> None:
        self._plan_shown = True
        self.write(lambda width: self._lists(planned, width))
        self.show(planned.operation)

    def show_result(self, result: UndeleteResult) -> None:
        if not self._plan_shown:
            if warnings := " ".join(result.operation.plan.warnings):
                self.write(lambda width: paragraph(f"Warning: {warnings}", width))
            self.write(lambda width: self._lists(result, width))
        elif result.operation.status in (OperationStatus.DONE, OperationStatus.FAILED):
            keys = [one for one in result.keys if _is_news(one)]
            self.write(lambda width: key_lines(keys, width, complete=False))
        self.write(lambda width: next_step_lines(result.next_steps, width))
        self.write(lambda width: result_lines(result.operation, width))

    def _lists(self, result: UndeleteResult, width: int | None) -> Lines:
        yield from candidate_lines(result, width)
        if not (result.keys or result.identical or result.outside):
            return
        complete = self._dry_run and not self._json
        yield from paragraph(f"The selected keys of revision {result.revision}:", width)
        yield from key_lines(result.keys, width, complete=complete, exported=self.exports)
        yield from other_key_lines(result, width, complete=complete)
        yield Text()

    def progress(self, what: str, unit: str) -> AbstractContextManager[Callable[[int, int], None]]:
        return bar(what, unit)

    def interruption(self) -> str:
        state = "The keys that were created stay." if self._changed else "Nothing was changed."
        return f"Interrupted. {state} Run the command again to continue."


def _is_news(outcome: KeyOutcome) -> bool:
    """Return whether the key needs the user's attention after the run."""
    if outcome.state in (KeyState.CREATED, KeyState.MISSING):
        return bool(outcome.reason)
    return outcome.state is not KeyState.SKIPPED
