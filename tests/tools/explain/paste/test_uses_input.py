"""The values, tables and platform in a text change its answer."""

import json
import re
from statistics import median

import pytest
from tests.tools.explain.paste.test_cases import answer, steps
from tests.tools.explain.paste.test_kinds import KINDS

from etcdscope.cli.commands import explain_input
from etcdscope.core.reference import errors, messages, situations
from etcdscope.tools.explain.paste.ranking.causality import SYMPTOMS
from etcdscope.tools.explain.rendering import short_page
from etcdscope.tools.explain.summary import summary

IDS = ("8211f1d0f64f3269", "91bc3c398fb3c146", "fd422379fda50e48")
MEMBERS = "".join(
    f"{member}, started, m{n}, https://10.0.0.{n}:2380, https://10.0.0.{n}:2379, false\n"
    for n, member in enumerate(IDS, 1)
)
RESTORED = "8e9e05c52164694d, started, cp-1, http://localhost:2380, https://10.0.0.11:2379, false\n"
JOINS = (
    "[etcd] Waiting for the new etcd member to join the cluster. This can take up to 40s\n"
    "[kubelet-check] Initial timeout of 40s passed.\n"
)
FULL = "Error: etcdserver: mvcc: database space exceeded\n"
LEARNERS = "Error: etcdserver: too many learner members in cluster\n"
UNHEALTHY = "Error: etcdserver: unhealthy cluster\n"
REFUSED = "etcd client: dial tcp 10.0.0.{}:2379: connect: connection refused\n"


def status(sizes=("20 MB",) * 3, in_use="18 MB", error=""):
    head = "| ENDPOINT | ID | VERSION | DB SIZE | IN USE | QUOTA | IS LEADER | IS LEARNER |"
    rows = (
        f"| https://10.0.0.{n}:2379 | {member} | 3.6.4 | {size} | {in_use} | 2.1 GB |"
        f" {str(n == 1).lower()} | false | 4 | 900 | 900 | {error} |\n"
        for n, (member, size) in enumerate(zip(IDS, sizes, strict=True), 1)
    )
    return f"{head} RAFT TERM | RAFT INDEX | RAFT APPLIED INDEX | ERRORS |\n{''.join(rows)}"


def logged(message, level="warn", **fields):
    named = {name.replace("_", "-"): value for name, value in fields.items()}
    line = {"level": level, "ts": "2026-01-31T02:30:00.000Z", "msg": message, **named}
    return json.dumps(line, separators=(",", ":")) + "\n"


def crash(data_dir="/srv/etcd"):
    urls = ["https://10.0.0.2:2380"]
    start = logged(
        "starting an etcd server",
        "info",
        name="m2",
        data_dir=data_dir,
        initial_advertise_peer_urls=urls,
    )
    return start + logged(
        "failed to read WAL, cannot be repaired", "fatal", error="walpb: crc mismatch"
    )


def test_every_cause_and_symptom_is_an_entry():
    names = {*SYMPTOMS, *(name for symptoms in SYMPTOMS.values() for name in symptoms)}

    assert names - {*situations(), *errors(), *messages()} == set()


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        (RESTORED + JOINS, "only-member-cannot-grow"),
        (MEMBERS + JOINS, "join-timed-out"),
        (
            f"{LEARNERS}{MEMBERS}a1b2c3d4e5, unstarted, , https://10.0.0.4:2380, , true",
            "learner-unstarted",
        ),
        (
            f"{UNHEALTHY}{MEMBERS}a1b2c3d4e5, unstarted, , https://10.0.0.4:2380, , false",
            "member-unstarted",
        ),
        (
            logged("slow fdatasync", took="9.1s")
            + "F0131 02:30:01.000000 1 controllermanager.go:293] leaderelection lost",
            "disk-slow",
        ),
    ],
)
def test_the_deciding_finding_gets_the_steps(text, cause):
    assert answer(text).name == cause


@pytest.mark.parametrize(
    ("text", "words"),
    [
        (FULL + status(), "far below its quota of 2.1 GB"),
        (status(error="memberID:7 alarm:NOSPACE"), "far below its quota"),
        (FULL + status(("2.0 GB", "2.1 GB", "2.0 GB")), "2.1 GB on https://10.0.0.2:2379"),
        (FULL + status(("2.1 GB",) * 3), "18 MB is in use, so defragmenting"),
        (FULL + status(("2.1 GB",) * 3, "2.0 GB"), "compact it first"),
        ("Error: etcdserver: no leader\n" + status(), "https://10.0.0.1:2379 as the leader"),
        ("put: etcdserver: request timed out\n" + status(), "had a quorum"),
        (REFUSED.format(2) + status(), "etcdctl got an answer there"),
        (REFUSED.format(9) + status(), "The client dials 10.0.0.9:2379"),
        (LEARNERS + MEMBERS, "the member list has none"),
        (UNHEALTHY + MEMBERS + status(), "all listed members answered"),
        (
            logged("peer became inactive (message send to peer failed)", peer_id=IDS[2]) + status(),
            "an answer from https://10.0.0.3:2379",
        ),
    ],
)
def test_a_table_changes_the_answer_to_the_error_beside_it(text, words):
    found = answer(text)

    assert words in found.says
    assert not found.clears_etcd


