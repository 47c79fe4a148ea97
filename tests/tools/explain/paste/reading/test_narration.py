"""What stands around a log changes the answer: a person's words, a command, later lines."""

import pytest
from tests.tools.explain.paste.test_cases import answer, steps
from tests.tools.explain.paste.test_whole_logs import line

from etcdscope.tools.explain.paste.platform import resolve_platform
from etcdscope.tools.explain.paste.reading.origins import split_by_origin

CRASH = line("discovery failed", level="fatal", error="walpb: crc mismatch")
SLOW = line("slow fdatasync", "10:05:00", took="4.2s")
PROBE = line("rejected connection on client endpoint", error="EOF")


@pytest.mark.parametrize(
    ("words", "name"),
    [
        ("$ journalctl -u etcd | grep 'walpb: crc mismatch'", "disk-slow"),
        ("$ etcdctl alarm list | grep -i NOSPACE", "disk-slow"),
        ("$ grep -c 'database space exceeded' log\n0", "disk-slow"),
        ("$ grep -c 'database space exceeded' log\n12", "quota-reached"),
        ("There is no 'database space exceeded' error, just this", "disk-slow"),
        ("We don't see any NOSPACE alarm.", "disk-slow"),
        ("We see no other errors, only database space exceeded", "quota-reached"),
        ("Last week we replaced a node and now get database space exceeded.", "quota-reached"),
        ("I have never seen 'database space exceeded' before", "quota-reached"),
        ("I have no idea why these errors appear: database space exceeded", "quota-reached"),
        ("There is no space left on device", "volume-full"),
        ("Last month we had 'walpb: crc mismatch' and replaced that member. Today:", "disk-slow"),
        ("Last month we had 'walpb: crc mismatch' and fixed it. It is back.", "wal-damaged"),
    ],
)
def test_a_mention_is_no_finding(words: str, name: str) -> None:
    assert answer(f"{words}\n{SLOW}").name == name


@pytest.mark.parametrize(
    ("words", "alone"),
    [
        ("single node cluster, power outage", True),
        ("We have 1 master and 3 workers.", True),
        ("My minikube will not start", True),
        ("Only one master shows this", False),
        ("Only a single node keeps crashing", False),
        ("3 replicas on minikube", False),
        ("We rebooted one master and two workers", False),
        ("A single node failed", False),
        ("It was a single-node cluster, then we joined more", False),
        ("    - --initial-cluster=cp1=https://10.0.0.1:2380", True),
        ("We have 3 masters.\n    - --initial-cluster=cp1=https://10.0.0.1:2380", False),
    ],
)
def test_the_only_member_is_never_removed(words: str, *, alone: bool) -> None:
    assert ("member remove" not in steps(answer(f"{words}\n{CRASH}"))) == alone


@pytest.mark.parametrize(
    ("words", "place"),
    [
        ("root@k3s-1:~# kubectl logs -n apisix apisix-etcd-0\n", "statefulset"),
        ("Installed with kubeadm\n[pod/milvus-etcd-0/etcd] ", "statefulset"),
        ("We run on k3s\netcd 10:00:00.12 INFO  ==> Starting etcd\n", "bitnami"),
        ("$ kubectl -n kube-system logs etcd-prod-etcd-1\n", "kubeadm"),
        ("We migrated from k3s to kubeadm.\n", "kubeadm"),
        ("Mar 04 10:00:00 talos-jump etcd[12]: ", "systemd"),
        ("Mar 04 10:00:00 my-etcd-1 k3s[12]: ", "k3s"),
        ("a-etcd-headless.a.svc:2380 is down\nMar 04 10:00:00 a k3s[12]: ", "k3s"),
        ("root@k3s-1:~# cat log\n", "k3s"),
    ],
)
def test_the_origin_of_a_log_outweighs_the_name_of_its_host(words: str, place: str) -> None:
    assert resolve_platform(split_by_origin(words + CRASH))[0] == place


@pytest.mark.parametrize(
    "text",
    [f"all three nodes show this\n{CRASH}", f"[pod/etcd-a/etcd] {CRASH}[pod/etcd-b/etcd] {CRASH}"],
)
def test_no_member_is_removed_while_most_fail(text: str) -> None:
    assert "remove none" in answer(text).runbook[0].say


def test_a_crash_in_a_filtered_log_may_be_over() -> None:
    assert "change nothing" in answer(CRASH + SLOW).runbook[0].say
    assert "change nothing" not in answer(SLOW + CRASH).runbook[0].say
    assert answer(CRASH.replace("2025-03", "2025-01") + SLOW).name == "disk-slow"


def test_a_harmless_line_answers_neither_an_alert_nor_an_outage() -> None:
    assert answer(PROBE).family == "harmless"
    assert answer(f"[FIRING:1] etcdNoLeader\n{PROBE}").name == "etcdNoLeader"
    assert answer(f"The cluster is totally down\n{PROBE}").family == "unknown"
