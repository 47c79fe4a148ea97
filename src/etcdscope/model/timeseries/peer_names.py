"""The host names in the members' peer URLs, and what etcdscope's own resolver makes of them."""

from collections.abc import Mapping
from typing import Final

from etcdscope.model.signal import PEER_NAME_STATE
from etcdscope.model.text.addresses import host_of, is_address, is_loopback
from etcdscope.model.text.formatting import join_with_and
from etcdscope.model.timeseries.window import Window

PEER_NAMES_ENDPOINT: Final = "peer-names"  # the endpoint of the readings about these names
RESOLVED, UNRESOLVED, SILENT = "resolved", "unresolved", "silent"
_MAX_NAME_CHARACTERS: Final = 254  # with a final dot


def peer_names(window: Window) -> Mapping[str, str]:
    """Return the member id for each host name. Addresses and localhost need no resolver."""
    hosts = {host_of(url): m.id for m in window.members for url in m.peer_urls}
    return {
        host: member
        for host, member in hosts.items()
        if 0 < len(host) <= _MAX_NAME_CHARACTERS and not (is_address(host) or is_loopback(host))
    }


def unresolved_peer_names(window: Window) -> Mapping[str, str]:
    """Return the member id for each host name whose last lookup failed or timed out."""
    if not window.keys(PEER_NAMES_ENDPOINT, PEER_NAME_STATE):
        return {}
    return {
        host: member
        for host, member in sorted(peer_names(window).items())
        if window.string(PEER_NAMES_ENDPOINT, PEER_NAME_STATE, host) in (UNRESOLVED, SILENT)
    }


def describe_unresolved(window: Window) -> str:
    """Return a clause that names the host names that do not resolve, empty if there are none."""
    if not (hosts := [*unresolved_peer_names(window)]):
        return ""
    noun = "peer host name" if len(hosts) == 1 else "peer host names"
    return f"etcdscope cannot resolve the {noun} {join_with_and(hosts)}"
