"""Texts that look like another trouble, or like another place."""

import json

import pytest
from tests.tools.explain.paste.test_cases import answer, path, steps

from etcdscope.core.reference import messages
from etcdscope.tools.explain.page import COMMANDS
from etcdscope.tools.explain.paste.cleanup.truncation import close_json


def zap(level: str, message: str, **fields: str) -> str:
    line = {"level": level, "caller": "etcdserver/server.go:1", "msg": message, **fields}
    return json.dumps(line, separators=(",", ":")) + "\n"


DAMAGED = zap("fatal", "discovery failed", error="wal: crc mismatch")
ROUTINE = zap("info", "compact tree index")
STOPS = zap("info", "received signal; shutting down")


@pytest.mark.parametrize("pod", ["[pod/etcd-0/etcd]", "[pod/shop-etcd-2/etcd]", "etcd-1 etcd"])
def test_a_pod_of_a_statefulset_does_not_stop_the_etcd_of_kubernetes(pod: str) -> None:
    assert "/etc/kubernetes" not in steps(answer(f"{pod} {DAMAGED}"))


@pytest.mark.parametrize("pod", ["[pod/etcd-main/etcd]", "2026-03-01T10:00:00.0Z stderr F"])
def test_a_guessed_place_is_said_above_the_steps(pod: str) -> None:
    assert "Do not run them for any other" in answer(f"{pod} {DAMAGED}").facts[COMMANDS]
    assert COMMANDS not in answer(f"--runs-in kubeadm\n{pod} {DAMAGED}").facts


def test_commands_name_the_unit_of_the_text() -> None:
    assert "systemctl stop etcd-member " in steps(answer(str(path("13-tocommit-after-reset"))))


@pytest.mark.parametrize("key", ["wal: crc mismatch", "alarm:NOSPACE", "cluster ID mismatch"])
def test_a_key_is_no_error(key: str) -> None:
    slow = zap("warn", "apply request took too long", took="200ms", request=f'key:"/a/{key}" ')

    assert answer(slow).name == "apply-slow"


def test_the_steps_for_a_cluster_of_one_do_not_break_off() -> None:
    alone = zap("info", "8e9e05c52164694d switched to configuration voters=(1)")

    found = steps(answer(alone + zap("panic", "unexpected error during txn with writes")))

    assert "snapshot restore" in found
    assert "other members are a healthy quorum" not in found


@pytest.mark.parametrize(("level", "harmless"), [("info", True), ("error", False)])
def test_the_level_tells_whether_an_architecture_is_refused(level: str, harmless: bool) -> None:
    line = zap(level, "running etcd on unsupported architecture since ETCD_UNSUPPORTED_ARCH is set")

    assert (answer(line).family == "harmless") == harmless


def test_a_handover_at_the_shutdown_is_no_lost_quorum() -> None:
    handover = (
        zap("info", "a1 [term 3] received MsgTimeoutNow from b2 and starts an election")
        + zap("info", "a1 is starting a new election at term 3")
        + zap("info", "raft.node: a1 lost leader b2 at term 4")
    )

    assert answer(ROUTINE * 20 + handover + STOPS).family == "harmless"
    assert answer(ROUTINE * 20 + handover).name == "election-without-end"


def test_an_outage_that_is_over_says_more_than_a_shutdown() -> None:
    alarm = (zap("warn", f"alarm {what}", alarm="NOSPACE") for what in ("raised", "disarmed"))

    assert answer(ROUTINE * 20 + "".join(alarm) + STOPS).name == "quota-reached"


def test_a_warning_that_repeats_is_no_all_clear() -> None:
    text = (ROUTINE * 5 + zap("warn", "ignored streaming request; ID mismatch")) * 30

    assert answer(text).name == "peer-id-mismatch"


def test_a_warning_without_its_message_is_no_all_clear() -> None:
    assert answer('{"level":"warn","caller":"etcdserver/ser>').name == "lines-are-cut"


