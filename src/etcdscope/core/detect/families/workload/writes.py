"""Detects expensive writes: huge transactions, constantly rewritten keys, and failed compares."""

from collections.abc import Iterator

from etcdscope.core.detect.causality import SLOW_REQUESTS, on_any_subject
from etcdscope.core.detect.detector import RATE_PERIOD_SECONDS, detector, without_none
from etcdscope.core.detect.facts.leader import leader
from etcdscope.core.detect.observed import observed
from etcdscope.model.finding import CLUSTER, Finding, Limits, Severity
from etcdscope.model.incident import Step
from etcdscope.model.knowledge.behaviours import FAILED_TXN_IS_ENTRY
from etcdscope.model.signal import (
    ALARMS,
    APPLIED_INDEX,
    GRPC_STARTED,
    KEYS,
    LEASES_GRANTED,
    LEASES_REVOKED,
    PUTS,
    REVISION,
    TXN_APPLIES,
)
from etcdscope.model.text.formatting import duration
from etcdscope.model.timeseries.measurements import SUSTAINED_GROWTH_SECONDS, Unknown
from etcdscope.model.timeseries.window import Window

_KV_SERVICE = "etcdserverpb.KV"
# The default of --max-txn-ops (DefaultMaxTxnOps in server/embed/config.go).
DEFAULT_MAX_TXN_OPERATIONS = 128


def _cluster_call_rate(window: Window, method: str) -> float | None:
    """Return the cluster's calls per second of a KV method, or None if a member has no data."""
    rates = [
        observed(window, m.id).mean_rate(GRPC_STARTED, f"{_KV_SERVICE}/{method}")
        for m in window.members
    ]
    known_rates = [rate for rate in rates if not isinstance(rate, Unknown)]
    return sum(known_rates) if known_rates and len(known_rates) == len(rates) else None


@detector(
    "transaction-huge",
    period=RATE_PERIOD_SECONDS,
    needs=(PUTS,),
    # The operations threshold is half of etcd's default limit, which a transaction can exceed only
    # if --max-txn-ops was raised. Other clients notice when a transaction blocks the apply loop for
    # 250 ms.
    limits={"operations": DEFAULT_MAX_TXN_OPERATIONS / 2, "apply_seconds": 0.25},
    opens_after=1.0,
    closes_after=6.0,
    explains=(on_any_subject(*SLOW_REQUESTS, "apply-lag", "write-hotspot", within=15),),
    kubernetes="overload",
    impact="Every other write can wait while etcd applies one of them.",
    runbook=(
        Step('Find the client: etcd logs the request with "apply request took too long".'),
        Step("Split the transactions into pieces of up to 100 operations."),
    ),
)
def transaction_huge(window: Window, limits: Limits) -> Iterator[Finding]:
    """Transactions write very many keys each.

    Signal:  applied puts minus Put calls, divided by the cluster's Txn calls; how long
             transactions take to apply.
    Source:  etcd_mvcc_put_total, grpc_server_started_total, etcd_server_apply_duration_seconds.
    Means:   A bulk load or a migration. etcd applies nothing else during each transaction. Info,
             unless one takes over a quarter of a second.
    Not:     a burst of single puts, in which Put calls grow as well.
    Next:    etcdscope does not see a single huge transaction among many small ones, nor deletes in
             them.
    """
    txn_rate, put_call_rate = _cluster_call_rate(window, "Txn"), _cluster_call_rate(window, "Put")
    if not txn_rate or txn_rate < 0.2 or put_call_rate is None:
        return
    applied_put_rates = {
        m: rate
        for m in window.evaluable_members
        if (view := observed(window, m)).is_settled and (rate := view.mean_rate(PUTS))
    }
    if not applied_put_rates:
        return
    member = max(applied_put_rates, key=lambda m: applied_put_rates[m])
    operations = (applied_put_rates[member] - put_call_rate) / txn_rate
    if operations < limits["operations"]:
        return
    apply_means = [
        q
        for m in window.evaluable_members
        if (q := observed(window, m).mean(TXN_APPLIES, over=SUSTAINED_GROWTH_SECONDS))
    ]
    slowest = max((q.value for q in apply_means), default=0.0)
    slow = slowest > limits["apply_seconds"]
    yield Finding(
        CLUSTER,
        Severity.WARNING if slow else Severity.INFO,
        f"{txn_rate:.1f} transactions a second write about {operations:.0f} keys each"
        + (f" and block other writes for {duration(slowest)}" if slow else ""),
        without_none(
            window.evidence(
                member, PUTS, round(operations), limit=limits["operations"], name="puts_a_txn"
            ),
            window.evidence(member, TXN_APPLIES, round(slowest, 4)) if apply_means else None,
        ),
        confidence=0.85,
    )


