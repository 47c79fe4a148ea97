"""Counts the calls that etcdscope makes to one endpoint."""

from collections import Counter

from msgspec import Struct, field


class CallCounts(Struct, frozen=True):
    """Calls by gRPC path, such as ``/etcdserverpb.KV/Range``, and the bytes of their responses."""

    started: Counter[str] = field(default_factory=Counter)
    failed: Counter[str] = field(default_factory=Counter)
    received_bytes: Counter[str] = field(default_factory=Counter)
