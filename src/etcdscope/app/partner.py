"""Reads the other agent of a pair through its API."""

import os
from collections.abc import Mapping
from urllib.parse import urlencode

from msgspec.structs import asdict

from etcdscope.agent.sinks.pair.partner import PartnerError
from etcdscope.agent.sinks.pair.status import PairCursor, PairStatus
from etcdscope.agent.wiring.agent_address import AgentAddress
from etcdscope.model.records import replace
from etcdscope.model.text.addresses import host_port, split_url
from etcdscope.ui.federation.agent import RemoteAgent
from etcdscope.ui.web.answers import Refusal


class HttpPartner:
    """Both agents have the same token, and need only read access to each other."""

    def __init__(self, url: str, token: str) -> None:
        parts = split_url(url)
        self.name = parts.netloc
        address = AgentAddress(
            self.name,
            without_dns(url),
            token,
            option="--token-file",
            server_name=(parts.hostname or "") if parts.scheme == "https" else "",
        )
        self._agent = RemoteAgent(address)

    def use_token(self, token: str) -> None:
        self._agent.address = replace(self._agent.address, token=token)

    async def status(self, cursor: PairCursor) -> PairStatus:
        path = f"/pair?{urlencode(asdict(cursor))}"
        try:
            return await self._agent.call("GET", path, None, PairStatus)
        except Refusal as refusal:
            raise PartnerError(str(refusal)) from None

    async def close(self) -> None:
        await self._agent.close()


def without_dns(url: str, environ: Mapping[str, str] = os.environ) -> str:
    """Replace the name of a Kubernetes Service with the address that the kubelet has passed."""
    parts = split_url(url)
    service = (parts.hostname or "").upper().replace("-", "_")
    address = environ.get(f"{service}_SERVICE_HOST")
    if not address:
        return url
    port = parts.port or (443 if parts.scheme == "https" else 80)
    return f"{parts.scheme}://{host_port(address, port)}{parts.path}"
