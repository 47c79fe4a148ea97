"""The command registry changes."""

import signal
import time
from collections.abc import Iterator
from contextlib import AsyncExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from threading import Event
from typing import TYPE_CHECKING, Annotated, Final

from cyclopts import Parameter

from etcdscope.cli import FAILED, INTERRUPTED
from etcdscope.cli.flags.access import Json, Output
from etcdscope.cli.flags.database_files import bytes_per_second, database_in
from etcdscope.cli.flags.identity import IdentityFiles
from etcdscope.cli.flags.selection import SelectionFlags, TargetCluster
from etcdscope.cli.process.running import run
from etcdscope.cli.terminal.output import notice, write_json
from etcdscope.cli.terminal.progress_bar import bar
from etcdscope.inputs.age import read_identities
from etcdscope.inputs.errors import SettingsError
from etcdscope.inputs.moments import parse_moment
from etcdscope.inputs.paths import expand_path
from etcdscope.model.changes.summary import ChangeQuery, ChangeSummary
from etcdscope.model.records import replace

if TYPE_CHECKING:
    from etcdscope.agent.sources.registry.changes.times import RevisionTimes

_FOLLOW_SECONDS: Final = 2.0
_JSON_ROWS: Final = 1_000


def changes(
    file: Annotated[
        Path | None,
        Parameter(
            help="A snapshot (plain, compressed or encrypted), an etcd data directory or its"
            " member/snap/db file. Default: the live cluster."
        ),
    ] = None,
    /,
    *,
    since: Annotated[
        str | None, Parameter(help="Only changes since this time, e.g. 10m or 14:30.")
    ] = None,
    until: Annotated[str | None, Parameter(help="Only changes up to this time.")] = None,
    from_revision: Annotated[int, Parameter(help="Only changes after this revision.")] = 0,
    to_revision: Annotated[int, Parameter(help="Only changes up to this revision.")] = 0,
    follow: Annotated[
        bool,
        Parameter(help="Summarize the new changes every 2 seconds, until Ctrl-C.", negative=""),
    ] = False,
    json: Json = False,
    rows: Annotated[int, Parameter(help="Maximum rows of each table.")] = 12,
    hash_secrets: Annotated[
        bool, Parameter(help="Hash the names of Secrets.", negative="")
    ] = False,
    rate: Annotated[
        str, Parameter(help="Maximum read rate from a member, per second; 0 is unlimited.")
    ] = "20MB",
    data_dir: Annotated[
        Path | None,
        Parameter(help="Data directory of an agent, whose history has the times of revisions."),
    ] = None,
    identity: IdentityFiles = None,
    select: SelectionFlags = SelectionFlags(),
    cluster: TargetCluster = TargetCluster(),
    output: Output = Output(),
) -> int:
    """Show who writes and what changed: writes, bytes and deletions by writer, resource and key.

    Reads the history that etcd has not compacted yet, from the least busy follower or from a file.
    The writer of a Kubernetes object is its field manager. No value is printed or kept. Ctrl-C
    stops early and shows what was read.
    """
    output.open_log()
    now = time.time()
    query = ChangeQuery(
        selection=select.selection(),
        since=None if since is None else parse_moment(since, "--since", now),
        until=None if until is None else parse_moment(until, "--until", now),
        from_revision=from_revision,
        to_revision=to_revision,
        hashed=hash_secrets,
    )
    _require_period(query, now)
    if follow and file:
        raise SettingsError("registry changes: --follow needs the live cluster, not a file.")
    printer = _Printer(json=json, rows=max(rows, 1), output=output)
    limit, speed = max(rows + 1, _JSON_ROWS), bytes_per_second(rate)
    times = _agent_times(data_dir, cluster.cluster or "", now)
    stop = Event()
    if file:
        found = _of_file(expand_path(file), identity, query, times, limit, stop)
        printer.summary(found)
    else:
        live = _LiveChanges(cluster, query, times, speed, limit, stop)
        found = run(live.read(printer, follow=follow))
    if stop.is_set():
        return INTERRUPTED
    if found.complete and from_revision > found.to_revision:
        notice(f"--from-revision {from_revision} is after the last revision, {found.to_revision}.")
        return FAILED
    return 0 if found.complete else FAILED


