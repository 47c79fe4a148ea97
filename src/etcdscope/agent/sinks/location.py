"""Where a member runs, so that a summary can name what failed members have in common."""

import ipaddress
from collections.abc import Sequence

from etcdscope.model.incident import Incident, MemberState
from etcdscope.model.text.addresses import host_of, is_address


def location_of(incident: Incident, members: Sequence[MemberState]) -> dict[str, str]:
    """Return the name, host and network of the member that the incident is about.

    etcd knows no zones, but a zone usually has its own subnet or DNS domain. A network that holds
    all members of the cluster explains nothing, and is left out.
    """
    if incident.subject.kind != "member":
        return {}
    member_id = incident.subject.name
    hosts = {one.id: host_of(one.endpoint) for one in members}
    host = hosts.get(member_id, "")
    spans_networks = len({_network(one) for one in hosts.values() if one}) > 1
    location = {
        "member": incident.names.get(member_id, ""),
        "host": host,
        "network": _network(host) if spans_networks else "",
    }
    return {name: value for name, value in location.items() if value}


def _network(host: str) -> str:
    if not is_address(host):
        return host.partition(".")[2]
    return str(ipaddress.ip_network((host, 64 if ":" in host else 24), strict=False))
