"""Whether an address belongs to this host."""

import socket

from etcdscope.model.text.addresses import is_address


def is_own_address(host: str) -> bool:
    """Ask the routing table; nothing is sent. Binding would also succeed with ip_nonlocal_bind."""
    if not is_address(host):
        return host == "localhost"
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    try:
        with socket.socket(family, socket.SOCK_DGRAM) as route:
            route.connect((host, 1))
            return bool(route.getsockname()[0] == route.getpeername()[0])
    except OSError:
        return False
