"""Detectors for the agent's own faults and blind spots."""

from collections.abc import Iterator
from statistics import median

from etcdscope.core.detect.detector import EVERY_EVALUATION, SLOW_PERIOD_SECONDS, detector
from etcdscope.core.detect.facts import agent_lag
from etcdscope.core.detect.facts.apiservers import kubernetes_only_reasons
from etcdscope.core.detect.facts.liveness import responds
from etcdscope.core.detect.facts.shortage import neighbours_unseen
from etcdscope.core.detect.facts.sources import (
    DENIED,
    METRICS_REMEDY,
    MIN_CONSECUTIVE_FAILURES,
    fails_handshake,
    refused_as_learner,
    responding_since,
)
from etcdscope.model.finding import CLUSTER, SELF, BlindSpot, Finding, Limits, Severity, Subject
from etcdscope.model.incident import Step
from etcdscope.model.knowledge.rbac import missing_rule
from etcdscope.model.reading import Failure, TargetHealth
from etcdscope.model.records import replace
from etcdscope.model.signal import (
    HOST_UNREADABLE,
    HOST_VIEW,
    LOOP_LAG,
    PASSWORD_WITHHELD,
    SINK_DROPPED,
    SINK_FAILING,
    STATUS_DENIED,
    STORE_FAILING,
)
from etcdscope.model.source import SourceName
from etcdscope.model.text.formatting import duration, host
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.keyspace import REGISTRY_ENDPOINT

# A member that responds this soon after the start was up when its first polls failed.
FIRST_RESPONSE_SECONDS = 5.0


@detector(
    "monitor-starved",
    period=EVERY_EVALUATION,
    # etcdscope promises detection within two seconds. Above late_share, it polls less often.
    limits={
        "info": 0.5,
        "warning": 2.0,
        "late_share": agent_lag.STARVED_SHARE,  # share of the time in which the event loop lags
    },
    hysteresis={"late_share": 0.5},
    opens_after=2.0,
    closes_after=5.0,
    impact="etcdscope may report incidents late.",
    runbook=(
        Step("Give this host or container more CPU, or let another agent monitor some clusters."),
    ),
)
def monitor_starved(window: Window, limits: Limits) -> Iterator[Finding]:
    """etcdscope itself gets too little CPU.

    Signal:  for how long its event loop was late between two evaluations, as the median of the last
             ten seconds; and the share of those seconds in which it was late, excluding the longest
             delay, which only keeps an incident open.
    Source:  etcdscope.
    Means:   Missing answers may be etcdscope's own fault, so it does not report them as a member's.
             It polls less often, except for leadership and liveness.
    Next:    Give the agent more CPU, or fewer clusters.
    """
    lags, share = agent_lag.recent_lags(window), agent_lag.late_share(window)
    has_enough = len(lags) >= 5 or share >= 0.5  # delays of seconds leave time for few samples
    if limits.hysteresis_applied:
        longest = max(lags, default=0.0)
        share = max(share, min(sum(lags) / (agent_lag.LAG_WINDOW_SECONDS + longest), 1.0))
    elif not has_enough:
        return
    if has_enough and (severity := limits.severity_for(lag := median(lags))):
        yield Finding(
            SELF,
            severity,
            f"etcdscope runs {lag:.1f} s late: it lacks CPU",
            (window.evidence("", LOOP_LAG, round(lag, 3), limit=limits["info"]),),
            confidence=0.95,
        )
    elif share > limits["late_share"]:
        total = share * agent_lag.LAG_WINDOW_SECONDS
        yield Finding(
            SELF,
            Severity.INFO,
            f"etcdscope is late {100 * share:.0f} % of the time: it lacks CPU, and polls less",
            (window.evidence("", LOOP_LAG, round(total, 3), says="in the last ten seconds"),),
            confidence=0.95,
        )


@detector(
    "monitor-paused",
    period=EVERY_EVALUATION,
    # CPU starvation causes repeated delays of only a few seconds, which stay below these.
    limits={"info": 10.0, "warning": 60.0},
    momentary=True,
    impact="What failed and recovered in this time was neither detected nor alerted.",
    runbook=(
        Step("Look at Prometheus or etcd's log for this time."),
        Step("Find out what stopped etcdscope: a suspended machine, or a VM that was moved."),
    ),
)
def monitor_paused(window: Window, limits: Limits) -> Iterator[Finding]:
    """etcdscope itself was stopped, suspended or too busy, and saw nothing in that time.

    Signal:  a single, long delay of its own event loop, or of a cluster's turn in a fleet.
    Source:  etcdscope.
    Means:   The history has a gap. Incidents that were open before went on unobserved.
    Next:    Find out what stopped it. If its clock was set forward, nothing was missed.
    """
    paused = agent_lag.longest_lag(window, agent_lag.LAG_WINDOW_SECONDS)
    why = "stopped, or busy with other clusters" if window.read_delay else "stopped or suspended"
    if severity := limits.severity_for(paused):
        yield Finding(
            SELF,
            severity,
            f"etcdscope was {why}, and saw nothing for {duration(paused)}",
            (window.evidence("", LOOP_LAG, round(paused, 1), limit=limits["info"]),),
            confidence=0.95,
        )


