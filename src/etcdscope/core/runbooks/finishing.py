"""The last stage of all printed steps: each command is whole, ends, and reaches this cluster."""

from collections.abc import Iterable

from etcdscope.core.runbooks.connection import UsedConnection
from etcdscope.core.runbooks.etcdctl import self_contained
from etcdscope.core.runbooks.namespaces import with_namespace
from etcdscope.core.runbooks.targets import with_assumptions_once
from etcdscope.core.runbooks.timeouts import with_timeouts
from etcdscope.model.incident import Step
from etcdscope.model.plan import ClusterState
from etcdscope.model.text.printable import shell_word


def finished(
    steps: Iterable[Step], platform: str, cluster: ClusterState, connection: UsedConnection
) -> tuple[Step, ...]:
    """Return the steps with commands that run on their own, and connect as ``connection`` did."""
    namespaces = {member.namespace for member in cluster.members} - {""}
    namespace = shell_word(namespaces.pop()) if len(namespaces) == 1 else ""
    limited = (step.reworded(step.say, with_timeouts(step.run)) for step in steps)
    whole = self_contained(limited, platform, connection.endpoints, connection.credentials)
    return tuple(
        step.reworded(step.say, connection.repeated_in(with_namespace(step.run, namespace)))
        for step in with_assumptions_once(whole, cluster)
    )
