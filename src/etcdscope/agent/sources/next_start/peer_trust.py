"""Finds out whether a restarted member and its peers would accept each other's certificates.

etcd reads its own certificate for each connection, but its CA file only at the start. A running
member lists the authorities from that file in each handshake.
"""

from collections.abc import Iterator, Sequence

from msgspec import Struct

from etcdscope.agent.sources.certificates import parse
from etcdscope.agent.sources.next_start.launch import StartFault
from etcdscope.agent.sources.next_start.ports import MemberPorts, OwnTls
from etcdscope.agent.sources.next_start.tls_files import NextTls
from etcdscope.clients.etcd import chains
from etcdscope.clients.etcd.certificates import read_certificate
from etcdscope.clients.etcd.chains import Chain
from etcdscope.clients.etcd.handshake import INTERNAL_ERROR, UNKNOWN_CA
from etcdscope.core.detect.facts.peer_certificates import certificate_fault, matches_host
from etcdscope.model.cluster import CLIENT_AUTH, Certificate
from etcdscope.model.restart import RestartProblem
from etcdscope.model.text.formatting import join_with_and

_ALONE = "would not rejoin"


def described(chain: Chain) -> Certificate:
    return parse(read_certificate(chains.der_of(chain[0])))


class PeerTrust(Struct, frozen=True):
    members: Sequence[MemberPorts]
    own: OwnTls
    now: float

    def problems(self, member: MemberPorts) -> Iterator[RestartProblem]:
        """A member that returns must connect to whichever voter leads by then."""
        if not member.target.has_peers:
            return
        voters = self._voters_beside(member)
        for one in (member, *voters):
            yield from _without_certificate(one)
        tls = member.run.tls.get("peer")
        presented = chains.parsed_chain(member.peer.chain)
        faults = [*self._of_own_certificate(member, tls)] if tls else []
        yield from (fault.problem(member.id, member.label) for fault in faults)
        own = (tls.chain, tls.dials_with) if tls else (presented,)
        if distrusted := next(filter(None, (self._distrusted(member, one) for one in own)), None):
            yield distrusted
        elif tls and not faults:
            yield from self._of_dialing(member, tls)
        for voter in voters:
            if chain := chains.parsed_chain(voter.peer.chain):
                yield from self._of_voter(member, tls, voter, chain)

    def _voters_beside(self, member: MemberPorts) -> list[MemberPorts]:
        return [m for m in self.members if m is not member and not m.target.member.is_learner]

    def _of_own_certificate(self, member: MemberPorts, tls: NextTls) -> Iterator[StartFault]:
        """A certificate that the member presents already is checked by other detectors."""
        if not tls.chain:
            if any(voter.peer.authorities for voter in self._voters_beside(member)):
                reason = "it would sign its own peer certificate, which its peers do not trust"
                yield StartFault("certificate", reason, "Set its peer certificate again.", _ALONE)
        elif (chains.der_of(tls.chain[0]),) != member.peer.chain[:1]:
            urls = member.target.member.peer_urls
            if fault := certificate_fault(described(tls.chain), urls, self.now):
                repair = f"Issue {tls.cert_file} again, with the host of its peer URL."
                yield StartFault("certificate", f"{tls.cert_file} {fault}", repair, _ALONE)

    def _distrusted(self, member: MemberPorts, chain: Chain) -> RestartProblem | None:
        voters = self._voters_beside(member) if chain else ()
        if not (refusing := sorted(m.label for m in voters if self._refuses(m, member, chain))):
            return None
        names, issuer = join_with_and(refusing), described(chain).issuer
        return RestartProblem(
            member.id,
            "authority",
            f"{member.label} {_ALONE}: its peer certificate is from the authority '{issuer}',"
            f" which {names} did not trust at {'their' if refusing[1:] else 'its'} last start.",
            f"Give {member.label} a certificate from the previous authority again, which needs no"
            f" restart. To change the authority, first add it to the CA file of {names}, and"
            " restart one member at a time.",
        )

    def _refuses(self, voter: MemberPorts, member: MemberPorts, chain: Chain) -> bool:
        """A real attempt with the chain counts for more than the list of authorities."""
        tls, answer = member.run.tls.get("peer"), member.dialed[voter.id]
        if tls and tls.dials_with == chain and (answer.accepted or answer.alert == UNKNOWN_CA):
            return not answer.accepted
        return self._accepts(voter, chain) is False

    def _accepts(self, verifier: MemberPorts, chain: Chain) -> bool | None:
        """Return whether the running member has the authority of the chain; None if unknown."""
        listed = verifier.peer.authorities
        anchors = [one for one in chain if one.issuer.public_bytes() in listed]
        if not anchors:  # a certificate itself may be trusted instead of its signer
            is_listed = any(one.subject.public_bytes() in listed for one in chain)
            return None if is_listed or not listed else False
        # A new authority often has the name of the old one. Our own certificate tells them apart.
        ours = next((one for one in self.own.chain if one.issuer == anchors[0].issuer), None)
        if ours is None or (is_same := self._same_signer([ours], anchors)) is None:
            return None
        if is_same:
            return verifier.peer.accepted or (False if verifier.peer.alert == UNKNOWN_CA else None)
        is_only_one = listed.count(ours.issuer.public_bytes()) == len(anchors) == 1
        return False if is_only_one and verifier.peer.accepted else None

    def _same_signer(self, first: Chain, second: Chain) -> bool | None:
        one, other = first[0], second[0]
        for root in self.own.roots:
            if any(signed := [chains.is_signed_by(each, root) for each in (one, other)]):
                return all(signed)
        ids = chains.signer_id(one), chains.signer_id(other)
        return None if None in ids else ids[0] == ids[1]

    def _of_dialing(self, member: MemberPorts, tls: NextTls) -> Iterator[RestartProblem]:
        answers = {m.label: member.dialed[m.id] for m in self._voters_beside(member)}
        refusing = [
            label
            for label, one in answers.items()
            if one.alert not in (0, INTERNAL_ERROR) or one.dropped
        ]
        if not refusing:
            return
        if not any(answers[label].chain for label in refusing):
            reason, repair = "they have no TLS version in common", "Allow TLS 1.2 on this member."
        elif CLIENT_AUTH in described(tls.dials_with).lacks:
            reason = f"its certificate lacks the key usage {CLIENT_AUTH}"
            repair = f"Issue {tls.cert_file} again, for server and client authentication."
        else:
            reason = f"its certificate '{described(tls.dials_with).subject}' is refused there"
            repair = (
                f"Issue {tls.cert_file} again, with the address from which it dials and a name that"
                " --peer-cert-allowed-cn permits. The log of those members has their reason."
            )
        effect = f"would be rejected by {join_with_and(sorted(refusing))}"
        yield StartFault("certificate", reason, repair, effect).problem(member.id, member.label)

    def _of_voter(
        self, member: MemberPorts, tls: NextTls | None, voter: MemberPorts, chain: Chain
    ) -> Iterator[RestartProblem]:
        """Yield why the member would not accept a voter's certificate."""
        if tls is None:
            fault = self._doubt(member, voter, chain)
        elif tls.chain and not _verifies(tls, member, chain, self.now):
            fault = StartFault(
                "authority",
                f"{tls.ca_file or 'it has no CA file, so it'} lacks the authority"
                f" '{described(chain).issuer}' of the peer certificate of {voter.label}",
                f"Add that authority to {tls.ca_file or 'a --peer-trusted-ca-file'}.",
                _ALONE,
            )
        else:
            fault = _restriction(tls, voter, chain)
        if fault is None:
            return
        is_outlier = all(self._accepts(m, chain) is False for m in self._voters_beside(voter))
        theirs = self._distrusted(voter, chain) if is_outlier else None
        yield theirs or fault.problem(member.id, member.label)

    def _doubt(self, member: MemberPorts, voter: MemberPorts, chain: Chain) -> StartFault | None:
        """Only the running member can be asked, and its CA file may have changed since."""
        accepts, own = self._accepts(member, chain), chains.parsed_chain(member.peer.chain)
        name = chain[0].issuer.public_bytes()
        has_one_for_two = (
            own
            and own[0].issuer == chain[0].issuer
            and member.peer.authorities.count(name) == voter.peer.authorities.count(name) == 1
            and self._same_signer(own, chain) is False
        )
        if accepts or (accepts is None and not has_one_for_two):
            return None
        return StartFault(
            "authority",
            f"it has started without the authority of its own peer certificate or of that of"
            f" {voter.label}"
            if accepts is None
            else f"it has started without the authority '{described(chain).issuer}' of the peer"
            f" certificate of {voter.label}",
            f"Run this as root on the host of {member.label}, to see if its CA file has it by now.",
            "may not rejoin",
            certain=False,
        )


