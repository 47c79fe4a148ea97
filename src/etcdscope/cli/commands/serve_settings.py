"""The settings of `serve`, from its flags, its configuration file and ETCDSCOPE_* variables."""

import os
import re
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Literal
from urllib.parse import quote

from cyclopts import Group, Parameter

from etcdscope.cli.commands.serve_agents import addresses
from etcdscope.cli.commands.watching import Shard
from etcdscope.cli.configuration.file import AGENT, DEFAULTS, Configuration, read
from etcdscope.cli.configuration.receiver_settings import (
    KINDS,
    NONE_GIVEN,
    receivers_of,
    verify_receivers,
)
from etcdscope.cli.configuration.settings import Notices, settings_of
from etcdscope.cli.configuration.tables import FLAGS_ONLY, completed, known, options, variables_of
from etcdscope.cli.configuration.warnings import (
    PLACEHOLDER,
    discovery_warnings,
    file_warnings,
    routing_warnings,
)
from etcdscope.cli.flags.access import Cluster
from etcdscope.cli.flags.agent_client import DEFAULT_LISTEN
from etcdscope.clients.etcd.errors import SettingsError
from etcdscope.inputs.paths import expand_path, optional_path, unit_state_directory
from etcdscope.inputs.text import read_secret
from etcdscope.inputs.urls import base_url, without_invisible
from etcdscope.model.records import replace
from etcdscope.model.text.addresses import split_url

if TYPE_CHECKING:
    from etcdscope.agent.wiring.settings import Settings
    from etcdscope.clients.prometheus.client import PrometheusAccess

_WEB = Group("Web UI and API", sort_key=1)
_HISTORY = Group("History", sort_key=2)
_SEVERAL = Group("Several processes or agents", sort_key=17)

ExternalUrl = Annotated[
    str | None,
    Parameter(help="URL at which users reach the web UI. Used for links in notifications."),
]


@Parameter(name="*")
@dataclass(frozen=True, kw_only=True)
class Agent:
    """The agent, by flags, by ``[agent]`` of the ``--config`` file or by ETCDSCOPE_* variables."""

    listen: Annotated[
        str | None,
        Parameter(
            group=_WEB,
            help="Address (host:port) on which to serve the web UI and the API. Default:"
            " 127.0.0.1:2390.",
        ),
    ] = None
    listen_cert: Annotated[
        Path | None,
        Parameter(
            group=_WEB,
            help="Certificate (PEM) with which to serve HTTPS. It is read again when it changes.",
        ),
    ] = None
    listen_key: Annotated[
        Path | None, Parameter(group=_WEB, help="The private key of --listen-cert.")
    ] = None
    token: Annotated[
        str | None, Parameter(parse=False, help="The token, as an alternative to token-file.")
    ] = None
    token_file: Annotated[
        Path | None,
        Parameter(
            group=_WEB,
            help="File with the bearer token that clients must send. A token is required unless"
            " --listen is a loopback address.",
        ),
    ] = None
    write_token: Annotated[
        str | None,
        Parameter(parse=False, help="The write token, as an alternative to write-token-file."),
    ] = None
    write_token_file: Annotated[
        Path | None,
        Parameter(
            group=_WEB,
            help="File with a second token, which changes such as silences need. Default: one"
            " that the agent generates in its data directory.",
        ),
    ] = None
    external_url: Annotated[ExternalUrl, Parameter(group=_WEB)] = None
    data_dir: Annotated[
        Path | None,
        Parameter(
            group=_HISTORY,
            help="Directory for the history, silences and undelivered notifications. Default:"
            " ~/.local/state/etcdscope, or the StateDirectory of a systemd unit.",
        ),
    ] = None
    history: Annotated[
        bool | None,
        Parameter(
            group=_HISTORY,
            help="Keep a history in the data directory. Default: true.",
        ),
    ] = None
    history_from: Annotated[
        str | None,
        Parameter(
            group=_HISTORY,
            help="URL of the Prometheus that --remote-write sends to. Without --data-dir, the"
            " agent reads its history from there.",
        ),
    ] = None
    registry: Annotated[
        bool | None,
        Parameter(
            group=_HISTORY,
            help="Read keys: count them once an hour, identify writers, and record deleted"
            " namespaces. Default: true.",
        ),
    ] = None
    workers: Annotated[
        int | Literal["auto"] | None,
        Parameter(
            group=_SEVERAL,
            help="Number of processes to divide the clusters among, or auto to use all cores."
            " Default: 1.",
        ),
    ] = None
    shard: Annotated[Shard, Parameter(group=_SEVERAL)] = None
    partner: Annotated[
        str | None,
        Parameter(
            group=_SEVERAL,
            help="URL of a second agent with the same clusters, receivers and token. The two send"
            " each chat message once, and share their silences.",
        ),
    ] = None
    agents: Annotated[
        tuple[str, ...],
        Parameter(
            group=_SEVERAL,
            negative="",
            show_default=False,
            help="URLs of other agents. This agent then shows their clusters and monitors none"
            " itself.",
        ),
    ] = ()
    agents_token: Annotated[
        str | None, Parameter(parse=False, help="The tokens of the other agents.")
    ] = None
    agents_token_file: Annotated[
        Path | None,
        Parameter(
            group=_SEVERAL,
            help="File with one token for all --agents, or one token for each, in the same order.",
        ),
    ] = None


NO_FLAGS = Agent()


def agent_options(flags: Agent, file: Configuration, environ: Mapping[str, str]) -> Agent:
    """Return the flags, completed from the file and then from variables. Errors: SettingsError."""
    with file.locating(AGENT):
        known(file.agent, Agent, *KINDS, where=AGENT)
        return completed(flags, options(file.agent, Agent, AGENT), variables_of(Agent, environ))