@detector(
    "sink-failing",
    # A restart of the receiver takes a few seconds.
    limits={"warning": 30.0},
    closes_after=1.0,
    impact="Alerts do not reach this receiver. etcdscope queues them on disk.",
    runbook=(Step("Check why the receiver does not accept alerts. etcdscope retries by itself."),),
)
def sink_failing(window: Window, limits: Limits) -> Iterator[Finding]:
    """A receiver accepts no alerts.

    Signal:  seconds since the last successful delivery while alerts wait.
    Source:  etcdscope's own queues.
    Means:   Nobody is notified through this receiver.
    Next:    Read the receiver's log; etcdscope's log has its answer.
    """
    for sink in window.keys("", SINK_FAILING):
        seconds = window.number("", SINK_FAILING, sink)
        if seconds is None or not (severity := limits.severity_for(seconds)):
            continue
        dropped = window.number("", SINK_DROPPED, sink) or 0.0
        yield Finding(
            Subject("self", sink),
            severity,
            f"{sink} has accepted no alerts for {seconds:.0f} s"
            + (f", {dropped:.0f} alerts were dropped" if dropped else ""),
            (
                window.evidence(
                    "", SINK_FAILING, seconds, limit=limits["warning"], name=f"{sink}_failing"
                ),
            ),
            confidence=1.0,
        )


@detector(
    "store-failing",
    limits={"warning": 10.0},
    closes_after=1.0,
    impact="The history has a gap. Detection and alerts still work.",
    runbook=(
        Step("Check whether the disk of the data directory is full.", "df -h; df -i"),
        Step(
            "If the agent's log says that it has no data directory or no history, restart it with a"
            " writable --data-dir. To run without a history, start it with --no-history."
        ),
    ),
)
def store_failing(window: Window, limits: Limits) -> Iterator[Finding]:
    """etcdscope cannot write its history.

    Signal:  seconds since the last successful write while data waits.
    Source:  etcdscope's own store.
    Means:   The disk is full or read-only, or the agent has no home directory. etcdscope counts
             what it could not store.
    Next:    Free up space on the disk. etcdscope then continues by itself, unless it could not
             open the history at its start.
    """
    seconds = window.number("", STORE_FAILING)
    if seconds is not None and (severity := limits.severity_for(seconds)):
        yield Finding(
            SELF,
            severity,
            f"etcdscope has not stored its history for {seconds:.0f} s",
            (window.evidence("", STORE_FAILING, seconds, limit=limits["warning"]),),
            confidence=1.0,
        )


def _failing_targets(window: Window) -> Iterator[TargetHealth]:
    """Yield the failing targets of members that respond to other sources."""
    for target in window.targets.values():
        if target.failure is None:
            continue
        member = target.member
        runs = member and (responds(window, member) or fails_handshake(window, member))
        if not runs or target.at < window.now - 30.0:
            continue
        since = responding_since(window, member)
        never_read = target.last_ok is None and since < window.began + FIRST_RESPONSE_SECONDS
        keeps_failing = target.failures >= MIN_CONSECUTIVE_FAILURES and target.at > since
        if (never_read or keeps_failing) and not refused_as_learner(window, target):
            yield target


def _blind_spot(target: TargetHealth, remedy: str = "") -> BlindSpot:
    member = target.member
    subject = Subject.member(member) if member else Subject.endpoint(target.endpoint)
    reason = target.detail or str(target.failure)
    if member and target.failure in (
        *DENIED,
        Failure.UNSUPPORTED,
    ):  # without the address, all members share one line
        reason = reason.replace(f"{host(target.endpoint)} ", "etcd ", 1)
    return BlindSpot(target.source, subject, reason, remedy)


_HTTP_URL_REMEDY = "set --http-url to the member's --listen-client-http-urls if it has that flag"


