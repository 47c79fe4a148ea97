"""backup restore, backup unpack, backup confirm."""

import re
from functools import partial
from pathlib import Path
from typing import Annotated, Final

from cyclopts import Parameter

from etcdscope.cli import NOT_CHECKED
from etcdscope.cli.flags.access import Cluster, Output
from etcdscope.cli.flags.backup_location import InstanceRole, location_of
from etcdscope.cli.flags.identity import IdentityFiles
from etcdscope.cli.process.running import run
from etcdscope.cli.terminal.output import notice
from etcdscope.cli.terminal.progress_bar import bar
from etcdscope.inputs.errors import SettingsError
from etcdscope.inputs.paths import expand_path
from etcdscope.model.text.addresses import split_url
from etcdscope.model.text.printable import shell_word

FAILED: Final = 2
# etcd's revisions have 63 bits, and later restores must be able to raise them again.
_MAX_REVISION: Final = 2**53
progress = partial(bar, unit="bytes")


def restore(
    source: Annotated[
        str, Parameter(help="Snapshot file, directory of snapshots, or s3://BUCKET/PREFIX.")
    ],
    /,
    *,
    name: Annotated[
        str,
        Parameter(
            help="The --name of backup save, if several clusters save there.", show_default=False
        ),
    ] = "",
    initial_cluster: Annotated[
        str,
        Parameter(
            help="The voters, as NAME=PEER_URL,NAME=PEER_URL, for example at new addresses."
            " Default: those of the running cluster, or else those in the snapshot.",
            show_default=False,
        ),
    ] = "",
    host_data_dir: Annotated[
        list[str] | None,
        Parameter(
            help="etcd's --data-dir on the members' hosts: PATH for all, or NAME=PATH for one."
            " Repeatable. Default: what the members or the platform show.",
            negative="",
        ),
    ] = None,
    last_revision: Annotated[
        int | None,
        Parameter(help="The highest revision that the cluster has reached, if etcd cannot tell."),
    ] = None,
    bump_revision: Annotated[
        int | None,
        Parameter(
            help="By how much to raise the revision; 0 for not at all. Default: the next billion"
            " above the highest known revision."
        ),
    ] = None,
    identity: IdentityFiles = None,
    instance_role: InstanceRole = False,
    cluster: Cluster = Cluster(),
    output: Output = Output(),
) -> int:
    """Choose the newest good snapshot, and print the steps that restore the cluster from it.

    It changes nothing, and needs neither etcd nor an API server. It first says what a restore would
    lose, and what may lose less.

    Exit code 0: the steps were printed. 2: no snapshot can be used. 3: the settings are wrong.
    """
    from etcdscope.cli.configuration.settings import settings_of
    from etcdscope.inputs.age import read_identities
    from etcdscope.model.knowledge.place import platform_on_host
    from etcdscope.output.terminal.lines import fold
    from etcdscope.tools.backup.choice import choose_snapshot
    from etcdscope.tools.backup.restoring.command import plan_for
    from etcdscope.tools.backup.restoring.results import RestoreRequest
    from etcdscope.tools.backup.restoring.text import plan_lines
    from etcdscope.tools.backup.results import BackupError
    from etcdscope.tools.explain.placing import place_of_host

    output.open_log()
    location = location_of(source, instance_role=instance_role)
    if (path := expand_path(source)).exists() and not (path.is_file() or path.is_dir()):
        raise SettingsError(f"{source} can be read only once. Save it to a file first.")
    keys = (("--identity", str(expand_path(file).absolute())) for file in identity or ())
    request = RestoreRequest(
        peer_urls=_peer_urls(initial_cluster),
        data_dirs=dict(map(_data_dir, host_data_dir or ())),
        last_revision=checked_revision(last_revision or 0, "--last-revision"),
        bump=bump_revision and checked_revision(bump_revision, "--bump-revision"),
        access=(*(w for pair in keys for w in pair), *["--s3-instance-role"] * instance_role),
    )
    settings, notices = settings_of(cluster)
    notice(*notices)
    try:
        snapshot = run(choose_snapshot(location, name, read_identities(identity), progress))
    except BackupError as error:
        notice(str(error))
        return FAILED
    peer_urls = [url for member in snapshot.members for url in member.peer_url.split(",")]
    host_platform = platform_on_host(place_of_host(Path("/")), peer_urls)
    plan = run(plan_for(settings, snapshot, request, host_platform))
    output.write(lambda width: fold(plan_lines(plan), width))
    return 0


