"""Detects expiring or mismatched certificates, and access without TLS or authentication."""

from collections.abc import Iterator
from functools import lru_cache
from math import inf

from etcdscope.core.detect.causality import (
    KUBERNETES,
    LINKS,
    UNLIMITED_SECONDS,
    on_any_subject,
    on_member_or_its_links,
    on_same_subject,
)
from etcdscope.core.detect.detector import SLOW_PERIOD_SECONDS, Advice, detector
from etcdscope.core.detect.facts.peer_certificates import (
    dials_with_peer_certificate,
    missing_hosts,
    missing_usage,
    peer_certificate,
    peers_that_shut_out,
    presented_to_peers,
)
from etcdscope.model.cluster import SERVER_AUTH, Certificate, Member
from etcdscope.model.finding import CLUSTER, SELF, Evidence, Finding, Limits, Severity, Subject
from etcdscope.model.incident import Step
from etcdscope.model.knowledge.certificates import CRITICAL_SHARE, WARNING_SHARE, notice_seconds
from etcdscope.model.reading import Failure
from etcdscope.model.remedy import RENEW_CERTIFICATES, RESTART_AFTER_RENEWAL, restart_each
from etcdscope.model.signal import AUTH_ON, CERTIFICATE, CERTIFICATE_END, MEMBER_LIST
from etcdscope.model.source import SourceName
from etcdscope.model.text.addresses import host_of, is_loopback
from etcdscope.model.text.formatting import join_with_and, rough_duration
from etcdscope.model.timeseries.window import Window

# Handshake failures in which one side does not accept the other's certificate.
CERTIFICATE_FAILURES = frozenset({Failure.TLS_UNTRUSTED, Failure.TLS_REJECTED})
# A failed handshake is retried at once, and a second failure rules out a transient error.
MIN_HANDSHAKE_FAILURES = 2
# Missing TLS or authentication is a long-standing condition, so it is not reported at startup.
INSECURE_REPORT_DELAY_SECONDS = 900.0
PORT_DESCRIPTIONS = {
    "client": "on its client port",
    "peer": "on its peer port",
    "ours": "of etcdscope",
}
# How the client begins its error about its own certificate.
_OWN_FILE = "etcdscope's certificate "
_OWN_CERTIFICATE = Advice(
    "With an expired certificate etcdscope cannot reconnect to etcd, so faults go unreported.",
    (
        Step("Issue a new client certificate and key from the authority that etcd trusts."),
        Step(
            "Replace the files of --cert and --key; in Kubernetes, the Secret that holds them."
            " etcdscope reads them again by itself, and no member needs a restart."
        ),
    ),
)


def _show_certificate(port: str, fields: str) -> str:
    address = f"{{{port}_address}}"
    return f"openssl s_client -connect {address} </dev/null | openssl x509 -noout {fields}"


def _port_variant(port: str) -> str:
    return port if port == "peer" else ""


def _renewal_steps(port: str) -> tuple[Step, ...]:
    check = Step("Check the dates.", _show_certificate(port, "-dates"))
    return RENEW_CERTIFICATES, RESTART_AFTER_RENEWAL, check


def _reissue_steps(port: str) -> tuple[Step, ...]:
    fields = "-issuer -ext subjectAltName,extendedKeyUsage"
    return (
        Step("Check the names and the issuer.", _show_certificate(port, fields)),
        Step(
            "Issue a new certificate from the authority that the other members trust, with all"
            " names and addresses, for server and client authentication."
        ),
        Step("To change the authority, distribute the new one before using its certificates."),
    )


def _notice_times(window: Window, limits: Limits) -> Iterator[float]:
    """Yield when each certificate becomes a warning. From then on the detector always runs."""
    for member, port, expires_at in _expiry_times(window):
        life = _life_seconds(window, member, port)
        yield expires_at - notice_seconds(life, limits["warning_days"], limits["warning_share"])


