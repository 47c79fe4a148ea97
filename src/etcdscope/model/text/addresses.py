"""Parses and classifies URLs and hosts. Tolerates invalid URLs, which members may advertise."""

import ipaddress
import re
from collections.abc import Iterable
from functools import lru_cache
from urllib.parse import SplitResult, urlsplit

Socket = tuple[str, int]  # host, port
_LOCALHOST = frozenset({"localhost", "127.0.0.1", "::1", "0.0.0.0", "::"})  # noqa: S104
_EMPTY_URL = SplitResult("", "", "", "", "")


@lru_cache(maxsize=4096)
def split_url(url: str) -> SplitResult:
    """Return the parts of a URL, all of them empty if it or its port is invalid."""
    try:
        parts = urlsplit(url)
        _ = parts.port  # raises ValueError for a port above 65535
    except ValueError:
        return _EMPTY_URL
    return parts


def without_userinfo(url: str) -> str:
    """Remove the user and password from a URL, so that it is safe to display."""
    return re.sub(r"(?<=://)[^/?#]*@", "", url)


@lru_cache(maxsize=4096)
def host_of(url: str) -> str:
    """Return the host of a URL in lower case, empty if it has none."""
    try:
        return (urlsplit(url).hostname or "").lower()
    except ValueError:
        return ""


def host_port(host: str, port: int | str | None) -> str:
    """Return ``host:port``, with brackets around an IPv6 address."""
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def hosts(urls: Iterable[str]) -> set[str]:
    return {host for url in urls if (host := host_of(url))}


def sockets(urls: Iterable[str], own_host: str = "") -> frozenset[Socket]:
    """Return the hosts and ports. localhost means ``own_host``, and is left out without one."""
    found = ((host_of(url), split_url(url).port) for url in map(str.strip, urls))
    resolved = ((own_host.lower() if host in _LOCALHOST else host, port) for host, port in found)
    return frozenset((host, port) for host, port in resolved if host and port)


@lru_cache(maxsize=4096)
def is_address(host: str) -> bool:
    """Return whether the host is an IP address and not a name."""
    try:
        ipaddress.ip_address(host)
    except ValueError:
        return False
    return True


@lru_cache(maxsize=4096)
def is_loopback(host: str) -> bool:
    return host == "localhost" or (is_address(host) and ipaddress.ip_address(host).is_loopback)


@lru_cache(maxsize=4096)
def is_unspecified(host: str) -> bool:
    """Return whether the host is 0.0.0.0 or ::, which are valid only as listen addresses."""
    return is_address(host) and ipaddress.ip_address(host).is_unspecified


def is_local(url: str) -> bool:
    """Return whether the address is loopback or unspecified, so that it means the caller's host."""
    host = host_of(url)
    return is_loopback(host) or is_unspecified(host)
