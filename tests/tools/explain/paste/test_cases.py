"""Real troubles from public threads: the right cause, the right first steps, nothing harmful.

``tests/recorded/cases/`` has what people had in hand, with other hosts and ids.
"""

import json
import re
from collections.abc import Callable
from pathlib import Path

import pytest

from etcdscope.cli.commands.explain_input import explained
from etcdscope.core.reference import errors, messages, places, situations
from etcdscope.core.reference import steps as written
from etcdscope.core.runbooks.advice import advise
from etcdscope.tools.explain.page import ManualPage

FOLDER = Path(__file__).parents[3] / "recorded" / "cases"
# Case: the answer's name; what its steps must say, in this order; what they must never say.
CASES = {
    "01-learners-after-upgrade-36": (
        "learners-in-store-after-upgrade",
        [
            "Do not promote or remove any member",
            "with its 3.5 version",
            "ALL members to 3.5.26",
            "Then upgrade to 3.6",
        ],
        ["member remove", "member promote"],
    ),
    "03-v2-wal-disallowed-36": (
        "v2-entries-in-wal",
        ["newest 3.5", "--snapshot-count=1", "check v2store", "upgrade to 3.6"],
        ["mv ", "rm ", "member remove"],
    ),
    "05-enable-v2-flag-gone": ("enable-v2-removed", ["Remove --enable-v2"], ["member remove"]),
    "06-downgrade-refused-k3s": (
        "older-etcd-on-newer-data",
        ["Start the newer version again", "downgrade enable", "snapshot from before"],
        ["member remove", "mv "],
    ),
    "07-k3s-fdatasync-7s": ("disk-slow", ["who else writes", "fast disk"], ["member remove"]),
    "13-tocommit-after-reset": (
        "data-wiped",
        ["right volume", "backup save", "member remove", "--initial-cluster-state=existing"],
        ["snapshot restore"],
    ),
    "16-wal-max-entry-size": (
        "wal-damaged",
        ["other members are healthy", "away", "only member, do not remove it", "cluster-reset"],
        [],
    ),
    "20-nospace-k3s-2026": (
        "quota-reached-by-live-data",
        ["snapshot", "--quota-backend-bytes", "alarm disarm", "what fills", "defrag"],
        ["member remove"],
    ),
    "21-no-space-applying": (
        "quota-reached",
        ["snapshot", "etcdscope fix", "Compact", "Defragment", "Disarm the", "raise the quota"],
        ["df -h", "member remove"],
    ),
    "24-cluster-id-mismatch": (
        "cluster-of-its-own",
        ["the wrong cluster", "its data away", "snapshot", "skip the removal", "state=existing"],
        [],
    ),
    "26-permanently-removed-bitnami": (
        "member-was-removed",
        ["its data away", "as a learner", "existing"],
        [],
    ),
    "28-too-many-learners-join": (
        "learner-joins-already",
        ["Wait", "one node after another", "gone for good, remove that learner"],
        ["member promote"],
    ),
    "30-peer-urls-unequal": (
        "initial-cluster-unequal",
        ["member list", "member add", "exactly the ETCD_INITIAL_CLUSTER"],
        ["member remove"],
    ),
    "32-clock-difference-34": ("clocks-differ", ["time synchronisation"], ["member remove"]),
    "37-copied-peer-certificates": (
        "certificate-of-another-host",
        ["EACH host", "Copy only the CA"],
        ["member remove", "renew all"],
    ),
    "40-eof-probe-noise": ("probe-closes-connection", ["/health"], ["Renew", "renew", "restart"]),
    "41-tls-cert-missing-listen": (
        "listen-certificate-missing",
        ["--peer-cert-file and --peer-key-file"],
        ["member remove"],
    ),
    "45-message-larger-than-2gb": (
        "answer-over-2-gib",
        ["which resource", "delete the ones"],
        ["quota", "--max-request-bytes"],
    ),
    "47-alert-failed-grpc-watch": (
        "etcdHighNumberOfFailedGRPCRequests",
        ["Watch", "newer rule"],
        ["restart", "member remove"],
    ),
    "50-metric-apiserver-db-size": (
        "etcd_db_total_size_in_bytes",
        [],
        [],
    ),
    "53-status-table-36-raft-index": ("status-healthy", [], ["member remove"]),
}
SAYS = {
    "07-k3s-fdatasync-7s": "7.5 s",
    "24-cluster-id-mismatch": "1c60a6fad2aa9fe",
    "32-clock-difference-34": "12.4 s",
    "40-eof-probe-noise": "Harmless",
    "47-alert-failed-grpc-watch": "false alarm",
    "50-metric-apiserver-db-size": "since 1.28 apiserver_storage_size_bytes",
    "53-status-table-36-raft-index": "Nothing is wrong",
}


