"""The command undelete."""

import time
from collections.abc import Iterator
from contextlib import nullcontext
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Final

from cyclopts import Parameter

from etcdscope.cli.commands.operations import ExecutionFlags
from etcdscope.cli.configuration.settings import settings_of
from etcdscope.cli.flags.access import Output
from etcdscope.cli.flags.identity import IdentityFiles
from etcdscope.cli.flags.selection import SelectionFlags, TargetCluster
from etcdscope.cli.process.running import run
from etcdscope.cli.terminal.output import notice, write_json
from etcdscope.inputs.durations import parse_duration
from etcdscope.inputs.errors import SettingsError, reason_of
from etcdscope.inputs.moments import parse_moment
from etcdscope.inputs.paths import expand_path
from etcdscope.inputs.sizes import parse_size
from etcdscope.model.changes.selection import KeySelection
from etcdscope.model.records import replace
from etcdscope.model.text.redact import masked_url
from etcdscope.tools.undelete.results import UndeleteRequest

if TYPE_CHECKING:
    from etcdscope.clients.etcd.bolt.file import BoltFile

# The flags of the cluster that a suggested command repeats. It leaves out passwords and tokens.
_CONNECTION_FLAGS: Final = (
    *("cacert", "cert", "key", "password_file", "insecure_skip_tls_verify", "insecure_transport"),
    *("discovery_srv", "discovery_srv_name", "insecure_discovery", "endpoints", "metrics_url"),
    *("kubernetes", "kubeconfig", "context", "in_cluster", "config", "cluster"),
    *("command_timeout", "dial_timeout", "request_timeout"),
)


def undelete(
    *,
    from_revision: Annotated[
        int | None,
        Parameter(help="A revision that still had the keys, in etcd's history or the snapshot's."),
    ] = None,
    from_snapshot: Annotated[
        Path | None, Parameter(help="A snapshot with the keys: plain, compressed or encrypted.")
    ] = None,
    since: Annotated[
        str | None,
        Parameter(
            help="Find the last large deletion since this time, e.g. 10m or 14:30, and start from"
            " the moment before it began."
        ),
    ] = None,
    latest_values: Annotated[
        bool,
        Parameter(
            help="Give each key the value that it had when it was last deleted. With"
            " --no-latest-values, it gets its value of exactly that revision or snapshot.",
            negative="--no-latest-values",
        ),
    ] = True,
    export: Annotated[
        Path | None,
        Parameter(
            help="Create nothing. Write the old values of the keys that are missing or differ to"
            " private files in this directory."
        ),
    ] = None,
    identity: IdentityFiles = None,
    encryption_config: Annotated[
        Path | None,
        Parameter(help="The API server's EncryptionConfiguration, for objects encrypted at rest."),
    ] = None,
    reassign_addresses: Annotated[
        bool,
        Parameter(
            help="Give a Service a new cluster IP or new node ports if its own are taken.",
            negative="",
        ),
    ] = False,
    allow_other_cluster: Annotated[
        bool, Parameter(help="Accept a snapshot of another cluster.", negative="")
    ] = False,
    quota_backend_bytes: Annotated[
        str | None, Parameter(help="The members' quota, if their metrics cannot be read.")
    ] = None,
    select: SelectionFlags = SelectionFlags(),
    flags: ExecutionFlags = ExecutionFlags(),
    cluster: TargetCluster = TargetCluster(),
    output: Output = Output(),
) -> int:
    """Create deleted keys or Kubernetes objects again, from etcd's history or from a snapshot.

    Compares the selected keys with what they were then, asks for confirmation, creates the missing
    ones with their last values and reads them back. Never overwrites or deletes anything, and
    prints no value. Kubernetes objects go through the API server: --namespace, --resource and
    --name imply --kubernetes.

    Exit codes: 0 all keys have their old values or are skipped, 2 refused or something is left to
    do, 3 could not evaluate.
    """
    from etcdscope.cli.commands.undelete_dialog import KeyListDialog
    from etcdscope.tools.undelete import command as undeleting
    from etcdscope.tools.undelete.kubernetes.encryption import load_keys
    from etcdscope.tools.undelete.next_steps import command_line
    from etcdscope.tools.undelete.run import SAVE_COMMAND, SAVE_HISTORY
    from etcdscope.tools.undelete.text import undelete_object

    output.open_log()
    connection = {"user": cluster.user and cluster.user.partition(":")[0]} | {
        name: getattr(cluster, name) for name in _CONNECTION_FLAGS
    }
    to_etcd: dict[str, object] = {"namespace": cluster.namespace, **connection}
    if select.selection().names_objects:
        to_etcd["kubernetes"] = True
    save_flags = command_line((*_flag_words(to_etcd), *cluster.impersonation.flags))
    save = f"{SAVE_COMMAND} {save_flags}".strip()
    _require_source(from_revision, from_snapshot, since, save)
    repeated: dict[str, object] = {
        "from_snapshot": from_snapshot,
        "identity": identity,
        "encryption_config": encryption_config,
        "allow_other_cluster": allow_other_cluster or None,
        "reassign_addresses": reassign_addresses or None,
        "quota_backend_bytes": quota_backend_bytes,
        "etcd_namespace": cluster.namespace,
        **connection,
    }
    request = UndeleteRequest(
        selection=_required(select.selection()),
        revision=from_revision,
        since=None if since is None else _past_moment(since),
        latest_values=latest_values,
        export=str(expand_path(export)) if export else None,
        flags=(*_flag_words(repeated), *cluster.impersonation.flags),
        kubectl_flags=(
            *_flag_words({key: repeated[key] for key in ("kubeconfig", "context")}),
            *cluster.impersonation.flags,
        ),
        allow_other_cluster=allow_other_cluster,
        reassign_addresses=reassign_addresses,
        quota_bytes=parse_size(quota_backend_bytes or "0", "--quota-backend-bytes") or None,
        timeout_seconds=parse_duration(flags.timeout, "--timeout"),
        dry_run=flags.dry_run,
    )
    keys = load_keys(expand_path(encryption_config)) if encryption_config else None
    if request.selection.names_objects:
        cluster = replace(cluster, kubernetes=True)
    settings, notices = settings_of(cluster)
    notice(*notices)
    dialog = KeyListDialog(output.color, json=flags.json, yes=flags.yes, dry_run=flags.dry_run)
    dialog.exports = export is not None
    with _open(from_snapshot, identity) if from_snapshot else nullcontext() as snapshot:
        try:
            result = run(undeleting.undelete(settings, request, dialog, snapshot, keys))
        except (KeyboardInterrupt, SystemExit):
            notice(dialog.interruption(), *(() if snapshot else (SAVE_HISTORY.format(save),)))
            raise
    if flags.json:
        write_json(undelete_object(result))
    else:
        dialog.show_result(result)
    return result.operation.status.exit_code


