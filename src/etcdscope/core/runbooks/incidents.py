"""The runbook of a cause, with what is known about its cluster."""

import shlex
from collections.abc import Collection, Mapping
from functools import cache
from typing import Final

from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.detect.facts.place import detect_platform
from etcdscope.core.detect.status.members import status
from etcdscope.core.diagnose.cluster_state import cluster_state
from etcdscope.core.diagnose.placeholders import PlaceholderMap, ShellText, fill_step
from etcdscope.core.diagnose.tracks import Key
from etcdscope.core.runbooks.connection import NO_CONNECTION, UsedConnection
from etcdscope.core.runbooks.values import healthy_voter
from etcdscope.model.finding import Subject
from etcdscope.model.incident import Step
from etcdscope.model.knowledge.place import KUBEADM
from etcdscope.model.plan import ClusterState, HowMissing, MemberFacts
from etcdscope.model.records import replace
from etcdscope.model.remedy import Remedy
from etcdscope.model.status import Condition, Indication
from etcdscope.model.text.printable import shell_word
from etcdscope.model.timeseries.window import Window

_DATA_DIR: Final = (
    "DATA_DIR is etcd's data directory: see data-dir in the first lines of the member's log, or"
    " --data-dir or ETCD_DATA_DIR in its configuration."
)
_ABSENCES: Final = {
    Indication.REFUSES: HowMissing.STOPPED,
    Indication.SHUT_DOWN: HowMissing.STOPPED,
    Indication.HOST_SILENT: HowMissing.HOST_SILENT,
    Indication.NODE_SILENT: HowMissing.HOST_SILENT,
}


def fit_to(
    window: Window,
    steps: tuple[Step, ...],
    blanks: Mapping[str, str],
    faults: Collection[Key] = (),
    connection: UsedConnection = NO_CONNECTION,
) -> tuple[Step, ...]:
    """Return a detector's runbook for the cluster that a window shows.

    Each of its commands runs on its own, and connects as ``connection`` did.
    ``faults``: the cause and the subject of everything that is wrong with the cluster.
    """
    # Only an incident needs the reference: `check` of a healthy cluster is faster without it.
    from etcdscope.core.runbooks.full_database import for_full_database, with_deleted_keys_saved  # noqa: PLC0415
    from etcdscope.core.runbooks.last_resort import with_known_backup  # noqa: PLC0415

    platform, cluster = detect_platform(window), _with_faults(cluster_state(window), window, faults)
    directory = connection.backup_directory
    given = {
        "endpoints": connection.endpoints,
        "backup_directory": directory and ShellText(shlex.quote(directory)),
    }
    blanks = {**{name: value for name, value in given.items() if value}, **blanks}
    if platform == KUBEADM:
        cluster, blanks = _with_nodes(cluster, blanks)
    direct = not connection.through_pods
    steps, cluster = for_full_database(window, steps, cluster, direct=direct)
    steps = tuple(with_deleted_keys_saved(window, steps, direct=direct))
    steps = tuple(with_known_backup(window, steps, cluster, directory, platform))
    endpoints = shell_word(blanks.get("endpoints", ""))
    if not (endpoints or connection.discovered):  # as with Prometheus
        steps = tuple(replace(one, run="") if one.verifies else one for one in steps)
    connection = replace(connection, endpoints=endpoints)
    marked = tuple(map(_marked, steps))
    return cause_runbook(platform, cluster, marked, blanks, folds=True, connection=connection)


def _with_faults(cluster: ClusterState, window: Window, faults: Collection[Key]) -> ClusterState:
    """Add what the steps for one fault must know about the others."""

    def with_own(member: MemberFacts) -> MemberFacts:
        subject = Subject.member(member.id)
        causes = tuple(sorted({cause for cause, about in faults if about == subject}))
        return replace(
            member,
            faults=causes,
            db_deleted=True if "db-file-deleted" in causes else member.db_deleted,
            absence=_absence(window, member),
        )

    may_move = any(_moves_leadership(cause) for cause, _ in faults)
    return replace(cluster, members=tuple(map(with_own, cluster.members)), leader_may_move=may_move)


