"""Finds out whether clients could connect to a restarted member. etcdscope stands for them."""

from collections.abc import Iterator

from etcdscope.agent.sources.next_start.launch import StartFault
from etcdscope.agent.sources.next_start.peer_trust import cannot_load, described, refusal_of
from etcdscope.agent.sources.next_start.ports import MemberPorts, OwnTls
from etcdscope.agent.sources.next_start.tls_files import NextTls
from etcdscope.clients.etcd import chains
from etcdscope.clients.etcd.chains import Chain
from etcdscope.clients.etcd.handshake import INTERNAL_ERROR
from etcdscope.core.detect.facts.peer_certificates import certificate_fault, missing_hosts
from etcdscope.model.restart import RestartProblem

_LOCKS_OUT = "would lock out clients"


def client_problems(member: MemberPorts, own: OwnTls, now: float) -> Iterator[RestartProblem]:
    if not member.target.endpoint.startswith("https:"):
        return
    if member.client.alert == INTERNAL_ERROR and not member.client.chain:
        yield cannot_load(member, "client")
        return
    tls, presented = member.run.tls.get("client"), chains.parsed_chain(member.client.chain)
    faults = [*_of_server(member, tls, presented, own, now)]
    faults += _of_clients(member, tls, own, now) if tls else ()
    yield from (fault.problem(member.id, member.label) for fault in faults)


def _of_server(
    member: MemberPorts, tls: NextTls | None, presented: Chain, own: OwnTls, now: float
) -> Iterator[StartFault]:
    if not (chain := tls.chain if tls else presented):
        return
    name = tls.cert_file if tls else "the certificate of its client port"
    certificate = described(chain)
    if own.roots and not chains.is_trusted(chain, own.roots, now):
        yield StartFault(
            "certificate",
            f"{name} is from the authority '{certificate.issuer}', which --cacert lacks",
            "Add that authority to the CA files of all clients, or put the previous certificate"
            " back.",
            _LOCKS_OUT,
        )
    elif presented and chain[0] != presented[0]:  # other detectors check the one in use
        urls = (member.target.endpoint, *member.target.member.client_urls)
        served = tuple(url for url in urls if not missing_hosts(described(presented), (url,)))
        if fault := certificate_fault(certificate, tuple(dict.fromkeys(served)), now):
            repair = f"Issue {name} again, with the hosts of its client URLs."
            yield StartFault("certificate", f"{name} {fault}", repair, _LOCKS_OUT)


def _of_clients(member: MemberPorts, tls: NextTls, own: OwnTls, now: float) -> Iterator[StartFault]:
    """With a CA file, etcd requires a certificate even without --client-cert-auth."""
    if tls.roots is None:
        return
    if not own.chain:
        if member.client.chain and not member.client.authorities:
            yield StartFault(
                "certificate",
                f"with {tls.ca_file} it requires a client certificate, and etcdscope has none",
                "First give every client a certificate, and etcdscope too with --cert and --key.",
                _LOCKS_OUT,
            )
    elif not chains.is_trusted(own.chain, tls.roots, now):
        yield StartFault(
            "certificate",
            f"{tls.ca_file} lacks the authority '{described(own.chain).issuer}' of --cert",
            f"Keep that authority in {tls.ca_file} until all clients have new certificates.",
            _LOCKS_OUT,
        )
    elif reason := refusal_of(tls, own.chain):
        repair = "Change that setting, or first give the clients other certificates."
        yield StartFault("certificate", reason, repair, _LOCKS_OUT)
