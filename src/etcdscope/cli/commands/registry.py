"""registry."""

import asyncio
import signal
import sys
import time
from contextlib import AsyncExitStack, aclosing
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

from cyclopts import App, Parameter

from etcdscope.cli import FAILED, INTERRUPTED
from etcdscope.cli.commands.registry_changes import changes
from etcdscope.cli.flags.access import Cluster, Json, Output
from etcdscope.cli.flags.database_files import bytes_per_second, database_in
from etcdscope.cli.flags.identity import IdentityFiles
from etcdscope.cli.process.running import run
from etcdscope.cli.terminal.output import notice, write_json
from etcdscope.cli.terminal.progress_bar import bar
from etcdscope.clients.etcd.errors import SettingsError
from etcdscope.inputs.age import Identities, read_identities
from etcdscope.inputs.moments import moment_or_none
from etcdscope.inputs.packed import HEAD_BYTES, open_unpacked, packing_of
from etcdscope.inputs.paths import expand_path
from etcdscope.inputs.text import as_utf8, read_text

if TYPE_CHECKING:
    from etcdscope.agent.sources.registry.reader.pace import ReadLimits
    from etcdscope.agent.wiring.access import EtcdRoute
    from etcdscope.clients.etcd.client import EtcdClient
    from etcdscope.model.values.keyspace import KeyspaceCount

LIVE = "live"
# A page of large values over a slow line may take longer than other calls.
PAGE_SECONDS = 30.0
MAX_JSON_BYTES = 256 * 2**20

registry = App(name="registry")
registry.command(changes)


@registry.default
def count_keys(
    *what: Annotated[
        str,
        Parameter(
            help="A snapshot (plain or compressed), an etcd data directory or its member/snap/db"
            " file. Default: the live cluster. Use `diff A B` to compare two of these: such a"
            " file, saved --json output, the word `live` or, from an agent's history, a time such"
            " as `now` or `24h` (ago). If the agent monitors several clusters, select one with"
            " `24h@NAME`."
        ),
    ],
    json: Json = False,
    csv: Annotated[
        bool, Parameter(help="Print a CSV row for each resource and namespace.", negative="")
    ] = False,
    counts: Annotated[
        bool,
        Parameter(
            help="Only count the keys, which is faster than reading their sizes.", negative=""
        ),
    ] = False,
    rows: Annotated[int, Parameter(help="Maximum rows of each table.")] = 12,
    hash_secrets: Annotated[
        bool, Parameter(help="Hash the names of Secrets.", negative="")
    ] = False,
    rate: Annotated[
        str, Parameter(help="Maximum read rate from a member, per second; 0 is unlimited.")
    ] = "200MB",
    data_dir: Annotated[
        Path | None,
        Parameter(
            help="Data directory of an agent, from which `diff` reads past key counts. Default: the"
            " one that `serve` uses without this flag."
        ),
    ] = None,
    identity: IdentityFiles = None,
    cluster: Cluster = Cluster(),
    output: Output = Output(),
) -> int:
    """Show what fills the database: keys and bytes by resource, namespace and object, no values.

    The live cluster is read page by page from the least busy follower, with serializable reads.
    With a kubeconfig alone, the API server's own counts are shown: no namespaces, no objects.
    Ctrl-C stops early and shows what was counted. A database file can be read while etcd uses it.
    """
    output.open_log()
    if json and csv:
        raise SettingsError("registry: give either --json or --csv.")
    query = RegistryQuery(
        cluster,
        bytes_per_second(rate),
        counts=counts,
        hashed=hash_secrets,
        data_dir=data_dir,
        identities=read_identities(identity),
    )
    printer = RegistryOutput(json=json, csv=csv, rows=max(rows, 1), output=output)
    if what[:1] == ("changes",) and not Path(what[0]).exists():
        raise SettingsError("registry changes: write the flags after these two words.")
    if what[:1] == ("diff",):
        return _diff(what[1:], query, printer)
    return _count(what, query, printer)


def _count(what: tuple[str, ...], query: "RegistryQuery", printer: "RegistryOutput") -> int:
    if len(what) > 1:
        raise SettingsError(f"registry {' '.join(what)}: name one file, or diff A B.")
    keyspace = query.count(what[0] if what else LIVE)
    printer.keyspace(keyspace)
    if query.interrupted:
        return INTERRUPTED
    return 0 if keyspace.complete else FAILED


def _diff(sides: tuple[str, ...], query: "RegistryQuery", printer: "RegistryOutput") -> int:
    if len(sides) != 2:
        raise SettingsError("registry diff: name two files or times: registry diff A B.")
    if printer.csv:
        raise SettingsError("registry diff: --csv is not supported; use --json.")
    before = query.count(sides[0])
    printer.diff(before, query.count(sides[1], since=before.revision))
    return 0


