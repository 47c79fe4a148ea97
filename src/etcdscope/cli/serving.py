"""serve."""

import logging
import os
from collections.abc import Mapping
from dataclasses import dataclass, field, fields, make_dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, Literal

from cyclopts import Group, Parameter

from etcdscope.cli.access import Cluster, Json, Output
from etcdscope.cli.agents import addresses, workers_for
from etcdscope.cli.configuration import Options, known, options, read, variables_of
from etcdscope.cli.output import notice
from etcdscope.cli.prometheus import Prometheus, through
from etcdscope.cli.running import run, use_all_descriptors
from etcdscope.cli.settings import Notices, settings_of
from etcdscope.cli.watching import Data, Record, Shard, printers, several
from etcdscope.etcd.errors import SettingsError
from etcdscope.model.records import replace
from etcdscope.sinks.receivers import receivers

if TYPE_CHECKING:
    from etcdscope.app.settings import Settings
    from etcdscope.prometheus.client import PrometheusAccess


log = logging.getLogger(__name__)
RECEIVERS = Group("Receivers", sort_key=5)


@Parameter(name="*")
@dataclass(frozen=True, kw_only=True)
class Agent:
    """The agent, by flags, by ``[agent]`` of the ``--config`` file or by ETCDSCOPE_* variables."""

    listen: Annotated[
        str | None, Parameter(help="host:port of the page and the API; 127.0.0.1:2390.")
    ] = None
    token: Annotated[str | None, Parameter(parse=False)] = None
    token_file: Annotated[
        Path | None,
        Parameter(help="File with the token that clients must send; required beyond loopback."),
    ] = None
    write_token: Annotated[str | None, Parameter(parse=False)] = None
    write_token_file: Annotated[
        Path | None, Parameter(help="File with a second token, which may also manage silences.")
    ] = None
    data_dir: Data = None
    history_from: Annotated[
        str | None,
        Parameter(
            help="URL of the Prometheus that --remote-write fills. Without --data-dir, the agent"
            " reads its history there."
        ),
    ] = None
    registry: Annotated[
        bool | None,
        Parameter(help="Count the keys of a Kubernetes cluster once an hour: yes by default."),
    ] = None
    workers: Annotated[
        int | Literal["auto"] | None,
        Parameter(help="Processes that share the clusters; auto: as the CPUs allow. Default: 1."),
    ] = None
    shard: Shard = None
    agents: Annotated[
        tuple[str, ...],
        Parameter(
            negative="",
            show_default=False,
            help="URL,… of other agents: show their clusters, and monitor none.",
        ),
    ] = ()
    agents_token: Annotated[str | None, Parameter(parse=False)] = None
    agents_token_file: Annotated[
        Path | None,
        Parameter(help="File with the token of these agents, or one for each in their order."),
    ] = None


def _flags_of_receivers() -> type:
    """Return a class with every receiver's options, of which cyclopts makes flags."""
    kinds = [
        (kind.__name__, Annotated[kind, Parameter(name="*")], field(default=kind()))
        for kind in receivers()
    ]
    made = make_dataclass(
        "Receivers", kinds, namespace={"__module__": __name__}, frozen=True, kw_only=True
    )
    return Parameter(name="*", group=RECEIVERS, negative="", show_default=False)(made)


Receivers: Any = _flags_of_receivers()
NONE_GIVEN = Receivers()


