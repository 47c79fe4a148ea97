"""A whole report also shows what fails because of the trouble. That never hides the cause."""

import re

import pytest
from tests.tools.explain.paste.test_cases import answer

from etcdscope.core.reference import situations

SYMPTOMS = {
    "k3s waits": 'level=error msg="Failed to test etcd connection: context deadline exceeded"',
    "a controller ends": "F0125 06:42:41.880363 1 controllermanager.go:293] leaderelection lost",
    "the API server ends": "F0125 06:42:41.880363 1 instance.go:290] Error creating leases: error"
    " creating storage factory: context deadline exceeded",
    "the pod crashes": "etcd-0   0/1     CrashLoopBackOff   7          14m",
    "a probe fails": "kubelet  Liveness probe failed: HTTP probe failed with statuscode: 503",
    "the unit fails": "systemd[1]: etcd.service: Failed with result 'exit-code'.",
    "kubeadm gives up": "error execution phase check-etcd: etcd cluster is not healthy: context"
    " deadline exceeded",
    "etcdctl gives up": "https://10.0.0.1:2379 is unhealthy: failed to commit proposal: context"
    " deadline exceeded\nError: unhealthy cluster",
    "k3s gives up": 'level=fatal msg="failed to wait for apiserver ready: timed out waiting for'
    ' the condition"',
    "kubectl meets an election": "Error from server: etcdserver: leader changed",
}
# What else fails in the journal of a node, on any day.
NEIGHBOURS = {
    "a supervisor": 'level=error msg="Failed to connect to proxy" error="dial tcp 10.0.0.2:9345:'
    ' connect: connection refused"',
    "a kubelet": 'level=error msg="Sending HTTP 502 response: dial tcp 10.42.0.4:10250: connect:'
    ' no route to host"',
    "the API server": 'E0125 06:42:41.880363 1 reflector.go:147] Get "https://10.0.0.1:6443/api":'
    " dial tcp 10.0.0.1:6443: i/o timeout",
    "a webhook": 'W0125 06:42:41.880363 1 dispatcher.go:210] failed calling webhook "a.b.c": tls:'
    " failed to verify certificate: x509: certificate signed by unknown authority",
    "a registry": 'E0125 06:42:41.880363 1 remote_image.go:180] "PullImage from image service'
    ' failed" err="dial tcp: lookup registry.example: no such host"',
}
# Causes that rank lower than these symptoms.
SLOW = (
    '{"level":"warn","caller":"etcdserver/v3_server.go:897","msg":"waiting for ReadIndex response'
    ' took too long, retrying","retry-timeout":"500ms"}'
)
PEER_DOWN = (
    '{"level":"warn","caller":"rafthttp/probing_status.go:68","msg":"prober detected unhealthy'
    ' status","remote-peer-id":"bac29e825bf921c2","error":"dial tcp 10.0.0.2:2380: connect:'
    ' connection refused"}'
)
DISK = '{"level":"warn","caller":"wal/wal.go:805","msg":"slow fdatasync","took":"4.2s"}'
CAUSES = [SLOW, PEER_DOWN, "Error: etcdserver: Peer URLs already exists"]


@pytest.mark.parametrize("symptom", SYMPTOMS)
@pytest.mark.parametrize("cause", CAUSES, ids=["slow", "a peer is down", "an error"])
@pytest.mark.exhaustive_sampled
def test_a_symptom_hides_no_cause(cause: str, symptom: str) -> None:
    names = {
        answer("\n".join(lines)).name
        for lines in ((cause, SYMPTOMS[symptom]), (SYMPTOMS[symptom], cause))
    }

    assert names == {answer(f"{cause}\n").name}


@pytest.mark.parametrize("neighbour", NEIGHBOURS)
@pytest.mark.parametrize("cause", [PEER_DOWN, DISK], ids=["a peer is down", "a slow disk"])
def test_a_failed_connection_to_another_service_hides_no_cause(cause: str, neighbour: str) -> None:
    assert answer(f"{NEIGHBOURS[neighbour]}\n{cause}").name == answer(f"{cause}\n").name


def test_a_refusal_of_the_api_server_is_not_taken_for_one_of_etcd() -> None:
    text = 'level=error msg="etcd label: dial tcp 127.0.0.1:6444: connect: connection refused"'

    assert answer(text).name == "apiserver-refuses"


def test_an_api_server_that_refuses_is_no_reason_for_a_lost_lease() -> None:
    refused = "E0125 06:42:40.1 1 event.go:9] dial tcp 10.0.0.1:6443: connect: connection refused"

    assert answer(f"{refused}\n{SYMPTOMS['a controller ends']}").name != "connection refused"


def test_a_situation_that_admits_to_know_no_reason_is_vague() -> None:
    admits = re.compile(r"does not (?:say why|show which)|The reason is in (?:etcd.s own|the l)")

    assert [
        n for n, one in situations().items() if admits.search(one.means) and not one.vague
    ] == []


def test_an_endpoint_that_only_a_warning_names_is_no_all_clear() -> None:
    text = (
        '{"level":"warn","msg":"retrying of unary invoker failed","target":"endpoint://client-06/'
        '10.0.0.9:2379","attempt":0,"error":"rpc error: code = DeadlineExceeded desc = context'
        ' deadline exceeded"}\nhttps://10.0.0.1:2379 is healthy: successfully committed proposal:'
        " took = 17ms"
    )

    assert "10.0.0.9:2379" in answer(text).says


def test_the_status_of_a_build_with_a_suffix_is_read() -> None:
    text = "https://10.0.0.1:2379, bba515b5b42ffb5c, 3.2.18+git, 1.2 GB, true, 2, 3115003\n"

    assert answer(text).name == answer(text.replace("+git", "")).name


def test_a_refusal_while_k3s_starts_is_over_once_it_runs() -> None:
    text = (
        "INFO[0011] Failed to set label: dial tcp 127.0.0.1:6444: connect: connection refused\n"
        "INFO[0012] k3s is up and running"
    )

    assert "It is over" in answer(text).says
