"""Flags and requests of the commands that change a running agent."""

import os
from dataclasses import dataclass
from pathlib import Path
from typing import Annotated, Final, TypeVar

from cyclopts import Group, Parameter

from etcdscope.inputs.errors import SettingsError
from etcdscope.inputs.text import read_secret
from etcdscope.inputs.urls import without_invisible
from etcdscope.model.text.addresses import split_url

Response = TypeVar("Response")
DEFAULT_AGENT: Final = "http://127.0.0.1:2390"
# Longer than an agent waits for the agents behind it.
TIMEOUT_SECONDS: Final = 20.0


@Parameter(name="*", group=Group("Agent", sort_key=8))
@dataclass(frozen=True, kw_only=True)
class AgentFlags:
    """How to reach a running agent."""

    agent: Annotated[
        str | None,
        Parameter(help=f"URL of the agent. Default: ETCDSCOPE_AGENT, or {DEFAULT_AGENT}."),
    ] = None
    token_file: Annotated[
        Path | None,
        Parameter(
            help="File with the agent's token; changes need its write token. Default:"
            " ETCDSCOPE_WRITE_TOKEN, or ETCDSCOPE_TOKEN."
        ),
    ] = None

    async def request(
        self, method: str, path: str, body: object, shape: type[Response]
    ) -> Response:
        """Call a route below /api/v1. Errors: ``Refusal``, ``SettingsError``."""
        from etcdscope.surfaces.federation.agent import AgentAddress, RemoteAgent

        url = self._url()
        address = AgentAddress(split_url(url).netloc, url, self._token(), option="--token-file")
        agent = RemoteAgent(address, TIMEOUT_SECONDS)
        try:
            return await agent.call(method, path, body, shape)
        finally:
            await agent.close()

    def _url(self) -> str:
        url = without_invisible(self.agent or os.environ.get("ETCDSCOPE_AGENT") or DEFAULT_AGENT)
        parts = split_url(url if "://" in url else f"http://{url}")
        if parts.scheme not in ("http", "https") or not parts.hostname or "@" in parts.netloc:
            raise SettingsError(f"--agent: write a URL without a login, such as {DEFAULT_AGENT}.")
        return f"{parts.scheme}://{parts.netloc}{parts.path}".rstrip("/")

    def _token(self) -> str:
        if self.token_file:
            return read_secret(self.token_file)
        token = os.environ.get("ETCDSCOPE_WRITE_TOKEN") or os.environ.get("ETCDSCOPE_TOKEN", "")
        return token.strip()
