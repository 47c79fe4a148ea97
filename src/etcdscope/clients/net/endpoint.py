"""An endpoint: scheme, host and port."""

import ipaddress
import re

from msgspec import Struct

from etcdscope.inputs.errors import SettingsError
from etcdscope.model.text.addresses import host_port

_NAME = re.compile(r"(?!-)[A-Za-z0-9_-]{1,63}(?<!-)")
_ZONE = re.compile(r"[A-Za-z0-9_.-]{1,17}")  # an interface, in a URL behind 25
_PORTS = range(1, 65536)
# What is left of environment files, YAML lists and etcd's own flags.
_MISTAKES = (
    (r"^unixs?:", "Unix sockets are not supported; use http:// or https:// and a TCP port"),
    (r"\$[{(\w]", "the variable was not expanded; write its value"),
    (r"\s#", "remove the comment; an environment file keeps it as part of the value"),
    (r"^[\w -]{1,64}=", "remove the name and the = before the URL"),
    (
        r"^\[\s*(?:[\"']|\w+://|[\w.-]+:\d+$)",
        "remove the brackets and separate endpoints with commas",
    ),
    (r"[\"'`\u2018-\u201e]", "remove the quotes; they have become part of the value"),
    (r"\\", "remove the backslash"),
    (r"[\ufeff\u200b]", "it contains an invisible character; type it again"),
    (r":\d{1,5}/?(?:[\s;|\uff0c]|https?://)", "separate endpoints with commas"),
)


class Endpoint(Struct, frozen=True):
    """Where a server listens. ``host``: a name or an address, without brackets."""

    scheme: str
    host: str
    port: int

    @property
    def tls(self) -> bool:
        return self.scheme == "https"

    @property
    def address(self) -> str:
        return host_port(self.host, self.port)

    @property
    def url(self) -> str:
        return f"{self.scheme}://{self.address}"


def parse_endpoint(text: str, where: str = "endpoint", *, tls: bool = False) -> Endpoint:
    """Parse ``host:port`` or a URL. ``tls``: whether an endpoint without a scheme uses TLS.

    As in etcd's Go client, http:// is plain and https:// is TLS, even if certificates are given.
    Errors: SettingsError, which names ``where`` the endpoint comes from.
    """
    scheme, mark, rest = text.partition("://")
    if not mark:
        scheme, rest = "https" if tls else "http", text
    if "@" in text:
        raise SettingsError(f"{where}: put the user into --user, not the URL.")
    for pattern, advice in _MISTAKES:
        if re.search(pattern, text):
            raise SettingsError(f"{where} {text}: {advice}.")
    scheme = scheme.lower()
    if scheme not in {"http", "https"}:
        raise SettingsError(f"{where} {text}: use http:// or https://, not {scheme}://.")
    host, port = _split(rest.rstrip("/"), f"{where} {text}")
    return Endpoint(scheme, host, port)


def is_endpoint(url: str) -> bool:
    """Return whether one can connect to it. Members and pods may advertise anything."""
    try:
        parse_endpoint(url)
    except SettingsError:
        return False
    return True


def _split(rest: str, where: str) -> tuple[str, int]:
    if "/" in rest or "?" in rest:
        raise SettingsError(f"{where} has a path; use only http(s)://host:port.")
    if rest.startswith("[") and "]" not in rest:
        raise SettingsError(f"{where} lacks the closing bracket; use [::1]:2379.")
    host, colon, port = rest.rpartition(":")
    if not colon or rest.endswith("]"):
        raise SettingsError(f"{where} has no port; use {rest or 'host'}:2379.")
    if not port.isascii() or not port.isdecimal() or len(port) > 5 or int(port) not in _PORTS:
        raise SettingsError(f"{where}: {port or 'nothing'} is not a port; use {host}:2379.")
    if host.startswith("[") and host.endswith("]"):
        return _address(host[1:-1], where), int(port)
    if ":" in host:
        raise SettingsError(f"{where}: use brackets for an IPv6 address, [{host}]:{port}.")
    if not all(_NAME.fullmatch(label) for label in host.removesuffix(".").split(".")):
        raise SettingsError(f"{where}: {host or 'nothing'} is not a host name; use host:{port}.")
    return host, int(port)


def _address(text: str, where: str) -> str:
    try:
        ipaddress.IPv6Address(text)
    except ValueError:
        raise SettingsError(f"{where}: {text} is not an IPv6 address; use [::1]:2379.") from None
    if "%" in text and not _ZONE.fullmatch(text.partition("%")[2]):
        raise SettingsError(f"{where} names no interface; use [fe80::1%eth0]:2379.")
    return text
