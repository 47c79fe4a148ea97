"""Fills in the step that leads to ``backup restore`` with what a window knows of the cluster."""

import shlex
from collections.abc import Iterable, Iterator, Sequence
from datetime import UTC

from etcdscope.core.detect.facts.backups import backup_status
from etcdscope.core.detect.facts.restores import highest_revision, wipe
from etcdscope.core.runbooks.platforms import platform_entry
from etcdscope.model.incident import Step
from etcdscope.model.plan import ClusterState, MemberFacts
from etcdscope.model.records import replace
from etcdscope.model.remedy import A_BACKUP, Procedure, Remedy
from etcdscope.model.text.formatting import moment
from etcdscope.model.text.printable import shell_word
from etcdscope.model.timeseries.window import Window


def with_known_backup(
    window: Window, steps: Iterable[Step], cluster: ClusterState, directory: str, platform: str
) -> Iterator[Step]:
    """``directory``: where the backups are monitored, if the reader can see it too."""
    for step in steps:
        if not (isinstance(step, Remedy) and step.procedure is Procedure.FIND_BACKUP):
            yield step
            continue
        words = [directory or "SOURCE", *_data_dirs(cluster.voters, platform)]
        if revision := highest_revision(window):
            words += ("--last-revision", str(revision))
        backup = _last_good(window)
        yield replace(
            step,
            say=step.say.replace(A_BACKUP, backup),
            alternative=step.alternative.replace(A_BACKUP, backup),
            argument=shlex.join(words).replace("{", "{{").replace("}", "}}"),
        )


def _last_good(window: Window) -> str:
    """Another tool's backup from after a wipe is intact, but not the one to restore."""
    at, loss = backup_status(window).last_good_at, wipe(window)
    if at is None or (loss and at > loss.at):
        return A_BACKUP
    return f"the last good backup, of {moment(at, UTC):%Y-%m-%d %H:%M} UTC"


def _data_dirs(members: Sequence[MemberFacts], platform: str) -> list[str]:
    """Stopped members cannot tell `backup restore` where their data was."""
    known = {m.name: m.data_dir for m in members if shell_word(m.name) and shell_word(m.data_dir)}
    paths = {path for path in known.values() if path.startswith("/")}
    entry = platform_entry(platform)
    if not entry.host_paths or paths <= {entry.commands.get("DATA_DIR")}:
        return []
    if len(paths) == 1 and len(known) == len(members):
        return ["--host-data-dir", paths.pop()]
    pairs = (f"{name}={path}" for name, path in known.items() if path in paths)
    return [word for pair in pairs for word in ("--host-data-dir", pair)]