def _without_certificate(member: MemberPorts) -> Iterator[RestartProblem]:
    """Go sends an internal error if it cannot load its certificate, and etcd would exit then."""
    if member.peer.alert == INTERNAL_ERROR and not member.peer.chain:
        yield cannot_load(member, "peer")


def cannot_load(member: MemberPorts, port: str) -> RestartProblem:
    fault = next((one for one in member.run.faults if one.topic == "certificate"), None)
    general = StartFault(
        "certificate",
        f"it cannot load the certificate or the key of its {port} port, so new connections fail",
        f"Install a {port} certificate and the key that belongs to it on {member.label}, readable"
        " for etcd. That needs no restart.",
    )
    return (fault or general).problem(member.id, member.label)


def _verifies(tls: NextTls, member: MemberPorts, chain: Chain, now: float) -> bool:
    """Without a CA file etcd trusts the system's authorities, which matters only if that is new."""
    if tls.roots is None:
        return not member.peer.authorities
    return chains.is_trusted(chain, tls.roots, now)


def _restriction(tls: NextTls, voter: MemberPorts, chain: Chain) -> StartFault | None:
    if CLIENT_AUTH in described(chain).lacks or not (reason := refusal_of(tls, chain)):
        return None  # with that usage missing, the voter dials with another certificate
    repair = f"Change that setting, or the peer certificate of {voter.label}."
    return StartFault("certificate", reason, repair, f"would reject {voter.label}")


def refusal_of(tls: NextTls, chain: Chain) -> str:
    """Return why a port would refuse a certificate of an authority that it trusts, if it would."""
    certificate = described(chain)
    if tls.allowed_names and certificate.subject not in tls.allowed_names:
        return f"its allowed common names do not include '{certificate.subject}'"
    if tls.allowed_hosts and not any(matches_host(h, certificate.names) for h in tls.allowed_hosts):
        return f"the certificate '{certificate.subject}' has none of its allowed host names"
    if any(one.serial_number in tls.revoked for one in chain):
        return f"its revocation list has the certificate '{certificate.subject}'"
    return ""