def serve(
    *,
    agent: Agent = Agent(),
    receivers: object = NONE_GIVEN,
    record: Record = None,
    json: Json = False,
    prometheus: Prometheus = Prometheus(),
    cluster: Cluster = Cluster(),
    output: Output = Output(),
) -> int:
    """Monitor clusters, keep history, notify receivers and serve the page, until SIGTERM."""
    from etcdscope.app.live import serve as run_agent
    from etcdscope.app.sharding import sharded
    from etcdscope.surfaces.outlet import nonblocking_output

    agent = _complete(agent, read(cluster.config).agent, os.environ)
    settings, notices = agent_settings(cluster, agent, receivers, record=record)
    settings = sharded(through(prometheus, cluster, settings), agent.shard)
    workers = workers_for(agent.workers, len(settings.clusters), output)
    settings = replace(settings, workers=workers)
    printed = printers(json=json, output=output, several=several(settings))
    use_all_descriptors()
    with nonblocking_output(_unread, _behind):
        output.open_log("info")
        notice(*notices)
        if settings.data_dir is None and not settings.agents:
            notice("without --data-dir a restart loses the history and undelivered notifications.")
        run(run_agent(settings, printed), terminated=0)
    return 0


def _unread() -> None:
    log.warning("nobody reads standard output any more: events are not printed, all else goes on")


def _behind() -> None:
    log.warning("standard output was full: some events were not printed")


serve.__annotations__["receivers"] = Receivers


def agent_settings(
    cluster: Cluster,
    agent: Agent = Agent(),
    receivers: Any = NONE_GIVEN,  # noqa: ANN401  # its fields are what is declared
    *,
    record: Path | None = None,
    environ: Mapping[str, str] = os.environ,
) -> "tuple[Settings, Notices]":
    """Return the agent's settings and what the user should know about them."""
    file = read(cluster.config)
    kinds = [getattr(receivers, one.name) for one in fields(receivers)]
    known(file.agent, Agent, *map(type, kinds), where="agent")
    settings, notices = settings_of(cluster, file=file, record=record, fleet=True)
    agent = _complete(agent, file.agent, environ)
    if agent.agents and (file.clusters or cluster.given.keys() - {"config"}):
        raise SettingsError("--agents shows the clusters of others; leave out clusters of its own.")
    tokens = _secret("--agents-token-file", agent.agents_token_file, agent.agents_token)
    state = environ.get("STATE_DIRECTORY", "").partition(":")[0]  # what systemd gives
    settings = replace(
        settings,
        data_dir=agent.data_dir or (Path(state) if state else None),
        listen=agent.listen or settings.listen,
        token=_secret("--token-file", agent.token_file, agent.token),
        write_token=_secret("--write-token-file", agent.write_token_file, agent.write_token),
        registry=agent.registry is not False,
        receivers=tuple(_complete(one, file.agent, environ) for one in kinds),
        agents=addresses(agent.agents, tokens.split()),
    )
    if agent.history_from:
        settings = replace(settings, history_from=_history_from(agent.history_from, settings))
    return settings, notices


def _history_from(url: str, settings: "Settings") -> "PrometheusAccess":
    """Return how to read where ``--remote-write`` writes: with the same token and tenant."""
    from etcdscope.prometheus.client import PrometheusAccess, checked_url
    from etcdscope.sinks.receivers.remote_write import RemoteWriteOptions

    url = checked_url("--history-from", url)
    writes = next(one for one in settings.receivers if isinstance(one, RemoteWriteOptions))
    return PrometheusAccess(url, tenant=writes.tenant, token_file=writes.remote_write_token_file)


def _complete(flags: Options, table: Mapping[str, object], environ: Mapping[str, str]) -> Options:
    """Return the flags, completed from the file and then from ETCDSCOPE_* variables.

    An option that takes several values adds up those of flags and file.
    """
    sources = (flags, options(table, type(flags), "agent"), variables_of(type(flags), environ))
    values: dict[str, Any] = {}
    for one in fields(flags):
        flag, filed, variable = (getattr(source, one.name) for source in sources)
        if one.default == ():
            values[one.name] = tuple(dict.fromkeys(flag + filed)) or variable
        else:
            values[one.name] = next((v for v in (flag, filed) if v != one.default), variable)
    return replace(flags, **values)


def _secret(flag: str, file: Path | None, text: str | None) -> str:
    if file is None:
        return (text or "").strip()
    if secret := file.read_text().strip():
        return secret
    raise SettingsError(f"{flag} {file} is empty; write a secret into it.")
