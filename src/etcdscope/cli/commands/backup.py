"""backup verify, backup save."""

import os
from contextlib import AsyncExitStack, aclosing
from functools import partial
from typing import TYPE_CHECKING, Annotated

from cyclopts import App, Parameter

from etcdscope.cli import NOT_CHECKED
from etcdscope.cli.commands.backup_restore import checked_revision, confirm, restore, unpack
from etcdscope.cli.flags.access import Cluster, Output
from etcdscope.cli.flags.backup_location import InstanceRole, location_of
from etcdscope.cli.flags.identity import IdentityFiles
from etcdscope.cli.process.running import run
from etcdscope.cli.terminal.output import notice, write_json
from etcdscope.cli.terminal.progress_bar import bar
from etcdscope.inputs.errors import SettingsError
from etcdscope.inputs.paths import expand_path

if TYPE_CHECKING:
    from collections.abc import Iterable

    from etcdscope.agent.wiring.settings import Settings
    from etcdscope.core.runbooks.connection import UsedConnection
    from etcdscope.output.terminal.lines import WrappedLine
    from etcdscope.tools.backup.location import BackupLocation
    from etcdscope.tools.backup.results import SaveReport, SnapshotReport
    from etcdscope.tools.backup.rotation import RotationPolicy

BACKUP_FAILED = 2
EXIT_CODES = {
    "sound": 0,
    "damaged": BACKUP_FAILED,
    "suspect": BACKUP_FAILED,
    "unknown": NOT_CHECKED,
    "no-checksum": NOT_CHECKED,
}
Json = Annotated[bool, Parameter(help="Print the result as JSON.", negative="")]
progress = partial(bar, unit="bytes")

backup = App(name="backup", help="Save, verify and restore snapshots.")
for _command in (restore, unpack, confirm):
    backup.command(_command)


@backup.command
def verify(
    *snapshots: Annotated[
        str, Parameter(help="Snapshot file, directory of snapshots, or s3://BUCKET/PREFIX.")
    ],
    restore: Annotated[
        bool,
        Parameter(
            help="Also restore into a temporary etcd on loopback and compare all keys. Needs etcd"
            " and etcdutl on PATH.",
            negative="",
        ),
    ] = False,
    bump_revision: Annotated[
        int | None,
        Parameter(
            help="With --restore: by how much to raise the revision; 0 for not at all. Default: as"
            " for backup restore."
        ),
    ] = None,
    latest: Annotated[
        bool,
        Parameter(
            help="Verify only the newest snapshot in a directory. If it is suspect or damaged,"
            " name the last good one.",
            negative="",
        ),
    ] = False,
    identity: IdentityFiles = None,
    instance_role: InstanceRole = False,
    json: Json = False,
    output: Output = Output(),
) -> int:
    """Verify the checksum and database pages of snapshots from any tool, plain or compressed.

    Exit code 0: all are sound. 2: one is damaged or suspect. 3: one has no checksum or could
    not be verified, or none was found.
    """
    from etcdscope.inputs.age import read_identities
    from etcdscope.tools.backup.text import snapshot_lines, summary_lines
    from etcdscope.tools.backup.trial_restore import trial_restore
    from etcdscope.tools.backup.verify import summarize, verify_location

    output.open_log()
    if not snapshots:
        raise SettingsError("backup verify: name a file, a directory or s3://BUCKET/PREFIX.")
    locations = [location_of(text, instance_role=instance_role) for text in snapshots]
    if bump_revision is not None and not restore:
        raise SettingsError("backup verify: --bump-revision needs --restore.")
    bump = bump_revision and checked_revision(bump_revision, "--bump-revision")
    trial = trial_restore(bump) if restore else None
    identities = read_identities(identity)

    async def verify_all() -> "list[SnapshotReport]":
        reports = []
        for location in locations:
            found = verify_location(
                location, latest=latest, trial=trial, identities=identities, progress=progress
            )
            async for report in found:
                reports.append(report)
                if not json:
                    _print(snapshot_lines(report), output)
        return reports

    summary = summarize(run(verify_all()))
    if json:
        write_json(summary)
    else:
        _print(summary_lines(summary), output)
    return EXIT_CODES[summary.status]


