"""Choose a proxy from the environment, by the variables that kubectl and Prometheus read."""

import os
from collections.abc import Mapping
from ipaddress import ip_address, ip_network

from etcdscope.inputs.urls import without_invisible
from etcdscope.model.text.addresses import host_of, is_loopback, split_url

_DEFAULT_PORTS = {"http": "80", "https": "443"}


def proxy_for(url: str, environ: Mapping[str, str] = os.environ) -> str:
    """Return the proxy in $HTTPS_PROXY or $HTTP_PROXY; empty for loopback and $NO_PROXY."""
    parts = split_url(url)
    variable = f"{parts.scheme}_proxy"
    proxy = without_invisible(environ.get(variable.upper()) or environ.get(variable, ""))
    excluded = (environ.get("NO_PROXY") or environ.get("no_proxy", "")).split(",")
    host = host_of(url)
    port = _split_port(parts.netloc.rpartition("@")[2])[1] or _DEFAULT_PORTS.get(parts.scheme, "")
    if not proxy or is_loopback(host) or any(_matches(host, port, entry) for entry in excluded):
        return ""
    return proxy if "://" in proxy else f"http://{proxy}"


def _matches(host: str, port: str, entry: str) -> bool:
    """Match an entry of $NO_PROXY: ``*``, a network, or a name or address with an optional port."""
    pattern, only_port = _split_port(entry.strip().lower())
    if only_port and only_port != port:
        return False
    try:
        return ip_address(host) in ip_network(pattern, strict=False)
    except ValueError:
        name = pattern.removeprefix("*").removeprefix(".")
        return pattern == "*" or (bool(name) and f".{host}".endswith(f".{name}"))


def _split_port(address: str) -> tuple[str, str]:
    if address.startswith("["):
        host, _, rest = address[1:].partition("]")
        return host, rest.removeprefix(":")
    host, _, port = address.partition(":")
    return (address, "") if ":" in port else (host, port)