def _required(selection: KeySelection) -> KeySelection:
    if not (selection.prefixes or selection.names_objects):
        raise SettingsError(
            "undelete: select keys with --prefix, or Kubernetes objects with --namespace,"
            " --resource or --name."
        )
    return selection


def _past_moment(text: str) -> float:
    now = time.time()
    if (at := parse_moment(text, "--since", now)) > now:
        raise SettingsError(f"--since {text} is in the future.")
    return at


def _flag_words(values: dict[str, object]) -> Iterator[str]:
    for name, value in values.items():
        flag = f"--{name.replace('_', '-')}"
        if isinstance(value, bool):
            yield flag if value else f"{flag}=false"
        elif value:
            for one in value if isinstance(value, list | tuple) else [value]:
                text = str(one)
                yield f"{flag}={masked_url(text) if '://' in text else text}"


def _require_source(
    revision: int | None, snapshot: Path | None, since: str | None, save: str
) -> None:
    if revision is None and snapshot is None and since is None:
        raise SettingsError(
            "undelete: give --since 10m, --from-revision N or --from-snapshot FILE. The next"
            f" compaction destroys deleted values, so first run {save}."
        )
    if revision is not None and since is not None:
        raise SettingsError("undelete: give either --since or --from-revision.")
    if revision is not None and revision < 1:
        raise SettingsError(f"--from-revision {revision}: write 1 or more.")


def _open(path: Path, identity: IdentityFiles) -> "BoltFile":
    from etcdscope.clients.etcd.bolt.file import BoltFile
    from etcdscope.inputs.age import read_identities

    try:
        return BoltFile(expand_path(path), read_identities(identity))
    except OSError as error:
        raise SettingsError(f"--from-snapshot {path}: {reason_of(error)}.") from None
