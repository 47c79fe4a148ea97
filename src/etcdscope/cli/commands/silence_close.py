"""Finds the incident that `silence close` means, and closes it."""

from collections.abc import Sequence
from urllib.parse import quote

from etcdscope.cli.flags.agent_client import AgentFlags
from etcdscope.inputs.errors import SettingsError
from etcdscope.model.text.printable import one_line
from etcdscope.ui.web.closures import ClosureObject, NewClosure
from etcdscope.ui.web.fleet_incidents import FleetIncident, FleetIncidentsObject

_MAX_LISTED = 10


async def close_at_agent(
    agent: AgentFlags, word: str, cluster: str | None, comment: str, author: str
) -> ClosureObject:
    """``word``: a cause, or an incident's id. Errors: ``Refusal``, ``SettingsError``."""
    listed = await agent.request("GET", "/incidents?state=open", None, FleetIncidentsObject)
    chosen = choose([one for one in listed.incidents if cluster in (None, one.key)], word)
    new = NewClosure(incident=chosen.incident, comment=comment, created_by=author)
    path = f"/clusters/{quote(chosen.key, safe='')}/closures"
    return await agent.request("POST", path, new, ClosureObject)


def choose(incidents: Sequence[FleetIncident], word: str) -> FleetIncident:
    """Return the only incident that fits. Notes count only if no other one does."""
    fitting = [one for one in incidents if word in (one.cause, one.incident)]
    fitting = [one for one in fitting if one.severity != "info"] or fitting
    if len(fitting) == 1:
        return fitting[0]
    if fitting:
        raise SettingsError(
            f"{len(fitting)} incidents fit. Give --cluster, or one of these ids: {_list(fitting)}."
        )
    present = f"Open are: {_list(incidents)}." if incidents else "None is open."
    raise SettingsError(f"No open incident has the cause or id {one_line(word)}. {present}")


def _list(incidents: Sequence[FleetIncident]) -> str:
    names = [one_line(f"{one.incident} in {one.key}") for one in incidents[:_MAX_LISTED]]
    return ", ".join([*names, "and others"] if len(incidents) > _MAX_LISTED else names)