@detector("metrics-unreachable", impact="etcdscope cannot check disk, peers and quota there.")
def metrics_unreachable(window: Window, limits: Limits) -> Iterator[BlindSpot]:
    """A member answers, but etcdscope cannot read its metrics (a blind spot).

    Signal:  failed scrapes of a member whose gRPC API answers.
    Source:  /metrics.
    Means:   etcdscope knows nothing of the member's disk, peers and quota. They may have problems.
    Next:    If etcd runs with --listen-client-http-urls, pass that address to --http-url. Otherwise
             start it with --listen-metrics-urls, and pass that address to --metrics-url.
    """
    for target in _failing_targets(window):
        if target.source is SourceName.METRICS and target.failure not in DENIED:
            yield _blind_spot(target, f"{_HTTP_URL_REMEDY}; otherwise {METRICS_REMEDY}")


@detector("monitor-permission-denied", impact="Checks that need the refused call do not run.")
def monitor_permission_denied(window: Window, limits: Limits) -> Iterator[BlindSpot]:
    """etcd refuses a call by etcdscope's user (a blind spot, not an outage).

    Signal:  "permission denied" or missing authentication from a member that is otherwise healthy.
    Source:  gRPC API.
    Means:   Authentication is on. HashKV and snapshots need the role root. So does Status in
             etcd 3.5.28 to 3.5.31 and 3.6.0 to 3.6.11; other releases accept any user.
    Next:    Set --user, or grant the missing roles.
    """
    if kubernetes_only_reasons(window) is not None:  # etcd-unseen reports it once for all members
        return
    for poll in window.targets.values():
        target = _with_denial_of_status(window, poll)
        if not target.source.auxiliary and target.failure in DENIED and target.failures >= 1:
            withheld = window.string(target.member or target.endpoint, PASSWORD_WITHHELD)
            rule = missing_rule(target.detail)  # set if Kubernetes denied access to etcd's pod
            remedy = (
                f"add to {rule}, or {_CERTIFICATE_REMEDY}"
                if rule
                else _authentication_remedy(target)
            )
            yield _blind_spot(target, _ADDRESS_REMEDY if withheld else remedy)


def _with_denial_of_status(window: Window, poll: TargetHealth) -> TargetHealth:
    """Return a poll of Status as failed if it has succeeded only through another call."""
    if (
        poll.source is not SourceName.STATUS
        or poll.failure
        or not window.denies_status(poll.member)
    ):
        return poll
    anonymous = window.string(poll.member, STATUS_DENIED) == Failure.UNAUTHENTICATED
    failure = Failure.UNAUTHENTICATED if anonymous else Failure.PERMISSION_DENIED
    detail = "permission denied, so the members' revisions and data are not compared"
    return replace(poll, failure=failure, failures=1, detail=detail)


def _authentication_remedy(target: TargetHealth) -> str:
    if "invalid user ID or password" in target.detail:
        return "correct the name or the password of --user"
    if target.source is SourceName.HASHES:
        return "set --user NAME:PASSWORD of a user with the role root: hashes need it"
    if target.source is SourceName.STATUS and target.failure is Failure.PERMISSION_DENIED:
        return (
            "upgrade etcd to 3.5.32 or 3.6.12, or grant the user the role root, which also allows"
            " writes: this release answers Status only to root"
        )
    return "set --user NAME:PASSWORD of a user"


_CERTIFICATE_REMEDY = "use etcd's own certificate with --cacert, --cert and --key"
_ADDRESS_REMEDY = "correct its --advertise-client-urls, or add the address to --endpoints"


@detector("password-withheld", impact="Checks that need a user do not run for this member.")
def password_withheld(window: Window, limits: Limits) -> Iterator[BlindSpot]:
    """etcdscope does not send the user's password to a member (a blind spot).

    Signal:  an address from the member list without TLS, although the configured endpoints have it,
             or one that answers with the id of no known member.
    Source:  Cluster.MemberList, /debug/vars.
    Means:   Whoever listens at that address or on the network path could read the password. Calls
             that need no user work; for those that fail, monitor-permission-denied reports the same
             reason.
    Next:    Correct --advertise-client-urls of the member, or add its address to --endpoints.
    """
    for member in window.members:
        reason = window.string(member.id, PASSWORD_WITHHELD)
        denied = any(t.failure in DENIED for t in window.targets_of(member.id).values())
        if reason and not denied:
            detail = f"etcdscope sends no password to {window.polled_url(member.id)}: {reason}"
            yield BlindSpot(
                "authenticated-calls", Subject.member(member.id), detail, _ADDRESS_REMEDY
            )


# Sources whose failures other detectors report.
_REPORTED_ELSEWHERE = (
    SourceName.METRICS,
    SourceName.LIVENESS,
    SourceName.CERTIFICATE,
    SourceName.HASHES,
    SourceName.LOGS,
)
# On a busy machine, reads of /proc may be delayed this long without counting as a blind spot.
HOST_GRACE_SECONDS = 30.0


