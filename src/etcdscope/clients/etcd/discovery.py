"""Finds endpoints by DNS SRV records, as etcdctl's --discovery-srv does."""

from collections.abc import Sequence
from typing import TYPE_CHECKING

from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.settings import Access
from etcdscope.model.reading import Failure

if TYPE_CHECKING:
    import dns.asyncresolver

# Both are looked up and combined, as client/pkg/srv in etcd does.
_SERVICES = (("etcd-client-ssl", "https"), ("etcd-client", "http"))


async def endpoints(
    access: Access, resolver: "dns.asyncresolver.Resolver | None" = None
) -> tuple[str, ...]:
    """Return the endpoints of the DNS domain if there is one, else the given ones.

    Errors: EtcdError DNS, if the domain has neither record.
    """
    if not access.discovery_srv:
        return access.endpoints
    import dns.asyncresolver  # noqa: PLC0415  # takes 0.05 s, and is rarely needed

    resolver = resolver or dns.asyncresolver.Resolver()
    domain = access.discovery_srv
    suffix = f"-{access.discovery_srv_name}" if access.discovery_srv_name else ""
    urls: list[str] = []
    errors: list[EtcdError] = []
    for service, scheme in _SERVICES if access.insecure_discovery else _SERVICES[:1]:
        try:
            urls += await _look_up(resolver, f"_{service}{suffix}._tcp.{domain}", scheme)
        except EtcdError as error:
            errors.append(error)
    if errors and not urls:
        raise errors[0]
    if not urls and not access.insecure_discovery:
        raise EtcdError(
            Failure.DNS,
            f"{domain} has no SRV record _etcd-client-ssl{suffix}._tcp, and"
            " --insecure-discovery=false forbids endpoints without TLS.",
        )
    if not urls:
        raise EtcdError(
            Failure.DNS,
            f"{domain} has no SRV record _etcd-client-ssl{suffix}._tcp or"
            f" _etcd-client{suffix}._tcp; check --discovery-srv and --discovery-srv-name, or use"
            " --endpoints.",
        )
    return tuple(urls)


async def _look_up(resolver: "dns.asyncresolver.Resolver", name: str, scheme: str) -> Sequence[str]:
    """Return the endpoints of one record, by priority and weight."""
    import dns.exception  # noqa: PLC0415
    import dns.resolver  # noqa: PLC0415

    try:
        answer = await resolver.resolve(name, "SRV")
    except (dns.resolver.NXDOMAIN, dns.resolver.NoAnswer):
        return ()
    except (dns.exception.DNSException, OSError) as error:
        reason = str(error).rstrip(".")[:120]
        raise EtcdError(Failure.DNS, f"the lookup of SRV record {name} failed: {reason}.") from None
    records = sorted(answer, key=lambda record: (record.priority, -record.weight))
    return [
        f"{scheme}://{record.target.to_text(omit_final_dot=True)}:{record.port}"
        for record in records
    ]
