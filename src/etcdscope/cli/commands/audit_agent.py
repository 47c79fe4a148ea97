"""`audit --agent`: the audits of a running agent, which have its history."""

import asyncio
import time
from collections.abc import Collection
from typing import Final
from urllib.parse import quote

from etcdscope.agent.views.shapes import ClustersObject
from etcdscope.cli.flags.access import Cluster
from etcdscope.cli.flags.agent_client import AgentFlags, select_clusters
from etcdscope.cli.process.running import run
from etcdscope.inputs.errors import SettingsError
from etcdscope.tools.audit.policy import AuditPolicy
from etcdscope.tools.audit.report import AuditReport, report_of, without
from etcdscope.tools.audit.review.rules import ALL_RULES
from etcdscope.ui.federation.agent import RemoteAgent
from etcdscope.ui.web.answers import Refusal

# An audit reads all Secrets, and their history for up to two minutes.
_TIMEOUT_SECONDS: Final = 300.0
_AT_ONCE: Final = 8


def audits_of_agent(
    flags: AgentFlags, cluster: Cluster, policy: AuditPolicy, *, has_other_source: bool
) -> dict[str, AuditReport]:
    """Return the report of each cluster by name. Errors: ``Refusal``, ``SettingsError``."""
    is_default = policy == AuditPolicy(skip=policy.skip) and policy.skip <= ALL_RULES.keys()
    if has_other_source or not is_default or cluster.given.keys() - {"cluster"}:
        raise SettingsError(
            "--agent prints the agent's own audit. It takes only --cluster, --strict, --skip with"
            " the id of a check, and the flags of the output."
        )
    return run(_audits(flags, cluster.cluster, policy.skip))


async def _audits(
    flags: AgentFlags, cluster: str | None, skip: Collection[str]
) -> dict[str, AuditReport]:
    turn = asyncio.Semaphore(_AT_ONCE)

    async def audit(agent: RemoteAgent, key: str) -> AuditReport:
        try:
            async with turn:
                path = f"/clusters/{quote(key, safe='')}/audit"
                return without(await agent.call("GET", path, None, AuditReport), skip)
        except Refusal as refusal:
            return report_of("", (), time.time(), complete=False, notes=(str(refusal),))

    async with flags.connect() as agent:
        listed = await agent.call("GET", "/clusters", None, ClustersObject)
    keys = [one.key for one in select_clusters(listed.clusters, cluster)]
    async with flags.connect(_TIMEOUT_SECONDS) as agent:
        reports = await asyncio.gather(*(audit(agent, key) for key in keys))
    return dict(zip(keys, reports, strict=True))
