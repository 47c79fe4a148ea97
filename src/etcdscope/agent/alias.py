"""What messages and reports call a cluster without a name, since nobody recognizes its id."""

import socket
from collections.abc import Iterable
from typing import Final

from etcdscope.model.text.addresses import host_of, is_loopback, split_url

_CLIENT_PORT: Final = 2379


def alias_of(members: Iterable[tuple[str, str]]) -> str:
    """Return "etcd cluster at" and the host of its first member; empty if no address is known.

    ``members``: the name and the client URL of each.
    """
    endpoints = [endpoint for _, endpoint in sorted(members) if endpoint]
    if not endpoints:
        return ""
    remote = next((host for host in map(host_of, endpoints) if not is_loopback(host)), "")
    return f"etcd cluster at {remote or socket.gethostname() + _unusual_port(endpoints[0])}"


def _unusual_port(endpoint: str) -> str:
    """Several clusters on the agent's own host differ only in their ports."""
    try:
        port = split_url(endpoint).port
    except ValueError:
        return ""
    return "" if port in (None, _CLIENT_PORT) else f":{port}"
