"""More evidence never gives a worse answer: additions, order and packing keep the cause.

Each property holds for all real cases and all recorded logs with a fault. The test suite tries a
sample of them, and `make test-live` all.
"""

import gzip
import json
from functools import cache
from pathlib import Path

import pytest
from tests.inputs.packings import PACKINGS, tarred, zipped

from etcdscope.cli.commands.explain_input import explained

RECORDED = Path(__file__).parents[3] / "recorded"
CASES = sorted((RECORDED / "cases").iterdir())
LOGS = sorted(path for folder in ("logs", "k3s") for path in (RECORDED / folder).iterdir())
SAMPLE = (
    "13-tocommit-after-reset.log",
    "07-k3s-fdatasync-7s.log",
    "21-no-space-applying.txt",
    "3.7.1.slow-disk-leader.log.gz",
)
IN_CI = [pytest.mark.exhaustive]
NIGHTLY = [pytest.mark.exhaustive, pytest.mark.nightly]
ADDITIONS = {
    "healthy lines": (
        '{"level":"info","caller":"mvcc/hash.go:151","msg":"storing new hash","hash":1}\n'
        '{"level":"info","caller":"mvcc/index.go:214","msg":"compact tree index","revision":9}\n'
    ),
    "other programs": (
        "sshd[812]: error: kex_exchange_identification: read: Connection reset by peer\n"
        "app[77]: error: dial tcp 10.9.0.4:5432: connect: connection refused\n"
        "2026-01-02 03:04:05,000 INFO: no action. I am (db-1), the leader with the lock\n"
    ),
    "a client's timeout": "Error: context deadline exceeded\n",
    "a client's refused connection": "Error: dial tcp 10.9.0.1:2379: connect: connection refused\n",
}
# A closed port says more than a vague failure, and matters more than a clock that differs.
NO_REASON_FOR_REFUSAL = ("apiserver-waited", "clock-skewed")
QUIET = 2 * b'{"level":"info","caller":"mvcc/hash.go:151","msg":"storing new hash"}\n'
BUNDLES = {
    "zip in tar": lambda log: tarred({"a": zipped({"b": log}), "quiet": QUIET}),
    "tar in zip": lambda log: zipped({"quiet": QUIET, "a (1).GZ": tarred({"b": log})}),
    "compressed again": lambda log: gzip.compress(zipped({"b": PACKINGS["xz"](log), "c": QUIET})),
}


def sampled(paths):
    return pytest.mark.parametrize(
        "path",
        [
            pytest.param(path, id=path.name, marks=IN_CI if path.name in SAMPLE else NIGHTLY)
            for path in paths
        ],
    )


def content(path):
    data = path.read_bytes()
    return (gzip.decompress(data) if path.suffix == ".gz" else data).rstrip() + b"\n"


def cause(*paths):
    """Return the present fault that `explain` reports, or None."""
    page = explained([str(path) for path in paths])
    is_fault = page and page.family == "etcd" and not page.over
    return (page.cause or page.name) if is_fault else None


@cache
def cause_alone(path):
    return cause(path)


def saved(path, data):
    path.write_bytes(data)
    return path


@sampled(CASES + LOGS)
def test_added_lines_keep_the_cause(path, tmp_path):
    expected = cause_alone(path)
    if expected == "k3s-reset-has-worked":
        pytest.skip("This answer is about where the log ends, so later lines rightly change it.")
    # Without a fault in the text, a client's error is rightly the answer.
    added = {name: text for name, text in ADDITIONS.items() if expected or "client" not in name}
    if expected in NO_REASON_FOR_REFUSAL:
        del added["a client's refused connection"]

    found = {
        name: cause(saved(tmp_path / "log", content(path) + text.encode()))
        for name, text in added.items()
    }

    assert found == dict.fromkeys(added, expected)


@sampled(CASES + LOGS)
def test_the_order_of_files_keeps_the_cause(path, tmp_path):
    other = saved(tmp_path / "client", ADDITIONS["other programs"].encode())

    assert cause(path, other) == cause(other, path) == cause_alone(path)


@sampled(CASES + LOGS)
def test_any_archive_keeps_the_cause(path, tmp_path):
    data = content(path)
    packings = {"zip": PACKINGS["zip"], "twice": lambda log: PACKINGS["zst"](tarred({"a": log}))}
    if path in LOGS:  # a bundle's search passes over the errors of clients
        packings |= BUNDLES

    found = {name: cause(saved(tmp_path / "file", pack(data))) for name, pack in packings.items()}

    assert found == dict.fromkeys(packings, cause_alone(path))


