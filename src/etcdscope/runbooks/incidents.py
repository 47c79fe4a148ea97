"""The runbook of a cause, with what is known about its cluster."""

from collections.abc import Mapping
from typing import Final

from etcdscope.detect.facts.place import detect_platform
from etcdscope.diagnose.cluster_state import cluster_state
from etcdscope.diagnose.placeholders import PlaceholderMap, fill_step
from etcdscope.model.incident import Step
from etcdscope.model.knowledge.place import KUBEADM
from etcdscope.model.plan import ClusterState, MemberFacts
from etcdscope.model.records import replace
from etcdscope.model.remedy import Remedy
from etcdscope.model.text.printable import shell_word
from etcdscope.model.timeseries.window import Window
from etcdscope.runbooks.connection import UsedConnection
from etcdscope.runbooks.values import healthy_voter

_NO_CONNECTION: Final = UsedConnection()
_DATA_DIR: Final = (
    "DATA_DIR is etcd's data directory: see --data-dir in `ps -o args -C etcd`, or data-dir in the"
    " first lines of its log."
)


def fit_to(
    window: Window,
    steps: tuple[Step, ...],
    blanks: Mapping[str, str],
    connection: UsedConnection = _NO_CONNECTION,
) -> tuple[Step, ...]:
    """Return a detector's runbook for the cluster that a window shows.

    Each of its commands runs on its own, and connects as ``connection`` did.
    """
    # Only an incident needs the reference: `check` of a healthy cluster is faster without it.
    from etcdscope.runbooks.etcdctl import self_contained  # noqa: PLC0415
    from etcdscope.runbooks.full_database import for_full_database, with_deleted_keys_saved  # noqa: PLC0415

    platform, cluster = detect_platform(window), cluster_state(window)
    blanks = {"endpoints": connection.endpoints, **blanks} if connection.endpoints else blanks
    if platform == KUBEADM:
        cluster, blanks = _with_nodes(cluster, blanks)
    direct = not connection.through_pods
    steps, cluster = for_full_database(window, steps, cluster, direct=direct)
    steps = tuple(with_deleted_keys_saved(window, steps, direct=direct))
    endpoints = shell_word(blanks.get("endpoints", ""))
    if not (endpoints or connection.discovered):  # as with Prometheus
        steps = tuple(replace(one, run="") if one.verifies else one for one in steps)
    printed = cause_runbook(platform, cluster, tuple(map(_marked, steps)), blanks, folds=True)
    return tuple(
        step.reworded(step.say, connection.repeated_in(step.run))
        for step in self_contained(printed, platform, endpoints, connection.credentials)
    )


def _with_nodes(
    cluster: ClusterState, blanks: Mapping[str, str]
) -> tuple[ClusterState, Mapping[str, str]]:
    """kubeadm gives each member the name of its node, so no API server needs to tell it."""
    members = tuple(replace(one, node=one.node or one.name) for one in cluster.members)
    cluster = replace(cluster, members=members)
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
) -> tuple[Step, ...]:
    """Return a detector's runbook as it is printed. ``blanks`` are those of its subject."""
    from etcdscope.runbooks.advice import advise  # noqa: PLC0415
    from etcdscope.runbooks.platforms import with_data_dir  # noqa: PLC0415

    values = PlaceholderMap(blanks)
    if not any(map(_names_a_node, steps)):
        # A platform's commands mean the member's node. For a finding about the whole cluster,
        # {node} is one whose lease has ended, perhaps a worker.
        values["node"] = values["member_node"]
    member = cluster.member(blanks.get("member_id", "")) or MemberFacts()

    def filled(step: Step) -> Step:
        step = fill_step(step, values)
        return step.reworded(step.say, with_data_dir(step.run, member, platform))

    done = advise(steps, platform, cluster, member=member, filled=filled, folds=folds)
    return _with_data_dir_explained(done)


def _names_a_node(step: Step) -> bool:
    argument = step.argument if isinstance(step, Remedy) else ""
    return any("{node}" in text for text in (step.say, step.run, argument))


def _with_data_dir_explained(steps: tuple[Step, ...]) -> tuple[Step, ...]:
    first = next((one for one in steps if "DATA_DIR" in one.run), None)
    if first is None or "DATA_DIR" in first.say:
        return steps
    return tuple(
        one.reworded(f"{one.say} {_DATA_DIR}", one.run) if one is first else one for one in steps
    )
