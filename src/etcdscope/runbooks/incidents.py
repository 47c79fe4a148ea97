"""The runbook of a cause, with what is known about its cluster."""

from collections.abc import Mapping
from typing import Final

from etcdscope.detect.facts.place import detect_platform
from etcdscope.diagnose.cluster_state import cluster_state
from etcdscope.diagnose.placeholders import PlaceholderMap, fill_step
from etcdscope.model.incident import Step
from etcdscope.model.plan import ClusterState, MemberFacts
from etcdscope.model.records import replace
from etcdscope.model.remedy import Remedy
from etcdscope.model.timeseries.window import Window

_DATA_DIR: Final = (
    "DATA_DIR is etcd's data directory: see --data-dir in `ps -o args -C etcd`, or data-dir in the"
    " first lines of its log."
)


def fit_to(window: Window, steps: tuple[Step, ...], blanks: Mapping[str, str]) -> tuple[Step, ...]:
    """Return a detector's runbook for the cluster that a window shows."""
    planned = any(isinstance(step, Remedy) for step in steps)
    cluster = cluster_state(window) if planned else ClusterState()
    return cause_runbook(detect_platform(window), cluster, tuple(map(_marked, steps)), blanks)


def _marked(step: Step) -> Step:
    """Mark a destructive procedure. The offer of `etcdscope fix` is none, because that asks."""
    if isinstance(step, Remedy) and step.procedure.destructive and not step.automatic:
        return replace(step, destructive=True)
    return step


def cause_runbook(
    platform: str, cluster: ClusterState, steps: tuple[Step, ...], blanks: Mapping[str, str]
) -> tuple[Step, ...]:
    """Return a detector's runbook as it is printed. ``blanks`` are those of its subject."""
    # Only an incident needs the reference: `check` of a healthy cluster is faster without it.
    from etcdscope.runbooks.advice import advise  # noqa: PLC0415

    values = PlaceholderMap(blanks)
    if not any(map(_names_a_node, steps)):
        # A platform's commands mean the member's node. For a finding about the whole cluster,
        # {node} is one whose lease has ended, perhaps a worker.
        values["node"] = values["member_node"]
    member = cluster.member(blanks.get("member_id", "")) or MemberFacts()
    done = advise(steps, platform, cluster, member=member, filled=lambda s: fill_step(s, values))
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
