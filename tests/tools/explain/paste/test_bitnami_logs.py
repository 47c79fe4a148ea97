"""Pods of Bitnami's charts 10.7 and 11.2 on a busy node, where each probe's login is slow."""

import gzip
from pathlib import Path

import pytest
from tests.tools.explain.paste.test_cases import answer, steps

FOLDER = Path(__file__).parents[3] / "recorded" / "bitnami"


def recorded(name: str) -> str:
    return gzip.decompress((FOLDER / f"{name}.log.gz").read_bytes()).decode()


@pytest.mark.parametrize(
    ("log", "name"),
    [
        ("disaster-recovery", "chart-restores-by-itself"),
        ("founded-without-survivor", "chart-founded-without-a-pod"),
        ("installed-on-old-volumes", "chart-has-another-password"),
        ("survivor-erased", "chart-pod-joins-anew"),
    ],
)
@pytest.mark.exhaustive_sampled
def test_slowness_hides_no_cause(log: str, name: str) -> None:
    assert answer(recorded(log)).name == name


def test_what_the_script_met_is_over_once_etcd_serves() -> None:
    log = recorded("all-restarted")

    assert answer(log[: log.index("starting an etcd server")]).name == "chart-finds-no-cluster"
    assert answer(log).name in ("variable-unrecognised", "nothing-wrong")


def test_a_refusal_that_is_replayed_from_the_wal_is_not_reported() -> None:
    log = recorded("replays-a-removal")

    assert "membership: ID removed" in log
    assert "member-id-removed" not in str(answer(log))


def test_the_label_of_a_pod_is_no_sign_of_k0s() -> None:
    assert "another-password --runs-in bitnami" in steps(answer(recorded("pod-described")))


def test_a_first_installation_is_no_loss() -> None:
    assert answer(recorded("installed")).name in ("variable-unrecognised", "nothing-wrong")


def test_the_service_is_no_member_while_a_pod_is_down() -> None:
    assert answer(recorded("status-with-service")).says.startswith("1 of 3 endpoints")


def test_a_remark_on_variables_is_not_the_answer_to_a_whole_log() -> None:
    log = recorded("installed")

    assert "lines show no failure" in answer(log).says
    assert answer(log[: log.rindex("\n", 0, log.index("newRaft"))]).name == "start-unfinished"


def test_a_rolling_restart_is_no_peer_that_keeps_failing() -> None:
    log = recorded("peers-restarted")

    assert answer(log).name != "peer-comes-and-goes"
    assert answer(log.replace("failed to find local node", "EOF")).name == "peer-comes-and-goes"
