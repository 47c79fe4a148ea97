"""Healthy output is no fault, and a fault that is over says so.

``tests/recorded/healthy/`` has whole outputs of kubeadm, Kubernetes, containerd and Helm from the
installation of three nodes, and of a Patroni that started before its etcd. Tokens and paths are
replaced. The excerpt of a boot of Talos was written after the format of its public logs.
"""

import gzip
import json
from pathlib import Path

import pytest
from tests.tools.explain.paste.test_cases import answer, steps

from etcdscope.cli import main

ROOT = Path(__file__).parents[4]
HEALTHY = ROOT / "tests" / "recorded" / "healthy"
DEFINITIONS = sorted(
    path
    for folder in ("deploy", "bench", ".github/workflows")
    for path in (ROOT / folder).rglob("*")
    if path.suffix in (".yaml", ".yml", ".sh", ".service")
)
STATEFULSET = """\
apiVersion: apps/v1
kind: StatefulSet
spec:
  containers:
  - name: etcd
    command:
    - |
      echo "Error: etcdserver: mvcc: database space exceeded"
"""
REFUSED = (
    "W0102 03:04:05.000000       1 logging.go:55] [core] grpc: addrConn.createTransport failed to"
    " connect. Err: dial tcp 127.0.0.1:2379: connect: connection refused"
)
SERVING = "I0102 03:04:05.000000       1 secure_serving.go:211] Serving securely on [::]:6443"
TWO = '"EtcdMembersAvailable: 2 of 3 members are available, cp-2 is unhealthy"'
THREE = '"EtcdMembersAvailable: 3 members are available"'
TALOS_FAILS = '[talos] controller failed {"controller": "%s", "error": "%s"}'
TALOS_LACKS_A_FILE = TALOS_FAILS % (
    "etcd.AdvertisedPeerController",
    "open /system/secrets/etcd/admin.crt: no such file or directory",
)
TALOS_ETCD_IS_UP = "[talos] service[etcd](Running): Health check successful"


def recorded(name):
    return gzip.decompress((HEALTHY / f"{name}.log.gz").read_bytes()).decode()


@pytest.mark.exhaustive_sampled
@pytest.mark.parametrize("path", sorted(HEALTHY.iterdir()), ids=lambda path: path.name)
def test_a_healthy_output_shows_no_present_fault(path):
    page = answer(str(path))

    assert page.family != "etcd", page.says
    assert page.name != "not-understood"
    assert page.family != "other" or page.confidence == "possible"


@pytest.mark.exhaustive_sampled
@pytest.mark.parametrize("path", DEFINITIONS, ids=lambda path: str(path.relative_to(ROOT)))
def test_no_manifest_or_script_of_this_repository_is_a_fault(path):
    assert answer(str(path)).name in ("not-a-log", "no-known-trouble", "not-about-etcd", "settings")


@pytest.mark.parametrize("name", ["kubeadm-init", "kubeadm-join"])
def test_a_successful_kubeadm_needs_no_step(name):
    page = answer(recorded(name))

    assert (page.name, page.runbook) == ("nothing-wrong", ())


def test_only_its_failure_shows_that_the_kubelet_does_not_run():
    waits = recorded("kubeadm-init").partition("The kubelet is healthy")[0]

    assert "kubeadm reset" not in steps(answer(waits))
    assert answer(f"{waits}The kubelet is not healthy after 4m0s").name == "kubelet-not-running"


def test_a_wait_is_never_certain():
    page = answer("Waiting for container runtime to become ready before joining etcd cluster\n")

    assert (page.name, page.confidence) == ("k3s-waits-for-runtime", "likely")


@pytest.mark.parametrize(
    ("failure", "success"),
    [
        (REFUSED, SERVING),
        (f"message changed from {THREE} to {TWO}", f"message changed from {TWO} to {THREE}"),
        (
            "2026-01-02 03:04:05,000 ERROR: Failed to get list of machines from http://a:2379/v3",
            "2026-01-02 03:04:05,000 INFO: no action. I am (db-1), the leader with the lock",
        ),
        (
            (
                "[talos] service[kubelet](Running): Health check failed:"
                ' Get "http://127.0.0.1:10248/healthz": context deadline exceeded'
            ),
            "[talos] service[kubelet](Running): Health check successful",
        ),
        (TALOS_LACKS_A_FILE, TALOS_ETCD_IS_UP),
        (
            (
                'time="2026-01-02T03:04:05Z" level=error msg="Failed to get etcd client: open'
                ' /var/lib/rancher/k3s/server/tls/etcd/client.crt: no such file or directory"'
            ),
            'time="2026-01-02T03:04:05Z" level=info msg="Connection to etcd is ready"',
        ),
    ],
    ids=["API server", "OpenShift", "Patroni", "Talos", "a file under Talos", "a file under k3s"],
)
def test_success_ends_only_an_earlier_failure(failure, success):
    assert answer(f"{failure}\n{success}").object()["over"] is True
    assert answer(f"{success}\n{failure}").object()["over"] is False
    assert answer(f"{failure}\n{success}\n{failure}").object()["over"] is False