def test_a_small_database_is_not_compacted_first():
    shown = steps(summary(answer(FULL + status())))

    assert "alarm disarm" in shown
    assert "compact" not in shown


def test_a_table_with_errors_contradicts_nothing():
    text = "Error: etcdserver: no leader\n" + status(error="etcdserver: no leader")

    assert "had a quorum" not in answer(text).says


@pytest.mark.parametrize(
    ("line", "mild", "worst", "words"),
    [
        (logged("slow fdatasync", took="@"), "1.1s", "1.9s", "1.9 s"),
        (
            logged("prober found high clock drift", remote_peer_id=IDS[0], clock_drift="@"),
            "1.2s",
            "8.5s",
            "8.5 s",
        ),
    ],
)
def test_the_worst_duration_is_found_in_the_middle_of_a_long_log(line, mild, worst, words):
    usual = line.replace("@", mild) * 500

    assert words in answer(usual + line.replace("@", worst) + usual).says


@pytest.mark.parametrize(
    ("text", "words"),
    [
        (status(("1.8 GB", "2.0 GB", "1.9 GB")), "10.0.0.2:2379 has used 95 %"),
        ("/dev/sda1 50G 48G 2G 96% /\n/dev/sdb1 8G 8G 0 100% /var/lib/etcd", "100 % full"),
        (
            (
                'etcd_server_proposals_committed_total{pod="a"} 90000\n'
                'etcd_server_proposals_committed_total{pod="b"} 90001\n'
                'etcd_server_proposals_applied_total{pod="b"} 80001\n'
                'etcd_server_proposals_applied_total{pod="a"} 90000\n'
            ),
            "10 000",
        ),
    ],
)
def test_of_several_values_the_worst_is_reported(text, words):
    assert words in answer(text).says


def test_rounding_does_not_make_two_compared_sizes_equal():
    error = "etcd: grpc: received message larger than max ({} vs. 4194304)"

    assert (
        "4 200 000 bytes, and this client accepts 4 194 304" in answer(error.format(4200000)).says
    )
    assert "9.0 MB, and this client accepts 4.2 MB" in answer(error.format(9000000)).says


def test_commands_have_the_values_of_the_log_but_no_id_to_remove():
    commands = "\n".join(step.run for step in answer(crash()).runbook)

    assert "DATA_DIR" not in commands
    assert "/srv/etcd/member" in commands
    assert re.search(r"member add m2 .*https://10\.0\.0\.2:2380", commands)
    assert "member remove MEMBER_ID" in commands


@pytest.mark.parametrize("path", ["/srv/$(reboot)", "/srv/my data", "/srv/a;b"])
def test_a_path_that_a_shell_would_interpret_is_not_inserted(path):
    assert "/srv" not in steps(answer(crash(path)))


def test_commands_have_the_values_of_a_table():
    assert "member update 8e9e05c52164694d" in steps(answer(RESTORED))
    assert "nc -vz -w 5 10.0.0.2 2379" in steps(answer(REFUSED.format(2) + status()))


@pytest.mark.exhaustive
def test_a_description_without_a_text_has_no_placeholders():
    assert answer("only-member-cannot-grow").says.startswith("A member serves clients")
    for name, entry in situations().items():
        placeholders = {one.upper() for one in re.findall(r"\{(\w+)\}", entry.means)}
        added = set(re.findall(r"\w+", answer(name).says)) - set(re.findall(r"\w+", entry.means))
        assert not placeholders & added, name


@pytest.mark.parametrize(
    "error",
    [
        "open /srv/etcd/member/snap/db: permission denied",
        "x509: certificate has expired or is not yet valid",
    ],
)
def test_the_summary_has_kubernetes_only_if_the_text_has(error):
    text = logged("failed to start etcd", "fatal", error=error)
    kubernetes = re.compile(r"kubeadm|fsGroup|\bpod\b")

    assert not kubernetes.search(steps(summary(answer(text))))
    assert kubernetes.search(steps(answer(text)))
    assert kubernetes.search(
        steps(summary(answer(f"$ kubectl -n kube-system logs etcd-a\n{text}")))
    )


def test_other_branches_need_verbose_and_json_has_them_all(capsys):
    def printed(*flags):
        assert explain_input.answer(explain_input.parse_arguments([crash(), *flags])) == 0
        return capsys.readouterr().out

    short = printed()

    assert "snapshot restore" not in short
    assert "only member, do not remove it" in short
    assert "--verbose" in short
    assert "snapshot restore" in printed("--verbose")
    assert "snapshot restore" in printed("--json")


@pytest.mark.exhaustive
def test_the_median_answer_is_short():
    assert median(len(short_page(answer(kind.values[0]))) for kind in KINDS[::10]) <= 14
