"""How every command finds a running agent and its token: by a flag, or else by a variable."""

import os
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Final, TypeVar

from cyclopts import Group, Parameter

from etcdscope.inputs.errors import SettingsError
from etcdscope.inputs.text import read_secret
from etcdscope.inputs.urls import without_invisible
from etcdscope.model.text.addresses import split_url
from etcdscope.model.text.printable import truncate_middle

if TYPE_CHECKING:
    from etcdscope.agent.views.shapes import SummaryObject
    from etcdscope.ui.federation.agent import RemoteAgent

Response = TypeVar("Response")
DEFAULT_LISTEN: Final = "127.0.0.1:2390"
DEFAULT_AGENT: Final = f"http://{DEFAULT_LISTEN}"
# Longer than an agent waits for the agents behind it.
TIMEOUT_SECONDS: Final = 20.0
AGENT_GROUP: Final = Group("Agent", sort_key=8)


@Parameter(name="*", group=AGENT_GROUP)
@dataclass(frozen=True, kw_only=True)
class AgentFlags:
    """How to reach a running agent."""

    agent: Annotated[
        str | None,
        Parameter(
            help="URL or host:port of a running agent. Commands that need one default to"
            f" ETCDSCOPE_AGENT, {DEFAULT_AGENT}, or your only agent on this host."
        ),
    ] = None
    token_file: Annotated[
        Path | None,
        Parameter(
            help="File with the agent's token; changes need its write token. Default:"
            " ETCDSCOPE_TOKEN or ETCDSCOPE_WRITE_TOKEN, or the token that an agent on this host"
            " has generated."
        ),
    ] = None

    def url(self) -> str:
        """Errors: ``SettingsError``."""
        url = without_invisible(self.agent or self._default_url())
        parts = split_url(url if "://" in url else f"http://{url}")
        if parts.scheme not in ("http", "https") or not parts.hostname or "@" in parts.netloc:
            raise SettingsError(f"--agent: write a URL without a login, such as {DEFAULT_AGENT}.")
        return f"{parts.scheme}://{parts.netloc}{parts.path}".rstrip("/")

    def token(self, *, write: bool = False) -> str:
        """Return the token for reading or for writing; empty if there is none."""
        return read_secret(self.token_file) if self.token_file else self._default_token(write=write)

    @asynccontextmanager
    async def connect(
        self, seconds: float = TIMEOUT_SECONDS, *, write: bool = False
    ) -> AsyncIterator["RemoteAgent"]:
        """Yield a client whose calls may each take this long. Errors: ``SettingsError``."""
        from etcdscope.agent.wiring.agent_address import AgentAddress
        from etcdscope.ui.federation.agent import RemoteAgent

        url, token = self.url(), self.token(write=write)
        option = (
            "--token-file or ETCDSCOPE_WRITE_TOKEN" if write else "--token-file or ETCDSCOPE_TOKEN"
        )
        address = AgentAddress(
            split_url(url).netloc,
            url,
            token,
            option=option,
            finds_token=not self.token_file,
            fingerprint=self._fingerprint(),
        )
        agent = RemoteAgent(address, seconds)
        try:
            yield agent
        finally:
            await agent.close()

    async def request(
        self, method: str, path: str, body: object, shape: type[Response]
    ) -> Response:
        """Call a route below /api/v1 with write access. Errors: ``Refusal``, ``SettingsError``."""
        async with self.connect(write=True) as agent:
            return await agent.call(method, path, body, shape)

    def _default_url(self) -> str:
        return os.environ.get("ETCDSCOPE_AGENT") or DEFAULT_AGENT

    def _fingerprint(self) -> bytes:
        """Return the SHA-256 of the agent's certificate, if that is known."""
        return b""

    def _default_token(self, *, write: bool) -> str:
        reading = os.environ.get("ETCDSCOPE_TOKEN", "").strip()
        writing = os.environ.get("ETCDSCOPE_WRITE_TOKEN", "").strip()
        return (writing or reading) if write else (reading or writing)


def select_clusters(clusters: Sequence["SummaryObject"], name: str | None) -> "list[SummaryObject]":
    """Return an agent's clusters with this name or id; all without one. Errors: SettingsError."""
    if not clusters:
        raise SettingsError("the agent monitors no cluster.")
    if selected := [one for one in clusters if name in (None, one.key, one.cluster_id)]:
        return selected
    names = truncate_middle(", ".join(sorted(one.key for one in clusters)), 300)
    raise SettingsError(f"--cluster {name}: the agent has only {names}.")