def unpack(
    snapshot: Annotated[str, Parameter(help="Snapshot file, or its s3:// URL.")],
    target: Annotated[Path, Parameter(help="The data directory or the file to create.")],
    /,
    *,
    sha256: Annotated[str, Parameter(name="--sha256", help="SHA-256 of the unpacked snapshot.")],
    name: Annotated[
        str | None, Parameter(help="Name of this member. Without it, the target is a plain file.")
    ] = None,
    initial_cluster: Annotated[
        str | None, Parameter(help="All voters, as NAME=PEER_URL,NAME=PEER_URL.")
    ] = None,
    initial_cluster_token: Annotated[
        str | None, Parameter(help="The same for all members. It decides the cluster's id.")
    ] = None,
    bump_revision: Annotated[
        int, Parameter(help="Raise the revision by this much, and mark it as compacted.")
    ] = 0,
    identity: IdentityFiles = None,
    instance_role: InstanceRole = False,
    output: Output = Output(),
) -> int:
    """Fetch, decrypt and verify a snapshot, and make a new data directory of it with etcdutl.

    `backup restore` prints this command for each member. It never overwrites anything, and the
    target appears only when it is complete.

    Exit code 0: the target is complete. 2: it was not created. 3: the settings are wrong.
    """
    from etcdscope.inputs.age import read_identities
    from etcdscope.output.terminal.lines import fold
    from etcdscope.tools.backup.new_data import NewMember
    from etcdscope.tools.backup.restoring.text import unpacked_lines
    from etcdscope.tools.backup.results import BackupError
    from etcdscope.tools.backup.unpack import PinnedSource, unpack_directory, unpack_file

    output.open_log()
    if not re.fullmatch(r"[0-9a-f]{64}", sha256):
        raise SettingsError("--sha256 takes the 64 hex digits that backup restore prints.")
    member, peer_urls = None, _peer_urls(initial_cluster or "")
    if name or initial_cluster or initial_cluster_token or bump_revision:
        if not (name and name in peer_urls and initial_cluster and initial_cluster_token):
            raise SettingsError(
                "A data directory needs --name, an --initial-cluster with that name, and"
                " --initial-cluster-token."
            )
        member = NewMember(
            name=name,
            peer_urls=peer_urls[name],
            initial_cluster=initial_cluster,
            token=initial_cluster_token,
            bump=checked_revision(bump_revision, "--bump-revision"),
        )
    location = location_of(snapshot, instance_role=instance_role)
    source = PinnedSource(location, sha256, read_identities(identity), progress)
    path = expand_path(target).absolute()
    try:
        contents = run(
            unpack_directory(source, path, member) if member else unpack_file(source, path)
        )
    except BackupError as error:
        notice(str(error), "Nothing was unpacked. Do not go on with the next steps.")
        return FAILED
    output.write(lambda _: fold(unpacked_lines(str(path), contents), None))
    return 0


def confirm(
    *,
    revision: Annotated[int, Parameter(help="The lowest revision that the restore can give.")],
    wait: Annotated[str, Parameter(help="How long to wait until all is well, e.g. 3m.")] = "0s",
    initial_cluster: Annotated[
        str,
        Parameter(
            help="The voters, as NAME=PEER_URL,NAME=PEER_URL, to name one that has not joined.",
            show_default=False,
        ),
    ] = "",
    cluster: Cluster = Cluster(),
    output: Output = Output(),
) -> int:
    """Confirm a restore: the members agree, and the revision is not too low.

    With --kubernetes, every API server must also be ready, and have started after etcd.

    Exit code 0: confirmed. 2: a condition does not hold. 3: one could not be checked.
    """
    from etcdscope.cli.configuration.settings import settings_of
    from etcdscope.inputs.durations import parse_duration
    from etcdscope.output.terminal.lines import fold
    from etcdscope.tools.backup.restoring.command import confirm_restore
    from etcdscope.tools.backup.restoring.text import confirmation_lines

    output.open_log()
    seconds, lowest = (
        parse_duration(wait, "--wait", allow_zero=True),
        checked_revision(revision, "--revision"),
    )
    peer_urls = _peer_urls(initial_cluster)
    settings, notices = settings_of(cluster)
    notice(*notices)
    checks = run(
        confirm_restore(settings, lowest, peer_urls, seconds, lambda why: notice(f"Waiting. {why}"))
    )
    output.write(lambda width: fold(confirmation_lines(checks), width))
    results = {one.holds for one in checks}
    return FAILED if False in results else NOT_CHECKED if None in results else 0


def _peer_urls(initial_cluster: str) -> dict[str, str]:
    """Return the URLs of each name, with commas. As in etcd, a name may be repeated."""
    urls: dict[str, list[str]] = {}
    for entry in filter(None, initial_cluster.split(",")):
        name, _, url = entry.partition("=")
        parts = split_url(url)
        is_url = parts.scheme in ("http", "https") and parts.hostname and parts.port
        if not (is_url and shell_word(name) and shell_word(url)) or parts.path:
            raise SettingsError(
                f"--initial-cluster: {entry} is not like m1=https://10.0.0.1:2380, with a port."
            )
        if any(url in taken for taken in urls.values()):
            raise SettingsError(f"--initial-cluster has {url} twice.")
        urls.setdefault(name, []).append(url)
    return {name: ",".join(own) for name, own in urls.items()}


def _data_dir(text: str) -> tuple[str, str]:
    name, _, path = ("", "", text) if text.startswith("/") else text.partition("=")
    if not path.startswith("/") or not path.strip("/"):
        raise SettingsError("--host-data-dir takes an absolute path, such as /var/lib/etcd.")
    return name, path.rstrip("/")


def checked_revision(number: int, flag: str) -> int:
    if not 0 <= number < _MAX_REVISION:
        raise SettingsError(f"{flag} takes a number from 0 to {_MAX_REVISION - 1}.")
    return number
