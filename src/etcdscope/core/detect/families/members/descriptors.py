"""Detects members that are running out of file descriptors."""

from collections.abc import Iterator

from msgspec import Struct

from etcdscope.core.detect.causality import LOSS, on_any_subject, on_same_subject
from etcdscope.core.detect.detector import detector
from etcdscope.core.detect.facts import logs
from etcdscope.core.detect.facts.shortage import unnamed_processes
from etcdscope.model.finding import Evidence, Finding, Limits, Severity, Subject
from etcdscope.model.incident import Step
from etcdscope.model.knowledge import thresholds
from etcdscope.model.knowledge.behaviours import RESERVED_DESCRIPTORS
from etcdscope.model.remedy import restart
from etcdscope.model.signal import FDS_LIMIT, FDS_USED, PROC_FDS, PROC_FDS_LIMIT, Signal
from etcdscope.model.source import SourceName
from etcdscope.model.text.formatting import host
from etcdscope.model.timeseries.window import Window

# etcd limits client connections to the descriptor limit minus this reserve for peers and files.
# It uses a few dozen of the reserved descriptors.
_RESERVE = RESERVED_DESCRIPTORS.constant
# A limit this low was set after etcd started, so the reserve does not apply and a ratio is used.
LOW_LIMIT_DESCRIPTORS = 1000
LOW_LIMIT_FULL_RATIO = 0.95


class DescriptorUsage(Struct, frozen=True):
    """Open descriptors of a process, their limit, and the signal that reports them."""

    used: float
    limit: float
    signal: Signal

    @property
    def is_exhausted(self) -> bool:
        """Return whether etcd accepts no further client."""
        is_low = self.limit < LOW_LIMIT_DESCRIPTORS
        return self.used >= (LOW_LIMIT_FULL_RATIO * self.limit if is_low else self.limit - _RESERVE)


@detector(
    "file-descriptors-exhausted",
    depends_on=(SourceName.METRICS, SourceName.HOST),
    needs=(FDS_USED,),
    # etcd's own log warns at 80 % (monitorFileDescriptor in server/etcdserver/metrics.go), but
    # checks only every ten minutes.
    limits={"share": thresholds.DESCRIPTORS_NEAR_SHARE},
    hysteresis={"share": 0.9},
    closes_after=4.0,
    one_incident_per_cluster=True,
    # etcd exits with "failed to purge snap file" when purgeFile (server/etcdserver/server.go),
    # which runs every 30 s, gets no descriptor.
    explains=(
        on_any_subject(*LOSS, within=15),
        on_same_subject("member-down", "member-frozen", "member-unreachable", within=15),
    ),
    kubernetes="one API server",
    impact="New clients may be unable to connect. With none left, etcd cannot open its own files"
    " and exits within half a minute.",
    runbook=(
        Step(
            "Count the connections of each client.",
            "ss -Htn state established '( sport = :{client_port} )' | awk '{{print $4}}' |"
            " sed 's/:[0-9]*$//' | sort | uniq -c | sort -rn | head   # on the host of {member}",
        ),
        Step("Fix or restart the client that leaks connections."),
        restart("Raise LimitNOFILE of etcd's service, and restart etcd."),
    ),
)
def file_descriptors_exhausted(window: Window, limits: Limits) -> Iterator[Finding]:
    """The member has almost no free file descriptors left.

    Signal:  open descriptors compared with their limit. When 150 are left, etcd accepts no further
             client.
    Source:  process_open_fds, process_max_fds; /proc/PID/fd on a monitored host, since a process
             without free descriptors cannot count its own; the log of a member that has exited.
    Means:   A client leaks connections, there are very many clients, or the limit is too low.
    """
    for member in window.members:
        fatal = logs.last_exit_event(window, member.id)
        if fatal and "too many open files" in fatal.error:
            yield Finding(
                Subject.member(member.id),
                Severity.WARNING if len(window.voters) > 1 else Severity.CRITICAL,
                f"{member.label} exited because it ran out of file descriptors",
                (logs.event_evidence(window, member.id, fatal),),
                confidence=0.97,
            )
            continue
        yield from _check_usage(window, Subject.member(member.id), member.label, limits)
    # A process that accepts no client cannot say which member it is, but its host shows it.
    for url in unnamed_processes(window):
        yield from _check_usage(window, Subject.endpoint(url), f"etcd at {host(url)}", limits)


def _check_usage(window: Window, subject: Subject, label: str, limits: Limits) -> Iterator[Finding]:
    fds = _descriptor_usage(window, subject.name)
    if fds is None or (used_ratio := fds.used / fds.limit) < limits["share"]:
        return
    free, source = max(fds.limit - fds.used, 0.0), fds.signal.source
    member = subject.name if subject.kind == "member" else ""
    yield Finding(
        subject,
        Severity.CRITICAL if fds.is_exhausted else Severity.WARNING,
        f"{label} {'accepts no new clients' if fds.is_exhausted else 'runs out of descriptors'}:"
        f" {fds.used:.0f} of its {fds.limit:.0f} file descriptors are open",
        (
            window.evidence(
                member, fds.signal, fds.used, limit=fds.limit, says=f"{free:.0f} are left"
            ),
            Evidence("share", round(used_ratio, 2), "ratio", limits["share"], source, member),
        ),
        confidence=0.97,
    )


def _descriptor_usage(window: Window, member: str) -> DescriptorUsage | None:
    """Return the kernel's count if the host is monitored, and otherwise etcd's own count."""
    for signal, limit_signal in ((PROC_FDS, PROC_FDS_LIMIT), (FDS_USED, FDS_LIMIT)):
        used, limit = window.number(member, signal), window.number(member, limit_signal)
        if used is not None and limit:
            return DescriptorUsage(used, limit, signal)
    return None
