"""What terminals showed of real clusters: several members' logs, and outputs before and after."""

import gzip
import re
from itertools import zip_longest
from pathlib import Path

import pytest
from tests.tools.explain.paste.test_cases import answer

from etcdscope.cli.commands.explain_input import explained
from etcdscope.tools.explain.paste.diagnosis import diagnose
from etcdscope.tools.explain.paste.reading.origins import OriginSorter, split_by_origin

FOLDER = Path(__file__).parents[3] / "recorded" / "terminals"


def recorded(name: str) -> str:
    return gzip.decompress((FOLDER / f"{name}.txt.gz").read_bytes()).decode()


def logs_of(name: str) -> dict[str, str]:
    _, *parts = re.split(r"==> (\w+)\.log <==\n", recorded(name))
    return dict(zip(parts[::2], parts[1::2], strict=True))


LOGS = logs_of("three-of-five-killed")


@pytest.mark.exhaustive_sampled
@pytest.mark.parametrize(
    ("text", "name", "over"),
    [
        ("each-restored-alone", "several-clusters", False),
        ("forced-alone", "minority-has-quorum", False),
        ("fourth-added-one-stopped", "no-leader", False),
        ("learner", "learner-refuses-health", False),
        ("restored-from-two-snapshots", "revisions-differ", False),
        ("recovered-then-lost", "context deadline exceeded", False),
        ("two-of-three-down", "no-endpoint-answers", False),
        ("restored", "no-endpoint-answers", True),
        ("quota-freed", "quota-reached", True),
        ("rolling-restart", "endpoint-down", True),
        ("quorum-regained", "election-without-end", True),
        ("restarted-34", "peer-unknown", True),
        ("upgrade", "versions-differ", True),
        ("wiped-then-replaced", "data-wiped", True),
    ],
)
def test_the_answer_is_how_it_ends(text: str, name: str, over: bool) -> None:
    found = answer(recorded(text))

    assert (found.name, "It is over" in found.says) == (name, over)


def test_the_ok_of_another_command_ends_no_alarm() -> None:
    text = "Error: etcdserver: mvcc: database space exceeded\n$ curl app/healthz\nOK\n"

    assert "It is over" not in answer(text).says


def test_a_recovery_hides_no_slow_disk() -> None:
    slow = '{"level":"warn","msg":"slow fdatasync","took":"7s"}\n'

    assert answer(recorded("quota-freed") + slow).name == "disk-slow"


@pytest.mark.exhaustive_sampled
@pytest.mark.parametrize(
    "title", ["", "==> {} <==\n", "$ kubectl -n db logs etcd-{}\n", "me@{}:~$ journalctl -u etcd\n"]
)
def test_the_election_in_a_dead_members_log_ends_none_in_another(title: str) -> None:
    found = answer("".join(title.format(name) + log for name, log in LOGS.items()))

    assert found.name == "election-without-end"
    assert re.match(r"In \S*m1: ", found.says)


@pytest.mark.exhaustive_sampled
@pytest.mark.parametrize("prefix", ["[pod/{}/etcd] ", "{}  | ", "Mar  1 10:00:00 {} etcd[7]: "])
@pytest.mark.parametrize("size", [333, 2**20])
def test_mixed_lines_are_sorted_by_their_prefix(prefix: str, size: int) -> None:
    each = {n: [prefix.format(n) + x for x in log.splitlines()] for n, log in LOGS.items()}
    text = "\n".join(line for row in zip_longest(*each.values()) for line in row if line).encode()
    sorter = OriginSorter()
    for at in range(0, len(text), size):
        sorter.take(text[at : at + size])
    sorter.end()

    assert {n: part.total for n, part in sorter.combined.parts.items()} == {
        name: len(lines) for name, lines in each.items()
    }


@pytest.mark.exhaustive
def test_files_are_told_apart(tmp_path: Path) -> None:
    for name, log in LOGS.items():
        (tmp_path / name).write_text(log)

    found = explained([str(tmp_path / name) for name in LOGS])

    assert found
    assert found.says.startswith(f"In {tmp_path / 'm1'}: This member looks for a leader")