@detector(
    "certificate-expiring",
    period=SLOW_PERIOD_SECONDS,
    deadlines=_notice_times,
    # A month leaves time for a change window, three days do not.
    limits={
        "warning_days": 30.0,
        "critical_days": 3.0,
        "warning_share": WARNING_SHARE,
        "critical_share": CRITICAL_SHARE,
    },
    closes_after=1.0,
    one_incident_per_cluster=True,
    advice_by_subject={SELF.kind: _OWN_CERTIFICATE},
    kubernetes="certificates",
    impact="Once it expires, new connections fail, so a restart isolates the member.",
    runbook=_renewal_steps("client"),
    runbook_variants={"peer": _renewal_steps("peer")},
)
def certificate_expiring(window: Window, limits: Limits) -> Iterator[Finding]:
    """A certificate expires soon.

    Signal:  NotAfter of the certificates on ports 2379 and 2380, and of etcdscope's own. One
             that was issued for less than 150 days must also be down to that share of its life.
    Source:  etcdscope's TLS handshakes.
    Means:   Once it has expired, a restart isolates the member or locks out its clients. If only
             etcdscope's own expires, replace that one and restart no member.
    Next:    After that, certificate-expired reports it.
    """

    def horizon(member: str, port: str, severity: str) -> float:
        life = _life_seconds(window, member, port)
        days, share = limits[f"{severity}_days"], limits[f"{severity}_share"]
        return window.now + notice_seconds(life, days, share)

    due = [
        (member, port, expires_at)
        for member, port, expires_at in _expiry_times(window)
        if window.now < expires_at <= horizon(member, port, "warning")
    ]
    critical = [expiry for expiry in due if expiry[2] <= horizon(expiry[0], expiry[1], "critical")]
    # A member has one finding, which is about its most urgent certificate.
    most_urgent: dict[str, _Expiry] = {}
    only_ours_is_critical = [port for _, port, _ in critical] == ["ours"]
    for expiry in _to_report(critical) + ([] if only_ours_is_critical else _to_report(due)):
        most_urgent.setdefault(expiry[0], expiry)
    for member, port, expires_at in most_urgent.values():
        until = horizon(member, port, "warning")
        is_critical = (member, port, expires_at) in critical
        yield Finding(
            _owner(window, member, port),
            Severity.CRITICAL if is_critical else Severity.WARNING,
            f"The certificate {_describe_owner(window, member, port)} expires in"
            f" {rough_duration(expires_at - window.now)}"
            + _other_expiring_suffix(window, member, port, due),
            (
                window.evidence(
                    member, CERTIFICATE_END, expires_at, name=f"certificate_end_{port}", limit=until
                ),
            ),
            confidence=1.0,
            names_others=True,
            variant=_port_variant(port),
        )


@detector(
    "certificate-expired",
    deadlines=lambda window, _: (at for _, _, at in _expiry_times(window)),
    closes_after=1.0,
    one_incident_per_cluster=True,
    explains=(
        on_any_subject(*KUBERNETES, within=60),
        on_same_subject("certificate-mismatched"),
        on_same_subject("certificate-expiring", before=UNLIMITED_SECONDS),
    ),
    advice_by_subject={SELF.kind: _OWN_CERTIFICATE},
    kubernetes="certificates",
    impact="New connections can fail, so the next restart isolates the member.",
    runbook=(RENEW_CERTIFICATES, RESTART_AFTER_RENEWAL),
)
def certificate_expired(window: Window, limits: Limits) -> Iterator[Finding]:
    """A certificate has expired.

    Signal:  NotAfter of the certificate, or a handshake that fails because of it.
    Source:  etcdscope's TLS handshakes.
    Means:   Open connections go on; new ones fail. If only etcdscope's own has expired, replace
             that one and restart no member.
    """
    reported = set()
    due = [expiry for expiry in _expiry_times(window) if 0.0 < expiry[2] <= window.now]
    for member, port, expires_at in _to_report(due):
        reported.add(member)
        yield Finding(
            _owner(window, member, port),
            Severity.CRITICAL,
            _expired_file(window, member, port)
            or f"The certificate {_describe_owner(window, member, port)} expired"
            f" {rough_duration(max(window.now - expires_at, 1.0))} ago"
            f"{_other_expiring_suffix(window, member, port, due)}",
            (window.evidence(member, CERTIFICATE_END, expires_at, name=f"certificate_end_{port}"),),
            confidence=1.0,
            names_others=True,
        )
    if _own_has_expired(window):
        return  # which explains every failing handshake
    for target in window.targets.values():
        expired = target.failure is Failure.TLS_EXPIRED and target.source is SourceName.STATUS
        if expired and target.detail.startswith(_OWN_FILE):  # before the certificate was polled
            yield Finding(SELF, Severity.CRITICAL, target.detail.removesuffix("."), confidence=1.0)
            return
        if expired and reported.isdisjoint((target.member, target.endpoint)):
            reported.add(target.member)
            yield Finding(
                Subject.member(target.member)
                if target.member
                else Subject.endpoint(target.endpoint),
                Severity.CRITICAL,
                f"The TLS handshake with {target.endpoint} fails: {target.detail.rstrip('.')}",
                confidence=0.9,
            )


