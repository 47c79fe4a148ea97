"""Draws logs, keys and rules from a seed."""

import gzip
import json
import random
import re
import time
from collections.abc import Iterator, Sequence
from datetime import timedelta
from itertools import islice
from pathlib import Path
from typing import Final

from bench.changes import field
from bench.logs import RECORDED, START, varied
from etcdscope_lab.access import caller_of
from etcdscope_lab.cluster import Lab

PUTS_PER_TRANSACTION: Final = 125
PLAIN_SHARE: Final = 0.1
# The resource, its kind, its share of the objects, and the median size of its data.
RESOURCES: Final = (
    ("pods", b"Pod", 3, 600),
    ("events", b"Event", 3, 150),
    ("configmaps", b"ConfigMap", 2, 300),
    ("secrets", b"Secret", 1, 300),
    ("serviceaccounts", b"ServiceAccount", 1, 30),
)
MANAGERS: Final = (b"kubelet", b"kube-controller-manager", b"helm", b"kubectl", b"argocd")
EXPRESSIONS: Final = (
    "etcd_server_has_leader{JOB} == 0",
    "increase(etcd_server_leader_changes_seen_total{JOB}[RANGE]) > NUMBER",
    "rate(etcd_server_proposals_failed_total{JOB}[RANGE]) > NUMBER",
    "etcd_mvcc_db_total_size_in_bytes{JOB} / etcd_server_quota_backend_bytes{JOB} > 0.NUMBER",
    (
        "histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket{JOB}[RANGE]))"
        " > 0.NUMBER"
    ),
    'sum(rate(grpc_server_handled_total{JOB, grpc_code!="OK"}[RANGE])) by (instance) > NUMBER',
)
_COUNTER: Final = re.compile(r"(trace\[|revision:|size:|[Ii]ndex:|count:)\d+")


def log_lines(seed: int) -> Iterator[str]:
    """Yield passages of all recorded logs of etcd 3.5 in a drawn order, each with new values."""
    dice, at = random.Random(seed), START
    logs = [
        [line for line in text.splitlines() if line.startswith("{") and "etcd server" not in line]
        for text in (
            gzip.decompress(path.read_bytes()).decode()
            for path in sorted(RECORDED.glob("3.5.*.log.gz"))
        )
    ]
    sizes = [len(log) for log in logs]
    while True:
        (log,) = dice.choices(logs, sizes)
        first = dice.randrange(len(log))
        for line in log[first : first + dice.randint(5, 50)]:
            at += timedelta(seconds=dice.expovariate(5.0))
            renumbered = _COUNTER.sub(lambda old: f"{old[1]}{dice.randrange(10**6)}", line)
            yield varied(renumbered, at, dice) + "\n"


def write_log(path: Path, seed: int, size_bytes: int) -> None:
    """Write a log, unless an earlier run has left it."""
    if path.exists() and path.stat().st_size >= size_bytes:
        return
    lines, written = log_lines(seed), 0
    with path.open("w") as file:
        while written < size_bytes:
            written += file.write(next(lines))


def objects(seed: int, count: int) -> Iterator[tuple[bytes, bytes]]:
    """Yield Kubernetes objects as an API server stores them, and plain keys below /app/."""
    dice, now = random.Random(seed), int(time.time())
    shares = [share for _, _, share, _ in RESOURCES]
    namespaces = [b"team-%d" % number for number in range(count // 50)]
    for namespace in namespaces:
        yield b"/registry/namespaces/" + namespace, _stored(b"Namespace", field(1, namespace), b"")
    for number in range(count - len(namespaces)):
        name = b"%x-%d" % (dice.getrandbits(32), number)
        ((resource, kind, _, size),) = dice.choices(RESOURCES, shares)
        data = dice.randbytes(int(size * dice.lognormvariate(0, 0.7)) // 2).hex().encode()
        if dice.random() < PLAIN_SHARE:
            yield b"/app/" + name, data
            continue
        namespace = namespaces[int(dice.random() ** 2 * len(namespaces))]
        manager = field(1, dice.choice(MANAGERS)) + field(4, field(1, now))
        value = _stored(kind, field(1, name) + field(3, namespace) + field(17, manager), data)
        yield b"/".join((b"/registry", resource.encode(), namespace, name)), value


def _stored(kind: bytes, metadata: bytes, data: bytes) -> bytes:
    content = field(1, metadata) + field(2, field(1, b"data") + field(2, data))
    return b"k8s\0" + field(1, field(1, b"v1") + field(2, kind)) + field(2, content)


async def write_keys(lab: Lab, seed: int, count: int) -> int:
    """Return the last revision."""
    puts = ({"request_put": {"key": key, "value": value}} for key, value in objects(seed, count))
    async with caller_of(lab) as caller:
        while batch := list(islice(puts, PUTS_PER_TRANSACTION)):
            answer = await caller.once("KV", "Txn", deadline_seconds=60, success=batch)
    return int(answer.header.revision)


def alerting_rules(seed: int, count: int) -> str:
    """Return a rule file of Prometheus."""
    dice = random.Random(seed)
    rules = [
        {
            "alert": f"Etcd{number}",
            "expr": dice.choice(EXPRESSIONS)
            .replace("JOB", f'job="etcd-{dice.randrange(count)}"')
            .replace("RANGE", f"{dice.randint(1, 30)}m")
            .replace("NUMBER", str(dice.randint(1, 99))),
            "for": f"{dice.randint(1, 15)}m",
            "labels": {"severity": dice.choice(("warning", "critical"))},
        }
        for number in range(count)
    ]
    return json.dumps({"groups": [{"name": "etcd", "rules": rules}]}, indent=1)


def configuration(endpoints: Sequence[str], clusters: int) -> str:
    """Return a file with these members under so many names, and a receiver for every ten."""
    tables = [
        f"[clusters.c{number}]\nendpoints = {json.dumps(endpoints)}\n"
        f'labels = {{ team = "t{number // 10}" }}\n'
        for number in range(clusters)
    ]
    tables += [
        f'[receivers.t{team}]\nmatchers = ["team=t{team}"]\nnotify-command = "/bin/true"\n'
        for team in range((clusters + 9) // 10)
    ]
    return "\n".join(tables)
