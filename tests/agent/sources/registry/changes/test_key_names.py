"""Outside Kubernetes, only the prefix of a key reaches incidents, messages and logs."""

import json

import pytest
from tests.agent.sources.registry.changes.test_summaries import summary_of
from tests.agent.sources.registry.fakes import Etcd, Time

from etcdscope.agent.sources.registry.live import Scan
from etcdscope.clients.etcd.logs.reader import Reader
from etcdscope.clients.etcd.mvcc import KeyMetadata
from etcdscope.model.changes.summary import ChangeQuery
from etcdscope.model.changes.wording import change_headline
from etcdscope.model.text.keys import reported_prefix

TOKEN = "s3cr3t"
PREFIXES = {
    f"/sessions/{TOKEN}": "/sessions/",
    f"/sessions/{TOKEN}/data": "/sessions/",
    f"session:{TOKEN}": "session:",
    f"app:session:{TOKEN}:data": "app:session:",
    f"session-{TOKEN}": "",
    TOKEN: "",
    f"/{TOKEN}/data": "/",
    f"/users/{TOKEN}@b.c/x": "/users/",
    f"/app/rate-limits/{TOKEN}/x": "/app/rate-limits/",
    f"/k8s/v2/{TOKEN}": "/k8s/v2/",
    f"/registry/{TOKEN}": "/registry/",
    f"/registry/{TOKEN}/data": "/registry/",
    f"/registry/sessions/{TOKEN}/data": "/registry/sessions/",
    f"/registry/services/{TOKEN}/data": "/registry/services/",
}


@pytest.mark.parametrize(
    ("key", "prefix"),
    [
        *PREFIXES.items(),
        ("/sessions/secret", "/sessions/"),
        ("/sessions/TOKEN/data", "/sessions/"),
        ("/sessions/deadbeef/data", "/sessions/"),
        ("/sessions/xkcdvbnmtwa/data", "/sessions/"),
        ("/users/a@b.c/x", "/users/"),
        ("/users/john.doe/x", "/users/"),
        ("/users/4711/x", "/users/"),
        ("/a/b/c/d", "/a/b/"),
        ("/registry/secrets/shop/db", "/registry/secrets/"),
        ("/registry/services/specs/shop/db", "/registry/services/specs/"),
        ("/registry/cilium.io/ciliumnodes/w-1", "/registry/cilium.io/ciliumnodes/"),
        ("/openshift.io/routes/shop/web", "/openshift.io/routes/"),
    ],
)
def test_a_prefix_ends_before_the_name_and_before_anything_that_is_no_word(key, prefix):
    assert reported_prefix(key) == prefix
    assert reported_prefix(prefix) == prefix


@pytest.mark.parametrize("key", PREFIXES)
def test_a_summary_for_incidents_has_only_the_prefix(key):
    writes = [(key.encode(), value) for value in (b"1", b"2", b"3", None)]

    found = summary_of(writes, ChangeQuery(for_incidents=True))

    assert TOKEN not in f"{found} {change_headline(found)}"
    assert (found.loudest.prefix, found.loudest.writes) == (PREFIXES[key], 3)


async def test_a_count_for_incidents_names_objects_but_no_other_keys():
    names = [*PREFIXES, "/registry/pods/shop/web"]
    keys = [KeyMetadata(name.encode(), 1, 2, 2, 0, 100, b"") for name in names]
    scan = Scan(Etcd(keys), "m1", Time(), for_incidents=True)

    found, ranges = await scan.keyspace(), await scan.ranges()

    assert TOKEN not in f"{found} {[one.place for one in ranges]}"
    assert found.total.keys == len(names)
    assert "/registry/pods/shop/web" in {one.key for one in found.largest}


@pytest.mark.parametrize("key", PREFIXES)
def test_an_event_of_etcds_log_has_only_the_prefix(key):
    slow = {"msg": "apply request took too long", "took": "1s", "request": f'key:"{key}" '}
    trace = {"msg": "trace[1] range", "detail": f"{{range_begin:{key}; range_end:; }}"}
    lines = [
        *(json.dumps({"level": "warn", "ts": 1, **fields}) for fields in (slow, trace)),
        f"panic: store.keyindex: unexpected get on empty keyIndex {key}",
        f"2026-01-01 00:00:00.0 C | mvcc: cannot tombstone an existing key ({key}): not found",
    ]

    events = [Reader().read(line, 1.0) for line in lines]

    assert "unknown" not in {event.kind for event in events}
    assert TOKEN not in str(events)
