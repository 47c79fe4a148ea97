"""Decides by the address, port and path in a line whether a request went to etcd."""

from typing import Final

from etcdscope.model.text.regex import regex

_ETCD: Final = regex(
    r"(?::|\bport=)23(?:79|8[0-3])\b|/etcd\b|/v3(?:alpha|beta)?/(?:kv|lease|watch)\b"
)
# gRPC only looks up the address of such a service in etcd, and then dials that service.
_RESOLVED_BY_ETCD: Final = regex(r"\betcd://[^/\s]*+/\S++")
# The API server, the supervisor of RKE2, and Talos' proxy for the API server.
_APISERVER: Final = regex(r":(?:644[34]|9345|7445)\b")
# A kubelet, Talos' API, MySQL, PostgreSQL, Redis, Patroni's API, Kafka, and containerd.
_OTHER_SERVICE: Final = regex(
    r"[\w.\-\]]{1,255}+:(?:1025\d|5000[01]|3306|5432|6379|8008|9092)\b|containerd\.sock"
)


def addresses_etcd(text: str) -> bool:
    """Return whether a line has one of etcd's ports, or a path of its API or its image."""
    return bool(_ETCD.search(_RESOLVED_BY_ETCD.sub("", text)))


def addresses_apiserver(text: str) -> bool:
    """Return whether a line is about the API server, which fails whenever etcd does."""
    return bool(_APISERVER.search(text))


def other_service(text: str) -> str:
    """Return the address in a line of a service that works without etcd, or ""."""
    found = not addresses_etcd(text) and _OTHER_SERVICE.search(text)
    return found[0] if found else ""
