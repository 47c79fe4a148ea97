"""`check --agent`: the verdicts of a running agent, without a request to etcd."""

from urllib.parse import quote

from etcdscope.agent.views.shapes import ClustersObject, SummaryObject
from etcdscope.cli.commands.checking import print_verdict, print_verdicts
from etcdscope.cli.flags.agent_client import AgentFlags, select_clusters
from etcdscope.cli.process.running import run
from etcdscope.cli.terminal.output import Colour
from etcdscope.model.incident import Level, Verdict
from etcdscope.model.public import received
from etcdscope.model.public.contract import CheckObject
from etcdscope.model.text.formatting import elapsed
from etcdscope.tools.check.command import Checked
from etcdscope.ui.federation.agent import RemoteAgent
from etcdscope.ui.web.answers import Refusal

# As in Prometheus, whose samples may be minutes late. An older verdict proves nothing.
MAX_AGE_SECONDS = 300.0


def check_agent(
    flags: AgentFlags,
    cluster: str | None,
    *,
    json: bool,
    strict: bool,
    colour: Colour,
    verbose: bool,
) -> int:
    """Print the verdict of one cluster, or a line for each, and return the exit code."""
    by_name = run(_verdicts(flags, cluster))
    if len(by_name) > 1:
        return print_verdicts(by_name, json=json, strict=strict, colour=colour)
    (checked,) = by_name.values()
    return print_verdict(checked, (), json=json, strict=strict, colour=colour, verbose=verbose)


async def _verdicts(flags: AgentFlags, cluster: str | None) -> dict[str, Checked]:
    """Return the result for each cluster by name. Errors: ``Refusal``, ``SettingsError``."""
    async with flags.connect() as agent:
        listed = await agent.call("GET", "/clusters", None, ClustersObject)
        selected = select_clusters(listed.clusters, cluster)
        return {one.key: await _verdict(agent, one, listed.at) for one in selected}


async def _verdict(agent: RemoteAgent, cluster: SummaryObject, now: float) -> Checked:
    path = f"/clusters/{quote(cluster.key, safe='')}/check"
    try:
        data = await agent.call("GET", path, None, CheckObject)
    except Refusal as refusal:
        return _unknown(str(refusal), now)
    if cluster.judged_at and (age := now - cluster.judged_at) > MAX_AGE_SECONDS:
        return _unknown(f"The agent last evaluated this cluster {elapsed(age)} ago.", now)
    return Checked(
        received.verdict(data), received.incidents(data), received.blind_spots(data), (), now, 0.0
    )


def _unknown(reason: str, now: float) -> Checked:
    return Checked(Verdict(Level.UNKNOWN, reason), (), (), (), now, 0.0)