_Expiry = tuple[str, str, float]  # member, port and time


def _expiry_times(window: Window) -> Iterator[_Expiry]:
    """An agent that starts with an expired certificate knows only endpoints, and no member."""
    locked_out = (
        url
        for _, url in window.targets
        if (window.number(url, CERTIFICATE_END, "ours") or inf) <= window.now
    )
    agent_included = False
    for member in [m.id for m in window.members] or dict.fromkeys(locked_out):
        for port in window.keys(member, CERTIFICATE_END):
            expires_at = window.number(member, CERTIFICATE_END, port)
            if expires_at is not None and not (port == "ours" and agent_included):
                agent_included = agent_included or port == "ours"
                yield member, port, expires_at


def _life_seconds(window: Window, member: str, port: str) -> float:
    certificate = window.typed_value(member, CERTIFICATE, Certificate, port)
    return certificate.not_after - certificate.not_before if certificate else inf


def _to_report(due: list[_Expiry]) -> list[_Expiry]:
    """Return the expiries by time. Those of members come first, and name etcdscope's."""
    due = sorted(due, key=lambda e: e[2])
    return [expiry for expiry in due if expiry[1] != "ours"] or due


def _expired_file(window: Window, member: str, port: str) -> str:
    """Return the client's own error for a locked-out agent, since that names the file."""
    status = window.targets.get((SourceName.STATUS, member))
    if port != "ours" or status is None or status.failure is not Failure.TLS_EXPIRED:
        return ""
    return status.detail.removesuffix(".")


def _own_has_expired(window: Window) -> bool:
    return any(port == "ours" and at <= window.now for _, port, at in _expiry_times(window))


def _owner(window: Window, member: str, port: str) -> Subject:
    if port == "ours":
        return SELF
    return Subject.member(member) if window.member(member) else Subject.endpoint(member)


def _other_expiring_suffix(window: Window, member: str, port: str, due: list[_Expiry]) -> str:
    """Return a summary suffix that lists the other owners of certificates that are due.

    The certificates of a cluster are usually issued on the same day.
    """

    def owner(member: str, port: str) -> str:
        return "etcdscope" if port == "ours" else window.label(member)

    owners = {owner(m, p) for m, p, _ in due}
    others = sorted(owners - {owner(member, port)}, key=lambda entry: (entry != "etcdscope", entry))
    return f"; also renew those of {join_with_and(others)}" if others else ""


def _describe_owner(window: Window, member: str, port: str) -> str:
    return (
        PORT_DESCRIPTIONS["ours"]
        if port == "ours"
        else f"of {window.label(member)} {PORT_DESCRIPTIONS.get(port, port)}"
    )


# --- certificates that do not match --------------------------------------------------------------