def test_two_files_of_one_member_are_one_log() -> None:
    lines = LOGS["m1"].splitlines(keepends=True)
    text = "".join(["==> a <==\n", *lines[:80], "==> b <==\n", *lines[80:]])

    assert not split_by_origin(text).has_several_logs


def test_the_majority_is_never_called_the_stranger() -> None:
    says = answer(recorded("one-restored-alone")).says

    assert not ("its cluster ID is 8037" in says and "This member is in the wrong cluster" in says)


def test_the_last_line_of_long_mixed_logs_counts() -> None:
    sorter = OriginSorter()
    sorter.take(b"a | etcd idles\nb | etcd idles\n" * 11_000)
    sorter.take(b"a | etcd idles\nb | etcdserver: mvcc: database space exceeded\n")
    sorter.end()
    found = diagnose(sorter.combined)

    assert found
    assert found.says.startswith("In b: The database has reached its quota")


@pytest.mark.exhaustive
def test_a_peer_that_is_back_is_not_blamed() -> None:
    assert ":47530" in answer(recorded("one-of-two-back")).says
    assert "127.0.0.1" not in answer(recorded("all-back")).says


def test_a_start_that_fails_is_no_part_of_the_shutdown_before_it() -> None:
    assert "flag" in answer(recorded("restarted-with-a-wrong-flag")).says


def test_rotated_files_are_read_in_the_order_of_their_times(tmp_path: Path) -> None:
    lines = LOGS["m1"].splitlines(keepends=True)
    cut = next(at for at, line in enumerate(lines) if "ready to serve" in line)
    (tmp_path / "etcd.log.1").write_text("".join(lines[:cut]))
    (tmp_path / "etcd.log").write_text("".join(lines[cut:]))

    found = explained(sorted(map(str, tmp_path.iterdir())))

    assert found
    assert found.says == answer(LOGS["m1"]).says


def test_a_disarmed_alarm_is_over_until_it_returns() -> None:
    alarm = "memberID:737561729694190874 alarm:NOSPACE \n"
    listed, disarmed = (f"# etcdctl alarm {verb}\n{alarm}" for verb in ("list", "disarm"))

    assert "It is over" in answer(listed + disarmed).says
    assert "It is over" not in answer(listed + disarmed + listed).says
    assert "It is over" not in answer(listed.replace("NOSPACE", "CORRUPT") + disarmed).says


def test_a_question_beside_a_healthy_output_is_answered() -> None:
    healthy = "10.0.0.1:2379 is healthy: successfully committed proposal: took = 2ms\n"

    found = answer(f"{healthy}How do I take a backup?\n")

    assert found.says.startswith(answer(healthy).says)
    assert any("backup save" in step.run for step in found.runbook)


@pytest.mark.parametrize(
    ("text", "lost"),
    [
        ("kubeadm-peer-replaced-then-another-stops", "198.19.14.3:2380: connection refused"),
        ("kubeadm-peers-replaced-then-one-stops", "198.19.14.2:2380: connection refused"),
    ],
)
@pytest.mark.exhaustive
def test_the_lost_peer_is_the_present_one_with_its_present_error(text: str, lost: str) -> None:
    assert lost in answer(recorded(text)).says


def test_a_stranger_that_has_fallen_silent_hides_no_lost_quorum() -> None:
    stranger, later = recorded("kubeadm-stranger"), recorded("kubeadm-majority-lost")
    later = later.replace("T00:", "T01:")

    assert answer(stranger).name == "cluster-of-its-own"
    assert answer(stranger + later).name == "election-without-end"


def test_a_stranger_is_removed_from_the_other_cluster_although_it_is_alone_in_its_own() -> None:
    alone = '{"level":"info","msg":"Running: ","args":["--initial-cluster=a=https://a:2380"]}\n'
    found = answer(alone + '{"level":"warn","msg":"request cluster ID mismatch"}\n')

    assert any("member remove" in step.run for step in found.runbook)
