"""Expensive writes: huge transactions, keys that are rewritten all the time, failed compares."""

from collections.abc import Iterator

from etcdscope.detect.causality import SLOW_REQUESTS, anywhere
from etcdscope.detect.detector import detector, present
from etcdscope.detect.facts.counters import COVER, mean, recent, steady
from etcdscope.detect.facts.leader import leader
from etcdscope.model.finding import CLUSTER, Finding, Limits, Severity
from etcdscope.model.formatting import duration
from etcdscope.model.incident import Step
from etcdscope.model.signal import (
    ALARMS,
    APPLIED_INDEX,
    GRPC_STARTED,
    KEYS,
    LEASES_GRANTED,
    LEASES_REVOKED,
    METRICS_SECONDS,
    PUTS,
    REVISION,
    TXN_APPLIES,
)
from etcdscope.model.window import Window

_KV = "etcdserverpb.KV"
# --max-txn-ops by default: DefaultMaxTxnOps in server/embed/config.go.
TXN_OPERATIONS = 128


def _calls(window: Window, method: str) -> float | None:
    """Return the calls per second of a KV method on all members, None if one is unknown."""
    rates = [mean(window, m.id, GRPC_STARTED, f"{_KV}/{method}") for m in window.members]
    known = [rate for rate in rates if rate is not None]
    return sum(known) if known and len(known) == len(rates) else None


@detector(
    "transaction-huge",
    needs=(PUTS, METRICS_SECONDS),
    over=COVER,
    # Half of etcd's default limit; above the limit somebody has raised --max-txn-ops. Other clients
    # notice a quarter of a second in which nothing else is applied.
    limits={"operations": TXN_OPERATIONS / 2, "apply_seconds": 0.25},
    opens_after=1.0,
    closes_after=6.0,
    explains=(anywhere(*SLOW_REQUESTS, "apply-lag", "write-hotspot", within=15),),
    kubernetes="overload",
    impact="Every other write waits while etcd applies one of them.",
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
    txns, puts = _calls(window, "Txn"), _calls(window, "Put")
    if not txns or txns < 0.2 or puts is None:
        return
    applied = {m: rate for m in window.judgeable if (rate := mean(window, m, PUTS)) is not None}
    if not applied:
        return
    member = max(applied, key=lambda m: applied[m])
    operations = (applied[member] - puts) / txns
    if operations < limits["operations"]:
        return
    took = [q for m in window.judgeable if (q := window.mean(m, TXN_APPLIES, over=COVER))]
    slowest = max((q.value for q in took), default=0.0)
    slow = slowest > limits["apply_seconds"]
    yield Finding(
        CLUSTER,
        Severity.WARNING if slow else Severity.INFO,
        f"{txns:.1f} transactions a second write about {operations:.0f} keys each"
        + (f" and block other writes for {duration(slowest)}" if slow else ""),
        present(
            window.evidence(
                member, PUTS, round(operations), limit=limits["operations"], name="puts_a_txn"
            ),
            window.evidence(member, TXN_APPLIES, round(slowest, 4)) if took else None,
        ),
        confidence=0.85,
    )


@detector(
    "write-hotspot",
    needs=(PUTS, KEYS, METRICS_SECONDS),
    over=COVER,
    # Node leases, the busiest keys of a healthy Kubernetes cluster, are renewed every 10 s. If on
    # average every key is rewritten twice as often, a few are written all the time.
    limits={"rate": 100.0, "of_keys": 0.2},
    eases={"rate": 0.75, "of_keys": 0.75},
    opens_after=3.0,
    closes_after=6.0,
    kubernetes="overload",
    impact="None by itself. History, log and disk usage grow with every write until a compaction.",
    runbook=(
        Step("See which keys are written.", "etcdctl --endpoints {endpoints} watch --prefix ''"),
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
    Next:    etcdscope does not see which keys, nor hot keys in a large store.
    """
    for member in window.judgeable:
        keys, rate = window.number(member, KEYS), steady(window, member, PUTS)
        grown = recent(window, member, KEYS)
        added = sum(g.grown for g in grown) / sum(g.seconds for g in grown) if grown else rate
        if not keys or rate < limits["rate"] or rate - added < limits["of_keys"] * keys:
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
    needs=(APPLIED_INDEX, REVISION),
    over=COVER,
    limits={"rate": 20.0, "share": 0.5},
    eases={"rate": 0.75, "share": 0.75},
    opens_after=3.0,
    closes_after=6.0,
    kubernetes="overload",
    impact="None for other clients yet. Clients retry, and raft replicates every attempt.",
    runbook=(
        Step("Make the clients back off with jitter, or let them use separate keys."),
        Step("In Kubernetes, look for conflicts (409).",
             "kubectl get --raw /metrics | grep 'apiserver_request_total.*code=\"409\"'"),
    ),
)  # fmt: skip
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
    txns = _calls(window, "Txn")
    if not txns or txns < limits["rate"]:
        return
    who = leader(window) or next(iter(window.judgeable), "")
    failed = min(_unchanging(window, who), txns) if who in window.judgeable else 0.0
    if failed < limits["rate"] or failed < limits["share"] * txns:
        return
    yield Finding(
        CLUSTER,
        Severity.INFO,
        f"{failed:.0f} of {txns:.0f} transactions a second change nothing, because their compare"
        " fails",
        (
            window.evidence(
                who, APPLIED_INDEX, round(failed, 1), limit=limits["rate"],
                name="entries_without_revision", says="per second",
            ),
            window.evidence(who, GRPC_STARTED, round(txns, 1), says="Txn calls per second"),
        ),
        confidence=0.75,
    )  # fmt: skip


def _unchanging(window: Window, member: str) -> float:
    """Return the entries a second that made no revision, and granted or revoked no lease.

    Leases are counted by the scrapes, so entries count only up to the last one.
    """
    scraped = window.columns(member, METRICS_SECONDS).newest.at
    span = window.now - scraped + 1.5 * COVER
    if any(window.values(member, ALARMS, over=span)):
        return 0.0
    revisions = dict(window.samples(member, REVISION, over=span))
    points = [
        (at, applied - revisions[at])
        for at, applied in window.samples(member, APPLIED_INDEX, over=span)
        if at in revisions and at <= scraped
    ]
    if not points or (seconds := points[-1][0] - points[0][0]) < COVER:
        return 0.0
    since = window.now - points[0][0]
    leases = (window.increase(member, s, over=since) for s in (LEASES_GRANTED, LEASES_REVOKED))
    return (points[-1][1] - points[0][1] - sum(filter(None, leases))) / seconds
