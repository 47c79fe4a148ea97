"""How findings name the load, and how deleted namespaces become notes or pages."""

import pytest
from tests.agent.sources.registry.changes.test_summaries import each_second, summary_of
from tests.core.detect.windows import NOW, ago, window
from tests.core.diagnose.detectors import Following, finding

from etcdscope.agent.store.facts import made, plain
from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.detect.families.kubernetes.scopes import changes_unread, namespace_deleted
from etcdscope.core.diagnose.load import READ_CAUSES, WRITE_CAUSES, with_load
from etcdscope.core.diagnose.tracks import Track
from etcdscope.model.changes.summary import CHANGES_ENDPOINT, ChangedKey, ChangeRow
from etcdscope.model.finding import Severity
from etcdscope.model.persisted import HighWaterMark, PersistedState
from etcdscope.model.reading import Failure, TargetHealth
from etcdscope.model.records import replace
from etcdscope.model.signal import CHANGES, DELETED_SCOPES, GRPC_STARTED, LOG_EVENT
from etcdscope.model.signal_kubernetes import (
    APISERVER_ETCD_REQUESTS,
    APISERVER_FLOW_SECONDS,
    APISERVER_LISTED_OBJECTS,
)
from etcdscope.model.source import SourceName
from etcdscope.model.values.deletion import SCOPES_ENDPOINT, DeletedScope, DeletedScopes
from etcdscope.model.values.logs import REQUEST_SLOW, LogEvent

SUMMARY = summary_of(each_second(30))
QUOTA = finding("quota-near")
SECRET, SMALL = "/registry/secrets/ci/large", "/registry/secrets/ci/small"


def named(summary_age, finding_age, one=QUOTA):
    seen = window({CHANGES_ENDPOINT: {CHANGES: ago((summary_age, SUMMARY))}})
    return with_load(seen, {one.key: Track(one, NOW - finding_age, NOW, 5.0)}, [one])[0]


def test_the_causes_that_name_the_load_exist():
    assert {detector.id for detector in DETECTORS} >= WRITE_CAUSES | READ_CAUSES


@pytest.mark.parametrize(
    ("summary_age", "finding_age", "one", "names"),
    [
        pytest.param(600, 601, QUOTA, True, id="taken for this finding"),
        pytest.param(600, 1, QUOTA, False, id="taken for an earlier one"),
        pytest.param(1, 2, finding("member-down", "m1"), False, id="another kind of fault"),
    ],
)
def test_a_finding_names_the_writer_of_its_own_summary(summary_age, finding_age, one, names):
    summary = named(summary_age, finding_age, one).summary

    assert (". a rewrites /registry/configmaps/shop/a" in summary) is names


@pytest.mark.parametrize(("later_writes", "names"), [(0, True), (1, False)])
def test_an_earlier_summary_holds_until_the_next_write(later_writes, names):
    reached = PersistedState(revision=HighWaterMark(value=SUMMARY.to_revision + later_writes))
    seen = replace(window({CHANGES_ENDPOINT: {CHANGES: ago((600, SUMMARY))}}), persisted=reached)

    (found,) = with_load(seen, {QUOTA.key: Track(QUOTA, NOW - 1, NOW, 5.0)}, [QUOTA])

    assert ("a rewrites" in found.summary) is names


def test_an_incident_that_opened_before_its_summary_is_reported_once_more():
    following = Following()

    opened = following.see(QUOTA)
    later = following.see(named(1, 2), seconds=5)

    assert [line.split()[0] for line in (*opened, *later)] == ["opened", "changed"]
    assert ("key", "/registry/configmaps/shop/a") in {
        (one.signal, one.value) for one in following.told[-1].incident.evidence
    }


def test_a_step_says_to_stop_the_named_writer():
    following = Following()

    following.see(named(1, 2))

    assert following.told[-1].incident.runbook[0].say.startswith("Stop or throttle a,")


