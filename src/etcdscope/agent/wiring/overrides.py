"""The etcd clusters that API servers use beside their main one, usually for Events."""

from collections.abc import Iterator, Sequence

from etcdscope.agent.wiring.access import EtcdRoute
from etcdscope.agent.wiring.connection import credentials_of
from etcdscope.agent.wiring.settings import Settings
from etcdscope.model.records import replace
from etcdscope.model.text.printable import shell_word


def readable_overrides(route: EtcdRoute, configured: Sequence[Settings]) -> tuple[str, ...] | None:
    """Return the resources whose etcd can be read, unless the user has configured it already."""
    if route.overrides is None:
        return None
    named = {url for cluster in configured for url in cluster.access.endpoints}
    return tuple(
        resource
        for resource, found in route.overrides.items()
        if named.isdisjoint(found.endpoints)
        and (not found.locked or found.pods or route.access.security.files)
    )


def override_settings(main: Settings, resource: str) -> Settings:
    """Return the settings of such a cluster, without those that describe the main etcd."""
    kubernetes = main.kubernetes and replace(main.kubernetes, namespace="", debug_image="")
    return Settings(
        access=replace(main.access, http_urls=(), metrics_urls=()),
        kubernetes=kubernetes,
        override=resource,
        name=f"{main.name}-{resource}" if main.name else resource,
        labels=main.labels,
        limits=main.limits,
        acceptances=main.acceptances,
        availability_target=main.availability_target,
        data_dir=main.history_dir,
    )


def override_notices(route: EtcdRoute) -> Iterator[str]:
    """Yield how to check each such cluster."""
    for resource, found in (route.overrides or {}).items():
        endpoints = shell_word(",".join(found.endpoints), "ENDPOINTS")
        own = route.access.security
        flags = credentials_of(own if own.files else found.security or own, {}).flags
        if found.locked and not own.files:
            flags = " --cacert FILE --cert FILE --key FILE"
        yield (
            f"Kubernetes keeps {resource} in another etcd, which was not checked. For that one,"
            f" run: etcdscope check --endpoints {endpoints}{flags}"
        )
