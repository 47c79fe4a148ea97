"""An API server's path, certificate and keys are blamed only as far as the evidence goes."""

import pytest
from tests.core.detect.windows import NOW, ago, refused, window

from etcdscope.core.detect.families.kubernetes.apiserver_certificate import (
    apiserver_certificate_invalid,
)
from etcdscope.core.detect.families.kubernetes.apiservers import apiserver_unready
from etcdscope.core.detect.families.kubernetes.kubelets import node_not_ready
from etcdscope.core.detect.families.kubernetes.stored_objects import (
    apiserver_decryption_failing,
    apiserver_lists_failing,
)
from etcdscope.model.disruption import Disruption, Harm, Requests, ServiceRecord, Witness
from etcdscope.model.finding import Subject
from etcdscope.model.reading import Failure, TargetHealth
from etcdscope.model.records import replace
from etcdscope.model.signal import LINEARIZABLE_OK, LOG_EVENT, PROCESS_START, RAFT_LEAD
from etcdscope.model.signal_kubernetes import (
    APISERVER_CACHE_FILL_ERRORS,
    APISERVER_DECODE_ERRORS,
    APISERVER_DECRYPT_FAILURES,
    APISERVER_ETCD_ERRORS,
    APISERVER_FAILED_LISTS,
    APISERVER_HEALTH,
    APISERVER_REFUSED_WATCHES,
    APISERVER_START,
    KUBE_NODES,
    KUBE_PODS,
    KUBERNETES,
)
from etcdscope.model.source import SourceName
from etcdscope.model.values.kubernetes import APISERVER, Health, Node, Nodes, StaticPod
from etcdscope.model.values.logs import CONNECTION_REJECTED, LogEvent

ENDPOINT = "apiserver:cp"
READY, WITHOUT_ETCD = {APISERVER_HEALTH: Health(True)}, {APISERVER_HEALTH: Health(False, ("etcd",))}
POLLED = TargetHealth(SourceName.APISERVER, ENDPOINT, "", NOW, NOW - 1, last_ok=NOW)
EXPIRED, UNTRUSTED = "x509: certificate has expired", "x509: signed by unknown authority"


def control_plane(server, *, node="True", poll=POLLED, away=None, **members):
    """Return a window with an API server that uses m2, on the node of that member."""
    flags = (("etcd-servers", "https://127.0.0.1:2379"),)
    kubernetes = {
        KUBE_NODES: Nodes(1, 1, (Node("cp", ("m2",), ready=node),)),
        KUBE_PODS: (StaticPod(APISERVER, "api", "cp", "10.0.0.2", flags=flags),),
    }
    well = {RAFT_LEAD: "m1", LINEARIZABLE_OK: 1.0}
    etcd = {name: well | members.get(name, {}) for name in ("m1", "m2", "m3")}
    return window({**etcd, KUBERNETES: kubernetes, ENDPOINT: server}, targets=[poll], away=away)


@pytest.mark.parametrize(
    ("etcd", "is_the_path"),
    [
        pytest.param({}, True, id="all serve"),
        pytest.param({"away": {"m3": refused()}}, True, id="another member is down"),
        pytest.param({"away": {"m2": refused()}}, False, id="its member is down"),
        pytest.param({"m2": {RAFT_LEAD: ""}}, False, id="has no leader"),
        pytest.param(
            {"m2": {LINEARIZABLE_OK: ago((9, 0.0), (0, 1.0))}}, False, id="just recovered"
        ),
        pytest.param({"m2": {PROCESS_START: NOW - 5}}, False, id="just started"),
    ],
)
def test_the_path_is_blamed_only_if_the_member_serves(etcd, is_the_path):
    (finding,) = apiserver_unready(control_plane(WITHOUT_ETCD, **etcd))

    assert ("its member at 127.0.0.1:2379, which is healthy" in finding.summary) == is_the_path


@pytest.mark.parametrize(
    ("writer", "client", "port", "error", "blamed"),
    [
        ("m2", "127.0.0.1", "", EXPIRED, True),
        ("m1", "10.0.0.2", " on client endpoint", UNTRUSTED, True),
        ("m1", "127.0.0.1", "", EXPIRED, False),
        ("m2", "10.0.0.9", "", EXPIRED, False),
        ("m2", "10.0.0.2", " on peer endpoint", EXPIRED, False),
        ("m2", "10.0.0.2", "", UNTRUSTED, False),
        ("m2", "127.0.0.1", " on client endpoint", "EOF", False),
    ],
)
def test_a_rejection_must_be_that_of_the_api_server(writer, client, port, error, blamed):
    text = f"rejected connection{port}"
    event = LogEvent(NOW - 1, CONNECTION_REJECTED, text=text, client=client, error=error)
    log = {writer: {LOG_EVENT: {CONNECTION_REJECTED: ago((1, event))}}}

    assert bool(apiserver_certificate_invalid(control_plane(WITHOUT_ETCD, **log))) == blamed
    assert not apiserver_certificate_invalid(control_plane(READY, **log))