@pytest.mark.parametrize(
    "error",
    [
        "etcdserver: mvcc: database space exceeded",
        "open /system/secrets/kubernetes/kubelet.crt: no such file or directory",
    ],
)
def test_a_start_of_etcd_ends_neither_an_alarm_nor_the_error_of_another_service(error):
    assert not answer(f"{TALOS_FAILS % ('k8s.ManifestController', error)}\n{TALOS_ETCD_IS_UP}").over


def test_a_stream_does_not_hide_a_slow_request_beside_it():
    trace = 'I0102 03:04:05.000000 1 trace.go:205] Trace[1]: "Get" url:%s (total time: %dms):\n'
    pod = "/api/v1/namespaces/shop/pods/web-0"

    page = answer(trace % (f"{pod}/log", 600_000) + trace % (pod, 3000))

    assert (page.name, "3.0 s" in page.says) == ("apiserver-waited", True)


def test_a_serving_api_server_says_nothing_about_a_member_on_another_host():
    assert not answer(f"{REFUSED.replace('127.0.0.1', '10.0.0.2')}\n{SERVING}").over


@pytest.mark.parametrize(("failed", "over"), [(0, True), (1, False)])
def test_a_playbook_must_succeed_on_every_host(failed, over):
    page = answer(
        "FAILED - RETRYING: Configure | Wait for etcd cluster to be healthy (4 retries left).\n"
        f"node1 : ok=5 changed=1 unreachable=0 failed={failed}\n"
        "node2 : ok=5 changed=1 unreachable=0 failed=0"
    )

    assert page.over == over


@pytest.mark.parametrize(
    ("fault", "minutes", "over"),
    [
        pytest.param({"msg": "slow fdatasync", "took": "3s"}, [5], True, id="long ago"),
        pytest.param({"msg": "slow fdatasync", "took": "3s"}, [50], False, id="recent"),
        pytest.param({"msg": "slow fdatasync", "took": "3s"}, [1, 40], False, id="recurs"),
        pytest.param({"msg": "alarm raised", "alarm": "NOSPACE"}, [5], False, id="an alarm stays"),
    ],
)
def test_an_hour_of_log_shows_whether_a_fault_goes_on(fault, minutes, over):
    routine = {"level": "info", "caller": "mvcc/hash.go:1", "msg": "storing new hash"}
    lines = (
        routine
        | {"ts": f"2026-01-02T03:{minute:02}:00.000Z"}
        | ({"level": "warn", **fault} if minute in minutes else {})
        for minute in range(60)
    )

    page = answer("\n".join(json.dumps(line, separators=(",", ":")) for line in lines))

    assert (page.over, page.confidence) == (over, "likely" if over else "certain")


def ten_minutes_of_etcd(events):
    """Return a log with a line every five seconds. ``events`` replaces lines by their second."""
    lines = (
        {"level": "info", "ts": f"2026-01-02T03:{second // 60:02}:{second % 60:02}.000Z"}
        | {
            "caller": "etcdserver/server.go:1",
            "msg": "storing new hash",
        }
        | events.get(second, {})
        | {"local-member-id": "a1" * 8}
        for second in range(0, 600, 5)
    )
    return "\n".join(json.dumps(line, separators=(",", ":")) for line in lines)


@pytest.mark.parametrize(
    ("event", "seconds", "doubted"),
    [
        pytest.param({"msg": "failed hash kv request"}, [5], True, id="before it serves"),
        pytest.param({"msg": "failed hash kv request"}, [5, 500], False, id="recurs"),
        pytest.param({"msg": "slow fdatasync", "took": "1.2s"}, [30], True, id="early"),
        pytest.param({"msg": "slow fdatasync", "took": "1.2s"}, [300], False, id="later"),
        pytest.param({"msg": "alarm raised", "alarm": "NOSPACE"}, [30], False, id="alarm"),
    ],
)
def test_what_only_the_start_of_etcd_shows_is_only_possible(event, seconds, doubted):
    start = {
        0: {"msg": "starting an etcd server"},
        10: {"msg": "published local member to cluster through raft"},
    }

    page = answer(ten_minutes_of_etcd(start | dict.fromkeys(seconds, {"level": "warn"} | event)))

    assert (page.confidence == "possible", "only the start" in page.says) == (doubted, doubted)


