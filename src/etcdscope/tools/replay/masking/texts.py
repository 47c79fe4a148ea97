"""Masks each kind of text, and keeps the structure that detectors rely on.

A result is built only from pseudonyms, the vocabulary, separators and numbers of a known meaning.
Nothing is searched for names, so a text of an unexpected form becomes one pseudonym.
"""

import re
from ipaddress import ip_address
from typing import Final

from etcdscope.model.cluster import UNKNOWN_ID_PREFIX
from etcdscope.model.signal_kubernetes import APISERVER_PREFIX, CERTIFICATE_PREFIX
from etcdscope.model.text.addresses import host_port, is_address, is_loopback, is_unspecified
from etcdscope.model.usage import NEIGHBOURS_PREFIX
from etcdscope.tools.replay.masking.pseudonyms import Pseudonyms
from etcdscope.tools.replay.masking.vocabulary import (
    FIXED_ENDPOINTS,
    PHRASES,
    TUNING_FLAGS,
    known_words,
)

_ADDRESS: Final = re.compile(
    r"(?P<scheme>(?:https?|unixs?)://)?(?P<host>\[[^\]]*\]|[^:/]*)"
    r"(?::(?P<port>[0-9]{1,5}))?(?P<path>/.*)?"
)
_ALARM: Final = re.compile(r"(?:memberID:([0-9]{1,20}) +)?(alarm:(?:NOSPACE|CORRUPT) *)")
_AMOUNT: Final = re.compile(r"[0-9]{1,20}|(?:[0-9]{1,9}(?:\.[0-9]{1,9})?(?:ms|s|m|h)){1,4}")
_HEX_ID: Final = re.compile(r"[0-9a-f]{1,16}")
_LONG_HEX_ID: Final = re.compile(r"[0-9a-f]{13,16}")
_KEY_PART: Final = re.compile(r"[^/.]+")
_SCHEDULE: Final = re.compile(
    r"@(?:hourly|daily|midnight|weekly|monthly|yearly|annually|every [0-9hms]+)"
    r"|(?:[-0-9*?/, ]|sun|mon|tue|wed|thu|fri|sat"
    r"|jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)+",
    re.IGNORECASE,
)
_VERSION: Final = re.compile(r"(v?[13]\.[0-9]{1,2}(?:\.[0-9]{1,3})?)([-+].*)?")
_ENDPOINT_PREFIXES: Final = (
    APISERVER_PREFIX,
    CERTIFICATE_PREFIX,
    NEIGHBOURS_PREFIX,
    "log:",
    UNKNOWN_ID_PREFIX,
)


def word(names: Pseudonyms, text: str) -> str:
    """Mask a state or kind, unless it is in the vocabulary."""
    return text if text in known_words() else names.of("word", text)


def opaque(names: Pseudonyms, text: str) -> str:
    """Mask a name that is only compared or printed, such as a zone or a path."""
    return names.of("name", text)


def prose(names: Pseudonyms, text: str) -> str:
    """Leave out a message, except for the known phrases in it."""
    if text in known_words():
        return text
    found = sorted((phrase for phrase in PHRASES if phrase in text), key=text.index)
    return " ".join((*found, f"({names.of('text', text)} left out)"))


def key(names: Pseudonyms, text: str) -> str:
    """Mask a key, resource, namespace or writer part by part, so that they still fit together."""
    known = known_words()
    return _KEY_PART.sub(lambda m: m[0] if m[0] in known else opaque(names, m[0]), text)


def labels(names: Pseudonyms, text: str) -> str:
    """Mask the label values of a series, such as PUT/504. HTTP codes and ranks stay."""
    parts = text.split("/")
    return "/".join(p if re.fullmatch("[0-9]{1,3}", p) else key(names, p) for p in parts)


def identifier(names: Pseudonyms, text: str) -> str:
    """Mask the id of a member or cluster, or the address that stands in for it."""
    if text == "0":  # etcd's id for nobody
        return text
    return names.of_id(text) if _HEX_ID.fullmatch(text) else endpoint(names, text)


