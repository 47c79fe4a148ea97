"""Finds the local process behind a client URL, for commands that look only once."""

import socket
import time
from ipaddress import ip_address

from etcdscope.agent.sources.procfs.files import Files
from etcdscope.agent.sources.procfs.matches import ProcessMatch, ProcessMatcher
from etcdscope.agent.sources.procfs.sockets import unmap_ipv4
from etcdscope.agent.sources.tcp_probe import advertised_port


def process_at(matcher: ProcessMatcher, url: str) -> ProcessMatch | None:
    """Return None if no etcd on this machine listens there. Blocks."""
    if (port := advertised_port(url)) is None:
        return None
    try:
        resolved = socket.getaddrinfo(port.host, None, type=socket.SOCK_STREAM)
    except (OSError, UnicodeError):
        return None
    addresses = (unmap_ipv4(ip_address(to[0])) for *_, to in resolved)
    matches = (matcher.find(Files(), one, port.port, time.time()) for one in addresses)
    return next(filter(None, matches), None)