@cache
def _moves_leadership(cause: str) -> bool:
    """The steps for a full database restart members only after their own defragmentation."""
    from etcdscope.core.runbooks.fix import ABOUT_SPACE  # noqa: PLC0415
    from etcdscope.core.runbooks.ordering import moves_leadership  # noqa: PLC0415

    runbooks = (detector.runbook for detector in DETECTORS if detector.id == cause)
    return cause not in ABOUT_SPACE and any(map(moves_leadership, runbooks))


def _absence(window: Window, member: MemberFacts) -> HowMissing:
    """A failed scrape does not tell a stopped member from a frozen one."""
    if not member.down or window.interval:
        return HowMissing.UNKNOWN
    seen = status(window, member.id)
    if seen.condition is Condition.FROZEN:
        return HowMissing.FROZEN
    return _ABSENCES.get(seen.indication, HowMissing.UNKNOWN)


def _with_nodes(
    cluster: ClusterState, blanks: Mapping[str, str]
) -> tuple[ClusterState, Mapping[str, str]]:
    """kubeadm gives each member the name of its node, so no API server needs to tell it."""
    members = (
        member if member.node else replace(member, node=member.name, node_assumed=True)
        for member in cluster.members
    )
    cluster = replace(cluster, members=tuple(members))
    healthy = healthy_voter(cluster, besides=cluster.member(blanks.get("member_id", ""))).node
    return cluster, {"healthy_node": healthy, **blanks} if healthy else blanks


def _marked(step: Step) -> Step:
    """Mark a destructive procedure. The offer of `etcdscope fix` is none, because that asks."""
    if isinstance(step, Remedy) and step.procedure.destructive and not step.automatic:
        return replace(step, destructive=True)
    return step


def cause_runbook(
    platform: str,
    cluster: ClusterState,
    steps: tuple[Step, ...],
    blanks: Mapping[str, str],
    *,
    folds: bool = False,
    connection: UsedConnection = NO_CONNECTION,
) -> tuple[Step, ...]:
    """Return a detector's runbook as it is printed. ``blanks`` are those of its subject."""
    from etcdscope.core.runbooks.advice import advise  # noqa: PLC0415

    values = PlaceholderMap(blanks)
    if not any(map(_names_a_node, steps)):
        # A platform's commands mean the member's node. For a finding about the whole cluster,
        # {node} is one whose lease has ended, perhaps a worker.
        values["node"] = values["member_node"]
    member = cluster.member(blanks.get("member_id", "")) or MemberFacts()
    done = advise(
        planned_steps(platform, cluster, steps, member),
        platform,
        cluster,
        member=member,
        filled=lambda step: fill_step(step, values),
        folds=folds,
        connection=connection,
    )
    return with_data_dir_explained(done)


def planned_steps(
    platform: str, cluster: ClusterState, steps: tuple[Step, ...], member: MemberFacts
) -> tuple[Step, ...]:
    """Return what a runbook does on this platform and in this state, before it is worded."""
    from etcdscope.core.runbooks.certificates import with_own_renewal  # noqa: PLC0415
    from etcdscope.core.runbooks.ordering import in_safe_order  # noqa: PLC0415

    return tuple(in_safe_order(with_own_renewal(steps, platform), cluster, member, platform))


def _names_a_node(step: Step) -> bool:
    argument = step.argument if isinstance(step, Remedy) else ""
    return any("{node}" in text for text in (step.say, step.run, argument))


def with_data_dir_explained(steps: tuple[Step, ...]) -> tuple[Step, ...]:
    first = next((one for one in steps if "DATA_DIR" in one.run), None)
    if first is None or "DATA_DIR" in first.say:
        return steps
    return tuple(
        one.reworded(f"{one.say} {_DATA_DIR}", one.run) if one is first else one for one in steps
    )
