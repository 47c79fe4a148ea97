"""Detects faults of an etcd that is visible only through API servers, as in managed Kubernetes."""

from collections.abc import Iterator

from etcdscope.core.detect.causality import UNLIMITED_SECONDS, on_any_subject
from etcdscope.core.detect.detector import detector
from etcdscope.core.detect.facts.apiservers import any_apiserver_ready, kubernetes_only_reasons
from etcdscope.core.detect.facts.storage_writes import any_apiserver_writes, writes_since_success
from etcdscope.model.finding import CLUSTER, Evidence, Finding, Limits, Severity
from etcdscope.model.incident import Step
from etcdscope.model.signal_kubernetes import APISERVER_ETCD_ERRORS
from etcdscope.model.timeseries.window import Window


@detector(
    "storage-writes-failing",
    vital_sign="writes",
    # Writes that an election interrupts time out within 7 s, so the failures must last longer.
    limits={"seconds": 9.0, "writes": 2.0},
    closes_after=12.0,
    explains=(
        on_any_subject(
            "apiserver-writes-failing", "node-leases-stale", "node-not-ready", before=60, within=60
        ),
    ),
    explained_by=(on_any_subject("apiserver-unready", before=UNLIMITED_SECONDS),),
    impact="While writes fail, nothing can be created or changed, and controllers lose their"
    " leases. Running pods go on.",
    runbook=(
        Step(
            "Read etcd's error in the answer to a write. 'database space exceeded' means that its"
            " quota is exhausted.",
            "kubectl -n default create configmap write-test"
            " && kubectl -n default delete configmap write-test",
        ),
        Step("If the quota is exhausted, see what fills it.", "etcdscope registry --kubernetes"),
        Step("Send the error to the provider or team that runs etcd."),
    ),
)
def storage_writes_failing(window: Window, limits: Limits) -> Iterator[Finding]:
    """The API servers are ready, but their writes to etcd fail.

    Signal:  most creates and updates that the API servers send to etcd fail, and no node lease is
             renewed. Reported only where etcdscope cannot read etcd itself.
    Source:  API server /metrics; leases of the Kubernetes API.
    Means:   etcd serves reads and refuses writes, usually because of a NOSPACE alarm. /readyz only
             reads, so it does not notice.
    Not:     an election, after which writes succeed again within seconds.
    """
    if (
        kubernetes_only_reasons(window) is None
        or not any_apiserver_ready(window)
        or any_apiserver_writes(window)
    ):
        return
    writes = writes_since_success(window)
    if writes is None or writes.failed < limits["writes"]:
        return
    if (seconds := writes.end - writes.start) < limits["seconds"]:
        return
    yield Finding(
        CLUSTER,
        Severity.CRITICAL,
        f"etcd refuses writes: {writes.failed:.0f} of {writes.failed + writes.succeeded:.0f} failed"
        f" in {seconds:.0f} s, although API servers are ready",
        (
            Evidence(
                "failed_writes", writes.failed, "", limits["writes"], APISERVER_ETCD_ERRORS.source
            ),
        ),
        confidence=0.9,
    )
