"""Finds a running agent through its configuration file, or through its data directory."""

import os
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Final

from cyclopts import Parameter

from etcdscope.cli.flags.agent_client import AGENT_GROUP, DEFAULT_LISTEN, AgentFlags
from etcdscope.inputs.errors import SettingsError
from etcdscope.inputs.text import read_secret

if TYPE_CHECKING:
    from etcdscope.app.data_directory import AgentListener
    from etcdscope.cli.commands.serve_settings import Agent

_LOOPBACK_FOR: Final = {"": "127.0.0.1", "0.0.0.0": "127.0.0.1", "[::]": "[::1]"}  # noqa: S104


@Parameter(name="*", group=AGENT_GROUP)
@dataclass(frozen=True, kw_only=True)
class ConfiguredAgent(AgentFlags):
    """For commands that need an agent. In the others, ``--config`` names the clusters to poll."""

    config: Annotated[
        Path | None,
        Parameter(help="The agent's configuration file, for its address and its tokens."),
    ] = None

    def options(self) -> "Agent":
        """Return what `serve --config` would use. Errors: ``SettingsError``."""
        from etcdscope.cli.commands.serve_settings import NO_FLAGS, agent_options
        from etcdscope.cli.configuration.file import parse

        return agent_options(NO_FLAGS, parse(self.config), os.environ)

    def local(self) -> "AgentListener | None":
        """Return where the agent on this host listens; None if the user has given a URL."""
        from etcdscope.app.data_directory import AgentListener, running_agent

        if self.agent:
            return None
        if self.config:  # not ETCDSCOPE_AGENT: the file's tokens must not go to another agent
            options = self.options()
            return AgentListener(options.listen or DEFAULT_LISTEN, options.listen_cert)
        if os.environ.get("ETCDSCOPE_AGENT"):
            return None
        return running_agent() or AgentListener(DEFAULT_LISTEN)

    def _default_url(self) -> str:
        if (local := self.local()) is None:
            return super()._default_url()
        host, _, port = local.listen.rpartition(":")
        if not port.isdecimal() or int(port) == 0:
            raise SettingsError(f"{self.config}: listen has no fixed port; also give --agent URL.")
        return f"{'https' if local.cert else 'http'}://{_LOOPBACK_FOR.get(host, host)}:{port}"

    def _fingerprint(self) -> bytes:
        """The certificate need not name a loopback address, so the very file is trusted."""
        local = self.local()
        if not (local and local.cert):
            return b""
        from etcdscope.ui.web.certificate import fingerprint_of

        return fingerprint_of(local.cert)

    def _default_token(self, *, write: bool) -> str:
        if self.config is None:
            return super()._default_token(write=write)
        options = self.options()
        reading = options.token_file or options.token
        writing = options.write_token_file or options.write_token
        token = (writing or reading) if write else reading
        return read_secret(token) if isinstance(token, Path) else (token or "").strip()