@pytest.mark.parametrize(
    ("loudest", "who"),
    [
        (ChangeRow(prefix="/jobs/"), "the client that writes keys under /jobs/"),
        (
            ChangeRow(resource="secrets", top_key=SECRET),
            f"the client that writes keys such as {SECRET}",
        ),
        (
            ChangeRow(resource="secrets", top_key=SMALL),
            f"the client that writes keys such as {SMALL}",
        ),
        (ChangeRow(), "the busiest writer"),
    ],
)
def test_the_step_for_an_unknown_writer_names_no_key_of_another(loudest, who):
    keys = (
        ChangedKey(key="/registry/pods/kube-system/kube-apiserver-cp-1"),
        ChangedKey(key=SECRET),
    )
    seen = window({CHANGES_ENDPOINT: {CHANGES: replace(SUMMARY, loudest=loudest, keys=keys)}})
    following = Following()

    following.see(*with_load(seen, {}, [QUOTA]))

    assert who in following.told[-1].incident.runbook[0].say


def test_a_summary_can_be_stored():
    summary = summary_of([*each_second(3), (b"/a", None)])

    assert made(plain(summary)) == summary


@pytest.mark.parametrize(
    ("by_apiservers", "at_etcd", "note"),
    [(0, 0, ""), (10, 10, "Some"), (90, 90, "Most"), (0, 900, "Most")],
)
def test_heavy_reads_name_the_client_the_resource_and_the_flow_schema(by_apiservers, at_etcd, note):
    def counter(increase):
        return ago((30, 100.0), (15, 100.0 + increase / 2), (0, 100.0 + increase))

    read = {"operation": "range", "prefix": "/registry/pods/", "bytes": 9e6, "client": "10.0.0.7"}
    server = "apiserver:cp-1"
    signals = {
        "m1": {LOG_EVENT: {REQUEST_SLOW: ago((1, LogEvent(NOW - 1, REQUEST_SLOW, **read)))}},
        server: {
            APISERVER_LISTED_OBJECTS: {"/pods": counter(9_000), "/nodes": counter(1_000)},
            APISERVER_FLOW_SECONDS: {"service-accounts": counter(30), "exempt": counter(10)},
        },
    }
    signals[server][APISERVER_ETCD_REQUESTS] = {
        "list": counter(50),
        "listStream": counter(by_apiservers),
    }
    signals["m1"][GRPC_STARTED] = {
        "etcdserverpb.KV/Range": counter(500),
        "etcdserverpb.KV/RangeStream": counter(at_etcd),
    }
    targets = [
        TargetHealth(SourceName.APISERVER, server, "", NOW, NOW),
        TargetHealth(SourceName.LOGS, "log:m1", "m1", NOW, NOW),
    ]

    (found,) = with_load(window(signals, targets=targets), {}, [finding("list-storm", "m1")])

    assert ("Client 10.0.0.7 reads /registry/pods/: 100 %" in found.summary) == (note != "Most")
    assert (f"{note} lists use RangeStream" in found.summary) == bool(note)
    assert "The resource pods has 90 %" in found.summary
    assert "The flow schema service-accounts takes 75 %" in found.summary


@pytest.mark.parametrize(
    ("age", "fields", "severities"),
    [
        (5, {}, [Severity.INFO]),
        (90, {}, []),
        (900, {"protected": True}, [Severity.CRITICAL]),
        (900, {"protected": True, "created_again": True}, []),
    ],
)
def test_a_deleted_namespace_pages_only_if_it_is_protected(age, fields, severities):
    at = NOW - age
    scope = DeletedScope(name="shop", is_namespace=True, revision=7, at=at, seen_at=at, **fields)
    seen = window({SCOPES_ENDPOINT: {DELETED_SCOPES: ago((age, DeletedScopes((scope,))))}})

    assert [one.severity for one in namespace_deleted(seen)] == severities


def test_a_refused_watch_is_a_blind_spot():
    denied = TargetHealth(
        SourceName.SCOPES, "scopes", "", NOW, NOW, Failure.PERMISSION_DENIED, "No"
    )

    (spot,) = changes_unread.evaluate(window(targets=[denied]))

    assert spot.hides == ("namespace-deleted", "crd-deleted")
