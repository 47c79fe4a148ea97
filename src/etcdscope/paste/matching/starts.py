"""Compares the flags of a member's last start with what it found in its data directory.

Once a member has data, etcd ignores the --initial-… flags without a word; without data it founds a
cluster. So a member can start without any error, and be another one than its operator thinks.
"""

import re
from collections.abc import Callable, Mapping
from itertools import takewhile
from typing import Final

from etcdscope.model.addresses import host_of, is_local, is_loopback
from etcdscope.model.logs import ENDING
from etcdscope.model.regex import regex
from etcdscope.paste.matching.settings import Values, is_of_a_network
from etcdscope.paste.reading.evidence import SERVES, VOTERS, PastedText

# Each as zap writes it, and as the text of 3.4 does.
RESTARTS: Final = regex(r"^restarting (?:local member .*?local-member-id=|member )(\w+)")
_ADVERTISES: Final = regex(
    r"(?: initial-advertise-peer-urls=|^initial advertise peer URLs = )(\S+)"
)
_LISTENS: Final = regex(r"(?: listen-peer-urls=|^listening for peers on )(\S+)")
_STORED: Final = regex(
    r"^(?:recovered/added|added|updated?) member (?:.{0,160}?peer-id=)?([0-9a-f]{8,16}) "
    r"(?:[\w\-]++=|\[)(http[^\s\]]*+(?>(?: http[^\s\]]*+)*))"
)
_UPDATED: Final = regex(r"^updated? member ")
_LISTED: Final = regex(r"(?:--initial-cluster[=,]|ETCD_INITIAL_CLUSTER(?: variable-value)?=)(\S+)")
_NAMED: Final = regex(r"(?:^|,)(\w[^=,]*+)=http")
_APPLIED: Final = regex(r"^restore consistentIndex index=(\d{1,19})")
_LOGGED: Final = regex(r"^newRaft .{0,400}?lastindex: (\d{1,19}),")
_AGREED: Final = regex(
    r"^(?:set|updated) (?:the )?(?:initial )?cluster version .{0,160}[ =]3\.(\d)\b"
)
_HAS_KEYS: Final = regex(
    r"restore consistentIndex index=[1-9]|kvstore restored current-rev=(?!1\b)|restore compact to "
)
_RUNS: Final = regex(r"^starting (?:etcd )?server|^applying snapshot")
_DEFAULT_CLUSTER: Final = "cdf818194e3a8c32"  # follows from the default peer URL and token


def _said(pattern: re.Pattern[str], text: PastedText) -> list[str]:
    return [one for line in text.last_start for one in pattern.findall(line.whole)]


def _urls(pattern: re.Pattern[str], text: PastedText) -> list[str]:
    urls = (url for one in _said(pattern, text) for url in one.split(","))
    return [url if "://" in url else f"//{url}" for url in urls]


def _stored(text: PastedText) -> list[str]:
    """Return the URLs at which other members know this one; none if it has no peers."""
    newest = text.newest(_UPDATED)
    lines = (*text.last_start, *(one for one in newest if one.number > text.started_at))
    urls = dict[str, str](one for line in lines for one in _STORED.findall(line.whole))
    own = urls.get("".join(_said(RESTARTS, text)[-1:]), "")
    return own.replace(",", " ").split() if len(urls) > 1 else []


def _is_alone(text: PastedText) -> bool:
    return [len(one.split()) for one in _said(VOTERS, text)[-1:]] == [1]


def _advertised_and_alone(text: PastedText) -> Values:
    """Agree if it is the only voter, and its flags name an address for other hosts."""
    urls = [url for url in _urls(_ADVERTISES, text) if not is_local(url)]
    return {"url": urls[0]} if urls and _is_alone(text) else None


def _meant_for_several(text: PastedText) -> Values:
    """Agree if it is alone, though its flags list others or it had peers before."""
    lists = [one for line in text.lines for one in _LISTED.findall(line.whole)]
    if lists:
        several = len(set(_NAMED.findall(lists[-1]))) > 1
    else:
        several = any(" " in one for line in text.lines for one in VOTERS.findall(line.whole))
    return _advertised_and_alone(text) if several else None


def _served_before(text: PastedText) -> Values:
    """Agree if it crashed on its data before, or served with more than a package's defaults."""
    before = [one for one in text.lines if one.number < text.started_at]
    had_data = any(" member-initialized=true " in one.whole for one in before)
    if had_data and text.serves_since and any(one.parsed.level in ENDING for one in before):
        return {}
    served = [one for one in text.lines if SERVES.match(one.whole)]
    earlier = [one for one in served if one.number < text.started_at]
    if not (earlier and text.serves_since):
        return None
    configured = _DEFAULT_CLUSTER in earlier[-1].whole and _DEFAULT_CLUSTER not in served[-1].whole
    return None if configured else {}


def _ahead_of_its_log(text: PastedText) -> Values:
    """Agree if the only voter has applied more than its WAL has: no leader can send the rest."""
    applied, logged = _said(_APPLIED, text), _said(_LOGGED, text)
    ahead = applied and logged and int(applied[-1]) > int(logged[-1])
    return {"applied": applied[-1], "logged": logged[-1]} if ahead and _is_alone(text) else None


def _keys_at_start(text: PastedText) -> Values:
    """Agree if it had keys before its server ran: a leader's snapshot is restored later."""
    before = takewhile(lambda line: not _RUNS.search(line.whole), text.last_start)
    return {} if any(_HAS_KEYS.match(line.whole) for line in before) else None


def _moved(text: PastedText) -> Values:
    """Agree if the flags name another IP address than the member list. Names may be aliases."""
    stored, advertised = _stored(text), _urls(_ADVERTISES, text)
    comparable = all(is_of_a_network(url) for url in stored + advertised)
    own = set(map(host_of, advertised + _urls(_LISTENS, text)))
    if not (stored and advertised and comparable and own.isdisjoint(map(host_of, stored))):
        return None
    return {"stored": stored[0], "peer_url": advertised[0], "member_id": _said(RESTARTS, text)[-1]}


def _deaf_to_peers(text: PastedText) -> Values:
    """Agree if it listens on loopback only, and the others know it by an address of a network."""
    far = [url for url in _stored(text) if is_of_a_network(url)]
    own = [host_of(url) for url in _urls(_LISTENS, text)]
    return {"url": far[0]} if far and own and all(map(is_loopback, own)) else None


def _minor_skipped(text: PastedText) -> Values:
    """Agree if it serves in a cluster that is two minor versions behind it.

    Before it serves, a member replays the versions of the past. A new cluster begins at 3.0.
    """
    agreed = [one for line in text.newest(_AGREED)[-1:] for one in _AGREED.findall(line.whole)]
    serves = text.serves_since > text.started_at and not _is_alone(text)
    if not (agreed and serves and text.version):
        return None
    behind = agreed[0] != "0" and int(text.version.split(".")[1]) - int(agreed[0]) > 1
    return {"versions": f"3.{agreed[0]} and {text.version}"} if behind else None


CHECKS: Final[Mapping[str, Callable[[PastedText], Values]]] = {
    "advertised-and-alone": _advertised_and_alone,
    "ahead-of-its-log": _ahead_of_its_log,
    "deaf-to-peers": _deaf_to_peers,
    "keys-at-start": _keys_at_start,
    "meant-for-several": _meant_for_several,
    "minor-skipped": _minor_skipped,
    "moved": _moved,
    "served-before": _served_before,
}
