"""Reads the settings that people paste beside an error, and finds addresses that cannot work.

A command line, a unit, a file of variables, a Compose file and etcd's YAML all name the same
settings. Values with variables or blanked hosts are common, so only what is well formed counts.

The known problems in ``core/reference/situations/`` refer to these checks by name. A check returns
None if it does not match. Otherwise it returns the values for the placeholders in the description
of the problem, which may be an empty mapping.
"""

import ipaddress
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Final

from etcdscope.model.text.addresses import host_of, is_address, is_local, is_loopback, split_url
from etcdscope.model.text.regex import regex
from etcdscope.tools.explain.paste.reading.evidence import PastedText

Settings = Mapping[str, str]
Values = Mapping[str, str] | None

_SETTING: Final = regex(
    r"(?:(?<![\w\-])--?|\bETCD_|^\s*+)"
    r"(?P<name>initial.cluster(?:.state)?|(?:initial.advertise|advertise|listen).(?:peer|client).urls)"
    r"""(?:=|:? ++)["']?(?P<value>[^\s"'\\]++)""",
    re.IGNORECASE,
)
_COMMENT: Final = regex(r"# *+(?:ETCD_|-)")  # does not match a root prompt
_PEERS, _CLIENTS = "initial-advertise-peer-urls", "advertise-client-urls"
_LISTEN_FLAGS: Final = {_PEERS: "listen-peer-urls", _CLIENTS: "listen-client-urls"}
_URL: Final = regex(r"https?://(?:[\w.\-]+|\[[\da-f:]+\]):\d+")
_NUMBERS: Final = regex(r"\d+(?:\.\d+){2,}")
_PUBLISHED: Final = regex(r"(?:-p|--publish|^\s*+-)[ =]++[\"']?[\d.:]++(?<=:2379)")


def _settings_by_member(paste: PastedText) -> Sequence[Settings]:
    """Return the settings of each member. A repeated setting starts the next member."""
    members: list[dict[str, str]] = [{}]
    # Skip log lines: the settings that a running etcd logs have passed its validation.
    prose = (line.parsed.text for line in paste.lines if line.is_prose)
    for text in prose:
        for match in _SETTING.finditer(_COMMENT.split(text)[0]):
            name = match["name"].lower().replace("_", "-")
            if name in members[-1]:
                members.append({})
            members[-1][name] = match["value"]
    return members


def _urls(settings: Settings, name: str) -> list[str]:
    """Return the URLs of a setting; none unless all are well formed."""
    urls = [item.rpartition("=")[2].rstrip("/") for item in settings.get(name, "").split(",")]
    return urls if all(map(_URL.fullmatch, urls)) else []


def _initial_cluster(settings: Settings) -> dict[str, str]:
    """Return the member's name for each URL of --initial-cluster."""
    names = (item.rpartition("=")[0] for item in settings.get("initial-cluster", "").split(","))
    return dict(zip(_urls(settings, "initial-cluster"), names, strict=False))


def founding_members(paste: PastedText) -> Iterator[set[str]]:
    """Yield the names in each --initial-cluster that founds a cluster instead of joining one."""
    for settings in _settings_by_member(paste):
        if settings.get("initial-cluster-state", "new") == "new":
            yield set(_initial_cluster(settings).values())


def _mistyped_addresses(settings: Settings) -> Iterator[Mapping[str, str]]:
    for name in settings:
        for host in map(host_of, _urls(settings, name)):
            if _NUMBERS.fullmatch(host) and host.count(".") != 3:  # 300.1.1.1 is only redacted
                yield {"flag": f"--{name}", "host": host}


def _loopback_only(settings: Settings) -> Iterator[Mapping[str, str]]:
    for advertise_flag, listen_flag in _LISTEN_FLAGS.items():
        listeners = [host_of(url) for url in _urls(settings, listen_flag)]
        remote = [url for url in _urls(settings, advertise_flag) if has_remote_ip(url)]
        if listeners and remote and all(map(is_loopback, listeners)):
            yield {"flag": f"--{listen_flag}", "url": remote[0]}


def _peer_url_is_local(settings: Settings) -> Iterator[Mapping[str, str]]:
    cluster = _initial_cluster(settings)
    local = {name: url for url, name in cluster.items() if is_local(url)}
    remote = {name for url, name in cluster.items() if has_remote_ip(url)}
    if remote - local.keys():
        yield from ({"url": url} for name, url in local.items() if name not in remote)


def _peers_on_client_port(settings: Settings) -> Iterator[Mapping[str, str]]:
    peers, clients = (
        {split_url(url).port for url in _urls(settings, name)} for name in _LISTEN_FLAGS.values()
    )
    for url in (*_urls(settings, _PEERS), *_initial_cluster(settings)):
        if peers and split_url(url).port in clients - peers:
            yield {"url": url}


def _schemes_differ(settings: Settings) -> Iterator[Mapping[str, str]]:
    for advertise_flag, listen_flag in _LISTEN_FLAGS.items():
        listeners = [split_url(url) for url in _urls(settings, listen_flag)]
        for url in _urls(settings, advertise_flag):
            schemes = {
                listener.scheme for listener in listeners if listener.port == split_url(url).port
            }
            if schemes and split_url(url).scheme not in schemes:
                yield {"flag": f"--{listen_flag}", "url": url, "scheme": min(schemes)}


def _missing_from_initial_cluster(settings: Settings) -> Iterator[Mapping[str, str]]:
    cluster, advertised = _initial_cluster(settings), _urls(settings, _PEERS)
    # etcd resolves names before it compares.
    comparable = all(is_address(host_of(url)) for url in (*cluster, *advertised))
    if cluster and comparable:
        yield from ({"url": url} for url in advertised if url not in cluster)


def _public_address(settings: Settings) -> Iterator[Mapping[str, str]]:
    for listen_flag in _LISTEN_FLAGS.values():
        for host in map(host_of, _urls(settings, listen_flag)):
            if is_address(host) and ipaddress.ip_address(host).is_global:
                yield {"flag": f"--{listen_flag}", "host": host}


def has_remote_ip(url: str) -> bool:
    """Return whether the host is a non-local IP address. A name might resolve to 127.0.0.1."""
    return is_address(host_of(url)) and not is_local(url)


def _any_member(
    find_errors: Callable[[Settings], Iterator[Mapping[str, str]]],
) -> Callable[[PastedText], Values]:
    return lambda paste: next(
        (error for settings in _settings_by_member(paste) for error in find_errors(settings)), None
    )


def _container_on_loopback(paste: PastedText) -> Values:
    """Match if a container publishes the client port, and etcd listens on its loopback only."""
    listeners = [
        host_of(url)
        for settings in _settings_by_member(paste)
        for url in _urls(settings, _LISTEN_FLAGS[_CLIENTS])
    ]
    published = any(_PUBLISHED.search(line.raw) for line in paste.lines)
    return {} if published and listeners and all(map(is_loopback, listeners)) else None


CHECKS: Final[Mapping[str, Callable[[PastedText], Values]]] = {
    "closed-container": _container_on_loopback,
    "loopback-only": _any_member(_loopback_only),
    "mistyped-address": _any_member(_mistyped_addresses),
    "not-in-own-list": _any_member(_missing_from_initial_cluster),
    "peer-url-is-local": _any_member(_peer_url_is_local),
    "peers-on-client-port": _any_member(_peers_on_client_port),
    "public-address": _any_member(_public_address),
    "schemes-differ": _any_member(_schemes_differ),
}