@detector("source-blind", impact="Checks that need this source do not run for this member.")
def source_blind(window: Window, limits: Limits) -> Iterator[BlindSpot]:
    """A source reads nothing from a member that answers other sources (a blind spot).

    Signal:  failed polls of one source while another one succeeds; scrapes that lack a series which
             a detector needs; a --scrape-interval of more than 15 seconds; or a version of etcd
             that lacks what a detector infers from, or is of a series that etcdscope does not know.
    Source:  any.
    Means:   Some facts about this member are missing.
    Next:    The finding contains the reason.
    """
    for target in _failing_targets(window):
        if target.source is SourceName.HOST and window.now - target.since < HOST_GRACE_SECONDS:
            continue
        if target.source not in _REPORTED_ELSEWHERE and target.failure not in DENIED:
            yield _blind_spot(
                target, _HTTP_URL_REMEDY if target.source is SourceName.RAFTVARS else ""
            )


@detector("log-unreadable", impact="Checks that need this log do not run.")
def log_unreadable(window: Window, limits: Limits) -> Iterator[BlindSpot]:
    """etcdscope cannot read a log that it was given (a blind spot).

    Signal:  a poll of the log that returned an error.
    Source:  the file, journalctl, or standard input.
    Means:   etcdscope misses causes that etcd only logs, such as a damaged WAL.
    Next:    The finding contains the reason. etcdscope starts to read the file when it appears.
    """
    for target in window.targets.values():
        if target.source is SourceName.LOGS and target.failure is not None:
            remedy = "let etcdscope's user read it, or correct the path of --log"
            yield _blind_spot(target, "" if target.failure is Failure.CLOSED else remedy)


@detector("registry-uncounted", impact="etcdscope cannot report which resources fill the database.")
def registry_uncounted(window: Window, limits: Limits) -> Iterator[BlindSpot]:
    """etcdscope could not count the keys (a blind spot).

    Signal:  a failed key-space count.
    Source:  registry.
    Means:   etcdscope misses floods, orphaned keys, giant objects and growth of single resources.
    Next:    The finding contains the reason. With authentication on, reading /registry/ needs a
             role.
    """
    target = window.targets.get((SourceName.REGISTRY, REGISTRY_ENDPOINT))
    if target is not None and target.failure is not None:
        remedy = "set --user of a user with a role that may read all keys"
        yield replace(_blind_spot(target, remedy), subject=CLUSTER)


_PRIVILEGES_REMEDY = "run etcdscope as root, or with CAP_SYS_PTRACE"
_REMEDIES = {
    "pressure": "boot the kernel with psi=1",
    "block device": "store etcd's data on a local disk",
    "cgroup": "run etcdscope in the host's cgroup namespace, with the host's /sys/fs/cgroup",
}


@detector(
    "host-unseen",
    period=SLOW_PERIOD_SECONDS,
    impact="etcdscope cannot check memory, disk space and processes there.",
)
def host_unseen(window: Window, limits: Limits) -> Iterator[BlindSpot]:
    """etcdscope does not see a member's host, or only part of it (a blind spot).

    Signal:  polls that found neither the member's process on this machine nor a node_exporter.
    Source:  /proc, node_exporter.
    Means:   etcdscope does not check memory, disk space, throttling and other writers there.
    Next:    Set --node-exporter MEMBER=URL, or run etcdscope on that host as root.
    """
    polled = {
        t.member for t in window.targets.values() if t.source is SourceName.HOST and t.last_ok
    }
    views = {m: window.string(m, HOST_VIEW, within=HOST_GRACE_SECONDS) for m in polled}
    unobserved = [m.id for m in window.members if m.id in polled and not views[m.id]]
    if unobserved:
        remedy = "set --node-exporter MEMBER=http://HOST:9100, or run etcdscope there"
        yield BlindSpot(
            SourceName.HOST, CLUSTER, f"host of {window.labels(unobserved)} not seen", remedy
        )
    unreadable: dict[str, list[str]] = {}
    for member in window.members:
        for item in window.keys(member.id, HOST_UNREADABLE):
            if window.number(member.id, HOST_UNREADABLE, item):
                unreadable.setdefault(item, []).append(member.id)
    if unreadable:
        parts = [f"{item} of {window.labels(ids)} not readable" for item, ids in unreadable.items()]
        remedies = dict.fromkeys(_REMEDIES.get(item, _PRIVILEGES_REMEDY) for item in unreadable)
        yield BlindSpot("proc", CLUSTER, "; ".join(parts), "; ".join(remedies))
    yield from neighbours_unseen(window)
