"""Repeats the user's connection in the commands that an operation recommends."""

from etcdscope.core.runbooks.connection import UsedConnection
from etcdscope.model.records import replace
from etcdscope.tools.operations.results import OperationResult


def with_connection(result: OperationResult, connection: UsedConnection) -> OperationResult:
    """Add the connection flags to the commands that the sentences of a result recommend."""
    plan, repeated = result.plan, connection.repeated_in
    return replace(
        result,
        summary=repeated(result.summary),
        registry_command=repeated(result.registry_command),
        plan=replace(plan, refusal=repeated(plan.refusal), notes=tuple(map(repeated, plan.notes))),
    )