@detector(
    "certificate-mismatched",
    opens_after=1.0,
    closes_after=2.0,
    explains=(
        on_any_subject("quorum-margin-zero"),
        on_any_subject(*KUBERNETES, within=60),
        on_same_subject("member-down", "member-frozen", "member-isolated", "member-unreachable"),
        on_member_or_its_links(*LINKS),
    ),
    kubernetes="certificates",
    impact="Connections of clients or peers to this member can fail, at the latest when they"
    " reconnect.",
    runbook=_reissue_steps("client"),
    runbook_variants={"peer": _reissue_steps("peer")},
)
def certificate_mismatched(window: Window, limits: Limits) -> Iterator[Finding]:
    """A member's certificate does not match its address or its use, or is of another authority.

    Signal:  the names in the certificate compared with the URLs that the member advertises;
             handshakes that fail with this member alone; its issuer compared with the others'; the
             extended key usage of its peer certificate, which needs serverAuth and clientAuth.
    Source:  etcdscope's TLS handshakes on 2379 and 2380; Cluster.MemberList.
    Means:   The address changed, the certificate has a wrong profile, or not all members trust its
             authority.
    Not:     a wrong --cacert or --cert of etcdscope, with which handshakes fail on every member.
    """
    for member in window.members:
        problems = [
            *_check_handshake(window, member),
            *_check_names(window, member, "peer", member.peer_urls),
            *_check_names(window, member, "client", member.client_urls),
            *_check_issuer(window, member),
            *_check_usage(window, member),
        ]
        if problems:
            port, problem, evidence = problems[0]
            yield Finding(
                Subject.member(member.id),
                Severity.WARNING,
                f"{member.label} {problem}",
                (*evidence, *(e for *_, more in problems[1:] for e in more)),
                confidence=0.93,
                variant=_port_variant(port),
            )


_Problem = tuple[
    str, str, tuple[Evidence, ...]
]  # the port, a clause about the member, the evidence


def _check_handshake(window: Window, member: Member) -> Iterator[_Problem]:
    """Yield a failing handshake with this member, if handshakes with another one succeed."""
    target = window.targets_of(member.id).get(SourceName.STATUS)
    if (
        target is None
        or target.failure not in CERTIFICATE_FAILURES
        or target.failures < MIN_HANDSHAKE_FAILURES
    ):
        return
    accepting = [
        m.id for m in window.members if m.id != member.id and _handshake_succeeds(window, m)
    ]
    if not accepting or (target.failure is Failure.TLS_REJECTED and _own_has_expired(window)):
        return  # etcdscope's own certificate or authority may be wrong
    others = window.labels(accepting)
    problem = (
        f"presents an untrusted certificate on its client port, unlike {others}"
        if target.failure is Failure.TLS_UNTRUSTED
        else f"rejects etcdscope's certificate, unlike {others}: it trusts another authority"
    )
    handshake = Evidence(
        "handshake",
        str(target.failure),
        source="TLS handshake",
        member=member.id,
        says=target.detail,
    )
    yield "client", problem, (handshake,)


def _handshake_succeeds(window: Window, member: Member) -> bool:
    target = window.targets_of(member.id).get(SourceName.STATUS)
    return target is not None and target.failure is None and target.endpoint.startswith("https")


def _check_names(
    window: Window, member: Member, port: str, urls: tuple[str, ...]
) -> Iterator[_Problem]:
    certificate = window.typed_value(member.id, CERTIFICATE, Certificate, port)
    if certificate is None or certificate.self_signed:  # --auto-tls: etcd ignores the names
        return
    if not (missing := missing_hosts(certificate, urls)):
        return
    names = ", ".join(certificate.names) or "no name at all"
    problem = (
        f"presents a certificate {PORT_DESCRIPTIONS[port]} for {names}, not for"
        f" {', '.join(missing)}"
    )
    evidence = Evidence(
        f"certificate_names_{port}",
        names,
        source=CERTIFICATE.source,
        member=member.id,
        says=f"{', '.join(missing)} is missing",
    )
    yield port, problem, (evidence,)


def _check_usage(window: Window, member: Member) -> Iterator[_Problem]:
    if not (usage := missing_usage(window, member.id)):
        return
    certain = usage == SERVER_AUTH or dials_with_peer_certificate(window, member.id)
    effect = (
        "its peers cannot connect to it" if usage == SERVER_AUTH else "it cannot dial its peers"
    )
    problem = (
        f"presents a certificate {PORT_DESCRIPTIONS['peer']} without the key usage {usage}:"
        f" {effect} again{'' if certain else ', unless it has a --peer-client-cert-file'}"
    )
    evidence = Evidence(
        "certificate_usage_peer",
        usage,
        source=CERTIFICATE.source,
        member=member.id,
        says="missing from the extended key usage",
    )
    yield "peer", problem, (evidence,)