def test_an_alert_beside_a_log_is_explained_too() -> None:
    assert answer(f"{DAMAGED}etcdNoLeader").facts["Alert"].startswith("etcdNoLeader: ")


@pytest.mark.parametrize(("compacted", "name"), [(1, "data-differs"), (2, "hashes-not-comparable")])
def test_hashes_count_from_the_last_compaction(compacted: int, name: str) -> None:
    rows = [
        {"Endpoint": n, "HashKV": {"header": {"revision": 9}, "hash": n, "compact_revision": since}}
        for n, since in enumerate((1, compacted))
    ]

    assert answer(json.dumps(rows) + "\n").name == name


def test_a_leftover_unit_does_not_hide_a_static_pod() -> None:
    unit = "Jul 23 11:26:15 m1 systemd[1]: etcd.service: Failed with result 'exit-code'.\n"

    found = answer(f"{unit}$ kubectl -n kube-system logs etcd-cp1\n{DAMAGED}")

    assert "static pod" in found.facts["Runs in"]


def test_a_unit_that_has_not_failed_is_not_stopped() -> None:
    other = "Jul 23 11:26:15 m1 systemd[1]: etcd-events.service: Consumed 2s CPU time.\n"

    assert "systemctl stop etcd " in steps(answer(other + DAMAGED))


def test_json_can_be_read_wherever_it_is_cut() -> None:
    text = '[{"a":1,"b":{"c":"],\\"{","d":[2,3]}},{"a":45}]'

    read = [json.loads(close_json(text[:end])) for end in range(8, len(text) + 1)]

    assert read[-1] == json.loads(text)
    assert {"a": 4} not in [one[-1] for one in read]


@pytest.mark.parametrize(
    "error",
    [
        "stale NFS file handle",
        "operation not permitted",
        "no locks available",
        "too many open files",
    ],
)
@pytest.mark.exhaustive_sampled
def test_no_member_is_replaced_for_a_file_that_is_only_withheld(error: str) -> None:
    fatal = (
        m for one in messages().values() if "@replace-member" in one.steps for m in one.messages
    )
    failed = [one for one in fatal if one.startswith("failed to") and "%" not in one]
    texts = [zap("panic", one, error=f"read /d/x: {error}") + f"panic: {one}" for one in failed]

    assert len(texts) > 20
    assert [text for text in texts if "member remove" in steps(answer(text))] == []


def test_a_damaged_backup_is_not_a_damaged_member() -> None:
    text = (
        "Error: snapshot file integrity check failed. 1 errors found.\npage 12: unreachable unfreed"
    )

    assert answer(text).name == "backup-fails-the-check"


def test_the_certificate_of_a_registry_is_not_etcds() -> None:
    line = (
        'Mar 05 10:00:00 cp-1 k3s[9]: E0305 10:00:00.000000 9 image.go:1] "PullImage from image'
        ' service failed" err="x509: certificate has expired or is not yet valid"'
    )

    assert answer(line).name == "other-program-fails"


def test_the_start_of_another_pod_mends_nothing() -> None:
    serves = zap("info", "published local member to cluster", **{"local-member-id": "ab" * 8})

    found = answer(f"[pod/etcd-a/etcd] {DAMAGED}[pod/etcd-b/etcd] {serves}")

    assert found.says.startswith("In etcd-a: This member's write-ahead log")


@pytest.mark.parametrize(
    "said", ["cannot unmarshal event: proto: KeyValue: illegal tag 0", "failed to purge wal file x"]
)
def test_the_last_line_before_an_exit_needs_no_level(said: str) -> None:
    found = answer(
        "Jul 23 11:26:15 m1 etcd[1]: peerTLS: cert = /etc/kubernetes/pki/etcd/peer.crt\n"
        f"Jul 23 11:26:15 m1 etcd[1]: {said}\n"
        "Jul 23 11:26:15 m1 systemd[1]: etcd.service: Main process exited, code=exited, status=1"
    )

    assert said in found.lines[0]
    assert found.facts["Runs in"] == "systemd runs etcd."
