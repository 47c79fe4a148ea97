"""Compares the flags of a member's last start with the contents of its data directory.

A member with data silently ignores the --initial-… flags, and a member without data bootstraps a
cluster. It can therefore start without errors, but with an identity that its operator does not
expect.

The known problems in ``core/reference/situations/`` refer to these checks by name. A check returns
None if it does not match. Otherwise it returns the values for the placeholders in the description
of the problem, which may be an empty mapping.
"""

import re
from collections.abc import Callable, Mapping
from itertools import takewhile
from typing import Final

from etcdscope.model.text.addresses import host_of, is_local, is_loopback
from etcdscope.model.text.regex import regex
from etcdscope.model.values.logs import FATAL_LEVELS
from etcdscope.tools.explain.paste.matching.settings import Values, has_remote_ip
from etcdscope.tools.explain.paste.reading.evidence import MEMBER_PUBLISHED, VOTERS, PastedText

# The patterns match both zap's format and the text format of 3.4.
RESTARTS: Final = regex(r"^restarting (?:local member .*?local-member-id=|member )(\w+)")
_ADVERTISED_URLS: Final = regex(
    r"(?: initial-advertise-peer-urls=|^initial advertise peer URLs = )(\S+)"
)
_LISTEN_URLS: Final = regex(r"(?: listen-peer-urls=|^listening for peers on )(\S+)")
_STORED_MEMBER: Final = regex(
    r"^(?:recovered/added|added|updated?) member (?:.{0,160}?peer-id=)?([0-9a-f]{8,16}) "
    r"(?:[\w\-]++=|\[)(http[^\s\]]*+(?>(?: http[^\s\]]*+)*))"
)
_UPDATED: Final = regex(r"^updated? member ")
_INITIAL_CLUSTER: Final = regex(
    r"(?:--initial-cluster[=,]|ETCD_INITIAL_CLUSTER(?: variable-value)?=)(\S+)"
)
_MEMBER_NAME: Final = regex(r"(?:^|,)(\w[^=,]*+)=http")
_APPLIED_INDEX: Final = regex(r"^restore consistentIndex index=(\d{1,19})")
_LAST_INDEX: Final = regex(r"^newRaft .{0,400}?lastindex: (\d{1,19}),")
_CLUSTER_VERSION: Final = regex(
    r"^(?:set|updated) (?:the )?(?:initial )?cluster version .{0,160}[ =]3\.(\d)\b"
)
_HAS_KEYS: Final = regex(
    r"restore consistentIndex index=[1-9]|kvstore restored current-rev=(?!1\b)|restore compact to "
)
_SERVER_STARTED: Final = regex(r"^starting (?:etcd )?server|^applying snapshot")
_DEFAULT_CLUSTER: Final = "cdf818194e3a8c32"  # follows from the default peer URL and token


def _find_in_last_start(pattern: re.Pattern[str], text: PastedText) -> list[str]:
    return [value for line in text.last_start for value in pattern.findall(line.full_text)]


def _urls(pattern: re.Pattern[str], text: PastedText) -> list[str]:
    urls = (url for value in _find_in_last_start(pattern, text) for url in value.split(","))
    return [url if "://" in url else f"//{url}" for url in urls]


def _stored_peer_urls(text: PastedText) -> list[str]:
    """Return the member's peer URLs from the stored member list, or none if it has no peers."""
    newest = text.newest(_UPDATED)
    lines = (*text.last_start, *(line for line in newest if line.number > text.start_line_number))
    urls = dict[str, str](pair for line in lines for pair in _STORED_MEMBER.findall(line.full_text))
    own_urls = urls.get("".join(_find_in_last_start(RESTARTS, text)[-1:]), "")
    return own_urls.replace(",", " ").split() if len(urls) > 1 else []


def _is_only_voter(text: PastedText) -> bool:
    return [len(voters.split()) for voters in _find_in_last_start(VOTERS, text)[-1:]] == [1]


def _only_voter_advertises(text: PastedText) -> Values:
    """Match if the member is the only voter, but advertises a non-local peer URL."""
    urls = [url for url in _urls(_ADVERTISED_URLS, text) if not is_local(url)]
    return {"url": urls[0]} if urls and _is_only_voter(text) else None


