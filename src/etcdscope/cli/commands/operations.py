"""The commands defrag, move-leader, fix and ok-to-stop."""

from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

from cyclopts import Group, Parameter

from etcdscope.cli.configuration.settings import settings_of
from etcdscope.cli.flags.access import Cluster, Json, Output
from etcdscope.cli.process.running import run
from etcdscope.cli.terminal.confirmation import DryRun, Yes
from etcdscope.cli.terminal.output import notice, write_json
from etcdscope.inputs.durations import parse_duration
from etcdscope.inputs.errors import SettingsError
from etcdscope.inputs.paths import expand_path
from etcdscope.inputs.sizes import parse_size
from etcdscope.inputs.urls import base_url
from etcdscope.model.plan import Precondition, SpacePolicy
from etcdscope.model.records import replace
from etcdscope.tools.operations.results import OperationRequest

if TYPE_CHECKING:
    from etcdscope.agent.wiring.settings import Settings

Pause = Annotated[
    str,
    Parameter(
        help="Time to wait after each member, so that clients can recover. Ignored during a"
        " NOSPACE alarm."
    ),
]
UnsafeVersion = Annotated[
    bool,
    Parameter(
        help="Defragment even on a version where that can corrupt data. Save a snapshot first.",
        negative="",
    ),
]
UnknownDiskSpace = Annotated[
    bool,
    Parameter(
        help="Defragment without knowing the free disk space, even on a version that crashes if the"
        " disk fills up.",
        negative="",
    ),
]
Observe = Annotated[str, Parameter(help="How long to measure disk latency before making the plan.")]
OverruleLink = Annotated[
    tuple[str, ...],
    Parameter(
        help="Two members, as in m2,m3, that you know to reach each other although the measurement"
        " does not show it. Repeatable.",
        negative="",
    ),
]


@Parameter(name="*", group=Group("Execution", sort_key=6))
@dataclass(frozen=True, kw_only=True)
class ExecutionFlags:
    """The flags of every command that executes a plan."""

    yes: Yes = False
    dry_run: DryRun = False
    timeout: Annotated[
        str, Parameter(help="Timeout for each action, and for a member to catch up.")
    ] = "10m"
    json: Json = False


def defrag(
    *,
    min_free_ratio: Annotated[
        float | None,
        Parameter(
            help="Skip members with a smaller share of free pages. Default: 0.3, or 0 above 80 %"
            " of the quota."
        ),
    ] = None,
    min_free: Annotated[
        str | None,
        Parameter(help="Skip members with fewer free bytes, e.g. 50MB. Default: 5 % of the quota."),
    ] = None,
    pause: Pause = "5s",
    allow_unsafe_version: UnsafeVersion = False,
    allow_unknown_disk_space: UnknownDiskSpace = False,
    overrule_link: OverruleLink = (),
    flags: ExecutionFlags = ExecutionFlags(),
    cluster: Cluster = Cluster(),
    output: Output = Output(),
) -> int:
    """Defragment the members that have enough free pages, one at a time.

    Moves leadership away first, and waits until each member has caught up. Shows the plan and asks
    for confirmation.

    Exit codes: 0 done or nothing to do, 2 refused or failed, 3 could not evaluate.
    """
    if min_free_ratio is not None and not 0 <= min_free_ratio <= 1:
        raise SettingsError(f"--min-free-ratio {min_free_ratio:g}: write a number from 0 to 1.")
    policy = SpacePolicy(
        min_free_ratio=min_free_ratio,
        min_free_bytes=None if min_free is None else parse_size(min_free, "--min-free"),
        waived=_waived(unsafe_version=allow_unsafe_version, unknown_disk=allow_unknown_disk_space),
    )
    request = OperationRequest(
        "defrag",
        policy=policy,
        pause=_seconds(pause, "--pause"),
        overruled_links=_links(overrule_link),
    )
    return _operate(request, flags, cluster, output)


def move_leader(
    member: Annotated[
        str | None, Parameter(help="Name, id or host of the new leader. Default: the healthiest.")
    ] = None,
    /,
    *,
    observe: Observe = "7s",
    overrule_link: OverruleLink = (),
    flags: ExecutionFlags = ExecutionFlags(),
    cluster: Cluster = Cluster(),
    output: Output = Output(),
) -> int:
    """Transfer leadership to a voter that is caught up. Works with any member's endpoint.

    Exit codes: 0 done or nothing to do, 2 refused or failed, 3 could not evaluate.
    """
    request = OperationRequest(
        "move-leader",
        _member(member),
        observe=_seconds(observe, "--observe"),
        overruled_links=_links(overrule_link),
    )
    return _operate(request, flags, cluster, output)