def endpoint(names: Pseudonyms, text: str) -> str:
    if text in FIXED_ENDPOINTS:
        return text
    prefix = next((one for one in _ENDPOINT_PREFIXES if text.startswith(one)), "")
    return prefix + address(names, text.removeprefix(prefix))


def address(names: Pseudonyms, text: str) -> str:
    """Mask a URL, a host with or without a port, or the name of a member or node.

    They share their pseudonyms, because members and nodes are matched by any of them.
    """
    if names.is_id(text) or _LONG_HEX_ID.fullmatch(text):  # a member without a known name
        return names.of_id(text)
    if is_address(text):
        return _host(names, text)
    if not (parts := _ADDRESS.fullmatch(text)):
        return names.of("host", text)
    host = _host(names, parts["host"].strip("[]"))
    location = host_port(host, parts["port"] or "").removesuffix(":")
    return (parts["scheme"] or "") + location + key(names, parts["path"] or "")


def _host(names: Pseudonyms, host: str) -> str:
    """Mask each label of a DNS name, so that the wildcard of a certificate still matches."""
    host = host.lower()
    if is_loopback(host) or is_unspecified(host):
        return host.partition("%")[0]  # without the name of an interface
    if is_address(host):
        return names.of_ip(ip_address(host))
    kept = ("", "*", "svc")  # the last shows that a member runs in a pod
    return ".".join(one if one in kept else names.of("host", one) for one in host.split("."))


def version(names: Pseudonyms, text: str) -> str:
    """Keep the numbers of a version. The suffix of a custom build may name its maker."""
    if not (parts := _VERSION.fullmatch(text)):
        return opaque(names, text)
    return f"{parts[1]}-{names.of('build', parts[2])}" if parts[2] else text


def version_or_address(names: Pseudonyms, text: str) -> str:
    return version(names, text) if _VERSION.fullmatch(text) else address(names, text)


def status_error(names: Pseudonyms, text: str) -> str:
    """Mask an error of Maintenance.Status. An alarm has its member's id as a decimal number."""
    if not (alarm := _ALARM.fullmatch(text)):
        return prose(names, text)
    if not alarm[1]:
        return text
    member = identifier(names, f"{int(alarm[1]) % 2**64:x}")
    return f"memberID:{int(member, 16)} {alarm[2]}"


def process(names: Pseudonyms, text: str) -> str:
    """Mask the name in NAME/PID."""
    name, _, pid = text.rpartition("/")
    if not pid.isdecimal():
        return opaque(names, text)
    return f"{name if name == 'etcd' else opaque(names, name)}/{pid}"


def health_check(names: Pseudonyms, text: str) -> str:
    """Mask a check of /readyz. Each one that begins with etcd is about the storage."""
    masked = word(names, text)
    prefix = next((start for start in ("etcd-override", "etcd") if text.startswith(start)), "")
    return f"{prefix}-{masked}" if masked != text and prefix else masked


def schedule(names: Pseudonyms, text: str) -> str:
    without_zone = re.sub(r"^(?:CRON_)?TZ=\S+ +", "", text)
    return without_zone if _SCHEDULE.fullmatch(without_zone) else opaque(names, text)


def incident_id(names: Pseudonyms, text: str) -> str:
    """Keep only the first cause, with which the id begins."""
    return f"{word(names, text.partition('/')[0])}/{names.of('incident', text)}"


def flag_value(names: Pseudonyms, flag: str, text: str) -> str:
    if flag in TUNING_FLAGS and _AMOUNT.fullmatch(text):
        return text
    if flag in ("name", "etcd-servers") or flag.endswith(("-urls", "-address")):
        return ",".join(address(names, one) for one in text.split(","))
    if flag == "etcd-servers-overrides":
        return ",".join(_storage_override(names, one) for one in text.split(","))
    return prose(names, text)


def _storage_override(names: Pseudonyms, text: str) -> str:
    """Mask GROUP/RESOURCE#URL;URL."""
    resource, _, urls = text.partition("#")
    return f"{key(names, resource)}#{';'.join(address(names, url) for url in urls.split(';'))}"
