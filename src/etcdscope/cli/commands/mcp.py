"""The `mcp` command."""

from importlib.util import find_spec
from typing import Final

from etcdscope.cli.configuration.settings import settings_of
from etcdscope.cli.flags.access import Cluster, Output
from etcdscope.cli.flags.agent_client import AgentFlags
from etcdscope.cli.process.running import run
from etcdscope.cli.terminal.output import notice
from etcdscope.inputs.errors import SettingsError
from etcdscope.inputs.extras import missing_extra

_ENDS_WITHIN: Final = 1.0  # seconds after a signal; the thread that reads standard input blocks


def mcp(
    *,
    agent: AgentFlags = AgentFlags(),
    cluster: Cluster = Cluster(),
    output: Output = Output(),
) -> int:
    """Serve read-only tools to an AI assistant over the Model Context Protocol (stdio)."""
    if find_spec("mcp") is None:
        raise missing_extra("mcp", "The MCP server")
    from etcdscope.mcp.clusters import PolledClusters
    from etcdscope.mcp.server import build_server

    output.open_log()
    if agent.agent:
        if cluster.given:
            raise SettingsError("--agent uses the agent's clusters; omit --endpoints and --config.")
        serving = _serve_agent(agent.url(), agent.token())
    else:
        if any(log.endswith("=-") for log in cluster.logs or ()):
            raise SettingsError("mcp uses standard input for its protocol; give --log a file.")
        settings, notices = settings_of(cluster, fleet=True)
        notice(*notices)
        serving = build_server(PolledClusters(settings)).run_stdio_async()
    run(serving, terminated=0, within=_ENDS_WITHIN)
    return 0


async def _serve_agent(url: str, token: str) -> None:
    from etcdscope.clients.etcd.http import HttpClient
    from etcdscope.mcp.clusters import AgentClusters
    from etcdscope.mcp.server import build_server
    from etcdscope.ui.top.attached import AgentClient

    # The agent is first contacted by a tool, so `explain` also works while the agent is down.
    async with HttpClient() as http:
        await build_server(AgentClusters(AgentClient(url, http, token, {}))).run_stdio_async()