def path(case: str) -> Path:
    return next(FOLDER.glob(f"{case}.*"))


def answer(text: str) -> ManualPage:
    """Return the answer to a text that is given as an argument."""
    found = explained([text])
    assert found is not None
    return found


def steps(page: ManualPage) -> str:
    return "\n".join(f"{step.say}\n{step.run}" for step in page.runbook)


@pytest.mark.parametrize("case", CASES)
@pytest.mark.parametrize("give", [str, lambda file: file.read_text()])
def test_a_case_has_its_cause_and_its_steps(case: str, give: Callable[[Path], str]) -> None:
    name, wanted, harmful = CASES[case]

    found = answer(give(path(case)))

    told = steps(found)
    assert found.name == name
    assert SAYS.get(case, "") in found.says
    places = [told.find(words) for words in wanted]
    assert -1 not in places, f"{wanted[places.index(-1)]!r} is missing in\n{told}"
    assert places == sorted(places), told
    assert not [words for words in harmful if words in told], told


def test_every_recorded_case_is_tested() -> None:
    assert {file.stem for file in FOLDER.iterdir()} == set(CASES)


# --- the same lines, as other tools print them ---------------------------------------------------

LOGS = [
    case for case in CASES if case[:2] in {"01", "06", "13", "20", "24", "26", "30", "32", "37"}
]


def _bare(line: str) -> str:
    """Return etcd's own line of a recorded one."""
    start = re.search(r'\{"level|\d{4}-\d\d-\d\d \d\d:\d\d:\d\d\.\d+ [A-Z] \||time="', line)
    return line[start.start() :] if start else line


WRAPPINGS: dict[str, Callable[[str], str]] = {
    "kubectl logs --timestamps": lambda line: f"2025-03-01T10:00:00.123456789Z {line}",
    "kubectl logs --prefix": lambda line: f"[pod/etcd-cp-7/etcd] {line}",
    "kubectl logs --prefix --timestamps": lambda line: (
        f"[pod/etcd-cp-7/etcd] 2025-03-01T10:00:00.123456789Z {line}"
    ),
    "stern": lambda line: f"etcd-cp-7 etcd {line}",
    "talosctl": lambda line: f"10.9.8.7: {line}",
    "containerd": lambda line: f"2025-03-01T10:00:00.123456789+02:00 stderr F {line}",
    "docker": lambda line: json.dumps(
        {"log": f"{line}\n", "stream": "stderr", "time": "2025-03-01T10:00:00Z"}
    ),
    "docker compose": lambda line: f"etcd-2  | {line}",
    "syslog": lambda line: f"<30>Mar  1 10:00:00 node-9 etcd[77]: {line}",
    "journalctl -o short-iso": lambda line: f"2025-03-01T10:00:00+0100 node-9 etcd[77]: {line}",
    "journalctl -o json": lambda line: json.dumps(
        {"MESSAGE": line, "__REALTIME_TIMESTAMP": "1740823200000000", "PRIORITY": "6"}
    ),
    "k0s": lambda line: (
        f'time="2025-03-01 10:00:00" level=info msg={json.dumps(line)} component=etcd stream=stderr'
    ),
    "a log collector": lambda line: json.dumps(
        {"@timestamp": "2025-03-01T10:00:00Z", "message": line}
    ),
    "grep -n": lambda line: f"412:{line}",
    "copied without its braces": lambda line: line.strip("{}"),
    "colours": lambda line: f"\x1b[33m{line}\x1b[0m",
}  # fmt: skip