@detector(
    "write-hotspot",
    period=RATE_PERIOD_SECONDS,
    needs=(PUTS, KEYS),
    # Node leases, the busiest keys of a healthy Kubernetes cluster, are renewed every 10 s. If on
    # average every key is rewritten twice as often, a few are written all the time.
    limits={
        "rate": 100.0,
        "of_keys": 0.2,  # overwrites per second, as a share of all keys
    },
    hysteresis={"rate": 0.75, "of_keys": 0.75},
    opens_after=3.0,
    closes_after=6.0,
    kubernetes="overload",
    impact="None by itself. History, log and disk usage grow with every write until a compaction.",
    runbook=(
        Step("See who writes which keys.", "etcdscope registry changes --endpoints {endpoints}"),
        Step("Make the client write only changed values."),
    ),
)
def write_hotspot(window: Window, limits: Limits) -> Iterator[Finding]:
    """Clients overwrite a few keys again and again.

    Signal:  puts per second in every scrape of the last seven seconds or more, compared with the
             number of live keys.
    Source:  etcd_mvcc_put_total, etcd_debugging_mvcc_keys_total.
    Means:   A loop in a client, or a status that is rewritten without a change. Info.
    Not:     a bulk load, in which the number of keys grows with the puts.
    Next:    Hot keys in a large store are not found. `registry changes` shows them.
    """
    for member in window.evaluable_members:
        view, keys = observed(window, member), window.number(member, KEYS)
        rate = view.sustained_rate(PUTS)
        if not keys or not rate or rate < limits["rate"]:
            continue
        new_key_rate = view.mean_rate(KEYS)
        if isinstance(new_key_rate, Unknown) or rate - new_key_rate < limits["of_keys"] * keys:
            continue
        yield Finding(
            CLUSTER,
            Severity.INFO,
            f"{rate:.0f} writes a second to {keys:.0f} keys: on average each is rewritten every"
            f" {keys / rate:.1f} s",
            (
                window.evidence(member, PUTS, round(rate, 1), limit=limits["rate"]),
                window.evidence(member, KEYS, keys),
            ),
            confidence=0.7,
        )
        return  # every member applies the same writes


@detector(
    "txn-conflicts",
    relies_on=(FAILED_TXN_IS_ENTRY,),
    period=RATE_PERIOD_SECONDS,
    needs=(APPLIED_INDEX, REVISION),
    limits={"rate": 20.0, "share": 0.5},
    hysteresis={"rate": 0.75, "share": 0.75},
    opens_after=3.0,
    closes_after=6.0,
    kubernetes="overload",
    impact="When clients retry, etcd replicates every attempt, which can slow down others.",
    runbook=(
        Step("Make the clients back off with jitter, or let them use separate keys."),
        Step(
            "In Kubernetes, look for conflicts (409).",
            "kubectl get --raw /metrics | grep 'apiserver_request_total.*code=\"409\"'",
        ),
    ),
)
def txn_conflicts(window: Window, limits: Limits) -> Iterator[Finding]:
    """Most transactions fail their compare and change nothing.

    Signal:  raft entries applied without a new revision, excluding lease grants and revocations,
             compared with the Txn calls of the cluster.
    Source:  Maintenance.Status, grpc_server_started_total.
    Means:   Many clients compare-and-swap the same key: a lock, a counter, an election. Info.
    Not:     transactions that only read, which are no raft entries; writes that an alarm refuses.
    Next:    etcdscope does not see the key. Transactions that succeed and write nothing look the
             same.
    """
    txn_rate = _cluster_call_rate(window, "Txn")
    if not txn_rate or txn_rate < limits["rate"]:
        return
    member = leader(window) or next(iter(window.evaluable_members), "")
    failed = (
        min(_no_op_entry_rate(window, member), txn_rate)
        if member in window.evaluable_members
        else 0.0
    )
    if failed < limits["rate"] or failed < limits["share"] * txn_rate:
        return
    yield Finding(
        CLUSTER,
        Severity.INFO,
        f"{failed:.0f} of {txn_rate:.0f} transactions a second change nothing,"
        " because their compare"
        " fails",
        (
            window.evidence(
                member,
                APPLIED_INDEX,
                round(failed, 1),
                limit=limits["rate"],
                name="entries_without_revision",
                says="per second",
            ),
            window.evidence(member, GRPC_STARTED, round(txn_rate, 1), says="Txn calls per second"),
        ),
        confidence=0.75,
    )


def _no_op_entry_rate(window: Window, member: str) -> float:
    """Return the entries per second that neither created a revision nor granted or revoked a lease.

    The lease counters come from scrapes, so entries are counted only up to the last scrape.
    """
    scraped_at = max(observed(window, member).scrape_times, default=window.now)
    span = window.now - scraped_at + 1.5 * SUSTAINED_GROWTH_SECONDS
    if any(window.values(member, ALARMS, over=span)):
        return 0.0
    revisions = dict(window.samples(member, REVISION, over=span))
    points = [
        (at, applied - revisions[at])
        for at, applied in window.samples(member, APPLIED_INDEX, over=span)
        if at in revisions and at <= scraped_at
    ]
    if not points or (seconds := points[-1][0] - points[0][0]) < SUSTAINED_GROWTH_SECONDS:
        return 0.0
    lookback = window.now - points[0][0]
    lease_changes = (
        observed(window, member).increase(s, over=lookback)
        for s in (LEASES_GRANTED, LEASES_REVOKED)
    )
    return (
        points[-1][1] - points[0][1] - sum(change for change in lease_changes if change)
    ) / seconds
