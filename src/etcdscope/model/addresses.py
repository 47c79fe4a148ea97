"""The parts of URLs, and which hosts are loopback addresses. A member may advertise anything."""

import ipaddress
import re
from collections.abc import Iterable
from functools import lru_cache
from urllib.parse import SplitResult, urlsplit

_NOTHING = SplitResult("", "", "", "", "")


@lru_cache(maxsize=4096)
def split_url(url: str) -> SplitResult:
    """Return the parts of a URL, all of them empty if it or its port is invalid."""
    try:
        parts = urlsplit(url)
        _ = parts.port  # which fails past 65535
    except ValueError:
        return _NOTHING
    return parts


def without_userinfo(url: str) -> str:
    """Return the URL as it may be shown: without user and password."""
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


def is_address(host: str) -> bool:
    """Return whether it is an IP address, not a name."""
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
    """Return whether it is 0.0.0.0 or ::, at which a server listens but no client connects."""
    return is_address(host) and ipaddress.ip_address(host).is_unspecified


def is_local(url: str) -> bool:
    """Return whether the address is loopback or unspecified, so that it means the caller's host."""
    host = host_of(url)
    return is_loopback(host) or is_unspecified(host)
