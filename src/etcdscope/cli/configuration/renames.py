"""Recognizes a renamed cluster: its name has gone, and a new name has its address."""

from collections import Counter
from collections.abc import Mapping
from itertools import chain, count

from msgspec import Struct

from etcdscope.agent.store.persisted import REUSED_NAME_MARK
from etcdscope.cli.flags.access import Cluster
from etcdscope.inputs.urls import base_url
from etcdscope.model.records import replace


class ClusterIdentity(Struct, frozen=True):
    """``key``: its name in the history. ``former_names``: those that no other cluster has now."""

    key: str
    addresses: frozenset[str]
    former_names: tuple[str, ...] = ()


def identify(
    clusters: Mapping[str, Cluster], before: Mapping[str, ClusterIdentity]
) -> dict[str, ClusterIdentity]:
    """Return the identity of each cluster, given those of the previous configuration."""
    addresses = {name: _addresses(one) for name, one in clusters.items()}
    old_names = _renames(
        {name: one.addresses for name, one in before.items() if name not in clusters},
        {name: one for name, one in addresses.items() if name not in before},
    )
    identities, taken = {}, {one.key for one in before.values()}
    for name in clusters:
        old_name = old_names.get(name, name)
        if known := before.get(old_name):
            former = tuple(one for one in (old_name, *known.former_names) if one not in clusters)
            identities[name] = replace(known, addresses=addresses[name], former_names=former)
        else:
            keys = chain([name], (f"{name}{REUSED_NAME_MARK}{number}" for number in count(2)))
            key = next(key for key in keys if key not in taken)
            identities[name] = ClusterIdentity(key, addresses[name])
    return identities


def _renames(
    gone: Mapping[str, frozenset[str]], added: Mapping[str, frozenset[str]]
) -> dict[str, str]:
    """Return the old name by the new one, where each fits no other."""
    pairs = [(new, old) for new in added for old in gone if not added[new].isdisjoint(gone[old])]
    uses = Counter(chain.from_iterable(pairs))
    return {new: old for new, old in pairs if uses[new] == uses[old] == 1}


def _addresses(one: Cluster) -> frozenset[str]:
    """In another Kubernetes, the same endpoint is another cluster."""
    scope = (one.kubeconfig, one.context, one.namespace, one.discovery_srv, one.discovery_srv_name)
    prefix = "".join(f"{part} " for part in scope if part)
    endpoints = filter(None, map(base_url, ",".join(one.endpoints or ()).split(",")))
    return frozenset([prefix + url.rpartition("://")[2] for url in endpoints] or [prefix])