@backup.command
def save(
    destination: Annotated[str, Parameter(help="Directory, or s3://BUCKET/PREFIX.")],
    /,
    *,
    keep: Annotated[
        int | None,
        Parameter(
            help="After a successful backup, keep only this many of the snapshots that etcdscope"
            " saved there under the same name. Only sound ones count. Default: keep all."
        ),
    ] = None,
    name: Annotated[
        str | None,
        Parameter(help="Cluster name in file names. Default: its name in --config, or its id."),
    ] = None,
    compress: Annotated[bool, Parameter(help="Compress with zstd.", negative="")] = False,
    encrypt_to: Annotated[
        list[str] | None,
        Parameter(
            help="Encrypt with age to this public key, or to those in this file; repeatable.",
            negative="",
        ),
    ] = None,
    accept_new_state: Annotated[
        bool,
        Parameter(
            help="Let this snapshot replace the earlier ones although data is gone, as after a"
            " restore or a clean-up. Use it once, never in a schedule.",
            negative="",
        ),
    ] = False,
    allow_stale: Annotated[
        bool,
        Parameter(
            help="Without a quorum, save the member with the highest revision and prune nothing.",
            negative="",
        ),
    ] = False,
    trust_member: Annotated[
        bool,
        Parameter(
            help="Do not compare the member with its peers, and let its snapshot replace earlier"
            " ones anyway. For a job that can reach only one member.",
            negative="",
        ),
    ] = False,
    instance_role: InstanceRole = False,
    json: Json = False,
    cluster: Cluster = Cluster(),
    output: Output = Output(),
) -> int:
    """Save a verified snapshot from a member that is caught up and agrees with its peers.

    A snapshot is suspect under a CORRUPT alarm, if the members differ without a majority, if the
    revision went backwards, or if more than half of the keys without a lease are gone. It is
    unconfirmed if too few members could be compared. Both are saved, but replace no good backup.

    Exit code 0: saved. 2: it is suspect, or saving or pruning failed. 3: the settings are wrong.
    """
    from etcdscope.cli.configuration.settings import settings_of
    from etcdscope.clients.etcd.errors import EtcdError
    from etcdscope.inputs.age import read_recipients
    from etcdscope.tools.backup.naming import CLUSTER_NAME
    from etcdscope.tools.backup.packing import Packing
    from etcdscope.tools.backup.results import BackupError
    from etcdscope.tools.backup.rotation import RotationPolicy
    from etcdscope.tools.backup.text import saved_lines

    output.open_log()
    if keep is not None and keep < 1:
        raise SettingsError("--keep must be at least 1; leave it out to keep all snapshots.")
    if name and not CLUSTER_NAME.fullmatch(name):
        raise SettingsError("--name may have up to 63 letters, digits, '.', '_' and '-'.")
    if destination.endswith(".db") or expand_path(destination).is_file():
        raise SettingsError(f"{destination} looks like a file; backup save takes a directory.")
    packing = Packing(compress, read_recipients(encrypt_to))
    policy = RotationPolicy(keep, accept_new_state, packing, trust_member)
    location = location_of(destination, instance_role=instance_role)
    settings, notices = settings_of(cluster)
    notice(*notices)
    try:
        report, connection = run(
            _save(settings, location, name or settings.name, policy, allow_stale)
        )
    except (BackupError, EtcdError) as error:
        notice(str(error))
        cause = error if isinstance(error, EtcdError) else error.__cause__
        if isinstance(cause, EtcdError) and "permission denied" in cause.detail:
            notice("A snapshot needs a user with the root role.")
        return BACKUP_FAILED
    if json:
        write_json(report)
    else:
        _print(saved_lines(report, connection.repeated_in), output)
    return BACKUP_FAILED if report.suspect else 0


async def _save(
    settings: "Settings",
    location: "BackupLocation",
    name: str,
    policy: "RotationPolicy",
    allow_stale: bool,
) -> "tuple[SaveReport, UsedConnection]":
    from etcdscope.agent.wiring.access import endpoints_of, route_to
    from etcdscope.agent.wiring.connection import connection_of
    from etcdscope.runtime.clock import SystemClock
    from etcdscope.tools.backup.save import save_snapshot
    from etcdscope.tools.backup.source_member import choose_member

    async with AsyncExitStack() as stack:
        route = await route_to(settings, SystemClock(), stack)
        if route.through or not (route.access.endpoints or route.access.discovery_srv):
            raise SettingsError(
                "backup save needs a direct connection to etcd: run it on a control-plane node, or"
                " give --endpoints, --cacert, --cert and --key."
            )
        given = await endpoints_of(route.access)
        async with aclosing(route.clients(given, route.access.command_timeout)) as clients:
            source = await choose_member(
                given, clients, allow_stale=allow_stale, compare=not policy.trust_member
            )
            report = await save_snapshot(
                source,
                clients,
                location,
                cluster=name,
                keep=policy.keep,
                accept=policy.accept,
                trust_member=policy.trust_member,
                packing=policy.packing,
                progress=progress,
            )
        return report, connection_of(route, settings, os.environ)


def _print(lines: "Iterable[WrappedLine]", output: Output) -> None:
    from etcdscope.output.terminal.lines import fold

    output.write(lambda _: fold(lines, None))  # a wrapped path could not be copied
