"""Detects a running member that would not come back from a restart."""

from collections.abc import Iterator

from etcdscope.core.detect.causality import on_same_subject
from etcdscope.core.detect.detector import SLOW_PERIOD_SECONDS, detector
from etcdscope.core.detect.facts.restart import restart_outlook
from etcdscope.model.finding import Evidence, Finding, Limits, Severity, Subject
from etcdscope.model.incident import Step
from etcdscope.model.restart import REPAIR, RestartProblem
from etcdscope.model.signal import NEXT_START
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.window import Window


@detector(
    "restart-would-fail",
    period=SLOW_PERIOD_SECONDS,
    depends_on=(SourceName.NEXT_START,),
    closes_after=2.0,
    one_incident_per_cluster=True,
    # A member that its peers reject never opens its client port.
    explains=(on_same_subject("member-frozen", "member-isolated"),),
    impact="A running process and its open connections hide this until the next restart or reboot.",
    runbook=(
        Step("Do not restart {member} yet. {repair}"),
        Step(
            "Check that this warning is gone. Until then, leave the member running.",
            "etcdscope check --endpoints {endpoints}   # on the host of {member}",
        ),
    ),
)
def restart_would_fail(window: Window, limits: Limits) -> Iterator[Finding]:
    """A member would not come back from a restart, or would do damage then.

    Signal:  a dry run of its next start: the unit, static pod manifest, environment and
             configuration file as they are now, and the certificates and directories that they
             name; the authorities that the running members list in a new handshake.
    Source:  /proc and the member's files, if etcdscope runs on its host and may read them; new TLS
             connections to 2379 and 2380.
    Means:   Somebody has changed a file since the member started. etcd reads most of them only at
             its start, and does not check open connections again.
    Not:     a certificate that has expired, lacks a name, or keeps the member out already. These
             have their own detectors.
    """
    by_member: dict[str, list[RestartProblem]] = {}
    for member in window.members:
        for problem in restart_outlook(window, member).problems:
            if problem.certain and not problem.cause:
                by_member.setdefault(problem.member, []).append(problem)
    for member_id, problems in by_member.items():
        first, *others = dict.fromkeys(problems)
        source = NEXT_START.source
        yield Finding(
            Subject.member(member_id),
            Severity.WARNING,
            first.summary.removesuffix("."),
            (
                Evidence(REPAIR, first.repair, source=source, member=member_id),
                *(Evidence("also", one.summary, source=source, member=member_id) for one in others),
            ),
            confidence=0.95,
            latent=first.topic != "authority",
        )