def fix(
    *,
    member: Annotated[
        str | None,
        Parameter(
            help="Do nothing but promote this learner, or remove this member if it never started."
        ),
    ] = None,
    keep_revisions: Annotated[
        int, Parameter(help="Revisions of history to keep when NOSPACE needs a compaction.")
    ] = 0,
    snapshot_dir: Annotated[
        Path | None,
        Parameter(
            help="Directory for the snapshot that precedes a compaction. Default:"
            " ~/.local/state/etcdscope/snapshots."
        ),
    ] = None,
    allow_no_snapshot: Annotated[
        bool,
        Parameter(
            help="If no snapshot can be saved, compact anyway. Without it, --yes refuses that.",
            negative="",
        ),
    ] = False,
    quota_backend_bytes: Annotated[
        str | None, Parameter(help="The members' quota, if their metrics cannot be read.")
    ] = None,
    observe: Observe = "7s",
    pause: Pause = "5s",
    allow_downtime: Annotated[
        bool,
        Parameter(
            help="End NOSPACE without the voters that are down or unreachable, even if all requests"
            " then wait during each defragmentation.",
            negative="",
        ),
    ] = False,
    allow_unsafe_version: UnsafeVersion = False,
    allow_unknown_disk_space: UnknownDiskSpace = False,
    overrule_link: OverruleLink = (),
    flags: ExecutionFlags = ExecutionFlags(),
    cluster: Cluster = Cluster(),
    output: Output = Output(),
) -> int:
    """Diagnose the cluster, and fix what etcd's API can fix.

    It fixes NOSPACE, a stale alarm, fragmentation, and a leader with a slow disk. It shows the
    plan and asks for confirmation. Before a compaction it saves a snapshot. It prints the steps
    that need a shell on a host, but never runs them.

    Exit codes: 0 done or nothing to do, 2 refused or failed, 3 could not evaluate.
    """
    if keep_revisions < 0:
        raise SettingsError(f"--keep-revisions {keep_revisions}: write 0 or more.")
    waived = _waived(
        unsafe_version=allow_unsafe_version,
        unknown_disk=allow_unknown_disk_space,
        downtime=allow_downtime,
    )
    request = OperationRequest(
        "fix",
        _member(member),
        SpacePolicy(keep_revisions=keep_revisions, waived=waived),
        quota_bytes=parse_size(quota_backend_bytes or "0", "--quota-backend-bytes") or None,
        observe=_seconds(observe, "--observe"),
        pause=_seconds(pause, "--pause"),
        snapshot_directory=str(expand_path(snapshot_dir).absolute()) if snapshot_dir else "",
        allow_no_snapshot=allow_no_snapshot,
        overruled_links=_links(overrule_link),
    )
    return _operate(request, flags, cluster, output)


def ok_to_stop(
    member: Annotated[str, Parameter(help="Name, id, host or Kubernetes node of the member.")],
    /,
    *,
    wait: Annotated[
        str, Parameter(help="How long to wait until the member can be stopped safely, e.g. 5m.")
    ] = "0s",
    strict: Annotated[
        bool,
        Parameter(
            help="Exit with 3 also if the quorum would rely on links between followers whose"
            " metrics cannot be read.",
            negative="",
        ),
    ] = False,
    overrule_link: OverruleLink = (),
    json: Json = False,
    cluster: Cluster = Cluster(),
    output: Output = Output(),
) -> int:
    """Check whether a member can be stopped safely. Changes nothing.

    The other voters must form a quorum that is healthy, has the same data and can reach each other.
    The member must be able to come back. As root on its host, that includes its unit, manifest or
    configuration file as they are now. A yes takes seconds.

    Exit codes: 0 the member can be stopped, 2 it cannot, 3 could not evaluate.
    """
    from etcdscope.cli.commands.operation_dialog import TerminalDialog
    from etcdscope.tools.operations import command as operating
    from etcdscope.tools.operations.objects import operation_object
    from etcdscope.tools.operations.text import paragraph

    seconds, dialog = _seconds(wait, "--wait"), TerminalDialog(output.color, json=json)
    overruled, settings = _links(overrule_link), _settings(cluster, output)
    result = run(
        operating.ok_to_stop(
            settings, base_url(member), seconds, dialog.waiting, strict=strict, overruled=overruled
        )
    )
    if json:
        write_json(operation_object("ok-to-stop", result))
    else:
        dialog.write(lambda width: paragraph(result.summary, width))
    return result.status.exit_code


def _operate(
    request: OperationRequest, flags: ExecutionFlags, cluster: Cluster, output: Output
) -> int:
    from etcdscope.cli.commands.operation_dialog import TerminalDialog
    from etcdscope.tools.operations.command import operate
    from etcdscope.tools.operations.objects import operation_object
    from etcdscope.tools.operations.text import result_lines

    timeout = parse_duration(flags.timeout, "--timeout")
    request = replace(request, timeout=timeout, dry_run=flags.dry_run)
    dialog = TerminalDialog(output.color, json=flags.json, yes=flags.yes, dry_run=flags.dry_run)
    try:
        result = run(operate(_settings(cluster, output), request, dialog))
    except (KeyboardInterrupt, SystemExit):
        notice(dialog.interruption())
        raise
    if flags.json:
        write_json(operation_object(request.command, result))
    else:
        dialog.write(lambda width: result_lines(result, width))
    return result.status.exit_code


def _settings(cluster: Cluster, output: Output) -> "Settings":
    output.open_log()
    settings, notices = settings_of(cluster)
    notice(*notices)
    return settings


def _member(name: str | None) -> str | None:
    """A member can be named by its URL."""
    return name and base_url(name)


def _links(texts: tuple[str, ...]) -> tuple[tuple[str, str], ...]:
    pairs = []
    for text in texts:
        match [name.strip() for name in text.split(",")]:
            case [one, other] if one and other:
                pairs.append((base_url(one), base_url(other)))
            case _:
                raise SettingsError(f"--overrule-link {text}: name two members, as in m2,m3.")
    return tuple(pairs)


def _seconds(text: str, flag: str) -> float:
    return parse_duration(text, flag, allow_zero=True)


def _waived(
    *, unsafe_version: bool, unknown_disk: bool, downtime: bool = False
) -> frozenset[Precondition]:
    choices = {
        Precondition.SAFE_VERSION: unsafe_version,
        Precondition.DISK_SPACE_KNOWN: unknown_disk or unsafe_version,
        Precondition.QUORUM_KEEPS_SERVING: downtime,
    }
    return frozenset(precondition for precondition, waived in choices.items() if waived)
