"""Reads the settings that people paste beside an error, and finds addresses that cannot work.

A command line, a unit, a file of variables, a Compose file and etcd's YAML all name the same
settings. Values with variables or blanked hosts are common, so only what is well formed counts.
"""

import ipaddress
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Final

from etcdscope.model.addresses import host_of, is_address, is_local, is_loopback, split_url
from etcdscope.model.regex import regex
from etcdscope.paste.reading.evidence import PastedText

Settings = Mapping[str, str]
Values = Mapping[str, str] | None

_SETTING: Final = regex(
    r"(?:(?<![\w\-])--?|\bETCD_|^\s*+)"
    r"(?P<name>initial.cluster|(?:initial.advertise|advertise|listen).(?:peer|client).urls)"
    r"""(?:=|:? ++)["']?(?P<value>[^\s"'\\]++)""",
    re.IGNORECASE,
)
_COMMENT: Final = regex(r"# *+(?:ETCD_|-)")  # not the prompt of root
_PEERS, _CLIENTS = "initial-advertise-peer-urls", "advertise-client-urls"
_LISTENS: Final = {_PEERS: "listen-peer-urls", _CLIENTS: "listen-client-urls"}
_URL: Final = regex(r"https?://(?:[\w.\-]+|\[[\da-f:]+\]):\d+")
_NUMBERS: Final = regex(r"\d+(?:\.\d+){2,}")
_PUBLISHED: Final = regex(r"(?:-p|--publish|^\s*+-)[ =]++[\"']?[\d.:]++(?<=:2379)")


def _members(evidence: PastedText) -> Sequence[Settings]:
    """Return the settings of each member. A setting that comes again begins the next one."""
    found: list[dict[str, str]] = [{}]
    # What a running etcd logs of its settings has passed its own checks.
    written = (one.parsed.text for one in evidence.lines if one.is_prose)
    for text in written:
        for match in _SETTING.finditer(_COMMENT.split(text)[0]):
            name = match["name"].lower().replace("_", "-")
            if name in found[-1]:
                found.append({})
            found[-1][name] = match["value"]
    return found


def _urls(settings: Settings, name: str) -> list[str]:
    """Return the URLs of a setting; none unless all are well formed."""
    urls = [one.rpartition("=")[2].rstrip("/") for one in settings.get(name, "").split(",")]
    return urls if all(map(_URL.fullmatch, urls)) else []


def _cluster(settings: Settings) -> dict[str, str]:
    """Return the member's name for each URL of --initial-cluster."""
    names = (one.rpartition("=")[0] for one in settings.get("initial-cluster", "").split(","))
    return dict(zip(_urls(settings, "initial-cluster"), names, strict=False))


def _mistyped(settings: Settings) -> Iterator[Mapping[str, str]]:
    for name in settings:
        for host in map(host_of, _urls(settings, name)):
            if _NUMBERS.fullmatch(host) and host.count(".") != 3:  # 300.1.1.1 blanks an address
                yield {"flag": f"--{name}", "host": host}


def _loopback_only(settings: Settings) -> Iterator[Mapping[str, str]]:
    for advertises, listens in _LISTENS.items():
        own = [host_of(url) for url in _urls(settings, listens)]
        far = [url for url in _urls(settings, advertises) if is_of_a_network(url)]
        if own and far and all(map(is_loopback, own)):
            yield {"flag": f"--{listens}", "url": far[0]}


def _peer_url_is_local(settings: Settings) -> Iterator[Mapping[str, str]]:
    cluster = _cluster(settings)
    near = {name: url for url, name in cluster.items() if is_local(url)}
    far = {name for url, name in cluster.items() if is_of_a_network(url)}
    if far - near.keys():
        yield from ({"url": url} for name, url in near.items() if name not in far)


def _peers_on_client_port(settings: Settings) -> Iterator[Mapping[str, str]]:
    peers, clients = (
        {split_url(url).port for url in _urls(settings, name)} for name in _LISTENS.values()
    )
    for url in (*_urls(settings, _PEERS), *_cluster(settings)):
        if peers and split_url(url).port in clients - peers:
            yield {"url": url}


def _schemes_differ(settings: Settings) -> Iterator[Mapping[str, str]]:
    for advertises, listens in _LISTENS.items():
        own = [split_url(url) for url in _urls(settings, listens)]
        for url in _urls(settings, advertises):
            schemes = {one.scheme for one in own if one.port == split_url(url).port}
            if schemes and split_url(url).scheme not in schemes:
                yield {"flag": f"--{listens}", "url": url, "scheme": min(schemes)}


def _not_in_own_list(settings: Settings) -> Iterator[Mapping[str, str]]:
    cluster, own = _cluster(settings), _urls(settings, _PEERS)
    # etcd resolves names before it compares.
    comparable = all(is_address(host_of(url)) for url in (*cluster, *own))
    if cluster and comparable:
        yield from ({"url": url} for url in own if url not in cluster)


def _public_address(settings: Settings) -> Iterator[Mapping[str, str]]:
    for listens in _LISTENS.values():
        for host in map(host_of, _urls(settings, listens)):
            if is_address(host) and ipaddress.ip_address(host).is_global:
                yield {"flag": f"--{listens}", "host": host}


def is_of_a_network(url: str) -> bool:
    """A name may stand for 127.0.0.1."""
    return is_address(host_of(url)) and not is_local(url)


def _any_member(
    flaws: Callable[[Settings], Iterator[Mapping[str, str]]],
) -> Callable[[PastedText], Values]:
    return lambda evidence: next((one for m in _members(evidence) for one in flaws(m)), None)


def _closed_container(evidence: PastedText) -> Values:
    """Agree if a container publishes the client port, and etcd listens on its loopback only."""
    own = [host_of(url) for one in _members(evidence) for url in _urls(one, _LISTENS[_CLIENTS])]
    published = any(_PUBLISHED.search(line.raw) for line in evidence.lines)
    return {} if published and own and all(map(is_loopback, own)) else None


CHECKS: Final[Mapping[str, Callable[[PastedText], Values]]] = {
    "closed-container": _closed_container,
    "loopback-only": _any_member(_loopback_only),
    "mistyped-address": _any_member(_mistyped),
    "not-in-own-list": _any_member(_not_in_own_list),
    "peer-url-is-local": _any_member(_peer_url_is_local),
    "peers-on-client-port": _any_member(_peers_on_client_port),
    "public-address": _any_member(_public_address),
    "schemes-differ": _any_member(_schemes_differ),
}