def scrapes(*values):
    return ago(*zip((45, 30, 15, 0), map(float, values), strict=True))


GROWS, ONCE, LONG_AGO = scrapes(1, 2, 3, 4), scrapes(1, 1, 9, 9), scrapes(9, 9, 9, 9)


@pytest.mark.parametrize(
    ("decryptions", "lists", "blamed"),
    [
        pytest.param({"secrets": GROWS}, {"secrets": GROWS}, True, id="both fail"),
        pytest.param({"": GROWS}, {"secrets": GROWS}, True, id="no label for the resource"),
        pytest.param(
            {"secrets": GROWS}, {"pods": GROWS}, False, id="a second provider has the key"
        ),
        pytest.param({"secrets": ONCE}, {"secrets": ONCE}, False, id="the KMS plugin restarted"),
        pytest.param({"secrets": LONG_AGO}, {"secrets": GROWS}, False, id="repaired"),
    ],
)
def test_decryptions_must_keep_failing_and_fail_reads(decryptions, lists, blamed):
    server = {APISERVER_DECRYPT_FAILURES: decryptions, APISERVER_FAILED_LISTS: lists}

    findings = apiserver_decryption_failing(control_plane(server | {APISERVER_START: LONG_AGO}))

    assert [one.summary for one in findings] == ["API server cp cannot decrypt secrets"] * blamed


@pytest.mark.parametrize(
    ("watches", "at_etcd", "blamed"),
    [(GROWS, LONG_AGO, True), (LONG_AGO, LONG_AGO, False), (GROWS, GROWS, False)],
)
def test_failed_lists_mean_a_bad_object_only_if_etcd_answers(watches, at_etcd, blamed):
    server = {
        APISERVER_START: LONG_AGO,
        APISERVER_FAILED_LISTS: {"pods": GROWS},
        APISERVER_REFUSED_WATCHES: {"pods": watches},
        APISERVER_ETCD_ERRORS: {"list": at_etcd},
    }

    assert bool(apiserver_lists_failing(control_plane(server))) == blamed


@pytest.mark.parametrize(
    ("errors", "ending"),
    [
        ({APISERVER_DECODE_ERRORS: {"pods": GROWS}}, "pods: it cannot decode an object"),
        ({APISERVER_CACHE_FILL_ERRORS: {"pods": GROWS}}, "decode or convert an object"),
        pytest.param({APISERVER_DECODE_ERRORS: {"pods": LONG_AGO}}, "", id="repaired"),
        pytest.param({APISERVER_DECODE_ERRORS: {"jobs.batch": GROWS}}, "", id="another resource"),
        pytest.param({}, "", id="overload"),
    ],
)
def test_refused_watches_without_a_list_need_a_second_sign(errors, ending):
    server = {APISERVER_START: LONG_AGO, APISERVER_REFUSED_WATCHES: {"pods": GROWS}} | errors

    findings = apiserver_lists_failing(control_plane(server))

    assert [one.summary.endswith(ending) for one in findings] == [True] * bool(ending)


@pytest.mark.parametrize(("uptime", "blamed"), [(30.0, True), (9000.0, False)])
def test_a_first_poll_blames_the_api_server_only_if_it_has_restarted(uptime, blamed):
    seen = control_plane(READY | {APISERVER_START: NOW - uptime}, node="Unknown")

    (finding,) = node_not_ready(seen)

    assert ("its API server was unavailable" in finding.summary) == blamed


def test_a_silent_kubelet_proves_nothing_about_an_api_server_behind_a_firewall():
    poll = TargetHealth(SourceName.APISERVER, ENDPOINT, "", NOW, NOW - 200, Failure.REFUSED, "", 9)
    seen = control_plane({}, node="Unknown", poll=poll)

    assert not apiserver_unready(seen)
    assert [str(finding.severity) for finding in node_not_ready(seen)] == ["warning"]


def test_the_path_is_not_blamed_just_after_the_member_was_frozen():
    seen, failure = control_plane(WITHOUT_ETCD), (Requests.ALL, Harm.FAILING, Witness.STATUS)
    frozen = Disruption(Subject.member("m2"), *failure, NOW - 41, NOW - 1, ongoing=False)
    persisted = replace(seen.persisted, record=ServiceRecord(disruptions=(frozen,)))

    (finding,) = apiserver_unready(replace(seen, persisted=persisted))

    assert "healthy" not in finding.summary


def test_a_read_from_before_the_failure_does_not_prove_the_member_healthy():
    assert not apiserver_unready(control_plane(WITHOUT_ETCD, m2={LINEARIZABLE_OK: ago((1, 1.0))}))