@pytest.mark.parametrize(
    ("first", "last", "confidence"),
    [
        pytest.param("Version: v1.34.0", SERVING, "possible", id="serves"),
        pytest.param("Version: v1.34.0", REFUSED, "likely", id="still fails"),
        pytest.param("Adding a group", SERVING, "likely", id="no start"),
        pytest.param(
            "Adding a group", "Done! kubectl is now configured", "possible", id="installs"
        ),
    ],
)
def test_an_api_server_may_start_before_its_etcd(first, last, confidence):
    prefix = "I0102 03:04:00.000000       1 server.go:1] "
    lines = [prefix + first, *[prefix + "Adding a group"] * 40, REFUSED, last]

    assert answer("\n".join(lines)).confidence == confidence


@pytest.mark.parametrize(
    ("took", "every", "confidence"),
    [("600ms", 15, "possible"), ("600ms", 5, "likely"), ("2s", 15, "likely")],
)
def test_delays_are_a_likely_fault_if_they_are_long_or_frequent(took, every, confidence):
    slow = {
        "level": "warn",
        "msg": "apply request took too long",
        "took": took,
        "expected-duration": "100ms",
        "prefix": "read-only range",
        "response": "size:9",
    }

    page = answer(ten_minutes_of_etcd(dict.fromkeys(range(0, 600, every), slow)))

    assert (page.name, page.confidence) == ("small-requests-slow", confidence)


@pytest.mark.parametrize(("third", "flaps"), [("20.010", False), ("40.000", True)])
def test_losses_of_a_peer_in_one_moment_count_once(third, flaps):
    peer, events = {"peer-id": "b2" * 8}, {}
    for place, second in ((60, "00.000"), (80, "20.000"), (100, third)):
        about = peer | {"ts": f"2026-01-02T03:01:{second}Z"}
        lost = {"level": "warn", "msg": "peer became inactive (message send to peer failed)"}
        events |= {place: about | lost, place + 5: about | {"msg": "peer became active"}}

    assert (answer(ten_minutes_of_etcd(events)).name == "peer-comes-and-goes") == flaps


def test_a_brief_delay_stays_only_possible_after_a_restart():
    slow = {"level": "warn", "msg": "apply request took too long", "took": "600ms"}
    events = {
        100: slow | {"prefix": "read-only range", "response": "size:9"},
        300: {"msg": "starting an etcd server"},
        305: {"msg": "published local member to cluster through raft"},
    }

    page = answer(ten_minutes_of_etcd(events))

    assert (page.name, page.over, page.confidence) == ("small-requests-slow", True, "possible")


@pytest.mark.parametrize(
    ("text", "name"),
    [
        (STATEFULSET, "not-a-log"),
        (f"```yaml\n{STATEFULSET}```", "not-a-log"),
        (STATEFULSET.replace("kind: ", "kind:\xa0"), "not-a-log"),
        ("#!/bin/sh\netcdctl alarm list | grep NOSPACE\n", "not-a-log"),
        (f"{STATEFULSET}Error: etcdserver: mvcc: database space exceeded", "quota-reached"),
        (f"{STATEFULSET}    - --force-new-cluster\n", "force-flag-configured"),
        (
            f"{STATEFULSET}status:\n  message: 2 of 3 members\n    are available",
            "some-members-available",
        ),
    ],
)
def test_a_definition_reports_nothing_but_its_status_and_its_output_do(text, name):
    assert answer(text).name == name


@pytest.mark.parametrize("command", ["explain", "logs"])
@pytest.mark.parametrize(
    ("head", "advice"),
    [
        (bytes(16) + bytes.fromhex("edda0ced"), "etcdscope backup verify"),
        (bytes.fromhex("040000000000008408041000"), "etcdscope inspect"),
    ],
    ids=["snapshot", "WAL"],
)
def test_a_data_file_leads_to_its_command(command, head, advice, tmp_path, capsys):
    (path := tmp_path / "file.gz").write_bytes(gzip.compress(head + b"etcdserver: no leader"))

    assert main([command, str(path)]) != 0
    assert advice in capsys.readouterr().err


def test_a_watch_that_its_client_has_cancelled_is_not_taken_for_a_compaction():
    page = answer("etcd's response:\nwatch_id: 3\ncanceled: true\ncompact_revision: 0\n")

    assert page.name == "no-known-trouble"
