"""Detects problems of the client certificate with which an API server connects to etcd."""

from collections.abc import Iterator
from math import inf

from etcdscope.core.detect.causality import KUBERNETES, UNLIMITED_SECONDS, on_any_subject
from etcdscope.core.detect.detector import detector
from etcdscope.core.detect.facts import logs
from etcdscope.core.detect.facts.apiserver_storage import (
    RejectedCertificate,
    certificate_rejections,
    lacks_etcd,
)
from etcdscope.core.detect.facts.apiservers import any_apiserver_ready, apiserver_subject
from etcdscope.core.detect.facts.kubernetes_use import may_serve_kubernetes
from etcdscope.core.detect.facts.nodes import apiservers, nodes
from etcdscope.model.cluster import Certificate
from etcdscope.model.finding import BlindSpot, Evidence, Finding, Limits, Severity, Subject
from etcdscope.model.incident import Step
from etcdscope.model.knowledge.certificates import CRITICAL_SHARE, WARNING_SHARE, notice_seconds
from etcdscope.model.reading import TargetHealth
from etcdscope.model.signal import CERTIFICATE_END
from etcdscope.model.signal_kubernetes import APISERVER_CERTIFICATE, CERTIFICATE_PREFIX
from etcdscope.model.source import SourceName
from etcdscope.model.text.formatting import rough_duration
from etcdscope.model.timeseries.window import Window

_RUNBOOK = (
    Step(
        "On every control-plane node, check the certificate in the API server's --etcd-certfile.",
        "kubeadm certs check-expiration",
    ),
    Step(
        "Renew it on the node of API server {node}, with the authority that etcd trusts. The API"
        " server reads the file again for each new connection.",
        "kubeadm certs renew apiserver-etcd-client",
    ),
)


@detector(
    "apiserver-certificate-expiring",
    # The same notice as for the certificates of the members.
    limits={"warning_days": 30.0, "critical_days": 3.0},
    closes_after=1.0,
    impact="Once it has expired, the API server loses etcd at the next restart of either.",
    runbook=_RUNBOOK,
)
def apiserver_certificate_expiring(window: Window, limits: Limits) -> Iterator[Finding | BlindSpot]:
    """The client certificate with which an API server connects to etcd expires soon.

    Signal:  NotAfter of the file in --etcd-certfile. A certificate that was issued for less than
             150 days must also be down to a fifth of its life.
    Source:  the files of the control-plane node on which etcdscope runs.
    Means:   etcd checks it only for new connections, so the outage may come weeks after that date.
    Next:    After that date, apiserver-certificate-invalid reports it.
    """
    for subject, poll in _polls(window):
        if poll.failure:
            yield BlindSpot(poll.source, subject, poll.detail, "check that file, as root")
    for subject, file, certificate in _certificates(window):
        left = certificate.not_after - window.now
        life = certificate.not_after - certificate.not_before
        if 0 < left <= notice_seconds(life, limits["warning_days"], WARNING_SHARE):
            is_urgent = left <= notice_seconds(life, limits["critical_days"], CRITICAL_SHARE)
            yield Finding(
                subject,
                Severity.CRITICAL if is_urgent else Severity.WARNING,
                f"The etcd client certificate of API server {subject.name} expires in"
                f" {rough_duration(left)}",
                (_expiry_evidence(window, file, certificate),),
                confidence=1.0,
            )


@detector(
    "apiserver-certificate-invalid",
    deadlines=lambda window, _: (one.not_after for _, _, one in _certificates(window)),
    closes_after=20.0,
    one_incident_per_cluster=True,
    explains=(
        on_any_subject(*KUBERNETES, before=UNLIMITED_SECONDS, within=60),
        on_any_subject("apiserver-certificate-expiring", before=UNLIMITED_SECONDS),
    ),
    impact="The API server cannot open a connection to etcd. Those that are open go on, so restart"
    " neither it nor etcd before the certificate is renewed.",
    runbook=_RUNBOOK,
)
def apiserver_certificate_invalid(window: Window, limits: Limits) -> Iterator[Finding]:
    """An API server's client certificate for etcd has expired, or etcd rejects it.

    Signal:  NotAfter of the file in --etcd-certfile; or the API server fails its etcd check, while
             a member rejects the certificate of connections from its host.
    Source:  the files of the control-plane node on which etcdscope runs; API server /readyz and
             etcd's log.
    Means:   The certificate was not renewed, or comes from an authority that etcd does not trust.
    Not:     rejections while the API server is ready. Those are about another client.
    """
    findings = {
        (subject := apiserver_subject(window, endpoint)): _rejected(window, subject, rejection)
        for endpoint in apiservers(window)
        for rejection in certificate_rejections(window, endpoint)
    }
    locked_out = {apiserver_subject(window, e) for e in apiservers(window) if lacks_etcd(window, e)}
    for subject, file, certificate in _certificates(window):
        if (age := window.now - certificate.not_after) >= 0:
            findings[subject] = Finding(
                subject,
                Severity.CRITICAL,
                f"The etcd client certificate of API server {subject.name} expired"
                f" {rough_duration(max(age, 1.0))} ago"
                + (", and it cannot use etcd" if subject in locked_out else ""),
                (_expiry_evidence(window, file, certificate),),
                confidence=1.0,
            )
    yield from findings.values()


def _rejected(window: Window, subject: Subject, rejection: RejectedCertificate) -> Finding:
    reason = "expired or not yet valid" if "expired" in rejection.event.error else "untrusted"
    return Finding(
        subject,
        Severity.WARNING if any_apiserver_ready(window) else Severity.CRITICAL,
        f"API server {subject.name} cannot use etcd: {logs.writer_label(window, rejection.writer)}"
        f" rejects its client certificate as {reason}",
        (logs.event_evidence(window, rejection.writer, rejection.event),),
        confidence=0.9,
    )


def _polls(window: Window) -> Iterator[tuple[Subject, TargetHealth]]:
    """Yield the poll of the local file, with the API server under the name of its node."""
    for (source, endpoint), poll in window.targets.items():
        if source is SourceName.APISERVER_CERTIFICATE and may_serve_kubernetes(window):
            host, known = endpoint.removeprefix(CERTIFICATE_PREFIX), nodes(window)
            names = (
                node.name for node in (known.servers if known else ()) if host in node.addresses
            )
            yield Subject("apiserver", next(names, host)), poll


def _certificates(window: Window) -> Iterator[tuple[Subject, str, Certificate]]:
    for subject, poll in _polls(window):
        for file in window.keys(poll.endpoint, APISERVER_CERTIFICATE):
            point = window.last(poll.endpoint, APISERVER_CERTIFICATE, file, within=inf)
            if point and isinstance(point.value, Certificate):
                yield subject, file, point.value


def _expiry_evidence(window: Window, file: str, certificate: Certificate) -> Evidence:
    return window.evidence("", CERTIFICATE_END, certificate.not_after, says=file)
