"""A command that a message recommends reaches the same cluster."""

from etcdscope.cli import main
from etcdscope.core.runbooks.connection import UsedConnection
from etcdscope.tools.operations.connection_flags import with_connection
from etcdscope.tools.operations.results import OperationResult, OperationStatus


def test_undelete_without_a_source_repeats_the_connection_but_no_password(capsys):
    flags = ["--endpoints=127.0.0.1:1", "--user=root:secret", "--prefix=/app/"]

    assert main(["undelete", *flags]) == 3
    assert capsys.readouterr().err.endswith(
        " run etcdscope backup save DIRECTORY --user=root --endpoints=127.0.0.1:1.\n"
    )


def test_fix_points_to_the_registry_of_the_same_cluster():
    connection = UsedConnection(endpoints="127.0.0.1:1")

    result = with_connection(OperationResult(OperationStatus.REFUSED), connection)

    assert result.registry_command == "etcdscope registry --endpoints 127.0.0.1:1"