@pytest.mark.parametrize("case", ["01-learners-after-upgrade-36", "24-cluster-id-mismatch"])
def test_lines_that_a_terminal_broke_are_joined(case: str) -> None:
    lines = [_bare(line) for line in path(case).read_text().splitlines()]
    broken = [line[start : start + 80] for line in lines for start in range(0, len(line), 80)]

    assert answer("\n".join(broken)).name == CASES[case][0]


@pytest.mark.exhaustive_sampled
@pytest.mark.parametrize("case", LOGS)
@pytest.mark.parametrize("wrapping", WRAPPINGS)
def test_a_wrapping_changes_nothing(case: str, wrapping: str) -> None:
    lines = path(case).read_text().splitlines()
    wrapped = "\n".join(WRAPPINGS[wrapping](_bare(line)) for line in lines)

    assert answer(wrapped).name == CASES[case][0]


@pytest.mark.parametrize(
    ("text", "name"),
    [
        pytest.param(
            'Error: bad member ID arg (strconv.ParseUint: parsing "": invalid syntax)',
            "member-id-file-lost", id="the start script of Bitnami's chart",
        ),
        pytest.param(
            "  State: Waiting\n    Reason: CrashLoopBackOff\n  Last State: Terminated\n"
            "    Exit Code: 1", "container-restarts", id="kubectl describe pod, without the log",
        ),
        pytest.param(
            "  Last State: Terminated\n    Reason: OOMKilled\n    Exit Code: 137",
            "out-of-memory", id="kubectl describe pod names the kernel",
        ),
        pytest.param(
            "etcd.service: Main process exited, code=exited, status=1/FAILURE\n"
            "etcd.service: Failed with result 'exit-code'.",
            "service-failed", id="systemctl status, without the log",
        ),
        pytest.param(
            "EtcdMembersDegraded: 2 of 3 members are available, master-1 is unhealthy",
            "some-members-available", id="the status of OpenShift's operator",
        ),
        pytest.param(
            "I1018 23:22:04.7 1 event.go:285] Event(…): type: 'Warning' reason: "
            "'UnhealthyEtcdMember' unhealthy members: ip-10-0-167-49",
            "unhealthy members found during reconciling members", id="an event is no all-clear",
        ),
        pytest.param(
            'error: node "cp-1" not found\nThe connection to the server 10.0.0.5:6443 was refused',
            "did you specify the right host or port?", id="what kubectl says, among other lines",
        ),
        pytest.param(
            "E0412 07:11:00.123456 1 leaderelection.go:332] error retrieving resource lock "
            'kube-system/kube-scheduler: Get "https://10.0.0.5:6443/x": context deadline exceeded\n'
            'E0412 07:11:01.123456 1 server.go:224] "Leaderelection lost"',
            "leaderelection lost", id="what was lost says more than that time passed",
        ),
        pytest.param(
            "Error: rpc error: code = Unknown desc = snapshot is not supported",
            "snapshot is not supported", id="kine answers in place of etcd",
        ),
    ],
)  # fmt: skip
def test_what_surrounds_etcd_is_understood(text: str, name: str) -> None:
    assert answer(text).name == name


@pytest.mark.exhaustive_sampled
@pytest.mark.parametrize("place", [name for name, one in places().items() if one.commands])
def test_the_log_of_a_place_gets_no_flag_of_journalctl(place: str) -> None:
    entries = (*situations().values(), *messages().values(), *errors().values())
    every = written(text for entry in entries for text in entry.steps)
    runs = [one.run for one in advise(every, place) if "journalctl" not in one.run]

    journalctls = re.compile(r"\blogs?\b.*(?<!tail) (?:-n \d|-u |--since)")
    assert list(filter(journalctls.search, runs)) == []
