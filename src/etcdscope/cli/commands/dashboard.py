"""dashboard."""

import sys
from typing import Annotated, Literal

from cyclopts import Parameter


def dashboard(
    board: Annotated[
        Literal["fleet", "cluster", "member", "registry"] | None,
        Parameter(
            help="Dashboard to print as JSON for import into Grafana. fleet shows all clusters,"
            " and registry shows what Kubernetes stores. Default: all four, as a ConfigMap for"
            " Grafana's sidecar."
        ),
    ] = None,
    *,
    runbook_url: Annotated[
        str, Parameter(help="URL prefix for runbook links; the name of the cause is appended.")
    ] = "",
) -> int:
    """Print dashboards for Grafana, which read the metrics that Prometheus scrapes from etcd."""
    from etcdscope.cli.terminal.output import write_json
    from etcdscope.inputs.urls import without_invisible
    from etcdscope.tools import dashboard as grafana

    runbook_url = without_invisible(runbook_url)
    if board:
        write_json(grafana.board(board, runbook_url))
    else:
        sys.stdout.write(grafana.config_map(grafana.BOARDS, runbook_url))
    return 0