def _require_period(query: ChangeQuery, now: float) -> None:
    if query.since and query.since > now:
        raise SettingsError("--since is in the future.")
    if query.since and query.until is not None and query.until < query.since:
        raise SettingsError("--until is before --since.")
    if min(query.from_revision, query.to_revision) < 0:
        raise SettingsError("--from-revision and --to-revision cannot be negative.")
    if 0 < query.to_revision <= query.from_revision:
        raise SettingsError("--to-revision must be greater than --from-revision.")


def _agent_times(data_dir: Path | None, cluster: str, now: float) -> "RevisionTimes":
    from etcdscope.agent.sources.registry.changes.times import RevisionTimes

    times = RevisionTimes()
    if data_dir:
        from etcdscope.agent.wiring.changes import stored_revisions

        for at, revision in run(stored_revisions(expand_path(data_dir), cluster, now)):
            times.add(at, revision)
    return times


@contextmanager
def _stopped_by_ctrl_c(stop: Event) -> Iterator[None]:
    """A second Ctrl-C does not wait for the current batch."""

    def handle(*_: object) -> None:
        stop.set()
        signal.signal(signal.SIGINT, former)

    former = signal.signal(signal.SIGINT, handle)
    try:
        yield
    finally:
        signal.signal(signal.SIGINT, former)


def _of_file(
    path: Path,
    identity: IdentityFiles,
    query: ChangeQuery,
    times: "RevisionTimes",
    limit: int,
    stop: Event,
) -> ChangeSummary:
    from etcdscope.agent.sources.registry.changes.files import FileReader
    from etcdscope.clients.etcd.bolt.file import BoltFile

    if not path.exists():
        raise SettingsError(f"registry changes: {path} is not a file.")
    with BoltFile(database_in(path) if path.is_dir() else path, read_identities(identity)) as file:
        reader = FileReader(file, query, times, time.time())
        with bar("reading", "revisions") as progress, _stopped_by_ctrl_c(stop):
            while reader.step(progress) and not stop.is_set():
                pass
        return reader.summary(limit)


@dataclass(frozen=True)
class _Printer:
    json: bool
    rows: int
    output: Output

    def summary(self, summary: ChangeSummary, *, is_interval: bool = False) -> None:
        if self.json:
            from etcdscope.tools.registry.change_objects import changes_object

            write_json(changes_object(summary))
            return
        from etcdscope.tools.registry.change_text import changes_text, interval_text

        if is_interval:
            self.output.write(lambda width: interval_text(summary, width=width))
        else:
            self.output.write(lambda width: changes_text(summary, rows=self.rows, width=width))


@dataclass(frozen=True)
class _LiveChanges:
    cluster: TargetCluster
    query: ChangeQuery
    times: "RevisionTimes"
    rate: float
    limit: int
    stop: Event

    async def read(self, printer: _Printer, *, follow: bool) -> ChangeSummary:
        """Print the summaries, and return the last one."""
        from etcdscope.agent.sources.registry.changes.cluster import HistoryScan
        from etcdscope.agent.sources.registry.reader.member import MemberReader
        from etcdscope.agent.sources.registry.reader.pace import ReadLimits
        from etcdscope.agent.wiring.changes import connect_to_follower
        from etcdscope.cli.configuration.settings import settings_of
        from etcdscope.runtime.clock import SystemClock

        settings, notices = settings_of(self.cluster)
        notice(*notices)
        query, found = self.query, ChangeSummary()
        async with AsyncExitStack() as stack:
            caller, of = await connect_to_follower(settings, stack)
            scan = HistoryScan(
                reader=MemberReader.of(caller, SystemClock(), ReadLimits(rate=self.rate)),
                clock=SystemClock(),
                query=query,
                times=self.times,
                limit=self.limit,
                stop=self.stop.is_set,
            )
            if not follow or query.since or query.from_revision:
                with bar("reading", "") as progress, _stopped_by_ctrl_c(self.stop):
                    found = replace(await scan.summary(progress), of=of)
                printer.summary(found)
            if follow and found.complete and not self.stop.is_set():
                notice(f"Following the changes on {of}.")
                async for interval in scan.follow(found.to_revision, _FOLLOW_SECONDS):
                    printer.summary(found := replace(interval, of=of), is_interval=True)
        return found