def page_for(*lines):
    return explained(["\n".join(lines) + "\n"])


def logged(second, message, level="warn", **fields):
    stamp = f"2026-01-02T03:{second // 60:02}:{second % 60:02}.000Z"
    line = {"level": level, "ts": stamp, "caller": "etcdserver/util.go:1", "msg": message}
    return json.dumps(line | fields, separators=(",", ":"))


def patroni_fails(host, port=2379):
    return (
        f"2026-03-02 08:15:01,100 ERROR: Request to server http://{host}:{port} failed:"
        f" MaxRetryError(\"HTTPConnectionPool(host='{host}', port={port}): Max retries exceeded"
        " with url: /v3/kv/range (Caused by NewConnectionError('Failed to establish a new"
        " connection: [Errno 113] No route to host'))\")"
    )


def test_a_client_that_reaches_neither_member_shows_a_lost_majority():
    last = "patroni.dcs.etcd3.Etcd3Error: Etcd is not responding properly"

    page = page_for(patroni_fails("10.0.0.11"), patroni_fails("10.0.0.12"), last)

    assert (page.name, page.confidence) == ("several-endpoints-down", "likely")
    assert "10.0.0.11:2379 and 10.0.0.12:2379" in page.says
    assert "If it concerns etcd" not in page_for(patroni_fails("10.0.0.11"), last).says


@pytest.mark.parametrize(("port", "family"), [(2379, "etcd"), (5432, "other"), (50000, "other")])
def test_the_port_decides_whether_a_failed_connection_concerns_etcd(port, family):
    refused = f"dial tcp 10.0.0.20:{port}: connect: connection refused"

    assert page_for("The service uses etcd.", refused).family == family


def test_a_request_about_the_pod_of_etcd_still_goes_to_the_api_server():
    line = (
        'I1023 21:25:57.148103 761 status_manager.go:667] "Failed to get status for pod"'
        ' pod="kube-system/etcd-cp-1" err="dial tcp 10.0.0.1:6443: connect: connection refused"'
    )

    assert page_for(line, line.replace("etcd", "kube-apiserver")).name == "apiserver-refuses"


def test_a_lasting_error_outranks_a_brief_one():
    brief = logged(0, "request failed", "error", error="dial tcp 10.0.0.1:2379: no route to host")
    lasting = ["Error: etcdserver: request timed out"] * 30

    assert page_for(brief, *lasting).name != "no route to host"
    assert page_for(brief, lasting[0]).name == "no route to host"


@pytest.mark.parametrize(
    ("error", "name"),
    [
        ("etcdserver: leader changed", "no-quorum"),
        ("etcdserver: too many requests", "etcdserver: too many requests"),
        ("context canceled", "small-requests-slow"),
    ],
)
def test_the_error_of_a_request_counts_before_its_duration(error, name):
    request = {"took": "790ms", "prefix": "read-only range ", "response": "", "error": error}

    assert page_for(logged(1, "apply request took too long", **request)).name == name


@pytest.mark.parametrize(("change", "is_well"), [("elected", True), ("lost", False)])
def test_a_program_that_crashes_in_an_election_is_to_be_started_again(change, is_well):
    election = logged(0, f"raft.node: {'a' * 16} {change} leader {'a' * 16} at term 2", "info")

    page = page_for(election, "panic: etcdserver: leader changed")

    assert page.runbook[0].say.startswith("Start the program again") == is_well


@pytest.mark.parametrize(("passed", "over"), [("etcd to be healthy", True), ("apid to run", False)])
def test_a_check_that_passes_ends_only_its_own_failure(passed, over):
    page = page_for(
        "waiting for etcd to be healthy: 1 error occurred:",
        '\t* 10.0.0.11: service "etcd" not in expected state "Running": current state [Preparing]',
        f"waiting for {passed}: OK",
    )

    assert (page.name, page.over) == ("talos-etcd-prepares", over)


@pytest.mark.parametrize(
    "success",
    [
        "2026-01-02 03:04:05,000 INFO: no action. I am (db-1), the leader with the lock",
        "$ helm status shop\nSTATUS: deployed",
    ],
)
def test_the_success_of_another_program_ends_nothing(success):
    failure = "$ etcdctl get a\nrpc: dial tcp 10.0.0.1:2379: connect: connection refused"

    assert not page_for(failure, success).over