class RegistryQuery:
    """Counts the keys of a file, of the live cluster, or takes an earlier count."""

    def __init__(
        self,
        cluster: Cluster,
        rate: float,
        *,
        counts: bool,
        hashed: bool,
        data_dir: Path | None,
        identities: Identities = (),
    ) -> None:
        self.interrupted = False
        self._cluster = cluster
        self._rate = rate
        self._counts = counts
        self._hashed = hashed
        self._data_dir = data_dir
        self._identities = identities

    def count(self, where: str, since: int = 0) -> "KeyspaceCount":
        """Return the key count of a file, of what was printed, of a moment, or of the cluster.

        ``since``: what was written after this revision counts as changed, where that is known.
        """
        if where == LIVE:
            return run(self._live(since))
        path = expand_path(where)
        if path.is_file():
            return self._printed(path) or self._file(path, since)
        moment, _, cluster = where.partition("@")
        if (at := moment_or_none(moment, time.time())) is not None:
            from etcdscope.agent.store.keyspace_counts import nearest
            from etcdscope.app.data_directory import default_history

            if data_dir := self._data_dir or (not path.is_dir() and default_history()):
                return run(nearest(data_dir, at, cluster))
        if path.is_dir():
            return self._file(database_in(path), since)
        raise SettingsError(
            f"registry: {where} is not a file"
            + (
                " or a time such as 7d or 2026-01-31T02:30"
                if self._data_dir
                else "; times such as 24h need --data-dir as well"
            )
            + "."
        )

    def _printed(self, path: Path) -> "KeyspaceCount | None":
        from etcdscope.clients.etcd.snapshot import has_snapshot_content

        with path.open("rb") as raw, open_unpacked(path) as file:
            if packing_of(raw.peek(HEAD_BYTES)) == "age":
                return None
            if has_snapshot_content(raw) or not _is_json(file.peek(HEAD_BYTES), path):
                return None
        import msgspec

        from etcdscope.tools.registry.objects import count_of

        try:
            return count_of(read_text(path, MAX_JSON_BYTES).encode())
        except msgspec.DecodeError as error:
            raise SettingsError(
                f"registry: {path} is neither a database nor --json output ({error})."
            ) from None

    def _file(self, path: Path, since: int) -> "KeyspaceCount":
        from etcdscope.agent.sources.registry.offline import count_file

        with bar("reading", "bytes") as progress:
            return count_file(
                path,
                hashed=self._hashed,
                since=since,
                progress=progress,
                identities=self._identities,
            )

    async def _live(self, since: int) -> "KeyspaceCount":
        from etcdscope.agent.wiring.access import route_to
        from etcdscope.cli.configuration.settings import settings_of
        from etcdscope.clients.etcd.errors import EtcdError
        from etcdscope.runtime.clock import SystemClock

        settings, notices = settings_of(self._cluster)
        notice(*notices)
        async with AsyncExitStack() as stack:
            route = await route_to(settings, SystemClock(), stack)
            if route.kubernetes is None:
                return await self._of_etcd(route, since)
            from etcdscope.agent.sources.kubernetes.object_counts import count_objects

            if route.access.endpoints and not route.through:
                try:
                    return await self._of_etcd(route, since)
                except EtcdError as error:
                    notice(error.detail)
            return await count_objects(route.kubernetes.client, SystemClock())

    async def _of_etcd(self, route: "EtcdRoute", since: int) -> "KeyspaceCount":
        """Count on the least busy member. Errors: EtcdError."""
        from etcdscope.agent.sources.registry.least_busy import least_busy
        from etcdscope.agent.sources.registry.reader.pace import UNLIMITED, ReadLimits
        from etcdscope.agent.wiring.access import endpoints_of

        access = route.access
        given = await endpoints_of(access)
        async with aclosing(route.clients(given, access.command_timeout)) as clients:
            endpoint, role = await least_busy(given, clients)
            deadline = max(access.command_timeout, PAGE_SECONDS)
            async with clients.separate(endpoint, deadline) as client:
                limits = ReadLimits(rate=self._rate) if self._rate else UNLIMITED
                return await self._scan(client, f"{endpoint} ({role})", limits, since)

    async def _scan(
        self, client: "EtcdClient", of: str, limits: "ReadLimits", since: int
    ) -> "KeyspaceCount":
        from etcdscope.agent.sources.registry.live import Scan, ScanProgress
        from etcdscope.runtime.clock import SystemClock

        stop = asyncio.Event()
        loop = asyncio.get_running_loop()
        with bar("counting", "keys") as advance:

            def publish(progress: ScanProgress) -> None:
                advance(progress.keys, progress.of_keys)

            scan = Scan(
                client,
                of,
                SystemClock(),
                limits,
                hashed=self._hashed,
                since=since,
                progress=publish,
                stop=stop.is_set,
            )

            def end() -> None:
                """Stop after this page; a second Ctrl-C does not wait for it."""
                stop.set()
                loop.remove_signal_handler(signal.SIGINT)

            loop.add_signal_handler(signal.SIGINT, end)
            try:
                return await (scan.counts() if self._counts else scan.keyspace())
            finally:
                loop.remove_signal_handler(signal.SIGINT)
                self.interrupted = stop.is_set()


@dataclass(frozen=True, slots=True)
class RegistryOutput:
    """Prints a key count, or what changed between two."""

    json: bool
    csv: bool
    rows: int
    output: Output

    def keyspace(self, keyspace: "KeyspaceCount") -> None:
        if self.json:
            from etcdscope.tools.registry.objects import registry_object

            write_json(registry_object(keyspace))
        elif self.csv:
            from etcdscope.tools.registry.table import table

            sys.stdout.buffer.write(table(keyspace).encode())
            notice(*keyspace.notes)
        else:
            from etcdscope.tools.registry.text import registry as lines

            self.output.write(lambda width: lines(keyspace, rows=self.rows, width=width))

    def diff(self, before: "KeyspaceCount", after: "KeyspaceCount") -> None:
        from etcdscope.model.values.keyspace_change import difference

        found = difference(before, after)
        if self.json:
            from etcdscope.tools.registry.objects import diff_object

            write_json(diff_object(found))
            return
        from etcdscope.tools.registry.text import diff as lines

        self.output.write(lambda width: lines(found, rows=self.rows, width=width))


def _is_json(head: bytes, path: Path) -> bool:
    return b"".join(as_utf8([head], path)).lstrip().startswith(b"{")
