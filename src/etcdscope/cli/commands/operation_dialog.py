"""Shows a plan and its progress, and asks the user."""

import sys
from collections.abc import Callable
from contextlib import AbstractContextManager

from etcdscope.cli.terminal.confirmation import confirmed
from etcdscope.cli.terminal.output import Colour, write
from etcdscope.cli.terminal.progress_bar import bar
from etcdscope.model.plan import Action, ClusterState, SaveSnapshot
from etcdscope.model.text.formatting import duration
from etcdscope.runtime.threads import in_thread
from etcdscope.tools.operations.caveats import write_outage
from etcdscope.tools.operations.results import CompletedAction, OperationResult
from etcdscope.tools.operations.text import Lines, paragraph, plan_lines, title


class TerminalDialog:
    """Writes to standard output; with ``json`` to standard error."""

    def __init__(
        self, colour: Colour, *, json: bool, yes: bool = False, dry_run: bool = False
    ) -> None:
        self._colour: Colour = colour
        self._json, self._yes, self._dry_run = json, yes, dry_run
        self._reason = ""
        self.running: Action | None = None
        self._cluster: ClusterState | None = None
        self._changed = False
        self._saved = ""

    def observed(self, cluster: ClusterState) -> None:
        if self._cluster is None and (outage := write_outage(cluster)):
            self.write(lambda width: paragraph(outage, width, "bold"))
        self._cluster = cluster

    def interruption(self) -> str:
        """Return what the user must know if the run ends now."""
        sentences = (
            "Interrupted.",
            "" if self._changed else "Nothing was changed.",
            "etcd finishes the running action by itself." if self.running and self._changed else "",
            self._saved and f"The snapshot, which contains Secrets, stays in {self._saved}.",
            write_outage(self._cluster or ClusterState(), still=True),
            "Run the command again to continue.",
        )
        return " ".join(filter(None, sentences))

    def show(self, planned: OperationResult) -> None:
        self.write(lambda width: plan_lines(planned, width, commands=self._dry_run))

    async def approves(self) -> bool:
        return await in_thread(lambda: confirmed("Run this plan?", yes=self._yes))

    async def approves_loss(self) -> bool:
        """Only a person can accept that there is no snapshot: ``yes`` does not."""
        question = "Compact without a snapshot, and lose the old revisions for good?"
        if self._yes or not sys.stdin.isatty():
            return False
        return await in_thread(lambda: confirmed(question, yes=False))

    def phase(self, name: str) -> AbstractContextManager[Callable[[int, int], None]]:
        return bar(name, "bytes")

    def failed(self, reason: str) -> None:
        self.running = None
        self.write(lambda width: paragraph(reason, width, "bold", "  "))

    def started(self, action: Action) -> None:
        self.running, self._reason = action, ""
        self._changed |= not isinstance(action, SaveSnapshot)
        self.write(lambda width: paragraph(f"{title(action)} ...", width))

    def waiting(self, reason: str) -> None:
        if reason != self._reason:
            self._reason = reason
            self.write(lambda width: paragraph(reason, width, "dim", "  " if self.running else ""))

    def completed(self, action: CompletedAction) -> None:
        self.running = None
        if isinstance(action.action, SaveSnapshot):
            self._saved = action.action.path
        text = f"{action.result} ({duration(action.seconds)})"
        self.write(lambda width: paragraph(text, width, indent="  "))

    def write(self, lines: Callable[[int | None], Lines]) -> None:
        if self._json:
            sys.stderr.writelines(f"{line.plain}\n" for line in lines(None))
        else:
            write(lines, self._colour)