def agent_settings(
    cluster: Cluster,
    agent: Agent = NO_FLAGS,
    receivers: object = NONE_GIVEN,
    *,
    record: Path | None = None,
    environ: Mapping[str, str] = os.environ,
    file: Configuration | None = None,
) -> "tuple[Settings, Notices]":
    """Return the agent's settings and what the user should know about them."""
    file = file or read(cluster.config)
    agent = agent_options(agent, file, environ)
    # With flags for the cluster, an error that names a flag is not about the file.
    suspects = () if cluster.given.keys() - FLAGS_ONLY else file.clusters
    with file.locating(
        *(("clusters", name) for name in suspects if cluster.cluster in (None, name)),
        *([DEFAULTS] if suspects else []),
    ):
        settings, notices = settings_of(cluster, file=file, record=record, fleet=True)
    settings = replace(
        settings,
        receivers=receivers_of(receivers, file, environ),
        silences=tuple(file.silences.values()),
    )
    verify_receivers(settings.receivers, file)
    with file.locating(AGENT):
        if agent.agents and (file.clusters or cluster.given.keys() - {"config"}):
            raise SettingsError(
                "--agents shows the clusters of other agents; do not configure clusters on this"
                " one."
            )
        if agent.agents and file.receivers:
            raise SettingsError(
                "--agents sends no notifications; move [receivers] to those agents."
            )
        if agent.agents and file.silences:
            raise SettingsError("--agents sends no notifications; move [silences] to those agents.")
        settings = _with_options(settings, agent, environ)
    return settings, (
        *notices,
        *file_warnings(file),
        *discovery_warnings(file),
        *routing_warnings(file, settings.receivers),
    )


def _with_options(settings: "Settings", agent: Agent, environ: Mapping[str, str]) -> "Settings":
    token = _secret("--token-file", agent.token_file, agent.token)
    write_token = _secret("--write-token-file", agent.write_token_file, agent.write_token)
    if write_token and write_token == token:
        raise SettingsError("--write-token-file: it must differ from the read-only token.")
    tokens = _secret("--agents-token-file", agent.agents_token_file, agent.agents_token)
    data_dir = optional_path(agent.data_dir) or unit_state_directory(environ)
    return replace(
        settings,
        data_dir=data_dir,
        history=_keeps_history(agent, data_dir),
        listen=listen_of(agent),
        listen_tls=_listen_tls(agent),
        token=token,
        write_token=write_token,
        external_url=external_url(agent),
        partner=_partner_url(agent),
        registry=agent.registry is not False,
        agents=addresses(agent.agents, tokens.split()),
        history_from=_history_from(agent.history_from, settings) if agent.history_from else None,
    )


def listen_of(agent: Agent) -> str:
    return agent.listen or DEFAULT_LISTEN


def _keeps_history(agent: Agent, chosen_dir: Path | None) -> bool:
    if agent.agents:
        return False
    if agent.history is not None:
        return agent.history
    return not agent.history_from or chosen_dir is not None


def _listen_tls(agent: Agent) -> tuple[Path, Path] | None:
    if not (agent.listen_cert or agent.listen_key):
        return None
    if not (agent.listen_cert and agent.listen_key):
        raise SettingsError("give both --listen-cert and --listen-key.")
    from etcdscope.ui.web.certificate import ServerCertificate

    files = expand_path(agent.listen_cert), expand_path(agent.listen_key)
    ServerCertificate(*files)  # so that `config check` finds a wrong key too
    return files


def external_url(agent: Agent) -> str:
    """Return the beginning of links to the page, or an empty string. Errors: SettingsError."""
    if not agent.external_url:
        return ""
    url = split_url(without_invisible(agent.external_url))
    if url.scheme not in ("http", "https") or not url.hostname or "@" in url.netloc or url.query:
        raise SettingsError(
            "--external-url: write the address of the web UI, as in https://HOST/PATH."
        )
    return f"{url.scheme}://{url.netloc}{quote(url.path, safe='/%')}".rstrip("/")


def _partner_url(agent: Agent) -> str:
    if not agent.partner:
        return ""
    if agent.agents:
        raise SettingsError("--agents sends no notifications; set --partner on those agents.")
    url = split_url(base_url(agent.partner))
    is_one_host = url.hostname and not re.search(r"[@,\s]", url.netloc)
    if url.scheme not in ("http", "https") or not is_one_host or url.query:
        raise SettingsError(
            "--partner: write the URL of the other agent, as in http://10.0.0.2:2390, without a"
            " user. It is sent this agent's token."
        )
    return f"{url.scheme}://{url.netloc}{quote(url.path, safe='/%')}".rstrip("/")


def _history_from(url: str, settings: "Settings") -> "PrometheusAccess":
    """Return how to read where ``--remote-write`` writes: with the same token and tenant."""
    from etcdscope.agent.sinks.receivers.remote_write import RemoteWriteOptions
    from etcdscope.clients.prometheus.client import PrometheusAccess, checked_url

    url = checked_url("--history-from", without_invisible(url))
    writes = next(one for one in settings.receivers if isinstance(one, RemoteWriteOptions))
    return PrometheusAccess(url, tenant=writes.tenant, token_file=writes.remote_write_token_file)


def _secret(flag: str, file: Path | None, text: str | None) -> str:
    if file is None:
        if PLACEHOLDER.search(text or ""):
            raise SettingsError(
                f"{flag[2:].removesuffix('-file')} is a placeholder that was not expanded, so"
                f" anyone could guess it. Write the token itself, or use {flag}."
            )
        return (text or "").strip()
    if secret := read_secret(file):
        return secret
    raise SettingsError(f"{flag} {file} is empty; write a secret into it.")