def _expected_peers_missing(text: PastedText) -> Values:
    """Match if the member is the only voter, though its flags list peers or it once had some."""
    lists = [value for line in text.lines for value in _INITIAL_CLUSTER.findall(line.full_text)]
    if lists:
        expects_peers = len(set(_MEMBER_NAME.findall(lists[-1]))) > 1
    else:
        expects_peers = any(
            " " in value for line in text.lines for value in VOTERS.findall(line.full_text)
        )
    return _only_voter_advertises(text) if expects_peers else None


def _served_before(text: PastedText) -> Values:
    """Match if an earlier run crashed on existing data, or served with non-default settings."""
    before = [line for line in text.lines if line.number < text.start_line_number]
    had_data = any(" member-initialized=true " in line.full_text for line in before)
    if (
        had_data
        and text.serving_line_number
        and any(line.parsed.level in FATAL_LEVELS for line in before)
    ):
        return {}
    served = [line for line in text.lines if MEMBER_PUBLISHED.match(line.full_text)]
    earlier = [line for line in served if line.number < text.start_line_number]
    if not (earlier and text.serving_line_number):
        return None
    configured = (
        _DEFAULT_CLUSTER in earlier[-1].full_text and _DEFAULT_CLUSTER not in served[-1].full_text
    )
    return None if configured else {}


def _applied_beyond_wal(text: PastedText) -> Values:
    """Match if the only voter's applied index is beyond its WAL. No leader can send the rest."""
    applied, logged = (
        _find_in_last_start(_APPLIED_INDEX, text),
        _find_in_last_start(_LAST_INDEX, text),
    )
    ahead = applied and logged and int(applied[-1]) > int(logged[-1])
    return (
        {"applied": applied[-1], "logged": logged[-1]} if ahead and _is_only_voter(text) else None
    )


def _keys_at_start(text: PastedText) -> Values:
    """Match if keys existed before the server started, and thus before any leader's snapshot."""
    before = takewhile(lambda line: not _SERVER_STARTED.search(line.full_text), text.last_start)
    return {} if any(_HAS_KEYS.match(line.full_text) for line in before) else None


def _address_changed(text: PastedText) -> Values:
    """Match if the flags and the member list have different IP addresses.

    Host names are not compared, because they may be aliases.
    """
    stored, advertised = _stored_peer_urls(text), _urls(_ADVERTISED_URLS, text)
    comparable = all(has_remote_ip(url) for url in stored + advertised)
    own_hosts = set(map(host_of, advertised + _urls(_LISTEN_URLS, text)))
    if not (stored and advertised and comparable and own_hosts.isdisjoint(map(host_of, stored))):
        return None
    return {
        "stored": stored[0],
        "peer_url": advertised[0],
        "member_id": _find_in_last_start(RESTARTS, text)[-1],
    }


def _peer_listener_on_loopback(text: PastedText) -> Values:
    """Match if the member listens only on loopback, but its stored peer URL is non-local."""
    remote = [url for url in _stored_peer_urls(text) if has_remote_ip(url)]
    own_hosts = [host_of(url) for url in _urls(_LISTEN_URLS, text)]
    return {"url": remote[0]} if remote and own_hosts and all(map(is_loopback, own_hosts)) else None


def _minor_skipped(text: PastedText) -> Values:
    """Match if the member is serving, and the cluster version is two or more minors older.

    During startup a member replays earlier cluster versions. A new cluster starts at 3.0.
    """
    cluster_minors = [
        value
        for line in text.newest(_CLUSTER_VERSION)[-1:]
        for value in _CLUSTER_VERSION.findall(line.full_text)
    ]
    serves = text.serving_line_number > text.start_line_number and not _is_only_voter(text)
    if not (cluster_minors and serves and text.version):
        return None
    behind = (
        cluster_minors[0] != "0" and int(text.version.split(".")[1]) - int(cluster_minors[0]) > 1
    )
    return {"versions": f"3.{cluster_minors[0]} and {text.version}"} if behind else None


CHECKS: Final[Mapping[str, Callable[[PastedText], Values]]] = {
    "advertised-and-alone": _only_voter_advertises,
    "ahead-of-its-log": _applied_beyond_wal,
    "deaf-to-peers": _peer_listener_on_loopback,
    "keys-at-start": _keys_at_start,
    "meant-for-several": _expected_peers_missing,
    "minor-skipped": _minor_skipped,
    "moved": _address_changed,
    "served-before": _served_before,
}
