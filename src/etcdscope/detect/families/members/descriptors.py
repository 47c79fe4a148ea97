"""Free file descriptors: every connection and every file needs one."""

from collections.abc import Iterator

from msgspec import Struct

from etcdscope.detect.causality import LOSS, anywhere, same
from etcdscope.detect.detector import detector
from etcdscope.detect.facts import logs
from etcdscope.model import thresholds
from etcdscope.model.finding import Evidence, Finding, Limits, Severity, Subject
from etcdscope.model.incident import Step
from etcdscope.model.signal import FDS_LIMIT, FDS_USED, PROC_FDS, PROC_FDS_LIMIT, Signal
from etcdscope.model.window import Window

# etcd accepts as many clients as the limit less 150, and keeps these for peers and files
# (reservedInternalFDNum in server/embed/etcd.go). It uses a few dozen of them.
RESERVED = 150
# A limit below this was set after the start; then a share counts instead of the reserve.
SMALL = 1000
SMALL_SHARE = 0.95


class Descriptors(Struct, frozen=True):
    """Open descriptors of a process, their limit, and the signal that reports them."""

    used: float
    limit: float
    signal: Signal

    @property
    def full(self) -> bool:
        """Return whether etcd accepts no further client."""
        small = self.limit < SMALL
        return self.used >= (SMALL_SHARE * self.limit if small else self.limit - RESERVED)


@detector(
    "file-descriptors-exhausted",
    needs=(FDS_USED,),
    # etcd's own log warns at 80 % (monitorFileDescriptor in server/etcdserver/metrics.go), but
    # checks only every ten minutes.
    limits={"share": thresholds.DESCRIPTORS_NEAR_SHARE},
    eases={"share": 0.9},
    closes_after=4.0,
    single=True,
    # purgeFile in server/etcdserver/server.go, every 30 s: "failed to purge snap file".
    explains=(
        anywhere(*LOSS, within=15),
        same("member-down", "member-frozen", "member-unreachable", within=15),
    ),
    kubernetes="one API server",
    impact="New clients cannot connect; existing connections go on. With none left, etcd cannot"
    " open its own files and exits within half a minute.",
    runbook=(
        Step(
            "Count the connections of each client.",
            "ss -Htn state established '( sport = :{client_port} )' | awk '{{print $4}}' |"
            " sed 's/:[0-9]*$//' | sort | uniq -c | sort -rn | head   # on the host of {member}",
        ),
        Step("Fix or restart the client that leaks connections."),
        Step("Raise LimitNOFILE of etcd's service, and restart etcd."),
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
        fatal = logs.last_words(window, member.id)
        if fatal and "too many open files" in fatal.error:
            yield Finding(
                Subject.member(member.id),
                Severity.WARNING if len(window.voters) > 1 else Severity.CRITICAL,
                f"{member.label} exited because it ran out of file descriptors",
                (logs.witness(window, member.id, fatal),),
                confidence=0.97,
            )
            continue
        fds = descriptors(window, member.id)
        if fds is None or (share := fds.used / fds.limit) < limits["share"]:
            continue
        left = max(fds.limit - fds.used, 0.0)
        yield Finding(
            Subject.member(member.id),
            Severity.CRITICAL if fds.full else Severity.WARNING,
            f"{member.label} {'accepts no new clients' if fds.full else 'runs out of descriptors'}:"
            f" {fds.used:.0f} of its {fds.limit:.0f} file descriptors are open",
            (
                window.evidence(
                    member.id, fds.signal, fds.used, limit=fds.limit, says=f"{left:.0f} are left"
                ),
                Evidence(
                    "share", round(share, 2), "ratio", limits["share"], fds.signal.source, member.id
                ),
            ),
            confidence=0.97,
        )


def descriptors(window: Window, member: str) -> Descriptors | None:
    """Return the kernel's count, or etcd's own where its host is not watched."""
    for signal, limited_by in ((PROC_FDS, PROC_FDS_LIMIT), (FDS_USED, FDS_LIMIT)):
        used, limit = window.number(member, signal), window.number(member, limited_by)
        if used is not None and limit:
            return Descriptors(used, limit, signal)
    return None
