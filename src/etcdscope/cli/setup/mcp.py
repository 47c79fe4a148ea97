"""The `mcp` command."""

import os
from importlib.util import find_spec
from pathlib import Path
from typing import Annotated, Final

from cyclopts import Parameter

from etcdscope.cli.configuration.settings import settings_of
from etcdscope.cli.flags.access import Cluster, Output
from etcdscope.cli.process.running import run
from etcdscope.cli.terminal.output import notice
from etcdscope.inputs.errors import SettingsError
from etcdscope.inputs.extras import missing_extra
from etcdscope.inputs.text import read_secret
from etcdscope.inputs.urls import base_url
from etcdscope.model.text.addresses import split_url

_ENDS_WITHIN: Final = 1.0  # seconds after a signal; the thread that reads standard input blocks


def mcp(
    *,
    agent: Annotated[
        str | None,
        Parameter(help="URL of a running agent to query, such as http://127.0.0.1:2390."),
    ] = None,
    token_file: Annotated[
        Path | None, Parameter(help="File with the agent's token. Default: ETCDSCOPE_TOKEN.")
    ] = None,
    cluster: Cluster = Cluster(),
    output: Output = Output(),
) -> int:
    """Serve read-only tools to an AI assistant over the Model Context Protocol (stdio)."""
    if find_spec("mcp") is None:
        raise missing_extra("mcp", "The MCP server")
    from etcdscope.mcp.clusters import PolledClusters
    from etcdscope.mcp.server import build_server

    output.open_log()
    if agent:
        _validate(url := base_url(agent), cluster)
        token = read_secret(token_file) if token_file else os.environ.get("ETCDSCOPE_TOKEN", "")
        serving = _serve_agent(url, token.strip())
    else:
        if any(log.endswith("=-") for log in cluster.logs or ()):
            raise SettingsError("mcp uses standard input for its protocol; give --log a file.")
        settings, notices = settings_of(cluster, fleet=True)
        notice(*notices)
        serving = build_server(PolledClusters(settings)).run_stdio_async()
    run(serving, terminated=0, within=_ENDS_WITHIN)
    return 0


def _validate(agent: str, cluster: Cluster) -> None:
    if cluster.given:
        raise SettingsError("--agent uses the agent's clusters; omit --endpoints and --config.")
    if "@" in agent:
        raise SettingsError("--agent takes no user or password; use --token-file.")
    if (url := split_url(agent)).scheme not in ("http", "https") or not url.hostname:
        raise SettingsError(f"--agent {agent} is not a URL; use http://HOST:2390.")


async def _serve_agent(url: str, token: str) -> None:
    from etcdscope.etcd.http import HttpClient
    from etcdscope.mcp.clusters import AgentClusters
    from etcdscope.mcp.server import build_server
    from etcdscope.surfaces.tui.attached import AgentClient

    # The agent is first contacted by a tool, so `explain` also works while the agent is down.
    async with HttpClient() as http:
        await build_server(AgentClusters(AgentClient(url, http, token, {}))).run_stdio_async()