def _check_issuer(window: Window, member: Member) -> Iterator[_Problem]:
    if not (peers := peers_that_shut_out(window, member.id)):
        return
    own, theirs = peer_certificate(window, member.id), presented_to_peers(window, peers[0])
    assert own
    assert theirs
    problem = (
        f"presents a certificate {PORT_DESCRIPTIONS['peer']} issued by"
        f" '{own.issuer}', the others by '{theirs.issuer}'"
    )
    evidence = Evidence(
        "certificate_issuer_peer",
        own.issuer,
        source=CERTIFICATE.source,
        member=member.id,
        says=f"the others have {theirs.issuer}; {window.label(peers[0])} has lost this member",
    )
    yield "peer", problem, (evidence,)


# --- open access ---------------------------------------------------------------------------------


@detector(
    "tls-off",
    period=SLOW_PERIOD_SECONDS,
    needs=(MEMBER_LIST,),
    opens_after=INSECURE_REPORT_DELAY_SECONDS,
    closes_after=5.0,
    impact="Anybody on the network path can read and change all data, including Kubernetes"
    " Secrets.",
    runbook=(
        restart_each(
            "Give each member certificates for its client and peer ports, one member at a time."
        ),
        restart_each(
            "Then require client certificates: --client-cert-auth and --peer-client-cert-auth."
        ),
    ),
)
def tls_off(window: Window, limits: Limits) -> Iterator[Finding]:
    """Members talk over the network without encryption.

    Signal:  http:// in the URLs that members advertise, other than loopback.
    Source:  Cluster.MemberList.
    Means:   Info, reported once. A cluster whose traffic never leaves its host does not need TLS.
    Next:    auth-off reports whether anybody may write as well.
    """
    clients = {m.label for m in window.members if any(map(_is_unencrypted, m.client_urls))}
    peers = {m.label for m in window.members if any(map(_is_unencrypted, m.peer_urls))}
    if clients or peers:
        ports = " and ".join(
            kind for kind, members in (("clients", clients), ("peers", peers)) if members
        )
        yield Finding(
            CLUSTER,
            Severity.INFO,
            f"{join_with_and(sorted(clients | peers))} talk to {ports} without TLS",
            (Evidence("scheme", "http", source=MEMBER_LIST.source, says="in advertised URLs"),),
            confidence=1.0,
        )


@lru_cache(maxsize=4096)
def _is_unencrypted(url: str) -> bool:
    return url.startswith("http:") and not is_loopback(host_of(url))


@detector(
    "auth-off",
    period=SLOW_PERIOD_SECONDS,
    needs=(AUTH_ON,),
    opens_after=INSECURE_REPORT_DELAY_SECONDS,
    closes_after=5.0,
    impact="Anybody who reaches a client port can read, write and delete all data.",
    runbook=(
        restart_each("Require client certificates (--client-cert-auth), as Kubernetes does."),
        Step("Or create users and enable authentication.", "etcdctl auth enable"),
        Step("Until then, allow only the hosts that need it to reach the client ports."),
    ),
)
def auth_off(window: Window, limits: Limits) -> Iterator[Finding]:
    """etcd accepts reads and writes without authentication.

    Signal:  etcd answered a call that needs the root role, although etcdscope sent neither a user
             nor a certificate.
    Source:  Maintenance.HashKV.
    Means:   Info, reported once. A cluster that only its own host can reach is left out.
    Next:    tls-off reports whether the traffic is encrypted.
    """
    unprotected = [m for m in window.evaluable_members if window.number(m, AUTH_ON) == 0]
    hosts = [host_of(u) for m in window.members for u in m.client_urls]
    if unprotected and not all(map(is_loopback, hosts)):
        yield Finding(
            CLUSTER,
            Severity.INFO,
            "etcd accepts every request without user or certificate",
            (window.evidence(unprotected[0], AUTH_ON, 0.0, says="HashKV was answered"),),
            confidence=0.95,
        )