@pytest.mark.parametrize(
    ("refused_until", "log_ends", "over", "confidence"),
    [
        pytest.param(70, 370, True, "likely", id="refused until the alarm is cleared"),
        pytest.param(50, 370, True, "likely", id="not refused after the repair"),
        pytest.param(70, 70, False, "possible", id="the log ends during the repair"),
        pytest.param(600, 600, False, "certain", id="the alarm was never cleared"),
    ],
)
def test_a_repaired_alarm_is_over_though_etcd_does_not_log_that(
    refused_until, log_ends, over, confidence
):
    lines = {
        second: logged(second, "failed to apply request", error="etcdserver: no space")
        for second in range(0, refused_until + 1, 10)
    }
    lines[55] = logged(55, "finished defragment", "info")
    lines.setdefault(log_ends, logged(log_ends, "storing new hash", "info"))

    page = page_for(*(lines[second] for second in sorted(lines)))

    assert (page.name, page.over, page.confidence) == ("quota-reached", over, confidence)


@pytest.mark.parametrize(
    ("peer_url", "state", "name"),
    [
        ("localhost", "new", "alone-with-default-identity"),
        ("10.0.0.11", "new", "alone-despite-settings"),
        ("10.0.0.11", "existing", "members-listed"),
    ],
)
def test_the_member_list_is_compared_with_the_settings(peer_url, state, name):
    cluster = ",".join(f"db-{n}=http://10.0.0.1{n}:2380" for n in (1, 2, 3))

    page = page_for(
        f"8e9e05c52164694d, started, db-1, http://{peer_url}:2380, http://10.0.0.11:2379, false",
        f'ETCD_INITIAL_CLUSTER="{cluster}"',
        f"ETCD_INITIAL_CLUSTER_STATE={state}",
    )

    assert page.name == name


HEALTHY = "10.0.0.1:2379 is healthy: successfully committed proposal: took = 3ms"
HEALTHY_IN_V2 = "member 8e9e05c52164694d is healthy: got healthy result from http://10.0.0.1:2379"
START = logged(2, "starting an etcd server", "info", name="m1")
CRASH = logged(3, "discovery failed", "fatal", error="walpb: crc mismatch")
READY = logged(9, "published local member to cluster through raft", "info")


def files_with(tmp_path, *texts):
    return [saved(tmp_path / f"{n}.log", f"{text}\n".encode()) for n, text in enumerate(texts)]


@pytest.mark.parametrize("other", ["We run etcd on three hosts.", HEALTHY])
def test_another_file_does_not_revive_a_repaired_crash(other, tmp_path):
    log, beside = files_with(tmp_path, f"{START}\n{CRASH}\n{START}\n{READY}", other)

    assert cause(log, beside) is cause(beside, log) is None


@pytest.mark.parametrize("failure", [CRASH, "Error: etcdserver: mvcc: database space exceeded"])
def test_a_start_ends_no_failure_in_another_file(failure, tmp_path):
    log, beside = files_with(tmp_path, f"{START}\n{READY}", failure)

    assert cause(log, beside) == cause(beside, log) == cause(beside) is not None


@pytest.mark.parametrize(
    ("success", "failure"),
    [
        (HEALTHY, "Error: unhealthy cluster"),
        (f"{HEALTHY_IN_V2}\ncluster is healthy", "cluster is unhealthy"),
    ],
)
def test_the_last_health_check_counts(success, failure):
    assert page_for(success, failure).name == "cluster-called-unhealthy"
    assert page_for(failure, success).name == "all-healthy"


def test_a_failure_of_one_endpoint_does_not_hide_that_of_the_cluster():
    page = page_for(
        "$ etcdctl cluster-health",
        "member 40666828cb6d1c07 is unhealthy",
        "member 536674211254cc4 is healthy",
        "member 891add51dc689bd3 is healthy",
        "$ etcdctl cluster-health",
        "cluster is unhealthy",
        "$ curl http://127.0.0.1:2379/health",
        '{"health": "false"}',
    )

    assert (page.name, page.confidence) == ("no-quorum", "possible")


def test_a_member_id_is_not_offered_as_an_address():
    page = page_for(HEALTHY_IN_V2, "Error: dial tcp 127.0.0.1:2379: connect: connection refused")

    assert page.name == "own-etcd-refuses"
    assert "8e9e05c52164694d" not in page.says
